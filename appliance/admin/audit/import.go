package audit

import (
	"context"
	"crypto/sha256"
	"fmt"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// ImportDetails adds details, by the command's ID, to the changes in the journal of the domain state that have none.
func (l *Log) ImportDetails(ctx context.Context, details map[mesh.ID][]string) error {
	journal, _ := l.h.Company.State().CommandsSince(0)
	var changes []change
	for _, e := range journal {
		if details[e.ID] != nil && l.Details(e) == nil {
			changes = append(changes, change{Entry: e, details: details[e.ID]})
		}
	}
	return l.storeChanges(ctx, changes)
}

// ImportActions adds the latest 500 of an office's actions, whose times are whole seconds. Every call and every candidate derives
// the same IDs from them. It returns false and stores nothing while a branch-only office is over its daily limit.
func (l *Log) ImportActions(ctx context.Context, office *domain.Node, actions []apitypes.Event) (bool, error) {
	type action struct {
		second      int64
		actor, text string
	}
	var entries []entry
	repeats := map[action]int{}
	for _, a := range actions[max(0, len(actions)-batchRows):] {
		key := action{a.At.Unix(), a.By, a.Text}
		repeats[key]++
		sum := sha256.Sum256(fmt.Appendf(nil, "%d %q %q", repeats[key], a.By, a.Text))
		entries = append(entries, entry{Time: a.At.UnixMilli(), Office: office.ID, ID: mesh.ID(sum[:]), Actor: a.By, Text: a.Text})
	}

	var from *sender
	if office.ID != l.h.Offices.Self() {
		from = &sender{office: office.ID, isBranch: !office.Candidate()}
		if l.isOverLimit(from) {
			return false, nil
		}
		if from.isBranch {
			entries = l.distrust(office.ID, entries)
		}
	}
	err := l.store(ctx, l.withoutExpired(entries), from)
	return err == nil, err
}
