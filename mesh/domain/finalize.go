package domain

import (
	"posthouse/mesh"
)

// finalLevel is the Level from which a node knows Finalize and can read a finalized state.
const finalLevel uint32 = 6

// Finalize raises the company's Limits. The master proposes it whenever the state lacks it. No command undoes it.
type Finalize struct{}

func (*Finalize) kind() Kind    { return KindFinalize }
func (*Finalize) check() Result { return Result{} }

// apply never refuses, because an older node stops on this command whatever its result. Prepare checks the members.
func (*Finalize) apply(s *state, c *Command) (Result, string) {
	if s.finalization != nil {
		return Result{}, ""
	}
	s.finalization = &Finalization{Index: s.index, At: c.At}
	s.changed |= Values
	return Result{}, "finalized the update"
}

// Finalization records the Finalize command that took effect.
type Finalization struct {
	Index uint64 `cbor:"1,keyasint"`
	At    Time   `cbor:"2,keyasint"`
}

// Finalization returns when the company was finalized, or false if it was not.
func (m *Machine) Finalization() (*Finalization, bool) {
	return get(m, func(s *state) *Finalization { return s.finalization })
}

// IsFinalized reports whether the state includes a Finalize command.
func (m *Machine) IsFinalized() bool {
	_, ok := m.Finalization()
	return ok
}

// Limits are the bounds that Finalize raises.
type Limits struct {
	Values         int // in the settings
	OrdinaryValues int // beyond this number of values, only emergency operations can add a key
	AlertValues    int // from this number of values on, administrators should be warned
	Attributes     int // of one user
}

// InitialLimits returns the limits before Finalize. They are part of the log's format: a replay must refuse what they refused.
func InitialLimits() Limits {
	return Limits{Values: MaxValues, OrdinaryValues: MaxOrdinaryValues, AlertValues: AlertValues, Attributes: MaxAttributes}
}

// FinalLimits returns the limits of a finalized company.
func FinalLimits() Limits {
	return Limits{Values: 4096, OrdinaryValues: 3584, AlertValues: 3200, Attributes: 256}
}

// Limits returns the limits that are in effect.
func (m *Machine) Limits() Limits {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.s.limits()
}

func (s *state) limits() Limits {
	if s.finalization == nil {
		return InitialLimits()
	}
	return FinalLimits()
}

func (l Limits) checkValues(count int) Result {
	if count > l.Values {
		return no(Limit, "more than %d values in the settings", l.Values)
	}
	return Result{}
}

func (l Limits) checkAttributes(count int) Result {
	if count > l.Attributes {
		return no(Limit, "more than %d attributes of a user", l.Attributes)
	}
	return Result{}
}

// checkJoinLevel is part of the log's format. CheckJoinLevel is the rule for new nodes.
func (s *state) checkJoinLevel(name string, level uint32) Result {
	if s.finalization != nil && level < finalLevel {
		return no(Conflict, "the office %s must run Posthouse 1.4 or later to join, because the company has finalized its update", name)
	}
	return Result{}
}

// OpenRequest returns the join request of a key that awaits approval at now.
func (m *Machine) OpenRequest(key mesh.KeyHash, now Time) (*Pending, bool) {
	return get(m, func(s *state) *Pending {
		for _, p := range s.pending {
			if p.Key == key && p.StateAt(now) == PendingOpen {
				return p
			}
		}
		return nil
	})
}
