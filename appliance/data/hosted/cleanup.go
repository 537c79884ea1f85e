package hosted

import (
	"context"

	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/route"
)

// keptNights is how long the mailbox of a deleted user is kept: one night longer than the user can be restored. Nights are
// counted, so that a clock that jumps removes nothing.
const keptNights = int(domain.DeletedLife/(24*3600*1000)) + 1

// nightsDeleted returns a mailbox's count after one more night. Counting begins only when the domain state shows the deletion.
// An unknown user may have been lost in a manual promotion of another node, and the mail is still needed.
func nightsDeleted(before int, u *domain.User, known bool) int {
	if known && u.Deleted == 0 || !known && before == 0 {
		return 0
	}
	return before + 1
}

// CleanUp removes expired mailboxes and the leftovers of incomplete moves, and logs any errors. Call it once a night.
func (ms *Mailboxes) CleanUp(ctx context.Context) {
	if err := ms.removeOwnerless(ctx); err != nil && ctx.Err() == nil {
		ms.h.Log.Error("remove the mailboxes of deleted users", "err", err)
	}
	if err := ms.d.Moves.RemoveStaleCopies(ctx); err != nil && ctx.Err() == nil {
		ms.h.Log.Error("remove leftovers of incomplete mailbox moves", "err", err)
	}
}

// removeOwnerless counts a night for each mailbox whose user was deleted, and removes those that have expired. It does
// nothing while this office may have missed the restoration of a user.
func (ms *Mailboxes) removeOwnerless(ctx context.Context) error {
	if ms.d.StateAge() > route.CurrentFor {
		return nil
	}
	was := ms.d.Nights()
	now := map[mesh.MailboxID]int{}
	var expired []mesh.MailboxID
	err := ms.h.Store.Mail().Mailboxes(func(m mesh.MailboxID) bool {
		if ms.d.IsPending(m) {
			return true
		}
		u, known := ms.state.UserByMailbox(m)
		if nights := nightsDeleted(was[m], u, known); nights > keptNights {
			expired = append(expired, m)
		} else if nights > 0 {
			now[m] = nights
		}
		return true
	})
	if err != nil {
		return err
	}
	for _, m := range expired {
		if err := ms.AwaitTakeover(ctx, m); err != nil {
			return err
		}
		if replica, ok := ms.d.Moves.Replicas()[m]; ok {
			now[m] = keptNights // the home may send it again before it removes the original
			if err := ms.d.Moves.DropReplica(ctx, m, replica); err != nil {
				ms.h.Log.Warn("cannot remove the replica of a deleted user; will retry", "mailbox", m.String(), "err", err)
			}
			continue
		}
		if err := ms.h.Store.Mail().Remove(ctx, m); err != nil {
			return err
		}
		if err := ms.d.RemoveRows(ctx, m); err != nil {
			return err
		}
		ms.h.Log.Info("removed the mailbox of a deleted user", "mailbox", m.String())
	}
	if len(now)+len(was) == 0 {
		return nil
	}
	return ms.d.SaveNights(now)
}
