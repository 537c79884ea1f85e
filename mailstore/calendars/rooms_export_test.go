package calendars

import "context"

// LedgerRow is the stored form of a booking's ledger.
type LedgerRow = ledgerRow

// ReindexArrivedRooms does what Run does after Resume was called for a room.
func (s *Store) ReindexArrivedRooms(ctx context.Context) error { return s.reindexArrivedRooms(ctx) }
