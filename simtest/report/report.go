// Package report renders a Record as a self-contained HTML page with SVG charts, in light and dark
// themes. The page has no scripts or external resources.
//
// The output depends only on the Record. The posthouse-sim command uses it.
package report

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/simtest/record"
)

// layout defines the templates that all pages share, and runPage is the page of a run.
var (
	//go:embed layout.html
	layout string
	//go:embed page.html
	runPage string
)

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
	Surveys    []record.Moment
	Story      []record.Moment // the timeline, limited to maxMoments
	Left       int             // number of omitted moments
}

// figure is one headline number.
type figure struct{ Value, Of string }

// key is one entry of the lanes' legend.
type key struct{ Class, Says string }

// maxMoments limits the timeline on the page.
const maxMoments = 300

// Render executes the template of a page. It may use the templates "head", which needs the fields Title and Held, and
// "verdicts", which needs Verdicts.
func Render(w io.Writer, page string, data any) error {
	t, err := template.New("page").Funcs(template.FuncMap{"clock": Clock, "spell": Spell, "count": Count, "thousands": Thousands,
		"size": Size, "list": List}).Parse(strings.TrimSpace(layout) + page)
	if err != nil {
		return fmt.Errorf("read the report template: %w", err)
	}
	return t.Execute(w, data)
}

// Write renders a record as an HTML page.
func Write(w io.Writer, r *record.Record) error {
	p := page{Record: r, Sentence: Sentence(r), Held: r.Held(), Surveys: Surveys(r), Story: r.Moments}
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
		{Thousands(r.Mail.Taken), "messages accepted"},
		{Thousands(r.Mail.Lost), "lost"},
		{Spell(quantile(took, 0.5)), "median delivery time"},
		{Spell(time.Duration(longest * float64(time.Second))), "longest time in the queue"},
		{Thousands(most), "peak queue length"},
		{fmt.Sprint(changes(r)), "master changes"},
	}
	return Render(w, runPage, p)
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
	case m.Taken == 0 && m.Sent > 0:
		return "No mail was accepted, so there are no delivery results."
	case m.Taken == 0:
		return "No mail was sent, so there are no delivery results."
	}

	delivered := Count(m.Taken-m.Excused-m.Left, "message")
	isDeliveryViolated := slices.ContainsFunc(r.Verdicts, func(v record.Verdict) bool { return v.Number == 1 && v.Broken > 0 })
	switch {
	case m.Lost > 0:
		fmt.Fprintf(&b, "Of %s that the offices accepted, %s %s lost.", Count(m.Taken, "message"), Thousands(m.Lost),
			plural(m.Lost, "was", "were"))
	case isDeliveryViolated:
		fmt.Fprintf(&b, "The offices accepted %s.", delivered)
	case m.Repeated > 0:
		fmt.Fprintf(&b, "The offices accepted %s, and each was delivered.", delivered)
	default:
		fmt.Fprintf(&b, "The offices accepted %s, and each was delivered exactly once.", delivered)
	}
	if m.Repeated > 0 {
		fmt.Fprintf(&b, " %s reached an external server twice because a reply was lost, which no mail server can prevent.",
			Count(m.Repeated, "message"))
	}
	if m.Left > 0 {
		fmt.Fprintf(&b, " Another %s returned to Drafts or stayed at a provider.", Thousands(m.Left))
	}
	if m.Excused > 0 && slices.ContainsFunc(r.Periods, func(p record.Period) bool { return p.Host != "" }) {
		fmt.Fprintf(&b, " Another %s may have existed only at an office when it was lost; the mailboxes lack %s of them.",
			Thousands(m.Excused), Thousands(m.Destroyed))
	} else if m.Excused > 0 {
		fmt.Fprintf(&b,
			" Another %s %s addressed to users of an office that is no longer a member, or still at that office when it was lost.",
			Thousands(m.Excused), plural(m.Excused, "was", "were"))
	}
	if took := sorted(r); len(took) > 0 {
		fmt.Fprintf(&b, " Half were delivered within %s and 99%% within %s; the slowest took %s.",
			Spell(quantile(took, 0.5)), Spell(quantile(took, 0.99)), Spell(took[len(took)-1]))
	}
	if n := m.Refused + m.Unanswered; n > 0 {
		fmt.Fprintf(&b, " %s %s not accepted, so %s knew to try again.", Thousands(n), plural(n, "was", "were"),
			plural(n, "its sender", "their senders"))
	}
	return b.String()
}

// Surveys describes, for each survey, the services that did not work.
func Surveys(r *record.Record) (lines []record.Moment) {
	for rest := r.Trials; len(rest) > 0; {
		at, failed := rest[0].At, map[record.Service][]string{}
		for ; len(rest) > 0 && rest[0].At == at; rest = rest[1:] {
			if t := rest[0]; !t.Works && t.Peer != "" {
				failed[t.Service] = append(failed[t.Service], t.Office+" → "+t.Peer)
			} else if !t.Works {
				failed[t.Service] = append(failed[t.Service], t.Office)
			}
		}
		if len(failed) == 0 {
			lines = append(lines, record.Moment{At: at, Text: "all services work"})
		}
		for _, service := range slices.Sorted(maps.Keys(failed)) {
			lines = append(lines, record.Moment{At: at, Text: fmt.Sprintf("no %s: %s", service, List(failed[service]))})
		}
	}
	return lines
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
func Count(n int, noun string) string { return Thousands(n) + " " + plural(n, noun, noun+"s") }

// List joins names as in "a, b and c". Beyond ten, it names six and counts the rest.
func List(names []string) string {
	switch n := len(names); {
	case n > 10:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:6], ", "), n-6)
	case n > 1:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return strings.Join(names, "")
}

// Size formats a number of bytes with a unit.
func Size(b float64) string {
	for _, u := range []struct {
		of   float64
		name string
	}{{1e12, "TB"}, {1e9, "GB"}, {1e6, "MB"}, {1e3, "kB"}} {
		if b >= u.of {
			return fmt.Sprintf("%.1f %s", b/u.of, u.name)
		}
	}
	return fmt.Sprintf("%.0f bytes", b)
}

// Wrap prints a paragraph in lines of up to 100 characters. The first begins with prefix, and the others are indented as far.
func Wrap(w io.Writer, prefix, text string) {
	line := prefix
	for i, word := range strings.Fields(text) {
		if i > 0 && len(line)+len(word) > 100 {
			fmt.Fprintln(w, strings.TrimRight(line, " "))
			line = strings.Repeat(" ", len(prefix))
		}
		line += word + " "
	}
	fmt.Fprintln(w, strings.TrimRight(line, " "))
}

// plural returns one if n is 1, and other otherwise.
func plural(n int, one, other string) string {
	if n == 1 {
		return one
	}
	return other
}

// Thousands formats a number with separators, such as 50,000.
func Thousands(n int) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}
