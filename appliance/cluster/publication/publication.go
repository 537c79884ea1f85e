// Package publication lists the kinds of data that offices publish to each other, and stores that data in the row
// store. Package mesh/publish distributes it.
package publication

import (
	"cmp"
	"context"
	"strings"

	"posthouse/appliance/admin/audit"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/data/replicas/failover"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/monitor/status"
	"posthouse/appliance/webapp/calendarserver"
	"posthouse/appliance/webapp/logo"
	"posthouse/appliance/webapp/websignin"
	"posthouse/mailstore/rows"
	"posthouse/mesh/publish"
)

// Kinds maps each kind of publication to the offices that may read it.
var Kinds = map[string]publish.Audience{
	calendarserver.BusyKind: publish.Members, calendarserver.ShareKind: publish.Members, status.PublicationKind: publish.Members,
	reachability.PublicationKind: publish.Members,
	mailinglists.PublicationKind: publish.Members,
	logo.PublicationKind:         publish.Members,
	failover.PublicationKind:     publish.Candidates,
	websignin.EndedSessionKind:   publish.Members, audit.PublicationKind: publish.Candidates,
}

// Rows implements publish.Rows.
type Rows struct{ *rows.Store }

const keyPrefix = "publish/"

// Get implements publish.Rows: it returns the value stored under key, or nil if there is none.
func (r Rows) Get(key string) ([]byte, error) { return r.Store.Get(keyPrefix + key) }

// Scan implements publish.Rows: it calls each for every key that starts with prefix, and stops at
// the first error.
func (r Rows) Scan(prefix string, each func(key string, value []byte) error) (err error) {
	failed := r.Store.Scan(keyPrefix+prefix, func(key string, value []byte) bool {
		err = each(strings.TrimPrefix(key, keyPrefix), value)
		return err == nil
	})
	return cmp.Or(err, failed)
}

// Update implements publish.Rows: it stores all changed values atomically. A nil value deletes its key.
func (r Rows) Update(ctx context.Context, changed map[string][]byte) error {
	space := keyPrefix
	for key := range changed {
		space += key // any key will do as the lock, because a row has one writer and nothing is read
		break
	}
	return r.Store.Update(ctx, space, func(t *rows.Tx) error {
		for key, value := range changed {
			if value == nil {
				t.Delete(keyPrefix + key)
			} else {
				t.Put(keyPrefix+key, value)
			}
		}
		return nil
	})
}
