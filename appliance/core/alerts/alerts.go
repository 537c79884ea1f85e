// Package alerts tracks a node's alerts (type Condition): what is wrong, who is affected, since
// when, and what to do next. The admin console, the command line and the API all show the same list
// and the same summary. The files names.go and accountnames.go list the alerts by topic. This package detects nothing
// itself: to add an alert, declare its name there and build a Condition in the package that detects
// the problem (see "How to add an alert" in appliance/DESIGN.md).
package alerts

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/laststatus"
)

// Severity ranks alerts. A higher value is more severe.
type Severity uint8

// Severity levels, in increasing order.
const (
	SeverityNotice   Severity = iota + 1 // informational; no action is needed
	SeverityWarning                      // needs attention within the week
	SeverityCritical                     // users are affected now
)

// String returns "notice", "warning" or, for SeverityCritical, "problem". It returns "" for the
// zero Severity.
func (s Severity) String() string {
	return severities[s]
}

var severities = [...]string{"", "notice", "warning", "problem"}

// ParseSeverity is the inverse of Severity.String. It returns 0 for any other string.
func ParseSeverity(s string) Severity { return Severity(max(slices.Index(severities[:], s), 0)) }

// Condition is one alert: a problem or a notice for administrators.
type Condition struct {
	Name string `json:"name"` // stable dotted identifier, such as "store.full" or "join.token"
	// Subject identifies what the alert applies to, such as an office. It distinguishes alerts that
	// have the same Name.
	Subject string `json:"about,omitempty"`
	Office  string `json:"office,omitempty"` // the office that reported the condition; "" for this office
	// Severity is how urgently the alert needs attention.
	Severity Severity `json:"-"`
	// SeverityName is Severity as a string. Registry.Set fills it in.
	SeverityName string `json:"severity"`
	Text         string `json:"text"` // one sentence that states who is affected and how
	// Message is the format and arguments of Text. It is omitted if there are no arguments.
	Message *phrase.Message `json:"message,omitempty"`
	// NextStep tells the administrator what to do.
	NextStep string `json:"next,omitempty"`
	// NextMessage is the format and arguments of NextStep. It is omitted if there are no arguments.
	NextMessage *phrase.Message `json:"next_message,omitempty"`
	// Since is when the alert began, or when its office first noticed it. It is omitted if that is unknown.
	Since time.Time `json:"since,omitzero"`
	// Stage is incremented when administrators should be notified of the same alert again, for
	// example as an expiration date approaches.
	Stage int `json:"-"`
}

// Noticef returns a notice with a text formatted as by phrase.New. subject may be empty.
func Noticef(name, subject, format string, args ...any) Condition {
	return Condition{Name: name, Subject: subject, Severity: SeverityNotice}.WithText(format, args...)
}

// Warningf returns a warning with a text formatted as by phrase.New. subject may be empty.
func Warningf(name, subject, format string, args ...any) Condition {
	return Condition{Name: name, Subject: subject, Severity: SeverityWarning}.WithText(format, args...)
}

// Criticalf returns a critical alert with a text formatted as by phrase.New. subject may be empty.
func Criticalf(name, subject, format string, args ...any) Condition {
	return Condition{Name: name, Subject: subject, Severity: SeverityCritical}.WithText(format, args...)
}

// WithSince returns a copy of c that began at t.
func (c Condition) WithSince(t time.Time) Condition {
	c.Since = t
	return c
}

// WithText returns a copy of c with the given text, formatted as by phrase.New.
func (c Condition) WithText(format string, args ...any) Condition {
	c.Text, c.Message = phrase.New(format, args...).Fields()
	return c
}

// WithNext returns a copy of c with the given next step, formatted as by phrase.New.
func (c Condition) WithNext(format string, args ...any) Condition {
	c.NextStep, c.NextMessage = phrase.New(format, args...).Fields()
	return c
}

