package mailinglists

import (
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// An opt-out replaces the member's row under the same key. A restore only adds missing rows, so it cannot undo one.

const (
	// MaxRecords limits the members and opt-outs of one list together, so that a member who unsubscribes always has room.
	MaxRecords = 25_000
	// strangersPerDay limits the opt-outs of non-members, with which the owner of any domain could fill a list.
	strangersPerDay = 20
)

func (row *memberRow) isOptOut() bool { return row != nil && row.Unsubscribed != 0 }

// optOut replaces a member, who need not be stored, with an opt-out at the given Unix time.
func optOut(t *rows.Tx, l List, key string, row *memberRow, at int64) error {
	removeMember(t, l, key, row)
	t.Removal() // unsubscribing must work on a full disk
	// A suspended row is neither mailed nor changed by a bounce.
	return put(t, l.key(memberRows, key), &memberRow{ID: row.ID, Address: row.Address, Since: row.Since,
		IsSuspended: true, LastError: "Unsubscribed", Unsubscribed: max(at, row.Consented, 1)})
}

// optOutNew stores an opt-out for an address that has no row.
func (s *Service) optOutNew(t *rows.Tx, l List, address string) error {
	target := s.d.Users.ResolveTarget(address)
	return optOut(t, l, memberKey(target), &memberRow{ID: target.ID, Address: target.Address}, s.h.Company.Now().Unix())
}

// optOutStranger remembers that a non-member has asked by mail to be unsubscribed, unless a group still delivers the list there.
func (s *Service) optOutStranger(t *rows.Tx, l List, address string) error {
	_, row, err := s.findRecord(t, l, address)
	if _, invalid := mesh.ParseAddress(address); err != nil || row != nil || invalid != nil {
		return err
	}
	if _, isInGroup, err := s.membership(t, l, address); err != nil || isInGroup {
		return err
	}
	if ok, err := s.allow(t, l, "opt-outs", strangersPerDay, day); err != nil || !ok {
		return err
	}
	if _, records, err := countRecords(t, l); err != nil || records >= MaxRecords {
		return err
	}
	return s.optOutNew(t, l, address)
}

// importOptOuts stores the opt-outs of another system. They have no date, so they do not outrank a subscription that was confirmed here.
func (s *Service) importOptOuts(t *rows.Tx, l List, addresses []string, result *apitypes.ListMemberResult) error {
	for _, address := range addresses {
		if _, err := mesh.ParseAddress(address); err != nil {
			return apitypes.Errorf(apitypes.Usage, "list.member", "%q is not a valid email address.", address)
		}
		key, row, err := s.findRecord(t, l, address)
		switch {
		case err != nil:
		case row == nil:
			result.Recorded++
			err = s.optOutNew(t, l, address)
		case row.isOptOut():
		case row.Consented != 0:
			result.Kept = append(result.Kept, address)
		default:
			result.Recorded++
			result.Removed = append(result.Removed, address)
			err = optOut(t, l, key, row, s.h.Company.Now().Unix())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// consent makes an address an active member at its owner's request, which ends an opt-out or a suspension.
func (s *Service) consent(t *rows.Tx, l List, address string) error {
	key, row, err := s.findRecord(t, l, address)
	isMember := row != nil && !row.isOptOut()
	if err == nil && row == nil {
		key, row, err = s.add(t, l, address)
	}
	if err != nil {
		return err
	}
	now := s.h.Company.Now().Unix()
	if !isMember {
		row.Since = now
	}
	row.Consented, row.Unsubscribed = max(now, row.Unsubscribed+1), 0
	if err := s.ensureSecret(t, l, key, row); err != nil {
		return err
	}
	if err := resumeMember(t, l, key, row); err != nil || isMember {
		return err
	}
	return checkSize(t, l)
}

// Join subscribes a signed-in user at the user's own request. The caller checks MaySubscribe.
func (s *Service) Join(ctx context.Context, l List, address string) error {
	return s.update(ctx, l, func(t *rows.Tx, _ *mailstore.Mailbox) error { return s.consent(t, l, address) })
}

// Leave unsubscribes a signed-in user at the user's own request, and remembers that.
func (s *Service) Leave(ctx context.Context, l List, address string) error {
	return s.changeRecords(ctx, l, []string{address}, false, func(t *rows.Tx, key string, row *memberRow) error {
		return optOut(t, l, key, row, s.h.Company.Now().Unix())
	})
}

// Resubscribe overrides the opt-out of one address. The caller obtains a confirmation and writes the audit entry.
func (s *Service) Resubscribe(ctx context.Context, l List, name string) error {
	return s.changeRecords(ctx, l, []string{name}, true, func(t *rows.Tx, _ string, row *memberRow) error {
		m, _ := s.member(row)
		if err := s.checkAddress(l, m.Address); err != nil {
			return err
		}
		return s.consent(t, l, m.Address)
	})
}

// EraseOptOuts forgets that addresses have unsubscribed, so they can be added again. It fails if any of them has not.
func (s *Service) EraseOptOuts(ctx context.Context, l List, names []string) error {
	return s.changeRecords(ctx, l, names, true, func(t *rows.Tx, key string, row *memberRow) error {
		removeMember(t, l, key, row)
		return nil
	})
}
