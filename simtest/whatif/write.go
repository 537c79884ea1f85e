package whatif

import (
	_ "embed"
	"fmt"
	"io"
	"slices"
	"strings"

	"posthouse/simtest/record"
	"posthouse/simtest/report"
)

//go:embed page.html
var page string

// WriteHTML renders the report as a self-contained page.
func (r *Report) WriteHTML(w io.Writer) error { return report.Render(w, page, r) }

// WriteText prints the report for a terminal.
func (r *Report) WriteText(w io.Writer) {
	fmt.Fprintf(w, "%s\n%s\n\n", r.Title, r.About())
	report.Wrap(w, "", r.Summary())
	for _, c := range r.Cuts {
		fmt.Fprintf(w, "\nWithout %s for %s\n", c.Office, r.Duration())
		for _, p := range c.Paragraphs {
			report.Wrap(w, "  - ", p)
		}
	}
	if len(r.Weaknesses) > 0 {
		fmt.Fprint(w, "\nSingle points of failure\n")
	}
	for _, x := range r.Weaknesses {
		report.Wrap(w, "  - ", x.Text)
		report.Wrap(w, "    ", "Next step: "+x.NextStep)
	}
	fmt.Fprint(w, "\nHow this was determined\n")
	for _, n := range r.Notes {
		report.Wrap(w, "  - ", n)
	}
	for _, v := range r.Violations {
		fmt.Fprintf(w, "\n  ✗ %s\n", strings.TrimSpace(v))
	}
}

// About returns the size of the company and the question that the report answers.
func (r *Report) About() string {
	return fmt.Sprintf("%d offices, %s. What if one office loses its Internet connection for %s?", r.offices,
		report.Count(r.Users, "user"), r.Duration())
}

// Columns returns the services that the company uses.
func (r *Report) Columns() (names []record.Service) {
	for _, s := range services {
		if slices.ContainsFunc(r.Cuts, func(c Cut) bool { return c.Effect(s.name).Service != "" }) {
			names = append(names, s.name)
		}
	}
	return names
}

// Effect returns the effect on a service, or the zero Effect if the service was not tried.
func (c Cut) Effect(service record.Service) Effect {
	if i := slices.IndexFunc(c.Services, func(e Effect) bool { return e.Service == service }); i >= 0 {
		return c.Services[i]
	}
	return Effect{}
}