// TextPhrase returns Text as a message to render or nest, even if Text was assigned directly.
func (c Condition) TextPhrase() *phrase.Message { return phrase.For(c.Text, c.Message) }

// NextPhrase returns NextStep as a message to render or nest, even if NextStep was assigned directly.
func (c Condition) NextPhrase() *phrase.Message { return phrase.For(c.NextStep, c.NextMessage) }

// MarshalJSON omits the messages of texts that were changed after they were formatted.
func (c Condition) MarshalJSON() ([]byte, error) {
	type plain Condition
	c.Message, c.NextMessage = c.Message.IfCurrent(c.Text), c.NextMessage.IfCurrent(c.NextStep)
	return json.Marshal(plain(c))
}

// Registry holds a node's active alerts. It is safe for concurrent use.
type Registry struct {
	mu      sync.Mutex
	list    map[[2]string]Condition
	store   *laststatus.Store // nil until Restore
	changed func()
}

// New returns an empty Registry. If onChange is not nil, it is called after each change, with no
// lock held.
func New(onChange func()) *Registry {
	return &Registry{list: map[[2]string]Condition{}, changed: onChange}
}

// Set activates or updates the alert identified by c.Name and c.Subject. An update keeps the
// original value of Since.
func (b *Registry) Set(c Condition) {
	key := [2]string{c.Name, c.Subject}
	b.mu.Lock()
	old, had := b.list[key]
	if c.Since.IsZero() {
		c.Since = time.Now().UTC()
	}
	if had {
		c.Since = old.Since
	}
	c.SeverityName = c.Severity.String()
	b.list[key] = c
	b.save()
	b.mu.Unlock()
	if b.changed != nil && !reflect.DeepEqual(old, c) {
		b.changed()
	}
}

// Clear removes an alert. It does nothing if the alert is not active.
func (b *Registry) Clear(name, subject string) {
	b.mu.Lock()
	_, had := b.list[[2]string{name, subject}]
	if had {
		delete(b.list, [2]string{name, subject})
		b.save()
	}
	b.mu.Unlock()
	if had && b.changed != nil {
		b.changed()
	}
}

// ClearUnless removes the alerts with a name whose subject no longer exists. exists is called with no lock held.
func (b *Registry) ClearUnless(name string, exists func(subject string) bool) {
	for _, c := range b.Conditions() {
		if c.Name == name && !exists(c.Subject) {
			b.Clear(c.Name, c.Subject)
		}
	}
}

// Conditions returns the active alerts, sorted by severity (highest first) and then by age (oldest
// first).
func (b *Registry) Conditions() []Condition {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.sorted()
}

// sorted implements Conditions. The caller holds b.mu.
func (b *Registry) sorted() []Condition {
	out := make([]Condition, 0, len(b.list))
	for _, c := range b.list {
		out = append(out, c)
	}
	slices.SortFunc(out, func(x, y Condition) int {
		if x.Severity != y.Severity {
			return int(y.Severity) - int(x.Severity)
		}
		if c := x.Since.Compare(y.Since); c != 0 {
			return c
		}
		return strings.Compare(x.Name+x.Subject, y.Name+y.Subject)
	})
	return out
}

// MaxSummarized is the number of alerts whose texts a summary has.
const MaxSummarized = 3

// Summarize returns the highest severity in cs and a summary that joins the texts of up to MaxSummarized
// warnings and critical alerts. If there are no such alerts, worst is 0 and the summary says that mail
// is flowing normally. cs must be in the order that Registry.Conditions returns.
func Summarize(cs []Condition) (worst Severity, summary string) {
	if len(cs) == 0 || cs[0].Severity <= SeverityNotice {
		return 0, "Mail is flowing normally."
	}
	var said []string
	for _, c := range cs[:min(len(cs), MaxSummarized)] {
		if c.Severity > SeverityNotice {
			said = append(said, c.Text)
		}
	}
	return cs[0].Severity, strings.Join(said, " ")
}
