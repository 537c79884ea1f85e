package mailinglists

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/mailflow/routing"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/transport"
	"posthouse/transport/filter"
)

// The folders of a list's mailbox, which moderators can read.
const (
	archiveFolder = "INBOX"
	// HeldFolder is the name of the folder for posts that are waiting for a moderator.
	HeldFolder = "Held"
	// NotSentFolder is the name of the folder for messages that the list will not distribute. Examples are
	// rejected posts, expired posts, looping messages, automatic replies, commands and bounces.
	NotSentFolder = "Not sent"
)

// The subaddresses of a list. The prefixes are followed by a member's secret.
const (
	subscribeTag      = "subscribe"
	unsubscribeTag    = "unsubscribe"
	ownerTag          = "owner"
	bouncesTag        = "bounces"
	bouncePrefix      = "b-"
	unsubscribePrefix = "u-"
)

// maxReceived is the number of Received fields from which a post counts as a loop through systems that
// remove all other traces.
const maxReceived = 50

// maxOutsideHeaderBytes leaves room for the fields that lists append. Beyond mime.MaxHeaderSize, a removal would not see the author.
const maxOutsideHeaderBytes = mime.MaxHeaderSize / 4

// message is a message that is being delivered to a list, or a held post that is being sent.
type message struct {
	env       *transport.Envelope
	structure *mime.Structure
	body      transport.Body
	header    []byte
	// The remaining fields are set only on arrival.
	from     string // the only address in From, or ""
	isJunk   bool
	isProven bool // from has certainly sent the message
	isForged bool
	// isSecondHand is set instead of isProven if from has written the message, but perhaps not to this list.
	isSecondHand bool
}

func newMessage(env *transport.Envelope, structure *mime.Structure, body transport.Body) (*message, error) {
	header, err := readHeader(body)
	return &message{env: env, structure: structure, body: body, header: header}, err
}

func readHeader(body transport.Body) ([]byte, error) {
	r, err := body.Open()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	header, _, err := mime.ReadHeader(r, body.Size())
	return header, err
}

// arrive implements part.Part.OnArrival.
func (s *Service) arrive(ctx context.Context, a *part.Arrival) error {
	u, ok := s.state.UserByMailbox(a.Recipient.Mailbox)
	if !ok {
		return nil
	}
	l, ok := ListOf(u)
	if !ok {
		return nil
	}
	m, err := newMessage(a.Envelope, a.Structure, a.Body)
	if err != nil {
		return err
	}
	m.isJunk = a.Use == mailstore.Junk
	if s.authenticate(m); m.isProven && s.isSecondHand(l, m) {
		m.isProven, m.isSecondHand = false, true
	}
	return s.update(ctx, l, func(t *rows.Tx, mailbox *mailstore.Mailbox) error {
		key := l.key(postRows, m.env.ID.String())
		row, err := get[postRow](t, key)
		if err != nil {
			return err
		}
		if row == nil {
			row = &postRow{Time: s.h.Company.Now().Unix()}
			if row.Folder, err = s.handle(ctx, t, l, m, strings.ToLower(a.Recipient.Detail)); err != nil {
				return err
			}
			if err := put(t, key, row); err != nil {
				return err
			}
		}
		a.IsFinal = true
		folder := cmp.Or(row.Folder, NotSentFolder)
		// An unread message could be recalled, which would tell its author that no one has it.
		a.Place = mailstore.Place{Folders: []string{folder}, Flags: []mailstore.Flag{mailstore.Seen}}
		_, err = mailbox.EnsureFolder(ctx, folder, "")
		return err
	})
}

// handle acts on a message to the list's address with the given subaddress, and returns its postRow.Folder.
func (s *Service) handle(ctx context.Context, t *rows.Tx, l List, m *message, tag string) (folder string, err error) {
	switch {
	case tag == bouncesTag:
		return NotSentFolder, nil
	case strings.HasPrefix(tag, bouncePrefix):
		return NotSentFolder, s.handleBounce(t, l, m, tag[len(bouncePrefix):])
	case strings.HasPrefix(tag, unsubscribePrefix): // this address is only in List-Unsubscribe, which no vacation reply uses
		key, row, err := memberBySecret(t, l, tag[len(unsubscribePrefix):])
		if row == nil {
			return NotSentFolder, err
		}
		return NotSentFolder, optOut(t, l, key, row, s.h.Company.Now().Unix())
	case tag == unsubscribeTag && m.isFromUnsubscribeButton():
		return NotSentFolder, s.handleUnsubscribe(ctx, t, l, m)
	case m.isAutomaticReply() || m.hasLooped(l):
		s.h.Log.Info("an automatic reply or a loop is not sent to a mailing list", "mailbox", l.Address, "msg_id", m.env.ID)
		return NotSentFolder, nil
	case tag == unsubscribeTag:
		return NotSentFolder, s.handleUnsubscribe(ctx, t, l, m)
	case tag == subscribeTag:
		return NotSentFolder, s.handleSubscribe(ctx, t, l, m)
	case tag == ownerTag:
		return NotSentFolder, s.forwardToModerators(ctx, l, m)
	}
	reason, err := s.reasonToHold(ctx, t, l, m)
	if err != nil {
		return "", err
	}
	if reason != "" {
		return s.hold(ctx, t, l, m, reason)
	}
	return archiveFolder, s.distribute(ctx, t, l, m)
}

