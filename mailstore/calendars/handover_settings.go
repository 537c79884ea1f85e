package calendars

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// fact is one setting of a mailbox's collections. A takeover stores the digests of all facts. One that still holds here, but no
// longer at the former home, has been changed only there.
type fact struct {
	kind              factKind
	collection, value string
}

// factKind is part of the stored digests.
type factKind string

const (
	factName       factKind = "name"
	factProperties factKind = "properties"
	factReader     factKind = "reader"
	factEditor     factKind = "editor"
	factDelegate   factKind = "delegate"
	factLink       factKind = "link"
)

// maxFacts is the length of an array that CBOR decodes. It exceeds what the limits of collections and shares allow.
const maxFacts = 1 << 17

func (s space) facts(version uint64) string { return fmt.Sprintf("%ssettings/%016x", s.box, version) }

func (f fact) digest() uint64 {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s/%s", f.kind, f.collection, f.value))
	return binary.BigEndian.Uint64(sum[:])
}

// factsIn returns the facts of one copy of a mailbox. With an error, it also returns those that are readable.
func (s *Store) factsIn(r rows.Reader, m mesh.MailboxID) (map[fact]bool, error) {
	facts := map[fact]bool{}
	collections, failure := s.collections(r, m)
	for _, c := range collections {
		facts[fact{factName, c.ID, c.Name}] = true
		facts[fact{factProperties, c.ID, fmt.Sprint(c.Props, c.Free)}] = true

		shares, isSuspended, err := get[map[string]bool](r, in(m).kept(c.ID))
		failure = cmp.Or(failure, err)
		if !isSuspended {
			shares = c.Shares
		}
		for colleague, canEdit := range shares {
			kind := factReader
			if canEdit {
				kind = factEditor
			}
			facts[fact{kind, c.ID, colleague}] = true
		}
	}

	delegates, _, delegatesErr := get[[]string](r, in(m).delegates())
	for _, colleague := range delegates {
		facts[fact{kind: factDelegate, value: colleague}] = true
	}
	linksErr := scan(r, in(m).link(""), func(id string, _ Link) bool {
		facts[fact{kind: factLink, value: id}] = true
		return true
	})
	return facts, cmp.Or(failure, delegatesErr, linksErr)
}

// recordFacts cannot fail, because what a stolen office has replicated must not prevent the takeover.
func (s *Store) recordFacts(t *rows.Tx, m mesh.MailboxID, version uint64) {
	facts, err := s.factsIn(t, m)
	if err != nil {
		s.d.Log.Warn("cannot record all calendar settings at a takeover", "mailbox", m.String(), "err", err)
	}
	var digests []uint64
	for f := range facts {
		digests = append(digests, f.digest())
	}
	slices.Sort(digests)
	put(t, in(m).facts(version), digests[:min(len(digests), maxFacts)])
}

// mergeSettings applies the changes to the facts that only the former home has changed, and returns those facts.
func (h *handover) mergeSettings(ctx context.Context) (outdated []fact, err error) {
	if h.IsDiverged || h.isRepeated {
		return nil, nil
	}
	m := h.p.Mailbox
	var tookOver rows.Reader = h.d.Rows
	if h.IsReversed {
		tookOver = h.from
	}
	base, _, baseErr := get[[]uint64](tookOver, in(m).facts(h.Version)) // 1.6 stores none
	ours, oursErr := h.factsIn(h.d.Rows, m)
	theirs, theirsErr := h.factsIn(h.from, m)
	if err := cmp.Or(baseErr, oursErr, theirsErr); err != nil {
		return nil, err
	}

	for f := range ours {
		if _, wasTrue := slices.BinarySearch(base, f.digest()); !wasTrue || theirs[f] {
			continue
		}
		if err := h.endFact(ctx, f, theirs); err != nil && !errors.Is(err, ErrNoCollection) && !errors.Is(err, ErrTooMany) {
			return nil, err
		}
		outdated = append(outdated, f)
	}
	return outdated, nil
}

// endFact makes a setting follow the former home, as far as that grants no access.
func (h *handover) endFact(ctx context.Context, f fact, theirs map[fact]bool) error {
	m := h.p.Mailbox
	switch f.kind {
	case factLink:
		return h.Unpublish(ctx, m, f.value)
	case factDelegate:
		var colleague mesh.MailboxID
		if colleague.UnmarshalText([]byte(f.value)) != nil {
			return nil
		}
		_, err := h.SetDelegate(ctx, m, colleague, false)
		return err
	case factReader, factEditor:
		mayStillRead := theirs[fact{factReader, f.collection, f.value}] || theirs[fact{factEditor, f.collection, f.value}]
		return h.ChangeShares(ctx, m, f.collection, func(shares map[string]bool) {
			if !mayStillRead {
				delete(shares, f.value)
			} else if shares[f.value] && f.kind == factEditor {
				shares[f.value] = false
			}
		})
	}

	changed, err := h.collection(h.from, m, f.collection)
	if err != nil || !h.AcceptsDeletions {
		return err
	}
	return h.Change(ctx, m, f.collection, func(c *Collection) error {
		if f.kind == factName {
			c.Name = changed.Name
		} else {
			c.Props = changed.Props
			c.Free = changed.Free
		}
		return nil
	})
}
