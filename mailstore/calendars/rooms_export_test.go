package calendars

import (
	"context"

	"posthouse/freebusy"
)

// LedgerRow is the stored form of a booking's ledger.
type LedgerRow = ledgerRow

// ReindexArrivedRooms does what Run does after Resume was called for a room.
func (s *Store) ReindexArrivedRooms(ctx context.Context) error { return s.reindexArrivedRooms(ctx) }

// SetOtherRooms makes Deps.OtherRooms return the given rooms.
func (s *Store) SetOtherRooms(rooms ...OtherRoom) {
	s.d.OtherRooms = func(string, string, freebusy.Interval) []OtherRoom { return rooms }
}
