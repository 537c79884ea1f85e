package audit

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/textsearch"
)

// These limits split a bulk or long-running command, so that its entries stay readable and keep their times.
const (
	maxActSteps    = 50
	maxActDuration = time.Minute
)

// step is a stored entry and its wording.
type step struct {
	stored      *entry
	shown       apitypes.AuditEntry
	isSecondary bool
}

// act holds the consecutive entries that one command has caused at one office, newest first. A search shows it as one entry.
type act []step

// summary replaces consecutive lines with one that implies the others.
type summary struct {
	lines *regexp.Regexp
	with  string
}

// summarize returns a summary for a text that has a line break before and after each line.
func summarize(lines, with string) summary {
	return summary{regexp.MustCompile(`\n` + lines + `\n`), "\n" + with + "\n"}
}

const (
	tokenCreated = `Created a single-use join token\n`
	tokenRevoked = `Revoked a join token\n`
	groupSaved   = `((?:Created|Changed) group (\S+), .*)`
)

// summaries also identify the entries of one command among those that older releases have stored without a request ID.
var summaries = []summary{
	summarize(`(?:`+tokenCreated+`)+((?:Announced|Waived the code check and announced) the office .*)`, "$1"),
	summarize(`(?:`+tokenCreated+`)?`+tokenRevoked+`(Created setup files for the office .*)`, "$1"),
	summarize(tokenRevoked+`(Withdrew the announcement of the office .*)`, "$1"),
	summarize(tokenCreated+`(Created a join token for a relay server)`, "$1"),
	summarize(`Admitted the announced office \S+\n(The announced office .*)`, "$1"),
	summarize(`Changed the replica placement\n(The replicas of .*)`, "$1"),
	summarize(`External mail is now sent through \S+\n(Set the route default to .*)`, "$1"),
	summarize(groupSaved+`\nA group (now includes all users .*)`, "$1\nThe group $2 $3"),
	summarize(`A group's members are now managed manually\n`+groupSaved, "$1\nThe members of $2 are now managed manually"),
}

// continuesWith reports whether the next older entry belongs to the act.
func (a act) continuesWith(s step) bool {
	next := a[len(a)-1]
	older, newer := s.stored, next.stored

	hasSameOrigin := older.Office == newer.Office && older.Actor == newer.Actor && older.From == newer.From
	isSameRequest := older.Request == newer.Request && older.Received == newer.Received
	isFull := len(a) == maxActSteps || a[0].shown.At.Sub(s.shown.At) > maxActDuration
	if !hasSameOrigin || !isSameRequest || isFull {
		return false
	}
	if older.Request != 0 {
		return true
	}

	pair := "\n" + s.shown.Text + "\n" + next.shown.Text + "\n"
	return newer.Time-older.Time < slotMillis && slices.ContainsFunc(summaries, func(x summary) bool { return x.lines.MatchString(pair) })
}

// find returns the act as one entry, and whether it has the words. The entry has the redundant lines only if the words need them.
func (a act) find(words textsearch.Query) (apitypes.AuditEntry, bool) {
	e := a[0].shown
	if len(a) == 1 {
		return e, hasWords(&e, words)
	}

	a = a.withoutTemporaryAddress()
	e.Details = a.details()
	text := "\n" + slices.DeleteFunc(slices.Clone(a), a.isRedundant).text() + "\n"
	for _, x := range summaries {
		text = x.lines.ReplaceAllString(text, x.with)
	}
	e.Text = strings.Trim(text, "\n")

	if !hasWords(&e, words) {
		e.Text = a.text()
	}
	return e, hasWords(&e, words)
}

// temporaryDeleted matches the last step of a conversion to a shared mailbox, which first renames the group or alias.
var temporaryDeleted = regexp.MustCompile(`(?m)^Deleted (?:group|alias) (was-[0-9a-f]{8}-(\S+))$`)

// withoutTemporaryAddress shows the renaming in a completed conversion as the deletion. An interrupted conversion keeps the
// temporary address, because that still exists.
func (a act) withoutTemporaryAddress() act {
	m := temporaryDeleted.FindStringSubmatch(a.text())
	if m == nil {
		return a
	}

	deletion, temporary, address := m[0], m[1], m[2]
	change := []string{"address: " + address + " → " + temporary}
	renaming := slices.IndexFunc(a, func(s step) bool { return slices.Equal(s.shown.Details, change) })
	if renaming < 0 {
		return a
	}

	steps := slices.Clone(a)
	for i := range steps {
		steps[i].shown.Details = nil
		for _, detail := range a[i].shown.Details {
			steps[i].shown.Details = append(steps[i].shown.Details, strings.ReplaceAll(detail, temporary, address))
		}
	}

	steps[renaming].shown.Text = strings.Replace(deletion, temporary, address, 1)
	steps[renaming].shown.Details = nil
	return slices.DeleteFunc(steps, func(s step) bool { return s.shown.Text == deletion })
}

// text returns the lines of all steps, oldest first.
func (a act) text() string {
	var lines []string
	for _, s := range slices.Backward(a) {
		lines = append(lines, s.shown.Text)
	}
	return strings.Join(lines, "\n")
}

// isRedundant reports whether a step is secondary to another one, which names the same account if the step has one.
func (a act) isRedundant(s step) bool {
	address := s.address()
	return s.isSecondary && slices.ContainsFunc(a, func(other step) bool {
		return !other.isSecondary && (address == "" || slices.Contains(addressesIn(other.shown.Text), address))
	})
}

// details returns the details of all steps, oldest first. If the steps concern different accounts, each detail names its own.
func (a act) details() (details []string) {
	for _, s := range slices.Backward(a) {
		address := s.address()
		isAmbiguous := address != "" && slices.ContainsFunc(a, func(other step) bool {
			return other.address() != "" && other.address() != address
		})

		for _, detail := range s.shown.Details {
			if address == "" && s.isSecondary && a.restates(detail) {
				continue
			}
			if isAmbiguous && !strings.Contains(detail, "): ") {
				detail = strings.Replace(detail, ": ", " ("+address+"): ", 1)
			}
			if !slices.Contains(details, detail) {
				details = append(details, detail)
			}
		}
	}
	return details
}

// restates reports whether a step that is not secondary has a detail with the same subject, such as a new administrator's role.
func (a act) restates(detail string) bool {
	subject, _, _ := strings.Cut(detail, ": ")
	hasSubject := func(other string) bool { return strings.HasPrefix(other, subject+": ") }
	return slices.ContainsFunc(a, func(s step) bool { return !s.isSecondary && slices.ContainsFunc(s.shown.Details, hasSubject) })
}

// address returns the first address in the step's text, or "".
func (s step) address() string {
	if addresses := addressesIn(s.shown.Text); len(addresses) > 0 {
		return addresses[0]
	}
	return ""
}
