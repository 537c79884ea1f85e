package part

import (
	"bytes"
	"context"
	"errors"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// HandoverRule declares rows whose changes at a former home office matter when that office returns after a failover. Changes
// to rows without a rule are discarded. The office may have been stolen, so a rule must accept nothing that redirects mail or
// grants access, and must validate what it stores.
type HandoverRule struct {
	// Prefix returns the key prefix of the rows, which starts with SettingsRows.
	Prefix func(mesh.MailboxID) string
	// Apply is called for each row that the former home has added, changed or deleted since the takeover. All changes of a
	// mailbox share one transaction, which is committed once, after the mail has been handed over.
	Apply func(*rows.Tx, RowChange) error
	// IsLarge is set if the rows may not fit into that transaction. Each change then gets an earlier one of its own, so Apply may be
	// repeated after a crash, and Finish is not called.
	IsLarge bool
	// NeedsBase makes the takeover store the rows for RowChange.Base, and the handover ask the user to check the settings.
	NeedsBase bool
	// Finish, if not nil, is called after that transaction with the keys of the rows that Apply has changed, if there are any.
	Finish func(ctx context.Context, m mesh.MailboxID, keys []string) error
	// Reconcile, if not nil, is called for each differing row of a copy that may be older or newer than the live mailbox: a backup,
	// an old mailbox, or a former home that was restored. It may be repeated. Only Mailbox, Key, Theirs and Ours are set.
	Reconcile func(*rows.Tx, RowChange) error
}

// RowChange is a former home's change to a row.
type RowChange struct {
	Mailbox mesh.MailboxID
	Key     string
	// Theirs is the former home's value, and Ours the current one. Either is nil if that office has no such row.
	Theirs, Ours []byte
	// Base is the value at the takeover if the rule has NeedsBase. It is nil if there was none, or 1.6 took over.
	Base []byte
	// IsConflict is true if the row has changed here too.
	IsConflict bool
	// IsTrusted is true if nothing suggests that a thief or an intruder made the change, or that it is outdated. An office that is
	// stolen but not revoked is still trusted.
	IsTrusted bool
	// From is the former home.
	From mesh.NodeID
	// IsFromCandidate is true if the former home is a master candidate, and so may vouch for the users of other offices.
	IsFromCandidate bool
}

// PreferenceRule returns the rule for rows that neither redirect mail nor grant access, and whose readers cope with any value, as
// they must after a failover from a stolen office. Such a row follows a trusted former home, unless it has changed here.
func PreferenceRule(prefix func(mesh.MailboxID) string) HandoverRule {
	return HandoverRule{Prefix: prefix, Apply: func(t *rows.Tx, c RowChange) error {
		switch {
		case !c.IsTrusted || c.IsConflict:
		case c.Theirs == nil:
			t.Delete(c.Key)
		default:
			t.Put(c.Key, c.Theirs)
		}
		return nil
	}}
}

// ReconcileRows passes the rows of another copy of a mailbox to the rules' Reconcile functions. from is the mailbox's ID in that copy.
func ReconcileRows(ctx context.Context, store *rows.Store, rules []HandoverRule, m mesh.MailboxID, old rows.Reader,
	from mesh.MailboxID) error {
	return store.Update(ctx, SettingsRows(m), func(t *rows.Tx) (failed error) {
		for _, rule := range rules {
			if rule.Reconcile == nil {
				continue
			}
			err := old.Scan(rule.Prefix(from), func(key string, value []byte) bool {
				c := RowChange{Mailbox: m, Key: rule.Prefix(m) + key[len(rule.Prefix(from)):], Theirs: value}
				if c.Ours, failed = t.Get(c.Key); failed == nil && !bytes.Equal(c.Ours, value) {
					failed = rule.Reconcile(t, c)
				}
				return failed == nil
			})
			if err = errors.Join(err, failed); err != nil {
				return err
			}
		}
		return nil
	})
}
