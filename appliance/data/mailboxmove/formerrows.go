package mailboxmove

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/takeover"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// Rows have no revisions. To find a former home's changes to those with a part.HandoverRule, a takeover records their digests.

// rowBaseline describes a mailbox's rows at a takeover. A mailbox without such rows has none until its handover.
type rowBaseline struct {
	// Digests is keyed by what follows part.SettingsRows in a row's key.
	Digests map[string]uint64 `cbor:"1,keyasint,omitempty"`
	// IsMerged replaces Digests once the changes are applied, so that a repeated handover does not undo later ones.
	IsMerged bool `cbor:"2,keyasint,omitempty"`
	// Values has the rows of the rules with NeedsBase, keyed like Digests.
	Values map[string][]byte `cbor:"3,keyasint,omitempty"`
	// HadSettings goes with IsMerged. It means that the former home had changed such a row.
	HadSettings bool `cbor:"4,keyasint,omitempty"`
}

// maxRuleBytes bounds the rows in a baseline and the changes of a handover. It exceeds what the features' own limits allow.
const maxRuleBytes = rows.MaxValue

// digestBytes is at least what a row adds to a stored baseline. The minimum keeps that within the 2^17 pairs that CBOR decodes.
func digestBytes(name string) int { return max(len(name)+12, maxRuleBytes>>17) }

func baselineKey(m mesh.MailboxID, version uint64) string {
	return fmt.Sprintf("%srows/%016x", handoverRows(m), version)
}

// digestOf returns 0 only for a row that does not exist.
func digestOf(value []byte) uint64 {
	if value == nil {
		return 0
	}
	sum := sha256.Sum256(value)
	return binary.BigEndian.Uint64(sum[:]) | 1
}

func putBaseline(t *rows.Tx, key string, b rowBaseline) error {
	value, err := cbor.Marshal(b)
	t.Put(key, value)
	return err
}

func getBaseline(r rows.Reader, key string) (b rowBaseline, err error) {
	value, err := r.Get(key)
	if err == nil && value != nil {
		err = cbor.Unmarshal(value, &b)
	}
	return b, err
}

// recordRows implements part.Part.OnTakeover.
func (v *Mover) recordRows(ctx context.Context, m mesh.MailboxID, record *takeover.Record) error {
	space, key := part.SettingsRows(m), baselineKey(m, record.Version)
	return v.Store.Rows().Update(ctx, space, func(t *rows.Tx) error {
		digests, size := map[string]uint64{}, digestBytes("") // for the header
		values := map[string][]byte{}
		for _, rule := range v.HandoverRules() {
			if err := t.Scan(rule.Prefix(m), func(key string, value []byte) bool {
				name := key[len(space):]
				size += digestBytes(name)
				if rule.NeedsBase {
					size += digestBytes(name) + len(value)
				}
				if size >= maxRuleBytes { // what a stolen office has replicated must not prevent the takeover
					return false
				}

				digests[name] = digestOf(value)
				if rule.NeedsBase {
					values[name] = bytes.Clone(value)
				}
				return true
			}); err != nil {
				return err
			}
		}
		if planted, err := t.Get(key); err != nil || planted == nil && len(digests) == 0 {
			return err
		}
		t.Removal() // a failover must also work on a full disk
		return putBaseline(t, key, rowBaseline{Digests: digests, Values: values})
	})
}

