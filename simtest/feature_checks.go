package simtest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/record"
)

// settleTime allows for a collection that fails because of the last fault, and for the next one.
const settleTime = 2*collectInterval + transitTime

// settle corrects the clocks, waits for scheduled and collected mail, and then releases the quarantine, as an administrator would.
func (f *featureLoad) settle() {
	if len(f.mail) == 0 {
		return
	}
	for _, o := range f.w.Offices {
		o.clock.Store(0) // scheduled mail waits for the clock
	}
	time.Sleep(settleTime)
	for _, m := range f.mail {
		time.Sleep(time.Until(m.due.Add(transitTime)))
	}

	f.releaseQuarantine()
	// A message with the ID and size of a quarantined one is collected only after the release of that.
	isBehind := func(m *markedMail) bool {
		return m.feature.isCollected() && m.rule == QuarantineRule && m.releases == 0
	}
	// A gateway may hold a visitor's message after a rule has.
	isHeldTwice := func(m *markedMail) bool { return m.mayBeUnverified && m.rule == QuarantineRule }
	if slices.ContainsFunc(f.mail, isBehind) || slices.ContainsFunc(f.mail, isHeldTwice) {
		time.Sleep(settleTime)
		f.releaseQuarantine()
	}
	f.approvePosts()
}

func (f *featureLoad) releaseQuarantine() {
	w := f.w
	held, err := api.CompanyQuarantine.Call(Ctx(), w.admin())
	if err != nil {
		w.violation(HealsInTime, "the quarantine cannot be listed: %v", err)
	}
	for _, entry := range held.Entries {
		err := api.ReleaseQuarantined.Do(Ctx(), w.admin(), apitypes.QueueSelector{Office: entry.Office, ID: entry.ID})
		w.note("%s is released at %s: %s", entry.Subject, entry.Office, outcomeText(err))
		if entry.UnverifiedSender != "" {
			f.checkHeld(entry)
			continue
		}
		for _, m := range f.mail {
			if m.subject() == entry.Subject {
				m.releases++
			}
		}
	}
	time.Sleep(transitTime)
}

// approvePosts approves the posts that a list holds since its failover, as a moderator would who has not received them.
func (f *featureLoad) approvePosts() {
	w := f.w
	for _, m := range f.mail {
		if m.feature != List || !w.hasReplicas {
			continue
		}
		list := List.addressAt(m.to)
		posts, _ := api.HeldPosts.Call(Ctx(), w.admin(), list) // without them, the post counts as lost
		i := slices.IndexFunc(posts, func(p apitypes.HeldPost) bool { return p.Subject == m.subject() && p.MayBeSent })
		if i < 0 || len(w.Outside.acceptances(delivery{m.name(), externalRecipient})) > 0 {
			continue
		}
		err := api.ApprovePost.Do(Ctx(), w.admin(), apitypes.HeldPostRef{List: list, ID: posts[i].ID})
		w.note("%s is approved: %s", m.subject(), outcomeText(err))
		time.Sleep(transitTime)
	}
}

// readFolder returns the messages in a folder, except those of EvMail. The user's office may no longer be a member.
func (w *World) readFolder(address, folder string) (found []content, _ error) {
	user, _ := localPart(address)
	home := w.Home(w.officeOf(firstUser(address)).Name)
	if home.apart.Load() {
		return nil, nil
	}
	c, err := w.LogInAs(home.Name, user, testPassword)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	box, err := c.Select(folder, &imap.SelectOptions{ReadOnly: true}).Wait()
	if err != nil || box.NumMessages == 0 {
		return nil, err
	}

	whole := &imap.FetchItemBodySection{Peek: true}
	items := &imap.FetchOptions{Envelope: true, BodySection: []*imap.FetchItemBodySection{whole}}
	messages, err := c.Fetch(imap.SeqSet{{Start: 1}}, items).Collect()
	for _, m := range messages {
		if !isTest(m.Envelope.Subject) {
			found = append(found, readContent(string(m.FindBodySection(whole))))
		}
	}
	return found, err
}

// folders has the contents of the folders that the checks need, by address and name.
type folders map[[2]string][]content