// author returns the address in From, or false unless there is exactly one.
func (m *message) author() (mime.Address, bool) {
	from := mime.JoinNames(m.structure.Envelope.From)
	fields := 0
	for f := range mime.Fields(m.header) {
		if f.Is("From") {
			fields++
		}
	}
	if fields != 1 || len(from) != 1 || from[0].Host == "" {
		return mime.Address{}, false
	}
	return from[0], true
}

// hasSplitName reports whether an unquoted comma makes the author's name look like further addresses.
func (m *message) hasSplitName() bool { return len(m.structure.Envelope.From) > 1 }

// authenticate determines who sent m, from the sign-in or from what the filter verified.
func (s *Service) authenticate(m *message) {
	author, ok := m.author()
	if !ok {
		m.isForged = true // readers may be shown another address than the one that was checked
		return
	}
	if m.env.Origin == transport.OriginOutside && len(m.header) > maxOutsideHeaderBytes {
		m.isForged = true
		return
	}
	m.from = author.Mailbox + "@" + author.Host
	switch {
	case m.env.Origin == transport.OriginOutside:
		m.isProven, m.isForged = filter.Sender(m.env, []mime.Address{author}, m.header, s.isCompanyHost)
	case m.env.Login != "": // the office that accepted the message has checked From against the sign-in
		m.isProven = true
	case m.env.Origin != transport.OriginSubmission: // a device or a program; a branch-only office could invent it
		office, ok := s.state.Node(m.env.EntryNode)
		m.isProven = ok && (office.ID == s.h.Offices.Self() || office.Candidate())
	}
	// Members would believe a colleague's address that nothing has verified. Another list of the company has checked that already.
	if !m.isProven && m.env.List == "" && s.state.IsLocalDomain(author.Host) {
		m.isForged = true
	}
	if !m.isProven && m.hasSplitName() { // DMARC may have skipped such a field instead of failing
		m.isForged = true
	}
}

// isSecondHand reports whether someone other than its proven author may have directed m to l. A sign-in survives
// forwarding by a mail rule, and any recipient of a message can send it again with its DKIM signature intact.
func (s *Service) isSecondHand(l List, m *message) bool {
	_, host := splitAddress(m.from)
	_, returnHost := splitAddress(m.env.From)
	passesSPF := m.env.Proven && strings.EqualFold(host, returnHost)
	hasOnlyDKIM := m.env.Origin == transport.OriginOutside && m.env.List == "" && !passesSPF
	if hasOnlyDKIM && s.state.IsLocalDomain(host) { // even a genuine post could be repeated by an outsider in Cc
		return true
	}
	isForwarded := !m.env.Original.IsZero() && m.field("Delivered-To") != ""
	isList := func(a mime.Address) bool { return s.isOwnAddress(l, a.Mailbox+"@"+a.Host) }
	return (hasOnlyDKIM || isForwarded) && !slices.ContainsFunc(slices.Concat(m.structure.Envelope.To, m.structure.Envelope.Cc), isList)
}

// mayNotify reports whether a notice to the author of m cannot be backscatter.
func (m *message) mayNotify() bool { return m.isProven && !m.isJunk && !m.isAutomatic() }

// field returns the first header field with the given name, in lowercase and without surrounding space.
func (m *message) field(name string) string {
	for f := range mime.Fields(m.header) {
		if f.Is(name) {
			return strings.ToLower(strings.TrimSpace(string(f.Value)))
		}
	}
	return ""
}

// isAutomaticReply reports whether m is a delivery report, a read receipt or a vacation reply (RFC 3834).
func (m *message) isAutomaticReply() bool {
	root := m.structure.Root
	local, _ := splitAddress(strings.ToLower(m.env.From))
	return m.env.From == "" || local == "mailer-daemon" || root != nil && root.Type == "multipart" && root.Subtype == "report" ||
		strings.HasPrefix(m.field("Auto-Submitted"), "auto-replied") || m.field("Precedence") == "auto_reply" ||
		m.field("X-Autoreply") != "" || m.field("X-Autorespond") != ""
}

// isFromUnsubscribeButton reports whether Apple Mail has sent m at its user's request. It labels such a message as an automatic reply.
func (m *message) isFromUnsubscribeButton() bool { return m.field("X-Apple-Unsubscribe") == "true" }

