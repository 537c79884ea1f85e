package upgrade

import (
	"context"
	"strings"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// imagesPrefix is followed by MAILBOX/ADDRESS.
const imagesPrefix = "webmail/pictures/"

// imageRows are the senders whose images are always shown, as 1.1 stores them. They are moved to their mailboxes' rows.
var imageRows = setting.Row{Name: imagesPrefix}

// convertImageRows moves each row to where it travels with its mailbox.
func (s *Service) convertImageRows(ctx context.Context) error {
	var keys []string
	err := s.h.Store.Rows().Scan(imagesPrefix, func(key string, _ []byte) bool {
		keys = append(keys, key)
		return true
	})
	for _, key := range keys {
		if failure := s.convertImageRow(ctx, key); failure != nil {
			err = failure
		}
	}
	return err
}

func (s *Service) convertImageRow(ctx context.Context, key string) error {
	mailbox, sender, _ := strings.Cut(strings.TrimPrefix(key, imagesPrefix), "/")
	id, err := mesh.ParseID(mailbox)
	if err != nil {
		return nil // the row belongs to no mailbox
	}
	m := mesh.MailboxID(id)
	return s.h.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		s.d.AllowImages(t, m, sender)
		t.Delete(key)
		return nil
	})
}
