package simtest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

// unverifiedField is in the header of a message that its home has marked as not from the colleague.
const unverifiedField = "X-Posthouse-Unverified"

var companyAddress = regexp.MustCompile(`[\w.+-]+@` + regexp.QuoteMeta(Domain))

// officeSender is an address that a branch-only office has used.
type officeSender struct{ office, address string }

// expectUnverified permits the alerts about one sender at one office. Any other such alert fails the run or the story.
func (w *World) expectUnverified(office, address string) {
	w.unverified.Store(officeSender{office, address}, true)
}

// newSenderAlarms returns the alerts of an office about held or marked mail that were neither expected nor returned before.
func (w *World) newSenderAlarms(o *Office, s apitypes.Status) (texts []string) {
	for _, c := range s.Conditions {
		isAboutSender := c.Name == alerts.SenderHeld || c.Name == alerts.SenderMarked
		if !isAboutSender || c.Office != "" {
			continue
		}

		senders := companyAddress.FindAllString(c.Text, -1)
		isUnexpected := func(address string) bool {
			_, isExpected := w.unverified.Load(officeSender{c.Subject, address})
			return !isExpected
		}
		if len(senders) > 0 && !slices.ContainsFunc(senders, isUnexpected) {
			continue
		}

		text := fmt.Sprintf("%s distrusts honest mail: %s", o.Name, c.Text)
		if _, isKnown := w.senderAlarms.LoadOrStore(text, true); !isKnown {
			texts = append(texts, text)
		}
	}
	return texts
}

// checkSenderAlarms checks invariant 18 in the status of an office.
func (w *World) checkSenderAlarms(o *Office, s apitypes.Status) {
	w.checked(HonestMailIsTrusted, 1)
	for _, text := range w.newSenderAlarms(o, s) {
		w.violation(HonestMailIsTrusted, "%s", text)
	}
}

// reportSenderAlarms applies invariant 18 to the end of a story, which need not read the violations.
func (w *World) reportSenderAlarms() {
	for _, o := range w.Offices {
		for _, text := range w.newSenderAlarms(o, o.Status()) {
			w.tb.Error(text)
		}
	}
}

// noteVisit records whether a branch-only office may have to send a visitor's message that her home does not see.
func (f *featureLoad) noteVisit(m *markedMail, user, front *Office) {
	home := f.w.Home(user.Name)
	if !front.isBranchOnly || front == user || front == home {
		return
	}
	if front.reaches(home) && slices.Contains(f.w.component(front), home) {
		return
	}
	f.excuseVisit(m, front)
}

func (f *featureLoad) excuseVisit(m *markedMail, front *Office) {
	m.mayBeUnverified = true
	f.w.expectUnverified(front.Name, m.author)
}

// checkHeld checks that a message which a gateway holds for its sender is such a visitor's.
func (f *featureLoad) checkHeld(entry apitypes.QuarantinedMessage) {
	name := markedName.FindString(entry.Subject)
	isExcused := func(m *markedMail) bool { return m.mayBeUnverified && m.name() == name }
	if !slices.ContainsFunc(f.mail, isExcused) {
		f.w.violation(HonestMailIsTrusted, "%s holds %q from %s at %s for %s",
			entry.Office, entry.Subject, entry.UnverifiedSender, entry.SentBy, strings.Join(entry.Recipients, ", "))
	}
}
