package removal

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
)

// This file stores the orders in the settings: each under its own key, or in a shared list while an office reads only that.

const (
	// ownKeyLevel is the domain.Level from which an office reads orderKey.
	ownKeyLevel = 9
	// sharedKiB is the size of sharedKey.
	sharedKiB = 32
)

var (
	ordersLabel = setting.Label{Name: "removed messages", IsSecondary: true, IsPrivate: true}

	// orderKey holds an order to remove messages, as JSON. The suffix is its ID and a dot. Up to about 140 messages fit into one piece.
	orderKey = setting.Key[order]{Name: "message-removals.order.", Owner: "removal of messages", Pieces: setting.Numbered(5),
		Codec: setting.Codec[order]{Decode: setting.JSON[order]().Decode, Encode: encodeOrder}, Level: ownKeyLevel, Label: ordersLabel}
	// revisionKey holds a random text that changes with every order under its own key, so that concurrent changes conflict.
	revisionKey = setting.Key[string]{Name: "message-removals.revision", Codec: setting.Text, Label: ordersLabel}
	// sharedKey holds the orders to remove messages that were given while an office ran 1.6, oldest first, as JSON.
	sharedKey = setting.Key[orders]{Name: "message-removals.", Codec: setting.JSON[orders](), Pieces: setting.Numbered(sharedKiB / 4),
		Label: ordersLabel}
)

func keyOf(id string) setting.Key[order] { return orderKey.For(id + ".") }

// encodeOrder leaves room for the flags, so that an undo needs no further value when the settings are full.
func encodeOrder(o order) (string, error) {
	text, err := json.Marshal(o)
	if err != nil {
		return "", err
	}

	o.IsUndone = true
	o.IsSettled = true
	longest, err := json.Marshal(o)
	return string(text) + strings.Repeat(" ", len(longest)-len(text)), err
}

// decodedOrders saves every delivery the decoding of the settings.
type decodedOrders struct {
	version     string // changes with any order
	all, active orders // oldest first
}

func (s *Service) orders() *decodedOrders {
	state := setting.Snapshot(s.h.Company.State())
	version := revisionKey.Get(state) + sharedKey.Text(state)
	if known := s.decoded.Load(); known != nil && known.version == version {
		return known
	}

	current := &decodedOrders{version: version, all: sharedKey.Get(state)}
	for key := range setting.EveryValue(state) {
		suffix, isOrder := strings.CutPrefix(key, orderKey.Name)
		id, isFirstPiece := strings.CutSuffix(suffix, ".0")
		if !isOrder || !isFirstPiece {
			continue
		}
		if o, err := keyOf(id).Read(state); err == nil {
			current.all = append(current.all, o)
		}
	}
	slices.SortStableFunc(current.all, func(a, b order) int { return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Number, b.Number)) })
	current.active = current.all.where(func(o order) bool { return !o.IsUndone })
	s.decoded.Store(current)
	return current
}

// olderOffices returns the names of the members that read only sharedKey.
func (s *Service) olderOffices() (names []string) {
	for _, office := range s.h.Company.State().Members() {
		if office.Level < ownKeyLevel {
			names = append(names, office.Name)
		}
	}
	return names
}

// obeyedEverywhere returns the active orders, without those that an office ignores since its rollback.
func (s *Service) obeyedEverywhere() orders {
	hasOlder := len(s.olderOffices()) > 0
	return s.orders().active.where(func(o order) bool { return !hasOlder || o.isShared() })
}

func (s *Service) randomID() (string, error) {
	var id [4]byte
	_, err := io.ReadFull(s.h.Env.Random, id[:])
	return hex.EncodeToString(id[:]), err
}

// add gives a new order its ID and adds it to changes. No order makes room for another.
func (s *Service) add(changes map[string]string, o *order) (err error) {
	current := s.orders()
	for o.ID == "" || current.all.index(o.ID) >= 0 {
		if o.ID, err = s.randomID(); err != nil {
			return err
		}
	}
	if older := s.olderOffices(); len(older) > 0 {
		return s.addShared(changes, o, older)
	}

	o.Number = 1
	for _, other := range current.all {
		o.Number = max(o.Number, other.Number+1)
	}
	if err := s.put(changes, o); err != nil {
		return err
	}

	// Administrators cannot delete an order, so the other settings must keep their room.
	state := s.h.Company.State()
	limit := state.Limits().Values / 2
	if countOwnValues(state)+countOwnValues(setting.Pending(changes)) > limit {
		return fullError().WithNext("Removals can use %d values of the settings. Select fewer messages, or wait: a removal is kept for 400 days.",
			limit)
	}
	return nil
}

func countOwnValues(state setting.State) (count int) {
	for key, text := range setting.EveryValue(state) {
		if text != "" && strings.HasPrefix(key, orderKey.Name) {
			count++
		}
	}
	return count
}

func (s *Service) addShared(changes map[string]string, o *order, older []string) error {
	// The flag that the orders can still get must fit too.
	grown := append(sharedKey.Get(s.h.Company.State()), *o)
	for i := range grown {
		grown[i].IsSettled = true
	}
	if err := sharedKey.Put(map[string]string{}, grown); errors.Is(err, setting.ErrTooLarge) {
		return fullError().WithNext("While an office runs an older version, all removals share %d KB. Update %s, or select fewer messages.",
			sharedKiB, strings.Join(older, ", "))
	}
	return s.put(changes, o)
}

func fullError() *apitypes.Error {
	return apitypes.Errorf(apitypes.Conflict, "removal.full", "The list of removed messages is full.")
}

// put adds an order to changes, in place of the one with its ID.
func (s *Service) put(changes map[string]string, o *order) error {
	if o.isShared() {
		return s.editShared(changes, func(all orders) orders {
			if i := all.index(o.ID); i >= 0 {
				return slices.Replace(all, i, i+1, *o)
			}
			return append(all, *o)
		})
	}
	return errors.Join(keyOf(o.ID).Put(changes, *o), s.revise(changes))
}

// drop adds the deletion of an order to changes.
func (s *Service) drop(changes map[string]string, o *order) error {
	if o.isShared() {
		return s.editShared(changes, func(all orders) orders {
			return all.where(func(other order) bool { return other.ID != o.ID })
		})
	}
	keyOf(o.ID).Remove(changes)
	return s.revise(changes)
}

func (s *Service) editShared(changes map[string]string, edit func(orders) orders) error {
	all, err := sharedKey.Read(s.h.Company.State())
	if err != nil {
		return err
	}
	all = edit(all)
	if len(all) == 0 {
		all = nil // an empty list would still use a value
	}
	return sharedKey.Put(changes, all)
}

func (s *Service) revise(changes map[string]string) error {
	revision, err := s.randomID()
	revisionKey.MustPut(changes, revision)
	return err
}
