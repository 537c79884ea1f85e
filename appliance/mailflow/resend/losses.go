package resend

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// An office that is rolled back or revoked loses mail that it has confirmed, and no takeover says so.

// lossesRow holds the losses for which the pins have been reopened.
const lossesRow = "resend-losses/handled"

// handledRow holds the rollbacks and revocations for which this office has offered its relayed messages again.
var handledRow = setting.Row{Name: lossesRow}

// losses counts the rollbacks and revocations of each office that has had any.
type losses map[mesh.NodeID]uint64

func countLosses(state *domain.Machine) losses {
	all := losses{}
	for _, x := range state.Nodes() {
		n := x.Incarnation + uint64(len(x.RevokedKeys))
		if x.Revoked {
			n++
		}
		if n > 0 {
			all[x.ID] = n
		}
	}
	return all
}

// loadLosses counts the earlier losses as handled if there is no row, because an older version restores no delivery IDs.
func (s *Service) loadLosses() error {
	value, err := s.h.Store.Rows().Get(lossesRow)
	if err != nil {
		return fmt.Errorf("read the handled losses: %w", err)
	}
	s.areLossesStored = cbor.Unmarshal(value, &s.losses) == nil
	if !s.areLossesStored {
		s.losses = countLosses(s.h.Company.State())
	}
	return nil
}

// handleLosses reopens the pins that an office may have confirmed before a new loss.
func (s *Service) handleLosses(ctx context.Context) error {
	now := countLosses(s.h.Company.State())
	if !maps.Equal(now, s.losses) {
		if err := s.reopen(ctx, func(office mesh.NodeID) bool { return now[office] != s.losses[office] }); err != nil {
			return err
		}
		s.losses = now
		s.areLossesStored = false
	}
	if s.areLossesStored || !s.d.HasReplicas() {
		return nil
	}
	err := s.h.Store.Rows().Update(ctx, lossesRow, func(t *rows.Tx) error {
		value, err := cbor.Marshal(now)
		t.Removal()
		t.Put(lossesRow, value)
		return err
	})
	s.areLossesStored = err == nil
	return err
}

// reopen sets the version of a pin to 0 for each mailbox that is or was hosted at an office with a loss.
func (s *Service) reopen(ctx context.Context, hasLoss func(mesh.NodeID) bool) error {
	affected := s.pinned()
	maps.DeleteFunc(affected, func(m mesh.MailboxID, _ uint64) bool {
		u, ok := s.h.Company.State().UserByMailbox(m)
		return !ok || !hasLoss(u.Home) && !slices.ContainsFunc(u.Before, hasLoss)
	})
	if len(affected) == 0 {
		return nil
	}
	s.update(affected, func(_ mesh.MailboxID, x *progress, _ uint64) { x.oldest, x.released = 0, 0 })
	return eachPage(s.h.Store.Rows(), func(page []*pin) error {
		var changed []*pin
		for _, p := range page {
			for i := range p.Targets {
				if _, ok := affected[p.Targets[i].Mailbox]; ok {
					p.Targets[i].Version = 0
					changed = append(changed, p)
				}
			}
		}
		return s.save(ctx, slices.Compact(changed))
	})
}
