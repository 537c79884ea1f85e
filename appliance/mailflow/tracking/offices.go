package tracking

import (
	"slices"

	"posthouse/appliance/core/apitypes"
)

// AvailabilityMinutes is the number of minutes for which each office's reachability is stored.
const AvailabilityMinutes = 60

// maxEvents is how many events of the mesh are remembered.
const maxEvents = 100

// Sample is a snapshot of which offices are online, which is master, and this office's queue length
// and latency.
type Sample struct {
	Online map[string]bool // whether each office is online, by office name
	// Master is the name of the master, or "" if there is none.
	Master           string
	QueuedRecipients int     // number of recipients waiting in this office's queue
	RTTMillis        float64 // median round-trip time to the other offices
}

// states summarizes the samples of the last hour and day.
type states struct {
	offices map[string][]bool // by minute, the current one last
	waiting []int             // by quarter of an hour
	rtt     []float64
	minute  int
	last    *Sample
	events  []apitypes.Event
}

// quarters is the number of quarter hours in a day.
const quarters = 96

// AddSample records the measurements from which LastDay and Availability are computed. It must be
// called once a minute.
func (h *History) AddSample(s Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	x := &h.states
	if x.offices == nil {
		x.offices = map[string][]bool{}
	}
	now := h.now()
	event := func(text string) {
		x.events = append(x.events, apitypes.Event{At: now, Text: text})
		if len(x.events) > maxEvents {
			x.events = slices.Delete(x.events, 0, 1)
		}
	}
	for name, online := range s.Online {
		x.offices[name] = append(x.offices[name], online)
		if n := len(x.offices[name]); n > AvailabilityMinutes {
			x.offices[name] = x.offices[name][n-AvailabilityMinutes:]
		}
		if x.last == nil {
			continue
		}
		if was, known := x.last.Online[name]; known && was != online {
			event(map[bool]string{true: name + " is back online", false: "Lost connection to " + name}[online])
		}
	}
	for name := range x.offices {
		if _, there := s.Online[name]; !there {
			delete(x.offices, name)
		}
	}
	if x.last != nil && s.Master != x.last.Master && s.Master != "" {
		event(s.Master + " became the master office")
	}
	x.last = &s
	if x.minute%15 == 0 || len(x.waiting) == 0 {
		x.waiting, x.rtt = append(x.waiting, 0), append(x.rtt, 0)
		if n := len(x.waiting); n > quarters {
			x.waiting, x.rtt = x.waiting[n-quarters:], x.rtt[n-quarters:]
		}
	}
	x.minute++
	i := len(x.waiting) - 1
	x.waiting[i], x.rtt[i] = max(x.waiting[i], s.QueuedRecipients), s.RTTMillis
}

// LastDay returns statistics for each 15-minute interval of the last 24 hours, oldest first. queued is
// the peak number of recipients in this office's queue, and rtt is the interval's last
// Sample.RTTMillis. Only the time since this node started is covered.
func (h *History) LastDay() (queued []int, rtt []float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.states.waiting), slices.Clone(h.states.rtt)
}

// Availability reports whether the named office was reachable in each of the last
// AvailabilityMinutes minutes, oldest first.
func (h *History) Availability(name string) []bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.states.offices[name])
}

// Events returns the most recent changes in the mesh since this node started, such as an office becoming unreachable, oldest first.
func (h *History) Events() []apitypes.Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.states.events)
}
