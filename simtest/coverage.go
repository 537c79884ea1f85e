package simtest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Coverage counts the accepted messages of each feature and rule: all of them under EvUse, and under a fault those that it met.
// A message meets a fault of its sender's or recipient's office while it is underway, and a revert that undoes that time.
type Coverage map[string]map[Kind]int

func (c Coverage) count(feature string, k Kind, n int) {
	if c[feature] == nil {
		c[feature] = map[Kind]int{}
	}
	c[feature][k] += n
}

// Add adds the counts of another run.
func (c Coverage) Add(other Coverage) {
	for feature, counts := range other {
		for k, n := range counts {
			c.count(feature, k, n)
		}
	}
}

// String returns a table, or "" if no feature was used.
func (c Coverage) String() string {
	if len(c) == 0 {
		return ""
	}
	faults := []Kind{EvKill, EvCut, EvRestore, EvClone, EvLoseDisk, EvHang, EvFull}
	var table strings.Builder
	fmt.Fprintf(&table, "\nAccepted messages, and how many met each fault:\n  %-16s%8s", "", "all")
	for _, k := range faults {
		fmt.Fprintf(&table, "%10s", k)
	}

	for _, feature := range slices.Sorted(maps.Keys(c)) {
		fmt.Fprintf(&table, "\n  %-16s%8d", feature, c[feature][EvUse])
		for _, k := range faults {
			fmt.Fprintf(&table, "%10d", c[feature][k])
		}
	}
	return table.String() + "\n"
}

// currentFaults returns whether an office has each lasting fault now.
func (x *player) currentFaults(o *Office) map[Kind]bool {
	p := o.newest.Load()
	faults := map[Kind]bool{EvKill: p != nil && p.dead.Load(), EvHang: o.IsDiskHung(), EvFull: o.full.Load()}

	x.mu.Lock()
	faults[EvClone] = x.clone != nil && x.clone.original == o
	x.mu.Unlock()

	x.w.mu.Lock()
	defer x.w.mu.Unlock()
	for ends, l := range x.w.lines {
		faults[EvCut] = faults[EvCut] || l.cut && slices.Contains(ends[:], o.Addr)
	}
	return faults
}

// ends returns the offices whose faults count for a message. Of those that might collect it, that is the usual master.
func (m *markedMail) ends() []*Office {
	relay := slices.IndexFunc(m.entries, func(o *Office) bool { return o.isRelay })
	return []*Office{m.entries[max(relay, 0)], m.to}
}

// observeFaults notes the current faults in the messages that are underway. It misses a fault between two calls.
func (f *featureLoad) observeFaults() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.mail {
		if time.Since(m.due) > transitTime {
			continue
		}
		for _, o := range m.ends() {
			for k, isPresent := range f.x.currentFaults(o) {
				m.met[k] = m.met[k] || isPresent
			}
		}
	}
}

func (f *featureLoad) countCoverage() {
	l := f.w.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, m := range f.mail {
		if m.answer != wasAccepted {
			continue
		}
		m.met[EvUse] = true
		for _, x := range l.losses {
			isUndone := slices.Contains(m.ends(), x.o) && m.began.Before(x.at) && m.due.Add(transitTime).After(x.image)
			m.met[EvRestore] = m.met[EvRestore] || isUndone && !x.image.IsZero()
			m.met[EvLoseDisk] = m.met[EvLoseDisk] || isUndone && x.image.IsZero()
		}

		rows := []string{string(m.feature)}
		if m.feature == OutageReply && !m.wasSentAway {
			rows[0] = string(Webmail)
		}
		if m.rule != NoRule {
			rows = append(rows, "rule: "+m.rule.String())
		}
		for _, row := range rows {
			for k, hasMet := range m.met {
				if hasMet {
					f.x.r.Coverage.count(row, k, 1)
				}
			}
		}
	}
}
