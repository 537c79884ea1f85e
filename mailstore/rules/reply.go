package rules

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Audience is the set of senders who get an automatic reply: Everyone, or some of Colleagues, Contacts and Others, in this order
// and separated by commas. The values are stored.
type Audience string

// Every sender belongs to exactly one of Colleagues, Contacts and Others.
const (
	Everyone   Audience = ""
	Nobody     Audience = "nobody"
	Colleagues Audience = "colleagues" // signed-in users
	Contacts   Audience = "contacts"   // outsiders in the user's address books
	Others     Audience = "others"
)

var senderGroups = []Audience{Colleagues, Contacts, Others}

// ParseAudience reads "everyone", or a comma-separated list of groups in any order.
func ParseAudience(list string) (a Audience, ok bool) {
	if list == "" || list == "everyone" {
		return Everyone, true
	}

	a = Nobody
	for name := range strings.SplitSeq(list, ",") {
		group := Audience(strings.TrimSpace(name))
		if !slices.Contains(senderGroups, group) {
			return Nobody, false
		}
		a = a.With(group, true)
	}
	return a, true
}

// Has reports whether the audience includes a group of senders.
func (a Audience) Has(group Audience) bool {
	return a == Everyone || slices.Contains(strings.Split(string(a), ","), string(group))
}

// HasOutsiders reports whether the audience includes any sender outside the company.
func (a Audience) HasOutsiders() bool { return a.Has(Contacts) || a.Has(Others) }

// With returns the audience with a group of senders included or excluded.
func (a Audience) With(group Audience, isIncluded bool) Audience {
	var names []string
	for _, g := range senderGroups {
		isMember := a.Has(g)
		if g == group {
			isMember = isIncluded
		}
		if isMember {
			names = append(names, string(g))
		}
	}

	if len(names) == len(senderGroups) {
		return Everyone
	}
	return cmp.Or(Audience(strings.Join(names, ",")), Nobody)
}

// AutoReply is a user's automatic reply. The zero value is none.
type AutoReply struct {
	// IsOff means that the texts and the audience are only stored for the next absence.
	IsOff    bool     `json:"off,omitempty"`
	Audience Audience `json:"audience,omitempty"`
	// Text is the only text that outsiders can get.
	Text string `json:"text,omitempty"`
	// InternalText replaces Text for colleagues, unless it is "".
	InternalText string `json:"internal_text,omitempty"`
	// From and Until are the first and last day in the user's time zone, such as 2027-01-04. Both may be "".
	From  string `json:"from,omitempty"`
	Until string `json:"until,omitempty"`
}

// IsEnabled reports whether the reply is turned on, whatever its dates.
func (r AutoReply) IsEnabled() bool { return !r.IsOff && cmp.Or(r.Text, r.InternalText) != "" }

// HasEnded reports whether the reply is turned off, or its last day is before today, which has the format of From.
func (r AutoReply) HasEnded(today string) bool {
	return !r.IsEnabled() || cmp.Or(r.Until, today) < today
}

// IsOn reports whether senders get the reply on a day in the format of From.
func (r AutoReply) IsOn(today string) bool { return r.From <= today && !r.HasEnded(today) }

// TurnedOff returns the reply turned off, with its texts and audience but without its dates.
func (r AutoReply) TurnedOff() AutoReply {
	return AutoReply{IsOff: true, Audience: r.Audience, Text: r.Text, InternalText: r.InternalText}
}

// InUse returns the reply without the texts that no sender gets. It is the zero value if the reply is turned off.
func (r AutoReply) InUse() AutoReply {
	if !r.IsEnabled() {
		return AutoReply{}
	}
	if !r.Audience.HasOutsiders() {
		r.InternalText = cmp.Or(r.InternalText, r.Text)
		r.Text = ""
	}
	if !r.Audience.Has(Colleagues) {
		r.InternalText = ""
	}
	return r
}

// publicPart returns what the rows set and away/set hold of a reply: only the text that everyone may get. 1.6 takes anything else
// in them for a later change, and so ends a reply that they lack.
func (r AutoReply) publicPart() AutoReply {
	if !r.IsEnabled() || r.Audience != Everyone {
		return AutoReply{}
	}
	return AutoReply{Text: r.Text, From: r.From, Until: r.Until}
}

// replyRow is the stored form of an AutoReply.
type replyRow struct {
	Version int `json:"version"`
	AutoReply
}

func (r replyRow) version() int { return r.Version }

// awayRow holds what versions up to 1.4 know about an automatic reply besides Rules.Vacation and Rules.Until.
type awayRow struct {
	Version    int    `json:"version"`
	From       string `json:"from,omitempty"`
	Colleagues string `json:"colleagues,omitempty"`
}

func (a awayRow) version() int { return a.Version }

// AutoReply returns a user's automatic reply. With ErrUnreadable, it also returns what the readable rows hold.
func (s *Store) AutoReply(m mesh.MailboxID) (AutoReply, error) {
	general, generalErr := s.Get(m)
	away, awayErr := read[awayRow](s, awayKey(m))
	row, rowErr := read[replyRow](s, replyKey(m))
	err := errors.Join(generalErr, awayErr, rowErr)

	var older AutoReply
	if general.Vacation != "" {
		older = AutoReply{Text: general.Vacation, InternalText: away.Colleagues, From: away.From, Until: general.Until}
	}
	if older == row.publicPart() {
		return row.AutoReply, err
	}

	// ApplyDecision, Set or a release up to 1.4 has changed the reply since SetAutoReply.
	if older.Text == "" {
		return row.TurnedOff(), err
	}
	if older.Text == row.publicPart().Text {
		older.InternalText = cmp.Or(older.InternalText, row.InternalText)
	}
	return older, err
}

// SetAutoReply replaces a user's automatic reply. After a change, every sender gets it again.
func (s *Store) SetAutoReply(ctx context.Context, m mesh.MailboxID, r AutoReply) error {
	return s.d.Rows.Update(ctx, prefix(m), func(t *rows.Tx) error { return s.putAutoReply(t, m, r) })
}

// putAutoReply requires that t has not changed the row set.
func (s *Store) putAutoReply(t *rows.Tx, m mesh.MailboxID, r AutoReply) error {
	was, err := s.AutoReply(m)
	if err != nil {
		return err
	}
	if was == (AutoReply{}) && r == was.TurnedOff() {
		return nil
	}

	general, err := s.Get(m)
	if err != nil {
		return err
	}
	public := r.publicPart()
	general.Vacation = public.Text
	general.Until = public.Until

	generalValue, generalErr := cbor.Marshal(&general)
	awayValue, awayErr := json.Marshal(awayRow{Version: 1, From: public.From})
	replyValue, replyErr := json.Marshal(replyRow{Version: 1, AutoReply: r})
	if err := errors.Join(generalErr, awayErr, replyErr); err != nil {
		return err
	}

	// Empty rows are stored too, because a restore would fill a missing one with an earlier reply.
	t.Put(setKey(m), generalValue)
	t.Put(awayKey(m), awayValue)
	t.Put(replyKey(m), replyValue)

	if r == was {
		return nil
	}
	return forgetReplies(t, m)
}
