package rules

import (
	"bytes"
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

// Away holds the vacation settings that are not in Rules, where older versions would drop them. Those versions send the
// same reply to everyone, starting immediately.
type Away struct {
	Version int `json:"version"`
	// From is the first day, such as 2027-01-04; "": immediately.
	From string `json:"from,omitempty"`
	// Colleagues get this text, unless it is "".
	Colleagues string `json:"colleagues,omitempty"`
}

// Away returns a user's additional vacation settings.
func (s *Store) Away(m mesh.MailboxID) (Away, error) { return read[Away](s, awayKey(m)) }

func (a Away) version() int { return a.Version }

// SetAway changes those settings. After a change, every sender gets the vacation reply again.
func (s *Store) SetAway(ctx context.Context, m mesh.MailboxID, a Away) error {
	old, _ := s.Away(m) // unreadable settings count as unset
	old.Version, a.Version = 1, 1
	if err := s.write(ctx, m, awayKey(m), a == Away{Version: 1}, a); err != nil || a == old {
		return err
	}
	return s.d.Rows.Update(ctx, prefix(m), func(t *rows.Tx) error { return forgetReplies(t, m) })
}

// forgetReplies deletes the record of who has received the vacation reply, because a different reply
// is tracked separately (RFC 5230 section 4.2).
func forgetReplies(t *rows.Tx, m mesh.MailboxID) error {
	return t.Scan(toldKey(m), func(key string, _ []byte) bool { t.Delete(key); return true })
}

// answer returns the text of the vacation reply to a message on a given day, or "".
func (r *settings) answer(today string, env *transport.Envelope) string {
	switch {
	case r.Vacation == "", today < r.away.From, r.Until != "" && today > r.Until:
		return ""
	case env.Login != "" && r.away.Colleagues != "":
		return r.away.Colleagues
	}
	return r.Vacation
}

// wantsAnswer reports whether a message was written by a person to this user (RFC 3834 section 2).
func (s *Store) wantsAnswer(p Person, env *transport.Envelope, st *mime.Structure, h []byte) bool {
	local, _, _ := strings.Cut(strings.ToLower(env.From), "@")
	switch {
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
		SMTPUTF8: env.SMTPUTF8}
	to := transport.Recipient{Address: env.From, Notify: transport.NotifyNever}
	if err := s.d.Send(ctx, e, to, bytes.NewReader(reply.Bytes())); err != nil && !errors.Is(err, ErrBlocked) {
		return err
	}
	t.Put(key, stamp(now))
	return nil
}
