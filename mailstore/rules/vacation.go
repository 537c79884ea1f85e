package rules

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"strings"

	"posthouse/mailstore/mime"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/plainmail"
)

// forgetReplies deletes the record of who has received the vacation reply, because a different reply
// is tracked separately (RFC 5230 section 4.2).
func forgetReplies(t *rows.Tx, m mesh.MailboxID) error {
	return t.Scan(toldKey(m), func(key string, _ []byte) bool { t.Delete(key); return true })
}

// replyText returns the text that the sender of a message gets, or "". The envelope decides, because the reply goes to its
// sender, and because nobody can forge its sign-in.
func (s *Store) replyText(m mesh.MailboxID, r AutoReply, env *transport.Envelope) string {
	isColleague := env.Login != "" && (s.d.IsInternal == nil || s.d.IsInternal(env.From))
	needsContacts := r.Audience.Has(Contacts) != r.Audience.Has(Others)

	group := Others
	text := r.Text
	switch {
	case isColleague:
		group = Colleagues
		text = cmp.Or(r.InternalText, r.Text)
	case needsContacts && s.d.IsContact(m, env.From):
		group = Contacts
	}

	if !r.Audience.Has(group) {
		return ""
	}
	if s.d.ReplyText != nil {
		return s.d.ReplyText(m, text)
	}
	return text
}

// wantsAnswer reports whether a message was written by a person to this user (RFC 3834 section 2).
func (s *Store) wantsAnswer(p Person, env *transport.Envelope, st *mime.Structure, h []byte) bool {
	local, _, _ := strings.Cut(strings.ToLower(env.From), "@")
	switch {
	case !env.Unverified.IsZero():
		return false
	case local == "", local == "mailer-daemon", local == "listserv", local == "majordomo", strings.HasPrefix(local, "owner-"),
		strings.HasSuffix(local, "-request"),
		strings.HasSuffix(local, "-owner"), strings.HasPrefix(local, "noreply"), strings.HasPrefix(local, "no-reply"):
		return false
	case st.Root != nil && st.Root.Type == "multipart" && st.Root.Subtype == "report":
		return false
	}
	me := s.d.CanonicalAddress(p.Address)
	if s.d.CanonicalAddress(env.From) == me {
		return false
	}
	for f := range mime.Fields(h) {
		name, value := strings.ToLower(string(f.Name)), strings.ToLower(strings.TrimSpace(string(f.Value)))
		switch {
		case strings.HasPrefix(name, "list-"), name == "x-auto-response-suppress" && suppressesReply(value),
			name == "x-sieve-redirected-from" && s.d.CanonicalAddress(value) == me, // the user's script on the old server has run
			name == "auto-submitted" && !strings.HasPrefix(value, "no"),
			name == "precedence" && (value == "bulk" || value == "list" || value == "junk"):
			return false
		}
	}
	for _, list := range [][]mime.Address{st.Envelope.To, st.Envelope.Cc} {
		for _, a := range list {
			if a.Host != "" && s.d.CanonicalAddress(a.Mailbox+"@"+a.Host) == me {
				return true
			}
		}
	}
	return false
}

// suppressesReply reports whether a lowercase X-Auto-Response-Suppress value concerns automatic replies. Its other values concern
// only delivery reports and read receipts (MS-OXCMAIL section 2.1.3.2.20).
func suppressesReply(value string) bool {
	for kind := range strings.SplitSeq(value, ",") {
		if kind = strings.TrimSpace(kind); kind == "oof" || kind == "autoreply" || kind == "all" {
			return true
		}
	}
	return false
}

// answer sends the vacation reply, at most once a week to each sender.
func (s *Store) answer(ctx context.Context, t *rows.Tx, m mesh.MailboxID, p Person, text string, env *transport.Envelope,
	st *mime.Structure) error {
	now, key := s.d.Now(), toldKey(m)+strings.ToLower(env.From)
	if told, err := t.Get(key); err != nil || recent(told, now, replyInterval) {
		return err
	}
	id := derivedID("vacation", env.ID, m)
	reply := plainmail.Message{FromName: p.Name, From: p.Address, To: env.From, Subject: s.d.Reply(m, st.Envelope.Subject), Date: now,
		ID: hex.EncodeToString(id[:]) + p.Address[strings.LastIndexByte(p.Address, '@'):], AutoSubmitted: "auto-replied (vacation)",
		Text: strings.TrimSpace(text) + "\n"}
	if about := st.Envelope.MessageID; about != "" && len(about) < 500 && !strings.ContainsAny(about, "\r\n<> ") {
		reply.Fields = []plainmail.Field{{Name: "In-Reply-To", Value: "<" + about + ">"}, {Name: "References", Value: "<" + about + ">"}}
	}
	// The null sender prevents replies to the reply. It counts as the user's own submission.
	e := &transport.Envelope{ID: id, Origin: transport.OriginSubmission, Login: p.Address, EntryTime: now, Body: transport.Body7Bit,
		SMTPUTF8: env.SMTPUTF8, MayBeRepeat: env.MayBeRepeat}
	to := transport.Recipient{Address: env.From, Notify: transport.NotifyNever}
	err := s.d.Send(ctx, e, to, bytes.NewReader(reply.Bytes()))
	if err != nil && !errors.Is(err, ErrBlocked) && !errors.Is(err, ErrDelayed) {
		return err
	}
	t.Put(key, stamp(now))
	return nil
}