// mergeRows passes the changes in a former home's rows, old, to the rules.
func (v *Mover) mergeRows(ctx context.Context, m mesh.MailboxID, old rows.Reader, split *separation, isDiverged bool) error {
	if isDiverged {
		if err := part.ReconcileRows(ctx, v.Store.Rows(), v.HandoverRules(), m, old, m); err != nil {
			return err
		}
	}
	rules, key := v.HandoverRules(), baselineKey(m, split.Version)
	base, err := getBaseline(v.Store.Rows(), key) // v.merging excludes another handover
	if err == nil && !base.IsMerged && split.isReversed {
		base, err = getBaseline(old, key)
	}
	if err != nil || base.IsMerged {
		return err
	}

	origin := part.RowChange{
		From:            split.From,
		IsFromCandidate: v.Offices.IsCandidate(split.From),
		IsTrusted:       split.trustsSettings && !isDiverged,
		Mailbox:         m,
	}
	for _, rule := range rules {
		if !rule.IsLarge {
			continue
		}
		changes, err := base.findChanges(v.Store.Rows(), old, origin, rule.Prefix(m), isDiverged)
		if err != nil {
			return err
		}
		if err := v.applySeparately(ctx, rule, changes); err != nil {
			return err
		}
	}

	changed := make([][]string, len(rules))
	err = v.Store.Rows().Update(ctx, part.SettingsRows(m), func(t *rows.Tx) error {
		merged := rowBaseline{IsMerged: true}
		size := 0
		for i, rule := range rules {
			if rule.IsLarge {
				continue
			}
			changes, err := base.findChanges(t, old, origin, rule.Prefix(m), isDiverged)
			if err != nil {
				return err
			}
			for _, c := range changes {
				if !bytes.Equal(c.Theirs, c.Ours) { // without a baseline, every row is among the changes
					size += len(c.Key) + len(c.Theirs)
					merged.HadSettings = merged.HadSettings || rule.NeedsBase
				}
				if size > maxRuleBytes {
					return errors.New("the former home office sent more changed settings than a mailbox can have")
				}
				if err := rule.Apply(t, c); err != nil {
					return err
				}
				if now, err := t.Get(c.Key); err != nil {
					return err
				} else if !bytes.Equal(now, c.Ours) {
					changed[i] = append(changed[i], c.Key)
				}
			}
		}
		return putBaseline(t, key, merged)
	})
	for i, rule := range rules {
		if err == nil && rule.Finish != nil && len(changed[i]) > 0 {
			err = rule.Finish(ctx, m, changed[i])
		}
	}
	return err
}

// applySeparately passes each change to a rule in a transaction of its own.
func (v *Mover) applySeparately(ctx context.Context, rule part.HandoverRule, changes []part.RowChange) error {
	for _, c := range changes {
		err := v.Store.Rows().Update(ctx, part.SettingsRows(c.Mailbox), func(t *rows.Tx) error {
			current, err := t.Get(c.Key)
			if err != nil {
				return err
			}
			c.IsConflict = c.IsConflict || !bytes.Equal(current, c.Ours)
			c.Ours = current
			return rule.Apply(t, c)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// findChanges returns the former home's changes under a prefix, by key. If that office has diverged, as after a restore, a row of
// the baseline may just be older there, so only new rows count. origin has the fields that all changes share.
func (b rowBaseline) findChanges(
	ours, theirs rows.Reader, origin part.RowChange, prefix string, isDiverged bool,
) ([]part.RowChange, error) {
	space, values := part.SettingsRows(origin.Mailbox), map[string][]byte{}
	for name := range b.Digests {
		if strings.HasPrefix(space+name, prefix) {
			values[space+name] = nil
		}
	}
	if err := theirs.Scan(prefix, func(key string, value []byte) bool { values[key] = append([]byte{}, value...); return true }); err != nil {
		return nil, err
	}
	var changes []part.RowChange
	for _, key := range slices.Sorted(maps.Keys(values)) {
		was := b.Digests[key[len(space):]]
		if digestOf(values[key]) == was || isDiverged && was != 0 {
			continue
		}
		current, err := ours.Get(key)
		if err != nil {
			return nil, err
		}

		c := origin
		c.Key = key
		c.Base = b.Values[key[len(space):]]
		c.Theirs = values[key]
		c.Ours = current
		c.IsConflict = digestOf(current) != was
		changes = append(changes, c)
	}
	return changes, nil
}
