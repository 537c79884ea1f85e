package scenariofile

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

const (
	// maxLines keeps the file short, and is enough for all lines of one distant office.
	maxLines = maxOffices
	// maxMailboxes bounds the work of measuring the message size, and minMessages is the smallest useful sample.
	maxMailboxes, minMessages = 200, 20
)

type latencies struct {
	TypicalMillis       int // 0 if no line is measured
	Lines               []line
	Omitted, Unmeasured int // numbers of lines
}

type line struct {
	A, B   string
	Millis int // one way
}

// measureLatencies returns the median latency, and the lines that differ from it by more than 5 ms and a quarter.
func measureLatencies(offices []*office) (l latencies) {
	for i, a := range offices {
		for _, b := range offices[i+1:] {
			rtt := math.Inf(1) // the lower of the two reports, because load only adds delay
			for _, end := range [][2]*office{{a, b}, {b, a}} {
				for _, x := range end[0].health.Links {
					if x.To == end[1].health.Name && x.RTTMillis > 0 {
						rtt = min(rtt, x.RTTMillis)
					}
				}
			}
			if math.IsInf(rtt, 1) {
				l.Unmeasured++
			} else {
				l.Lines = append(l.Lines, line{a.Name, b.Name, max(int(math.Round(rtt/2)), 1)})
			}
		}
	}
	if len(l.Lines) == 0 {
		return l
	}
	l.TypicalMillis = slices.SortedFunc(slices.Values(l.Lines), func(a, b line) int { return a.Millis - b.Millis })[(len(l.Lines)-1)/2].Millis
	difference := func(x line) int { return max(x.Millis-l.TypicalMillis, l.TypicalMillis-x.Millis) }
	l.Lines = slices.DeleteFunc(l.Lines, func(x line) bool { return difference(x) <= max(5, l.TypicalMillis/4) })
	slices.SortStableFunc(l.Lines, func(a, b line) int { return difference(b) - difference(a) })
	l.Omitted = max(len(l.Lines)-maxLines, 0)
	l.Lines = l.Lines[:len(l.Lines)-l.Omitted]
	return l
}

type mail struct {
	IsMeasured                    bool
	Messages                      int64 // in Period
	Period                        string
	IncompleteOffices             int
	PerHour                       float64
	InsidePercent, OutsidePercent int
	SizeKB, SizedMessages         int64 // 0 if the size is not measured
}

// measureMail returns the mean load of the last week. Less than an hour of history says nothing about it.
func (e *Exporter) measureMail(ctx context.Context, offices []*office) (m mail, err error) {
	now, week := e.h.Now(), 7*24*time.Hour
	var age time.Duration
	for _, x := range e.h.Company.State().Nodes() {
		age = max(age, now.Sub(x.Admitted.Std()))
	}
	since := now.Add(-min(age, week))
	s, err := e.d.Statistics(ctx, apitypes.HistoryRequest{Since: since})
	if err != nil {
		return m, err
	}
	var observed time.Duration
	var outbound int64
	for _, x := range s.Intervals {
		if x.IsObserved { // the first interval can begin before the company did, and the last one has not ended
			observed += min(time.Duration(s.StepSeconds)*time.Second, now.Sub(x.Start)) - max(now.Add(-age).Sub(x.Start), 0)
			m.Messages, outbound = m.Messages+x.Internal+x.Inbound+x.Outbound, outbound+x.Outbound
		}
	}
	users, squares := 0, 0
	for _, o := range offices {
		users, squares = users+o.Users, squares+o.Users*o.Users
	}
	m.Period, m.IncompleteOffices, m.IsMeasured = apitypes.FormatDuration(observed), len(s.Incomplete), observed >= time.Hour && m.Messages > 0
	m.PerHour, m.OutsidePercent = float64(users)*40/24, 40 // as posthouse-sim capacity assumes
	if m.IsMeasured {
		m.PerHour, m.OutsidePercent = min(float64(m.Messages)/observed.Hours(), 1e6), int(math.Round(100*float64(outbound)/float64(m.Messages)))
	}
	m.InsidePercent = (100 - m.OutsidePercent) * squares / cmp.Or(users*users, 1) // the chance that two users share an office
	m.SizeKB, m.SizedMessages, err = e.measureSize()
	return m, err
}

// measureSize returns the mean size of the messages in some of this office's mailboxes. The history does not count bytes.
func (e *Exporter) measureSize() (kB, messages int64, err error) {
	var ids []mesh.MailboxID
	err = e.h.Store.Mail().Mailboxes(func(id mesh.MailboxID) bool { ids = append(ids, id); return len(ids) < maxMailboxes })
	var bytes int64
	for _, id := range ids {
		if mb, err := e.h.Store.Mail().Mailbox(id); err == nil { // otherwise it has just moved away, and the sample is smaller
			n, size := mb.Usage()
			messages, bytes = messages+n, bytes+size
		}
	}
	if messages < minMessages {
		return 0, 0, err
	}
	return min(max(bytes/messages/1000, 1), 10_000), messages, err
}
