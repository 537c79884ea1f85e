package collect

import (
	"context"
	"strings"

	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/transport"
)

// arrive implements part.Part.OnArrival.
func (s *Service) arrive(ctx context.Context, a *part.Arrival) error {
	if a.Envelope.Collected == "" || !a.Envelope.Original.IsZero() || a.Recipient.IsHidden {
		return nil
	}
	if err := s.markPossibleRepeat(a.Envelope, a.Recipient.Mailbox); err != nil {
		return err
	}
	return s.dropRepeat(ctx, a)
}

// dropRepeat consumes a message whose content is already stored under another ID. That happens if
// the home has lost a digest row while its message waited at the collector, and the provider has renumbered it since.
func (s *Service) dropRepeat(ctx context.Context, a *part.Arrival) error {
	env := a.Envelope
	if env.Digest == "" {
		return nil
	}
	mailbox := a.Recipient.Mailbox
	prefix := digestRows(mailbox, env.Collected) + env.Digest + "/"
	sameContent, err := s.readDigests(prefix)
	if err != nil {
		return err
	}

	isKnown := false
	isListed := false
	for _, row := range sameContent {
		isKnown = isKnown || row.ID == env.ID
		isListed = isListed || row.ID == env.ID && row.GoneSince == 0
	}
	for _, row := range sameContent {
		areListedTogether := isListed && row.GoneSince == 0
		if row.ID == env.ID || areListedTogether {
			continue
		}
		a.Done, err = s.h.Store.Mail().HasStored(row.ID, mailbox)
		if a.Done || err != nil {
			return err
		}
	}

	if isKnown {
		return nil
	}
	// Other content may have got this ID meanwhile, and would then count as delivered.
	env.ID = identifyQuery{Account: env.Collected, Key: env.ID, Digest: env.Digest, IsKeyUsed: true}.newID()
	row := digestRow{ID: env.ID, SizeBytes: unknownSize, GoneSince: s.h.TrustedNow().Unix()}
	return writeReceipts(ctx, s.h.Store.Rows(), mailbox, map[string][]byte{prefix + env.ID.String(): row.encode()})
}

// Renamed returns a test for the former IDs of the messages that a mailbox has stored under the new ID from dropRepeat. A former
// home knows them only by those.
func Renamed(h part.Host, mailbox mesh.MailboxID) (func(transport.MessageID) bool, error) {
	s := Service{h: h}
	all, err := s.readDigests(identityRows.Key(mailbox))
	if err != nil {
		return nil, err
	}

	stored := map[transport.MessageID]identifyQuery{}
	for name, row := range all {
		fields := strings.Split(name, "/") // account, digest and key
		if row.SizeBytes != unknownSize || len(fields) != 3 || fields[1] == unknownDigest {
			continue
		}
		isStored, err := h.Store.Mail().HasStored(row.ID, mailbox)
		if err != nil {
			return nil, err
		}
		if isStored {
			stored[row.ID] = identifyQuery{Account: fields[0], Digest: fields[1], IsKeyUsed: true}
		}
	}

	return func(former transport.MessageID) bool {
		for id, q := range stored {
			q.Key = former
			if q.newID() == id {
				return true
			}
		}
		return false
	}, nil
}
