package calendar

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"time"
)

// The Content Security Policy forbids inline styles, so every position has a class: t120 starts ten
// hours below the top, h12 is one hour high, and l1of3 is the second of three lanes. The classes
// hours10 to hours24 fit that many hours into the window or onto a printed page.
const (
	step        = 5 // minutes
	hourSteps   = 60 / step
	daySteps    = 24 * hourSteps
	minSteps    = 4   // steps that one line of text needs
	printPixels = 500 // height of the grid on an A4 page
	maxLanes    = 8   // events side by side; the list view shows the rest
)

// positionCSS returns places.css, the style sheet with these classes.
func positionCSS() []byte {
	var b bytes.Buffer
	for i := range daySteps + 1 {
		fmt.Fprintf(&b, ".t%d { top: calc(%d * var(--step)); }\n.h%d { height: calc(%d * var(--step)); }\n", i, i, i, i)
	}
	for of := 1; of <= maxLanes; of++ {
		for lane := range of {
			fmt.Fprintf(&b, ".l%dof%d { left: %.3f%%; width: %.3f%%; }\n", lane, of, 100*float64(lane)/float64(of), 100/float64(of))
		}
	}
	for hours := lastHour - firstHour; hours <= 24; hours++ {
		fmt.Fprintf(&b, ".hours%d { --hours: %d; }\n", hours, hours)
		fmt.Fprintf(&b, "@media print { .hours%d { --step: %.2fpx; } }\n", hours, float64(printPixels)/float64(hours*hourSteps))
	}
	return b.Bytes()
}

// place is the position of an event in a day's column, in steps and lanes.
type place struct{ Top, Height, Lane, Lanes int }

// Class returns the CSS classes for the position.
func (p place) Class() string {
	return fmt.Sprintf("t%d h%d l%dof%d", p.Top, p.Height, p.Lane, p.Lanes)
}

// Brief reports whether there is room for only one line of text.
func (p place) Brief() bool { return p.Height < 3*hourSteps/4 }

// SizeClass returns the CSS class that fits the text to the height: all on one line, or a title of one or two lines.
func (p place) SizeClass() string {
	switch {
	case p.Brief():
		return "brief"
	case p.Height < 3*hourSteps/2:
		return "compact"
	}
	return "tall"
}

// stepOfDay returns the wall-clock time of t in steps since midnight.
func stepOfDay(t time.Time) int { return (t.Hour()*60 + t.Minute()) / step }

// arrange assigns lanes to a day's overlapping events, whose Top and Height are set. It returns the
// events that fit and the number of those that do not.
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
