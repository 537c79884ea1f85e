package calendars

import (
	"bytes"
	"context"
	"slices"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// mailedKey is the key of the "seen" row with the highest version of a meeting that its organizer's app has mailed.
func (s space) mailedKey(uid string) string { return s.uid("s", "mailed\x00"+uid) }

// recordMailedVersion notes the version of a message, if its sender is the organizer. The stored event stays as it is, because the
// app is about to upload its own change.
func (s *Store) recordMailedVersion(ctx context.Context, m mesh.MailboxID, data *ical.Component) error {
	p, ok := s.d.Person(m)
	if !ok || !s.owned(p, s.d.Now(), "").IsOrganizer(data) {
		return nil
	}
	version := schedule.Version(data)
	version = version[:min(len(version), maxVersionBytes)]

	return s.update(ctx, m, func(t *rows.Tx) error {
		key := in(m).mailedKey(uidOf(data))
		record, _, err := get[seen](t, key)
		if err == nil && version > record.Version {
			put(t, key, seen{Version: version, At: s.d.Now().Unix()})
		}
		return err
	})
}

// takeOverScheduling removes SCHEDULE-AGENT=CLIENT from both versions of an object if it is not the statement of the client that
// writes now, and continues the numbering of the messages that the organizer's app has mailed. Either version may be nil.
func (x *change) takeOverScheduling(w Write, who *schedule.Calendar, uid string, old, data *ical.Component) error {
	wasMarked := schedule.ClientInvites(old)
	actsForOwner := w.Sender.Address != "" && x.owner == nil
	if w.SendsNoMail || actsForOwner && wasMarked { // an assistant's app preserves the mark that it has read
		schedule.ScheduleOnServer(old)
		schedule.ScheduleOnServer(data)
	}

	mailed, _, err := get[seen](x.t, x.space().mailedKey(uid))
	switch {
	case schedule.ClientInvites(data) && who.IsOrganizer(data): // the event keeps the number after the row has expired
		schedule.CatchUp(data, mailed.Version)
	case wasMarked && who.IsOrganizer(old):
		schedule.CatchUp(old, mailed.Version)
	}
	return err
}

// isUnwantedCorrection reports whether a message corrects a meeting that its recipient does not have.
func (s *Store) isUnwantedCorrection(m mesh.MailboxID, data *ical.Component) (bool, error) {
	if !schedule.IsCorrection(data) || len(data.Events()) == 0 {
		return false, nil
	}
	_, stored, err := s.Find(m, uidOf(data))
	return stored == nil && err == nil, err
}

// isInvitedByClient reports whether the organizer's app has mailed the invitations to a meeting. Outlook reads responses only from mail.
func (s *Store) isInvitedByClient(m mesh.MailboxID, uid string) bool {
	at, _, _ := get[place](s.d.Rows, in(m).uid("u", uid))
	stored, _, _ := get[Object](s.d.Rows, in(m).object(at.Collection, at.Name))

	// Most events need not be parsed, which matters for the replies to a large meeting. A folded line has one of the words intact.
	hasWord := func(word string) bool { return bytes.Contains(stored.Data, []byte(word)) }
	if !slices.ContainsFunc([]string{"-AGENT", "CLIENT"}, hasWord) {
		return false
	}
	object, err := parse(&stored)
	return err == nil && schedule.ClientInvites(object)
}
