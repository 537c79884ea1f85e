package calendar

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Pages may have no styles of their own, so each place that an event can take has a class: t120
// begins ten hours below the top, h12 is an hour long, l1of3 is the second of three beside each
// other. On paper hours10 to hours24 are as many hours on one sheet.
const (
	step     = 5 // minutes
	hourLong = 60 / step
	dayLong  = 24 * hourLong
	shortest = 4   // steps: a line of text
	onPaper  = 500 // pixels that the hours have on a sheet of A4
	maxLanes = 8   // events beside each other; what is more stands in the list
)

// places is the style sheet with these classes.
func places() []byte {
	var b bytes.Buffer
	for i := range dayLong + 1 {
		fmt.Fprintf(&b, ".t%d { top: calc(%d * var(--step)); }\n.h%d { height: calc(%d * var(--step)); }\n", i, i, i, i)
	}
	for of := 1; of <= maxLanes; of++ {
		for lane := range of {
			fmt.Fprintf(&b, ".l%dof%d { left: %.3f%%; width: %.3f%%; }\n", lane, of, 100*float64(lane)/float64(of), 100/float64(of))
		}
	}
	for hours := lastHour - firstHour; hours <= 24; hours++ {
		fmt.Fprintf(&b, ".hours%d { --hours: %d; }\n", hours, hours)
		fmt.Fprintf(&b, "@media print { .hours%d { --step: %.2fpx; } }\n", hours, float64(onPaper)/float64(hours*hourLong))
	}
	return b.Bytes()
}

// place is where an event stands in the column of a day.
type place struct{ Top, Height, Lane, Lanes int }

// Class is for the page.
func (p place) Class() string {
	return fmt.Sprintf("t%d h%d l%dof%d", p.Top, p.Height, p.Lane, p.Lanes)
}

// Brief reports whether there is room for only one line of text.
func (p place) Brief() bool { return p.Height < 3*hourLong/4 }

// SizeClass returns the CSS class that fits the text to the height: all on one line, or a title of one or two lines.
func (p place) SizeClass() string {
	switch {
	case p.Brief():
		return "brief"
	case p.Height < 3*hourLong/2:
		return "compact"
	}
	return "tall"
}

// steps is how far into its day a clock on the wall is.
func steps(t time.Time) int { return (t.Hour()*60 + t.Minute()) / step }

// arrange puts the events of a day beside each other where they overlap, and returns how many
// have no room. They come with Top and Height.
func arrange(es []*entry) (rest []*entry, more int) {
	slices.SortStableFunc(es, func(a, b *entry) int { return cmp.Or(cmp.Compare(a.Top, b.Top), cmp.Compare(b.Height, a.Height)) })
	for i := 0; i < len(es); {
		var ends [maxLanes]int
		lanes, end, n := 0, es[i].Top+es[i].Height, i
		for ; n < len(es) && es[n].Top < end; n++ {
			e := es[n]
			e.Lane = slices.IndexFunc(ends[:], func(free int) bool { return free <= e.Top })
			if e.Lane < 0 {
				more++
				continue
			}
			ends[e.Lane] = e.Top + e.Height
			lanes, end = max(lanes, e.Lane+1), max(end, ends[e.Lane])
			rest = append(rest, e)
		}
		for _, e := range es[i:n] {
			e.Lanes = lanes
		}
		i = n
	}
	return rest, more
}