func (f *featureLoad) readFolders() folders {
	all := folders{}
	read := func(address, folder string) {
		key := [2]string{address, folder}
		_, isRead := all[key]
		if _, isLocal := localPart(address); isRead || !isLocal {
			return
		}
		found, err := f.w.readFolder(address, folder)
		if err != nil {
			f.w.violation(OneOutcome, "%s of %s cannot be read: %v", folder, address, err)
		}
		all[key] = found
	}

	for _, m := range f.mail {
		read(m.author, "INBOX")
		read(m.author, "Drafts")
		for _, to := range m.recipients {
			read(to, "INBOX")
		}
	}
	return all
}

// check finds each marked message by its content, once the mesh is idle.
func (f *featureLoad) check() {
	all := f.readFolders()
	for _, m := range f.mail {
		f.checkMessage(m, all)
	}
	f.checkPhones()
	f.countCoverage()
	f.provider.close()
}

// countCopies also checks that each copy has the attachment.
func (f *featureLoad) countCopies(m *markedMail, place string, contents []content) (n int) {
	for _, c := range contents {
		if !m.isCopy(c) {
			continue
		}
		n++
		if c.isUnverified && !m.mayBeUnverified {
			f.w.violation(HonestMailIsTrusted, "%s has reached %s with a warning about its sender", f.describe(m), place)
		}
		if !strings.Contains(c.decoded, m.attachment()) {
			f.w.violation(OneOutcome, "%s has lost its attachment on the way to %s", f.describe(m), place)
		}
	}
	return n
}

func (f *featureLoad) describe(m *markedMail) string {
	return fmt.Sprintf("%s (%s, %v at %v)", m.subject(), m.feature, m.answer, m.answered.Sub(f.w.began).Round(time.Millisecond))
}

// wasReturned reports whether a message is back in Drafts, and its author has a notice that names it.
func (f *featureLoad) wasReturned(m *markedMail, all folders) bool {
	isNotice := func(c content) bool {
		return c.name == "" && slices.Contains(markedName.FindAllString(c.decoded, -1), m.name())
	}
	drafts := f.countCopies(m, "Drafts", all[[2]string{m.author, "Drafts"}])
	return drafts > 0 && slices.ContainsFunc(all[[2]string{m.author, "INBOX"}], isNotice)
}

func (f *featureLoad) checkMessage(m *markedMail, all folders) {
	w := f.w
	w.Outside.mu.Lock()
	sent := slices.Clone(w.Outside.contents)
	w.Outside.mu.Unlock()
	f.countCopies(m, "the Internet", sent)

	recipients := slices.Clone(m.recipients)
	if m.rule == CopyRule {
		recipients = append(recipients, externalCopy)
	}
	f.checkOtherAddresses(m, recipients, all)
	if m.removal != nil && f.checkRemoval(m, all) {
		return
	}

	for _, to := range recipients {
		took := w.Outside.acceptances(delivery{m.name(), to})
		copies := len(took) + f.countCopies(m, to, all[[2]string{to, "INBOX"}])

		isForbidden := m.answer == wasRefused && !w.ledger.mayKeepRefused(m)
		if isForbidden {
			w.checked(RefusedIsNowhere, 1)
		} else {
			w.checked(OneOutcome, 1)
		}

		switch {
		case copies == 0 && m.answer != wasAccepted:
		case copies == 0 && f.wasReturned(m, all):
			m.fate = max(m.fate, wasLeft)
		case copies == 0:
			m.fate = max(m.fate, f.checkMissing(m, to))
		case isForbidden:
			w.violation(RefusedIsNowhere, "%s was delivered to %s", f.describe(m), to)
		case m.rule == QuarantineRule && m.releases == 0:
			w.violation(RefusedIsNowhere, "%s has bypassed the quarantine on its way to %s", f.describe(m), to)
		case copies == 2 && w.ledger.wasCollectedAgain(m):
			m.fate = max(m.fate, wasRepeated)
		case copies > 1 && !w.ledger.mayRepeat(m, took):
			w.violation(OneOutcome, "%s reached %s %d times %s", f.describe(m), to, copies, w.deliveredBy(took))
		case copies > 1:
			m.fate = max(m.fate, wasRepeated)
		}
	}
}

