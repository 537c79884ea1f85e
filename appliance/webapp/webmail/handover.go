package webmail

import (
	"posthouse/appliance/core/part"
	"posthouse/mailstore/rows"
)

// handoverRules keep what a user has typed at a former home. Until the user pauses for a minute, that text is in no message.
// They also keep the webmail's preferences.
func (s *Webmail) handoverRules() []part.HandoverRule {
	return []part.HandoverRule{{
		Prefix:  s.drafts.RowPrefix,
		IsLarge: true,
		Apply: func(t *rows.Tx, c part.RowChange) error {
			return s.drafts.AcceptFromFormerHome(t, c.Mailbox, c.Theirs, c.IsConflict)
		},
	}, part.PreferenceRule(conversationsKey), part.PreferenceRule(imageRows.Key)}
}
