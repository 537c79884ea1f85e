package mailinglists

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"slices"

	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/transport"
	"posthouse/transport/dkim"
)

// computeID returns the ID of a message that l sends because of another one. It is the same at every office and on every attempt.
func computeID(l List, about transport.MessageID, purpose string) (id transport.MessageID) {
	sum := sha256.Sum256(fmt.Appendf(nil, "mailing list\x00%s\x00%s\x00%s", l.Mailbox, about, purpose))
	copy(id[:], sum[:])
	return id
}

func postID(l List, about transport.MessageID) transport.MessageID {
	return computeID(l, about, "post")
}

// distribute queues a post for all active members.
func (s *Service) distribute(ctx context.Context, t *rows.Tx, l List, m *message) error {
	to, err := s.recipients(t, l)
	if err != nil {
		return err
	}
	lookups, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	signatures, err := dkim.Inspect(lookups, m.body, s.h.Env.Resolver.LookupTXT, s.isCompanyHost)
	if err != nil {
		return err
	}
	header := rewriteHeader(l, m, s.SubscribeURL(l), false)
	if s.mustRewriteFrom(ctx, m, signatures.StaysAligned(header)) {
		header = rewriteHeader(l, m, s.SubscribeURL(l), true)
	}
	_, host := splitAddress(l.Address)
	header = append([]byte(signatures.ResultsField(host)), header...)
	env := s.envelopeFor(l, m, postID(l, m.env.ID))
	env.List, env.Junk = l.Address, false
	return s.resend(ctx, l, m, env, to, header)
}

// mustRewriteFrom reports whether a post has to be sent from the list's address to pass DMARC. Large providers refuse
// mail that fails it even under p=none. A strict policy requires it anyway, since a later conversion may break the signature.
func (s *Service) mustRewriteFrom(ctx context.Context, m *message, staysAligned bool) bool {
	author, ok := m.author()
	isForeign := func(a mime.Address) bool { return !s.d.MayUse(a.Email()) }
	switch {
	case slices.ContainsFunc(slices.Concat(m.structure.Envelope.From, m.structure.Envelope.Sender), isForeign):
		return true // no statement vouches for a changed header
	case !ok || m.hasSplitName(): // clients and DMARC disagree about the author of such a field
		return true
	case s.state.IsLocalDomain(author.Host): // the gateway signs for a colleague's address unless the post came from outside
		return m.env.Origin == transport.OriginOutside
	}
	return !staysAligned || s.enforcesDMARC(ctx, author.Host)
}

// envelopeFor returns the envelope with which l passes m on. It keeps the origin, so that mail from outside gains
// no trust, and names m as the original, so that a colleague who is also a direct recipient gets one copy.
func (s *Service) envelopeFor(l List, m *message, id transport.MessageID) *transport.Envelope {
	env := *m.env
	env.ID, env.From, env.Proven, env.Hops, env.Ret, env.EnvID = id, l.tagged(bouncesTag), false, 0, "HDRS", ""
	env.Original = cmp.Or(env.Original, m.env.ID)
	return &env
}

// resend queues the body of m under a new header.
func (s *Service) resend(ctx context.Context, l List, m *message, env *transport.Envelope, to []transport.Recipient, header []byte) error {
	r, err := m.body.Open()
	if err != nil {
		return err
	}
	defer r.Close()
	start := int64(len(m.header))
	return s.d.Queue.Send(ctx, l.Mailbox, env, to, io.MultiReader(bytes.NewReader(header), io.NewSectionReader(r, start, m.body.Size()-start)))
}

// recipients returns the active members. Each external member gets a bounce address with the member's secret.
func (s *Service) recipients(t *rows.Tx, l List) ([]transport.Recipient, error) {
	var direct, groups []transport.Recipient
	err := scan(t, l.key(memberRows, ""), func(key string, row *memberRow) error {
		m, ok := s.member(row)
		if !ok || m.State != MemberActive {
			return nil
		}
		if fault := s.d.Queue.Check(m.Address); fault != nil {
			if text := oneLine(fault.Error()); row.LastError != text {
				s.h.Log.Warn("a member of a mailing list cannot receive mail", "mailbox", l.Address, "to", m.Address, "err", fault)
				row.LastError = text
				return put(t, key, row)
			}
			return nil
		}
		r := transport.Recipient{Address: m.Address, Notify: transport.NotifyFailure, Bounces: l.tagged(bouncesTag)}
		if row.Secret != "" {
			r.Bounces = l.tagged(bouncePrefix + row.Secret)
		}
		if m.IsGroup {
			groups = append(groups, r)
		} else {
			direct = append(direct, r)
		}
		return nil
	})
	return append(direct, groups...), err // routing keeps the first mention of a recipient
}

// forwardToModerators passes on a message to +owner.
func (s *Service) forwardToModerators(ctx context.Context, l List, m *message) error {
	var to []transport.Recipient
	for _, address := range s.moderatorAddresses(l) {
		to = append(to, transport.Recipient{Address: address, Notify: transport.NotifyFailure, Bounces: l.tagged(bouncesTag)})
	}
	header := fmt.Appendf(nil, "%s: <%s>\r\n%s", loopField, l.ListID, m.header)
	return s.resend(ctx, l, m, s.envelopeFor(l, m, computeID(l, m.env.ID, ownerTag)), to, header)
}