// checkOtherAddresses checks that a message is in no other INBOX that was read, and has left for no other address.
func (f *featureLoad) checkOtherAddresses(m *markedMail, recipients []string, all folders) {
	reached := f.w.Outside.recipientsOf(m.name())
	for key, contents := range all {
		if key[1] == "INBOX" && slices.ContainsFunc(contents, m.isCopy) {
			reached = append(reached, key[0])
		}
	}

	f.w.checked(RefusedIsNowhere, 1)
	for _, address := range reached {
		// A branch-only office is not trusted to add to Sent, so its copy for the author goes to the INBOX.
		isAtBranch := m.feature == OutageReply && m.to.isBranchOnly || m.wasSentAway && m.entries[0].isBranchOnly
		isSentCopy := address == m.author && isAtBranch
		if !slices.Contains(recipients, address) && !isSentCopy {
			f.w.violation(RefusedIsNowhere, "%s reached %s, who is not a recipient", f.describe(m), address)
		}
	}
}

// addCounts adds each marked message once, however many recipients it has.
func (f *featureLoad) addCounts(counts *record.Mail) {
	answers := map[answer]int{}
	fates := map[fate]int{}
	for _, m := range f.mail {
		answers[m.answer]++
		if m.answer == wasAccepted {
			fates[m.fate]++
		}
	}

	counts.Sent += len(f.mail)
	counts.Taken += answers[wasAccepted]
	counts.Refused += answers[wasRefused]
	counts.Unanswered += answers[wasUnanswered]
	counts.Repeated += fates[wasRepeated]
	counts.Left += fates[wasLeft]
	counts.Excused += fates[wasExcused]
	counts.Destroyed += fates[wasExcused]
	counts.Lost += fates[wasLost]
}

// checkMissing judges an accepted message that has not reached a recipient.
func (f *featureLoad) checkMissing(m *markedMail, to string) fate {
	w := f.w
	isListed, isHidden := f.provider.find(m)
	if isListed && m.seemsListedBefore {
		return wasLeft
	}
	if isListed && to != externalCopy {
		w.checked(GreenIsTrue, 1)
		isReported := func(o *Office) bool { return o.has(alerts.CollectionFailing) || o.has(alerts.CollectionUnverified) }
		if !slices.ContainsFunc(w.members(), isReported) {
			w.violation(GreenIsTrue, "%s is stuck at the provider, and no office reports that", f.describe(m))
		}
		return wasLeft
	}

	if m.feature.isCollected() && to == externalCopy && w.ledger.mayBeHeldAsRepeat(m) && m.to.Status().QueuedOnHold > 0 {
		return wasLeft
	}

	// A provider's copy may be deleted only once the home has the message, so the loss of a collector is no excuse.
	dependsOnEntry := !m.feature.isCollected() || isHidden
	if !w.ledger.mayBeMissing(m, to, dependsOnEntry) {
		w.violation(OneOutcome, "%s never reached %s", f.describe(m), to)
		return wasLost
	}
	return wasExcused
}

// attemptAt describes the message as if a client had submitted it at an office.
func (m *markedMail) attemptAt(o *Office) *attempt {
	return &attempt{subject: m.subject(), at: o.Name, when: m.began, after: m.answered}
}

// senders returns the offices whose queues may get the message for an external recipient.
func (m *markedMail) senders() []*Office {
	if m.feature.isCollected() {
		return []*Office{m.to}
	}
	if m.feature == List || m.feature == Forward {
		return append(slices.Clone(m.entries), m.to)
	}
	return m.entries
}

// mayBeMissing reports whether an office that may have had the only copy has lost it.
func (l *Ledger) mayBeMissing(m *markedMail, to string, dependsOnEntry bool) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if home := l.w.officeOf(firstUser(to)); home != nil && l.w.Home(home.Name).apart.Load() {
		return true
	}

	for _, x := range l.losses {
		isPassing := x.o == m.to && (m.feature == List || m.feature == Forward || m.feature.isCollected() && to == externalCopy)
		isEntry := dependsOnEntry && slices.Contains(m.entries, x.o)
		isInImage := m.answered.Before(x.image) && !m.feature.isCollected()
		hadCollectingResumed := m.retrievedUpTo.After(x.at)
		failover := l.lastFailover(userAddress(x.o.Name, 1), x.o)
		switch {
		case failover != nil: // only what the office was still working on
			done := later(m.due, m.answered).Add(transitTime)
			isSafe := done.Before(failover.asOf) && x.o.hadCopied(done)
			isInvolved := isEntry || isPassing || x.o == m.to && m.feature.isCollected()
			if isInvolved && !isSafe && !m.began.After(x.at) {
				return true
			}
		case isPassing && x.image.IsZero() && !hadCollectingResumed: // the members, the forwarding and the list of old mail were on that disk
			return true
		case m.began.After(x.at):
		case isPassing, isEntry && !isInImage:
			return true
		case userAddress(x.o.Name, 1) == firstUser(to) && !x.kept[m.subject()]:
			return true
		}
	}
	_, isLocal := localPart(to)
	return !isLocal && slices.ContainsFunc(m.senders(), func(o *Office) bool { return l.excused(m.attemptAt(o), to) })
}

