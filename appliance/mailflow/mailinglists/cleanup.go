package mailinglists

import (
	"context"
	"errors"
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/rows"
	"posthouse/mesh/domain"
)

// postMemory is how long a postRow is kept. It outlasts the 30 days for which another office may repeat a delivery.
const postMemory = 32 * day

// cleanUpAll cleans up the lists that are hosted here. A list that fails, such as one that is moving, waits for the next day.
func (s *Service) cleanUpAll(ctx context.Context) error {
	if err := s.h.Company.WaitUntilReady(ctx); err != nil {
		return err
	}
	for _, l := range s.Lists() {
		if l.Home != s.h.Offices.Self() {
			continue
		}
		if err := s.cleanUp(ctx, l); err != nil && ctx.Err() == nil {
			s.h.Log.Warn("cannot clean up a mailing list", "mailbox", l.Address, "err", err)
		}
	}
	return nil
}

// cleanUp removes the rows that have expired, and those of users and groups that can no longer be restored.
func (s *Service) cleanUp(ctx context.Context, l List) error {
	return s.update(ctx, l, func(t *rows.Tx, mailbox *mailstore.Mailbox) error {
		now, deleted := s.h.Company.Now().Unix(), s.state.DeletedUsers(0)
		isGone := func(row *memberRow) bool {
			_, exists := s.member(row)
			return !exists && !slices.ContainsFunc(deleted, func(u *domain.User) bool { return u.ID == row.ID })
		}
		if err := errors.Join(
			deleteIf(t, l.key(postRows, ""), func(row *postRow) bool { return s.isOlder(row.Time, postMemory) }),
			deleteIf(t, l.key(requestRows, ""), func(row *requestRow) bool { return s.isOlder(row.Time, RequestLifetime) }),
			deleteIf(t, l.key(limitRows, ""), func(row *limitRow) bool { return row.Expires <= now }),
			deleteIf(t, l.key(memberRows, idKeyPrefix), isGone),
		); err != nil {
			return err
		}
		return s.reviewHeld(ctx, t, l, mailbox)
	})
}

func deleteIf[T any](t *rows.Tx, prefix string, isObsolete func(*T) bool) error {
	return scan(t, prefix, func(key string, row *T) error {
		if isObsolete(row) {
			t.Delete(key)
		}
		return nil
	})
}

// reviewHeld completes interrupted approvals, expires old posts, and notifies the moderators of posts that they have not heard of.
func (s *Service) reviewHeld(ctx context.Context, t *rows.Tx, l List, mailbox *mailstore.Mailbox) error {
	waiting, hasNews := 0, false
	err := scan(t, l.key(heldRows, ""), func(key string, row *heldRow) error {
		isSent, err := s.d.Queue.HasAccepted(ctx, postID(l, row.Envelope.ID))
		switch {
		case err != nil:
			return err
		case isSent:
			return s.release(ctx, t, l, mailbox, row, archiveFolder)
		case s.isOlder(row.Time, HeldLifetime):
			if row.mayNotify() {
				if err := s.notifyExpired(ctx, l, row); err != nil {
					return err
				}
			}
			return s.release(ctx, t, l, mailbox, row, NotSentFolder)
		}
		if waiting++; row.IsAnnounced {
			return nil
		}
		hasNews, row.IsAnnounced = true, true
		return put(t, key, row)
	})
	if err != nil || !hasNews {
		return err
	}
	return s.remind(ctx, l, waiting)
}
