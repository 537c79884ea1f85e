package mailsettings

import (
	"posthouse/appliance/core/part"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
)

// handoverRules keep the settings that users have changed at a former home.
func (p *Service) handoverRules() (all []part.HandoverRule) {
	merge := func(t *rows.Tx, c part.RowChange) error {
		return p.rules.MergeRow(t, rules.FormerRow{Mailbox: c.Mailbox, Key: c.Key, Base: c.Base, Theirs: c.Theirs, IsTrusted: c.IsTrusted})
	}
	for _, key := range rules.MergedKeys() {
		all = append(all, part.HandoverRule{Prefix: key, NeedsBase: true, Apply: merge})
	}
	for _, key := range rules.PreferenceKeys() {
		all = append(all, part.PreferenceRule(key))
	}
	return all
}
