package log

import "fmt"

// Damage describes corrupt data on disk.
type Damage struct {
	File   string // name in the log's directory
	Offset int64  // bytes from the file's start
	What   string
	// First and Last are the sequences of the unreadable records, as far as they are known. Last is 0 if unknown or
	// none.
	First, Last uint64
}

// String returns a one-line description.
func (d Damage) String() string {
	s := fmt.Sprintf("%s at %d: %s", d.File, d.Offset, d.What)
	switch {
	case d.Last == 0 || d.Last < d.First:
		return s
	case d.First == d.Last:
		return fmt.Sprintf("%s (record %d)", s, d.First)
	}
	return fmt.Sprintf("%s (records %d to %d)", s, d.First, d.Last)
}

// Cut is an unfinished write that Open truncated from the end of the log. It was never acknowledged.
type Cut struct {
	File   string
	Offset int64 // where the file ends now
	Bytes  int64 // bytes removed
}

// Report is what Open found and did, and what Replay found since.
type Report struct {
	Segments int    // log segments
	Bodies   int    // body segments
	End      uint64 // last sequence found
	Sealed   bool   // the log was closed cleanly, or is new
	// Mark is the highest position ever passed to Log.Mark. A view with a lower durable position has lost data.
	Mark uint64
	// LostEnd means that the log ends before Options.Position or Mark, so it has lost synced records.
	LostEnd bool
	// Compacted is the highest mark passed to Compact, or 0. The log is incomplete before it, so a view cannot be built
	// from the records alone.
	Compacted uint64
	Recovered int      // records of an unsealed end, written and synced again
	Cut       []Cut    // unfinished writes that were truncated
	Damage    []Damage // always reported, never truncated
	Leftovers int      // unfinished files removed
	Orphans   int      // unreferenced bodies removed
}
