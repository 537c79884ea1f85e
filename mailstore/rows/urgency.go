package rows

import (
	"github.com/fxamacker/cbor/v2"

	"posthouse/mailstore/log"
)

// Urgency says how soon a change of a row must reach a continuous backup.
type Urgency int

// The urgencies; see journal.Journal.MarkRoutine and MarkUrgent.
const (
	Routine Urgency = iota
	Normal
	Urgent
)

// SetUrgency sets the function that classifies rows. It must be called before the journal is started.
func (s *Store) SetUrgency(of func(key string) Urgency) { s.urgency = of }

func (s *Store) reportUrgency(seq uint64, r record) error {
	if s.urgency == nil {
		return nil
	}

	highest := Routine
	urgent := record{Version: recordVersion}
	for _, c := range r.Changes {
		urgency := s.urgency(c.Key)
		highest = max(highest, urgency)
		if urgency == Urgent {
			urgent.Changes = append(urgent.Changes, c)
		}
	}

	switch highest {
	case Routine:
		s.j.MarkRoutine(seq)
	case Urgent:
		meta, err := cbor.Marshal(urgent)
		if err != nil {
			return err
		}
		s.j.MarkUrgent(log.Record{Seq: seq, Kind: log.KindRows, Meta: meta})
	}
	return nil
}
