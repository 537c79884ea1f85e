package calendars

import (
	"cmp"
	"context"
	"errors"

	"posthouse/mailstore/rows"
)

// itemID identifies an event or a contact, whichever collection it is in.
type itemID struct {
	kind Kind
	uid  string
}

// applyDeletions moves the objects that the former home has deleted from a collection to the deleted items, unless they have
// changed here. It requires that all collections are merged, because a move also leaves a tombstone.
func (h *handover) applyDeletions(ctx context.Context, old Collection) error {
	baseRev, isKnown := h.base[old.ID]
	if !isKnown {
		return nil
	}

	var failure error
	err := scan(h.from, in(h.p.Mailbox).gone(old.ID, ""), func(name string, rev uint64) bool {
		if rev > baseRev {
			failure = h.once(ctx, old.ID+"/"+name+"/deleted", func(x *change) (outcome, error) { return h.applyDeletion(x, old.ID, name) })
		}
		// The office may have been stolen, so it can delete no more than the user can recover.
		return failure == nil && h.deletions < maxKept
	})
	return cmp.Or(err, failure)
}

// dropRemoved removes the collections that the former home has removed, given the result of mergeSettings. One stays if it was renamed
// here, or has an object that cannot go to the deleted items.
func (h *handover) dropRemoved(ctx context.Context, outdated []fact) error {
	m := h.p.Mailbox
	for _, f := range outdated {
		_, theirErr := h.collection(h.from, m, f.collection)
		if f.kind != factName || f.collection == DefaultCalendar || !errors.Is(theirErr, ErrNoCollection) {
			continue
		}
		c, err := h.Collection(m, f.collection)
		switch {
		case err != nil:
		case c.Feed != nil:
			err = h.Drop(ctx, m, c.ID)
		case c.Kind != Inbox && c.Objects <= maxKept-h.deletions:
			err = cmp.Or(h.applyDeletions(ctx, c), h.dropIfEmpty(ctx, c.ID))
		}
		if err != nil && !errors.Is(err, ErrNoCollection) {
			return err
		}
	}
	return nil
}

func (h *handover) dropIfEmpty(ctx context.Context, id string) error {
	return h.update(ctx, h.p.Mailbox, func(t *rows.Tx) error {
		c, err := h.collection(t, h.p.Mailbox, id)
		if err == nil && c.Objects == 0 {
			_, err = h.dropSome(t, h.p.Mailbox, id)
		}
		return err
	})
}

// applyDeletion sends no cancellations or replies, because the former home has queued them.
func (h *handover) applyDeletion(x *change, collection, name string) (outcome, error) {
	o, exists, err := get[Object](x.t, x.space().object(collection, name))
	if err != nil || !exists || o.Rev > h.base[collection] || h.deletions >= maxKept {
		return 0, err
	}
	c, err := x.collection(x.t, x.p.Mailbox, collection)
	if err != nil || c.Feed != nil || o.UID != "" && h.remaining[itemID{c.Kind, o.UID}] {
		return 0, err
	}

	if c.Kind == Calendar { // so that a late invitation does not bring the event back
		key := x.space().uid("s", o.UID)
		theirs, _, err := get[seen](h.from, key)
		ours, _, oursErr := get[seen](x.t, key)
		if err = cmp.Or(err, oursErr); err != nil {
			return 0, err
		}
		if theirs.Version > ours.Version {
			put(x.t, key, seen{Version: theirs.Version, At: x.now.Unix()})
		}
	}
	h.deletions++
	return outcomeDeleted, cmp.Or(x.keepDeleted(&c, &o), x.drop(&c, &o))
}