// isAutomatic reports whether a program or another list has sent m.
func (m *message) isAutomatic() bool {
	submitted := m.field("Auto-Submitted")
	return submitted != "" && !strings.HasPrefix(submitted, "no") || m.field("List-Id") != "" ||
		slices.Contains([]string{"bulk", "junk", "list"}, m.field("Precedence"))
}

// hasLooped reports whether l has sent m before.
func (m *message) hasLooped(l List) bool {
	for f := range mime.Fields(m.header) {
		if (f.Is("List-Id") || f.Is(loopField)) && strings.Contains(strings.ToLower(string(f.Value)), "<"+l.ListID+">") {
			return true
		}
	}
	return m.structure.Received > maxReceived
}

// reasonToHold returns why a post needs a moderator's approval, or "" if it does not.
func (s *Service) reasonToHold(ctx context.Context, t *rows.Tx, l List, m *message) (Reason, error) {
	// A crash may have come between sending the post and recording that.
	if isSent, err := s.d.Queue.HasAccepted(ctx, postID(l, m.env.ID)); err != nil || isSent {
		return "", err
	}
	switch {
	case m.isJunk:
		return ReasonJunk, nil
	case m.isForged:
		return ReasonUnverified, nil
	}
	if reason, err := s.applyPolicy(t, l, m); err != nil || reason != "" {
		return reason, err
	}
	if isForbidden, err := s.isForbiddenForward(t, l, m); err != nil || isForbidden {
		return ReasonForwardingBan, err
	}
	if m.env.Origin == transport.OriginOutside && m.env.List == "" && !m.isProven && !m.isSecondHand && m.isAutomatic() {
		return ReasonAutomatic, nil
	}
	takenOver, err := lastTakeover(t, l)
	if err != nil || !m.env.EntryTime.Before(takenOver) {
		return "", err
	}
	return ReasonFailover, nil
}

func (s *Service) applyPolicy(t *rows.Tx, l List, m *message) (Reason, error) {
	if l.Policy == PolicyAnyone {
		return "", nil
	}
	authors := []string{m.from}
	if m.env.Login != "" { // a colleague who writes as a shared mailbox
		authors = append(authors, m.env.Login)
	}
	mayPost := false
	for _, author := range authors {
		if u, ok := s.state.Login(author); ok && s.IsModerator(l, u.ID) {
			mayPost = true
		} else if l.Policy == PolicyMembers && !mayPost {
			member, ok, err := s.membership(t, l, author)
			if err != nil {
				return "", err
			}
			mayPost = ok && member.State != MemberOffboarded
		}
	}
	switch {
	case mayPost && m.isProven:
		return "", nil
	case mayPost && m.isSecondHand:
		return ReasonForwarded, nil
	case mayPost:
		return ReasonUnverified, nil
	case l.Policy == PolicyMembers:
		return ReasonNotMember, nil
	}
	return ReasonModerated, nil
}

// lastTakeover returns the time of the list's latest failover, or the zero time. The former home may have
// sent any post that arrived before it, without the replica knowing.
func lastTakeover(r rows.Reader, l List) (time.Time, error) {
	records, err := takeover.List(r, l.Mailbox)
	if len(records) == 0 {
		return time.Time{}, err
	}
	return time.Unix(records[len(records)-1].At+1, 0), nil // rounded up
}

// handleSubscribe answers a message to +subscribe with a confirmation link, if its sender is proven.
func (s *Service) handleSubscribe(ctx context.Context, t *rows.Tx, l List, m *message) error {
	if !m.mayNotify() {
		return nil
	}
	refusal := s.checkRequest(l, m.from)
	if refusal == nil {
		if refusal = s.request(ctx, t, l, m.env.ID, m.from); !errors.Is(refusal, ErrTooManyRequests) {
			return refusal
		}
	}
	return s.notifyRefused(ctx, t, l, m, refusal)
}

// handleUnsubscribe removes the proven sender of a message to +unsubscribe. A member whose message is
// not proven gets the personal link instead.
func (s *Service) handleUnsubscribe(ctx context.Context, t *rows.Tx, l List, m *message) error {
	if m.from == "" {
		return nil
	}
	key, row, err := s.findMember(t, l, m.from)
	switch {
	case err != nil:
		return err
	case m.mayNotify() || m.isProven && m.isFromUnsubscribeButton():
		if row != nil {
			err = optOut(t, l, key, row, s.h.Company.Now().Unix())
		} else {
			err = s.optOutStranger(t, l, m.from)
		}
		if err != nil {
			return err
		}
		return s.notifyUnsubscribed(ctx, t, l, m)
	case row != nil && row.Secret != "":
		return s.sendUnsubscribeLink(ctx, t, l, m, row)
	}
	return nil
}

func (s *Service) isCompanyHost(name string) bool { return routing.IsCompanyHost(s.state, name) }