// mayRepeat reports whether one of the exceptions of invariant 1 explains several external deliveries.
func (l *Ledger) mayRepeat(m *markedMail, took []acceptance) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	// Two offices may have taken over a copy each, and the administrator has released both.
	if len(took) > 1 && len(took) <= m.releases && m.entries[0].burnt.Load() {
		return true
	}
	if len(took) == 2 && (l.wasPassedOnAgain(m, took[0]) || l.wasRequestedAtBothHomes(m)) {
		return true
	}
	return len(took) > 1 && slices.ContainsFunc(m.senders(), func(o *Office) bool { return l.isReplyLost(m.attemptAt(o), took) })
}

// wasCollectedAgain reports whether the provider renumbered a message that only a home before a failover had identified.
func (l *Ledger) wasCollectedAgain(m *markedMail) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	at := m.retrievedAsFormerID
	f := l.lastFailover(userAddress(m.to.Name, 1), m.to)
	return f != nil && at.After(f.asOf) && (f.returned.IsZero() || at.Before(f.returned)) && m.retrieved.After(at)
}

// wasPassedOnAgain reports whether a home passed a message on, and was failed over before its replica had the message.
// The next home cannot know of the first copy. The caller holds l.mu.
func (l *Ledger) wasPassedOnAgain(m *markedMail, first acceptance) bool {
	f := l.lastFailover(userAddress(m.to.Name, 1), m.to)
	isPassedOn := m.feature == List || m.feature == Forward || m.feature.isCollected()
	if f == nil || !isPassedOn {
		return false
	}
	return first.at.After(f.asOf) && (f.returned.IsZero() || first.at.Before(f.returned))
}

// wasRequestedAtBothHomes reports whether a client repeated its request while the author was failed over, so that the next home
// may have accepted what the former one had already. The caller holds l.mu.
func (l *Ledger) wasRequestedAtBothHomes(m *markedMail) bool {
	f := l.lastFailover(m.author, m.entries[0])
	if f == nil || !m.wasRequestedAgain {
		return false
	}
	return m.answered.After(f.asOf) && (f.returned.IsZero() || m.began.Before(f.returned))
}

// mayKeepRefused applies the exception of invariant 2.
func (l *Ledger) mayKeepRefused(m *markedMail) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := m.attemptAt(m.entries[0])
	a.answer = 451
	return l.mayKeepWithdrawn(a)
}

// checkPhones checks that each phone ends with the test messages that IMAP shows.
func (f *featureLoad) checkPhones() {
	isOther := func(subject string) bool { return !isTest(subject) && !markedName.MatchString(subject) }
	for o, phone := range f.phones {
		stored, err := f.w.undeletedSubjects(o.Name)
		if err != nil || o.apart.Load() {
			continue // Ledger.Check reports it
		}
		slices.Sort(stored)
		stored = slices.DeleteFunc(stored, isOther)
		shown, err := phone.syncInbox()
		shown = slices.DeleteFunc(shown, isOther)

		f.w.checked(OneOutcome, 1)
		if err != nil || !slices.Equal(shown, stored) {
			f.w.violation(OneOutcome, "the phone of %s shows %q (%s), but the INBOX has %q", o.Name, shown, outcomeText(err), stored)
		}
	}
}

// undeletedSubjects lists the INBOX of an office's user without the messages that an interrupted deletion has left flagged.
func (w *World) undeletedSubjects(user string) (subjects []string, _ error) {
	c, err := w.LogInAs(w.Home(user).Name, user, testPassword)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	box, err := c.Select("INBOX", &imap.SelectOptions{ReadOnly: true}).Wait()
	if err != nil || box.NumMessages == 0 {
		return nil, err
	}
	messages, err := c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{Envelope: true, Flags: true}).Collect()
	for _, m := range messages {
		if !slices.Contains(m.Flags, imap.FlagDeleted) {
			subjects = append(subjects, m.Envelope.Subject)
		}
	}
	return subjects, err
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
