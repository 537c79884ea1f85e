package websignin

import (
	"testing"
	"time"
)

func TestEndedSessionsAreKeptUntilTheyWouldEnd(t *testing.T) {
	piece, end := []byte("1798693274"), time.Date(2026, 12, 31, 5, 1, 14, 0, time.UTC) // of the first version
	if isExpired(piece, end.Add(-time.Second)) || !isExpired(piece, end.Add(time.Second)) {
		t.Error("a session that was ended is kept for another time than until its end")
	}
}
