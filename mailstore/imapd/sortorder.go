package imapd

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"sort"
	"sync"

	"posthouse/mailstore"
	"posthouse/mailstore/imapd/sortthread"
	"posthouse/mesh"
)

const (
	// minKeptOrder is the number of messages from which an order is worth keeping.
	minKeptOrder = 256
	// maxKeptUIDs bounds all kept orders together, to 8 MiB.
	maxKeptUIDs = 2 << 20
	// insertionCost is about how many messages can be sorted in the time that it takes to insert one into an order.
	insertionCost = 256
)

// orderKey names the order of a folder. A UID's sort keys never change while the UIDVALIDITY stays the same.
type orderKey struct {
	mailbox  mesh.MailboxID
	validity uint32
	criteria [sha256.Size]byte // a client can make the list long
}

// sortOrders keeps the results of SORT, which clients repeat for every page and every new message. Its slices are immutable.
type sortOrders struct {
	mu     sync.Mutex
	orders map[orderKey][]uint32
	uids   int
}

func (o *sortOrders) get(key orderKey) []uint32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.orders[key]
}

// put keeps an order, unless it covers only a small part of the one that it would replace. Random others make room.
func (o *sortOrders) put(key orderKey, order []uint32) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(order) < max(minKeptOrder, len(o.orders[key])/2) {
		return
	}
	if o.orders == nil {
		o.orders = map[orderKey][]uint32{}
	}
	o.uids += len(order) - len(o.orders[key])
	o.orders[key] = order
	for other, uids := range o.orders {
		if o.uids <= maxKeptUIDs {
			break
		}
		o.uids -= len(uids)
		delete(o.orders, other)
	}
}

// sorting is a SORT command in the selected folder.
type sorting struct {
	*session
	criteria []sortthread.Criterion
	needs    sortData
}

// order returns messages of the view in sorted order, as UIDs that the caller must not modify. uids is ascending.
func (s sorting) order(uids []mailstore.UID) ([]uint32, error) {
	status, err := s.view.folder.Status()
	if err != nil {
		return nil, err
	}
	key := orderKey{s.mb.Box.ID(), status.UIDValidity, sha256.Sum256(fmt.Append(nil, s.criteria))}
	order, ok := s.updateOrder(s.srv.orders.get(key), uids)
	if !ok {
		if order, err = s.sortAll(uids); err != nil {
			return nil, err
		}
	}
	s.srv.orders.put(key, order)
	return order, nil
}

// sortAll reads the keys of all messages. It omits those that have been expunged.
func (s sorting) sortAll(uids []mailstore.UID) ([]uint32, error) {
	sorter := sortthread.NewSorter(s.criteria)
	if err := s.collect(uids, true, s.needs, sorter.Add); err != nil {
		return nil, err
	}
	return sorter.Sorted(), nil
}

// updateOrder derives the order of uids from an earlier one. It fails if too many are new, or if a message cannot be read.
func (s sorting) updateOrder(earlier []uint32, uids []mailstore.UID) (order []uint32, ok bool) {
	if len(earlier) == 0 || len(uids) < minKeptOrder {
		return nil, false
	}
	isPlaced := make([]bool, len(uids))
	order = make([]uint32, 0, len(uids))
	for _, uid := range earlier {
		if i, isWanted := slices.BinarySearch(uids, mailstore.UID(uid)); isWanted {
			isPlaced[i] = true
			order = append(order, uid)
		}
	}
	if len(uids)-len(order) > len(uids)/insertionCost {
		return nil, false
	}
	for i, uid := range uids {
		if isPlaced[i] {
			continue
		}
		at, ok := s.position(order, uid)
		if !ok {
			return nil, false
		}
		order = slices.Insert(order, at, uint32(uid))
	}
	return order, true
}

// position finds a message's place in an order.
func (s sorting) position(order []uint32, uid mailstore.UID) (at int, ok bool) {
	ok = true
	at = sort.Search(len(order), func(i int) bool {
		other := mailstore.UID(order[i])
		pair, err := s.sortAll([]mailstore.UID{min(uid, other), max(uid, other)})
		ok = ok && err == nil && len(pair) == 2
		return ok && pair[0] == uint32(uid)
	})
	return at, ok
}
