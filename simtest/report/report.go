// Package report renders a Record as a self-contained HTML page with SVG charts, in light and dark
// themes. The page has no scripts or external resources.
//
// The output depends only on the Record. The posthouse-sim command uses it.
package report

import (
	"embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/simtest/record"
)

//go:embed page.html
var files embed.FS

// page is the template's data.
type page struct {
	*record.Record
	Sentence   string
	Held       bool
	Lanes      template.HTML
	Queues     template.HTML
	Oldest     template.HTML
	Deliveries template.HTML
	Retries    template.HTML
	Figures    []figure
	Keys       []key
	Story      []record.Moment // the timeline, limited to maxMoments
	Left       int             // number of omitted moments
}

// figure is one headline number.
type figure struct{ Value, Of string }

// key is one entry of the lanes' legend.
type key struct{ Class, Says string }

// maxMoments limits the timeline on the page.
const maxMoments = 300

// Write renders a record as an HTML page.
func Write(w io.Writer, r *record.Record) error {
	t, err := template.New("page.html").Funcs(template.FuncMap{"clock": Clock, "spell": Spell, "count": Count}).ParseFS(files,
		"page.html")
	if err != nil {
		return fmt.Errorf("read the report template: %w", err)
	}
	p := page{Record: r, Sentence: Sentence(r), Held: r.Held(), Story: r.Moments}
	if len(p.Story) > maxMoments {
		p.Story, p.Left = p.Story[:maxMoments], len(p.Story)-maxMoments
	}
	p.Lanes, p.Queues, p.Oldest, p.Deliveries, p.Retries = lanes(r), queues(r), oldest(r), deliveries(r), retries(r)
	p.Keys = keys(r)
	most, longest := 0, 0.0
	for _, s := range r.Samples {
		sum := 0
		for _, n := range s.Queue {
			sum += max(n, 0)
		}
		most = max(most, sum)
	}
	took := sorted(r)
	if n := len(took); n > 0 {
		longest = took[n-1].Seconds()
	}
	p.Figures = []figure{
		{thousands(r.Mail.Taken), "messages accepted"},
		{thousands(r.Mail.Lost), "lost"},
		{Spell(quantile(took, 0.5)), "median delivery time"},
		{Spell(time.Duration(longest * float64(time.Second))), "longest time in the queue"},
		{thousands(most), "peak queue length"},
		{fmt.Sprint(changes(r)), "master changes"},
	}
	return t.Execute(w, p)
}

// Sentence summarizes what happened to the mail.
func Sentence(r *record.Record) string {
	m := r.Mail
	var b strings.Builder
	switch {
	case !r.Held():
		var which []string
		for _, v := range r.Verdicts {
			if v.Broken > 0 {
				which = append(which, fmt.Sprintf("%d (%s)", v.Number, v.Text))
			}
		}
		fmt.Fprintf(&b, "The run failed: %s %s %s violated. ", plural(len(which), "guarantee", "guarantees"),
			strings.Join(which, ", "), plural(len(which), "was", "were"))
	case m.Taken == 0:
		return "No mail was sent, so there are no delivery results."
	}
	if m.Lost > 0 {
		fmt.Fprintf(&b, "Of %s that the offices accepted, %s %s lost.", Count(m.Taken, "message"), thousands(m.Lost),
			plural(m.Lost, "was", "were"))
	} else {
		fmt.Fprintf(&b, "The offices accepted %s, and each was delivered exactly once.", Count(m.Taken-m.Excused, "message"))
	}
	if m.Excused > 0 && slices.ContainsFunc(r.Periods, func(p record.Period) bool { return p.Host != "" }) {
		fmt.Fprintf(&b, " Another %s may have existed only at an office when it was lost; the mailboxes lack %s of them.",
			thousands(m.Excused), thousands(m.Destroyed))
	} else if m.Excused > 0 {
		fmt.Fprintf(&b,
			" Another %s %s addressed to users of an office that is no longer a member, or still at that office when it was lost.",
			thousands(m.Excused), plural(m.Excused, "was", "were"))
	}
	if took := sorted(r); len(took) > 0 {
		fmt.Fprintf(&b, " Half were delivered within %s and 99%% within %s; the slowest took %s.",
			Spell(quantile(took, 0.5)), Spell(quantile(took, 0.99)), Spell(took[len(took)-1]))
	}
	if n := m.Refused + m.Unanswered; n > 0 {
		fmt.Fprintf(&b, " %s %s not accepted, so %s knew to try again.", thousands(n), plural(n, "was", "were"),
			plural(n, "its sender", "their senders"))
	}
	return b.String()
}

// sorted returns the delivery times in ascending order.
func sorted(r *record.Record) []time.Duration {
	took := make([]time.Duration, len(r.Deliveries))
	for i, d := range r.Deliveries {
		took[i] = d.Took
	}
	slices.Sort(took)
	return took
}

func quantile(sorted []time.Duration, q float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(len(sorted)-1, int(q*float64(len(sorted))))]
}

// changes counts the changes of master, as seen by most offices.
func changes(r *record.Record) int {
	n, last := 0, ""
	for _, s := range r.Samples {
		if m := leader(s); m != "" && m != last {
			if last != "" {
				n++
			}
			last = m
		}
	}
	return n
}

// leader returns the master that most offices report, or "".
func leader(s record.Sample) string {
	votes := map[string]int{}
	best := ""
	for _, m := range s.Master {
		if m == "" {
			continue
		}
		votes[m]++
		if votes[m] > votes[best] {
			best = m
		}
	}
	return best
}

// Clock formats a time of the run, such as "02:30:05" or "1d 02:30".
func Clock(d time.Duration) string {
	s := int(d.Seconds())
	if days := s / 86400; days > 0 {
		return fmt.Sprintf("%dd %02d:%02d", days, s/3600%24, s/60%60)
	}
	return fmt.Sprintf("%02d:%02d:%02d", s/3600, s/60%60, s%60)
}

// Spell formats a duration in a suitable unit.
func Spell(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return "1 ms"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < 2*time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	case d < 48*time.Hour:
		return fmt.Sprintf("%.1f h", d.Hours())
	}
	return fmt.Sprintf("%.1f days", d.Hours()/24)
}

// Count formats n with a noun that has a regular plural: "1 check", "2,000 checks".
func Count(n int, noun string) string { return thousands(n) + " " + plural(n, noun, noun+"s") }

// plural returns one if n is 1, and other otherwise.
func plural(n int, one, other string) string {
	if n == 1 {
		return one
	}
	return other
}

// thousands formats a number with separators, such as 50,000.
func thousands(n int) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
