package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/simtest/record"
)

var errNotUp = errors.New("the node is not running")

// everybody is the group of all users.
const everybody = "all@" + Domain

// Ledger is the observer's record of the clients' side: every attempt to submit a message, with the reply that the
// client read.
type Ledger struct {
	w *World

	mu       sync.Mutex
	attempts []*attempt
	next     int
	sizes    map[string]int  // body sizes that differ from the world's default
	arrived  int             // deliveries that Check found in mailboxes
	lost     int             // deliveries that Check found nowhere
	burnt    int             // excused deliveries that are in no mailbox after a failover
	repeated int             // external deliveries that Check found more than once
	faults   []amnesiaPeriod // at gateways: mail that the external server accepted then may be sent again
	views    map[viewKey]*inboxView
	uids     map[string]map[imap.UID]sighting // by user: every UID that any office has shown
	validity map[string]uint32
	losses   []loss
	renewed  map[string]bool        // offices whose UIDVALIDITY must have increased when it is next read
	mayRenew map[string]bool        // offices that were restored, and may not know it yet
	shown    map[string][]time.Time // by office: when a reader first saw each message count of its INBOX

	lastHangs []amnesiaPeriod // hangs during which a node terminated, each until the node had noticed it
	failovers []*failover
	deletions map[delivery][]inboxChange
	flaggings []flagging
	bookings  []booking

	queueIDs  map[string]string // by subject
	handovers map[queuedMessage]gatewayHandover

	releasedCopies map[queuedMessage]string // their subjects; see releaseTakenOver
}

// attempt is one message to one recipient, as its client saw it.
type attempt struct {
	subject string
	client  string // names a sequence of messages, each sent after the reply to the previous one
	from    string
	to      string
	at      string // office
	probe   bool
	answer  int // final reply code; 0 if none was read
	when    time.Time
	after   time.Time // when the reply was read
	size    int       // of the body; 0 means small

	isAppended bool // stored over IMAP instead of sent
}

// amnesiaPeriod is a period from which a node may have lost the replies that it received.
type amnesiaPeriod struct {
	at       netip.Addr
	from, to time.Time
}

func newLedger(w *World) *Ledger {
	return &Ledger{w: w, sizes: map[string]int{}, views: map[viewKey]*inboxView{}, uids: map[string]map[imap.UID]sighting{},
		validity: map[string]uint32{}, renewed: map[string]bool{}, mayRenew: map[string]bool{}, shown: map[string][]time.Time{},
		deletions: map[delivery][]inboxChange{}, queueIDs: map[string]string{}, handovers: map[queuedMessage]gatewayHandover{},
		releasedCopies: map[queuedMessage]string{}}
}

// Mail is mail that a scenario is about to send.
type Mail struct {
	w     *World
	n     int
	at    string
	from  string
	pause time.Duration
	sizes []int  // body sizes; 0 or a missing entry means the world's default
	probe bool   // sent by the observer; not counted as users' mail
	name  string // prefix of the subjects; set by To

	isAppended bool
	sequence   string // names the messages that must stay in order; empty means name
}

// Send prepares n consecutive messages, as in w.Send(200).From("hq").To("plzen").
func (w *World) Send(n int) *Mail { return &Mail{w: w, n: n, from: "somebody@" + outsideDomain} }

// From selects the office that receives the messages on port 25.
func (m *Mail) From(office string) *Mail { m.at = office; return m }

// By has the office's user send the messages through the submission port.
func (m *Mail) By(office string) *Mail { m.at, m.from = office, office+"@"+Domain; return m }

// Every sets the pause between messages.
func (m *Mail) Every(d time.Duration) *Mail { m.pause = d; return m }

// Sized sets the body size of each message, in order.
func (m *Mail) Sized(bytes ...int) *Mail { m.sizes = bytes; return m }

// To sends the messages and returns how many were accepted for all recipients. A recipient is an office name (for its
// user), "all", or an external address.
func (m *Mail) To(to ...string) int {
	var rcpts []string
	for _, r := range to {
		switch {
		case r == "all":
			r = everybody
		case !strings.Contains(r, "@"):
			r += "@" + Domain
		}
		rcpts = append(rcpts, r)
	}
	l := m.w.ledger
	l.mu.Lock()
	l.next++
	name := fmt.Sprintf("c%d", l.next)
	m.name = name
	l.mu.Unlock()
	port, user, password := 25, "", ""
	if m.from == m.at+"@"+Domain {
		port, user, password = 587, m.from, testPassword
	}
	var s *client
	defer func() {
		if s != nil {
			s.close()
		}
	}()
	taken := 0
	for i := range m.n {
		if i > 0 && m.pause > 0 {
			time.Sleep(m.pause)
		}
		if s == nil {
			var err error
			if s, err = m.w.smtp(m.at, port, user, password); err != nil {
				time.Sleep(time.Second)
				continue // this message is skipped, not retried
			}
			if m.w.hasReplicas && user != "" { // the new session may be passed on to the sender's new home
				m.sequence = fmt.Sprint(name, "/", i)
			}
		}
		subject := fmt.Sprintf("%s-%d", name, i)
		size := m.w.size
		if i < len(m.sizes) && m.sizes[i] > 0 {
			size = m.sizes[i]
		}
		entries := l.enter(m, subject, size, rcpts)
		message := sizedText(m.from, rcpts[0], subject, size)
		if size > 0 { // as text, it would keep the search index busy with random words
			message = "Content-Type: application/octet-stream\r\n" + message
		}
		answers, err := s.send(m.from, rcpts, message)
		if err != nil {
			s.close()
			s = nil
			answers = nil
		}
		if l.answered(entries, answers) {
			l.noteQueued(subject, s.queuedAs)
			taken++
		}
	}
	return taken
}

// size returns the body size of a message.
func (l *Ledger) size(subject string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n, ok := l.sizes[subject]; ok {
		return n
	}
	return l.w.size
}

func (l *Ledger) enter(m *Mail, subject string, size int, rcpts []string) (out []*attempt) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if size != l.w.size {
		l.sizes[subject] = size
	}
	for _, r := range rcpts {
		a := &attempt{subject: subject, client: cmp.Or(m.sequence, m.name), from: m.from, to: r, at: m.at, probe: m.probe, when: time.Now(),
			size: size, isAppended: m.isAppended}
		l.attempts = append(l.attempts, a)
		out = append(out, a)
	}
	return out
}

func (l *Ledger) answered(entries []*attempt, answers []int) (all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all = len(answers) == len(entries)
	for i := range answers {
		entries[i].answer, entries[i].after = answers[i], time.Now()
		all = all && answers[i] == 250
	}
	return all
}

// noteAmnesia records a period from which an office's node may have lost the replies that it received.
func (l *Ledger) noteAmnesia(o *Office, from, to time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.faults = append(l.faults, amnesiaPeriod{o.Addr, from, to})
}

// isTest reports whether a subject belongs to a test client's message rather than a delivery report.
func isTest(subject string) bool {
	var c, i int
	n, err := fmt.Sscanf(subject, "c%d-%d", &c, &i)
	return n == 2 && err == nil
}

// officeOf returns the office whose user has the address, or nil.
func (w *World) officeOf(address string) *Office {
	for _, o := range w.Offices {
		if address == o.Name+"@"+Domain {
			return o
		}
	}
	return nil
}

// Check reads all INBOXes once the mesh is idle. It checks that each accepted message had exactly one outcome and each
// rejected one none, and that order was preserved where nothing was deferred.
func (l *Ledger) Check() {
	w := l.w
	boxes := map[string]*Inbox{}
	for _, o := range withUsers(w.Offices) {
		if w.Home(o.Name).apart.Load() {
			continue
		}
		b, err := w.Open(o.Name, true)
		if err != nil {
			w.violation(OneOutcome, "%s's INBOX cannot be read: %v", o.Name, err)
			return
		}
		l.checkInbox(viewKey{o.Name, w.Home(o.Name).Name}, b)
		boxes[o.Name+"@"+Domain] = b
	}
	if err := w.readColleagues(boxes); err != nil {
		w.violation(OneOutcome, "%v", err)
		return
	}
	l.checkOutcomes(boxes)
}

// checkOutcomes compares the attempts with the final INBOXes, which are given by address.
func (l *Ledger) checkOutcomes(boxes map[string]*Inbox) {
	w := l.w
	l.mu.Lock()
	defer l.mu.Unlock()
	count, place := map[delivery]int{}, map[delivery]int{}
	reports := map[delivery]int{} // failures that were reported to the sender
	for user, b := range boxes {
		for i, x := range b.Messages {
			if isTest(x.Subject) {
				count[delivery{x.Subject, user}]++
				place[delivery{x.Subject, user}] = i
				if !x.Whole {
					w.violation(OneOutcome, "%s in %s differs from the message that was sent: %q", x.Subject, user, x.Text[:min(len(x.Text), 2000)])
				}
				continue
			}
			if !strings.Contains(x.Text, "Action: failed") {
				continue
			}
			for _, a := range l.attempts {
				if a.from == user && strings.Contains(x.Text, "Subject: "+a.subject+"\r\n") && strings.Contains(x.Text, "rfc822;"+a.to) {
					reports[delivery{a.subject, a.to}]++
				}
			}
		}
	}
	expected := map[delivery][2]int{} // minimum and maximum number of copies
	for _, a := range l.attempts {
		want := [2]int{0, 0}
		switch {
		case a.answer == 250:
			want = [2]int{1, 1}
		case a.answer == 0 || l.mayKeepWithdrawn(a):
			want = [2]int{0, 1}
		}
		for _, r := range w.recipients(a.to) {
			least := want[0]
			if l.excused(a, firstUser(r)) {
				least = 0
				if d := (delivery{a.subject, r}); a.answer == 250 && count[d] == 0 && len(l.deletions[d]) == 0 && boxes[r] != nil && w.hasReplicas {
					l.burnt++
				}
			}
			x := expected[delivery{a.subject, r}]
			expected[delivery{a.subject, r}] = [2]int{max(x[0], least), max(x[1], want[1])}
		}
	}
	var lost []string
	for d, want := range expected {
		if want[1] > 0 {
			w.checked(OneOutcome, 1)
		} else {
			w.checked(RefusedIsNowhere, 1)
		}
		if o := w.officeOf(firstUser(d.to)); o != nil && w.Home(o.Name).apart.Load() {
			continue // its mailboxes are not read
		}
		if !strings.HasSuffix(d.to, "@"+Domain) {
			l.checkOutside(d, want, reports[d])
			continue
		}
		l.arrived += min(count[d], 1)
		if len(l.deletions[d]) > 0 {
			want[0] = 0
		}
		if n := count[d]; n > 0 && l.isDeleted(d) {
			w.violation(OneOutcome, "%s to %s has returned after it was deleted", d.subject, d.to)
		} else if n < want[0] {
			l.lost++
			lost = append(lost, fmt.Sprintf("%s to %s (%s)", d.subject, d.to, l.describeSubmission(d.subject)))
		} else if n > 0 && want[1] == 0 {
			w.violation(RefusedIsNowhere, "%s to %s was rejected but delivered (%s)", d.subject, d.to, l.describeSubmission(d.subject))
		} else if n > want[1] {
			w.violation(OneOutcome, "%s to %s: %d copies, %d allowed", d.subject, d.to, n, want[1])
		}
		if n := reports[d]; n > 0 {
			w.violation(OneOutcome, "%s to %s was bounced %d times", d.subject, d.to, n)
		}
	}
	if len(lost) > 0 {
		slices.Sort(lost)
		w.violation(OneOutcome, "accepted messages were lost (%d in total): %s", len(lost), strings.Join(lost[:min(len(lost), 10)], ", "))
	}
	for d := range count {
		if _, ok := expected[d]; !ok {
			w.violation(RefusedIsNowhere, "%s was delivered to %s but never sent", d.subject, d.to)
		}
	}
	l.recordLatencies(count, place)
	// A client's messages to one recipient must arrive in the order in which they were accepted.
	maps.DeleteFunc(boxes, func(user string, _ *Inbox) bool { return !w.keepsOrder(w.officeOf(firstUser(user)).Name) })
	last := map[[2]string]*attempt{}
	for _, a := range l.attempts {
		for _, user := range w.recipients(a.to) {
			d := delivery{a.subject, user}
			mayBeLate := w.mayComeFromCopy(a) || l.releasesAfterRevert(a) > 0
			if boxes[user] == nil || count[d] == 0 || a.answer != 250 || mayBeLate {
				continue
			}
			k := [2]string{a.client, user}
			before := last[k]
			if before == nil {
				last[k] = a
				continue
			}
			w.checked(OrderIsKept, 1)
			if place[d] >= place[delivery{before.subject, user}] {
				last[k] = a
				continue
			}
			since := func(t time.Time) time.Duration { return t.Sub(w.began).Round(time.Millisecond) }
			w.violation(OrderIsKept, "%s (accepted by %s at %v) was delivered to %s before %s (accepted at %v)", a.subject, a.at,
				since(a.after), user,
				before.subject, since(before.after))
		}
	}
}

// describeSubmission describes where and when a message was submitted. The caller holds l.mu.
func (l *Ledger) describeSubmission(subject string) string {
	for _, a := range l.attempts {
		if a.subject == subject {
			return fmt.Sprintf("reply %d from %s at %v", a.answer, a.at, a.after.Sub(l.w.began).Round(time.Millisecond))
		}
	}
	return "never submitted"
}

// recordLatencies records the latency of each message that a reader saw arrive. The caller holds l.mu.
func (l *Ledger) recordLatencies(count, place map[delivery]int) {
	for _, a := range l.attempts {
		o := l.w.officeOf(a.to)
		d := delivery{a.subject, a.to}
		if o == nil || a.probe || a.answer != 250 || l.lostSince(l.w.Home(o.Name), a.when) || count[d] == 0 || place[d] >= len(l.shown[o.Name]) {
			continue
		}
		l.w.keeper.Seen(a.at, o.Name, a.after, l.shown[o.Name][place[d]])
	}
}

// checkOutside checks one external recipient. want is the minimum and maximum number of outcomes.
func (l *Ledger) checkOutside(d delivery, want [2]int, reports int) {
	w := l.w
	took := w.Outside.acceptances(d)
	a := l.attempts[slices.IndexFunc(l.attempts, func(a *attempt) bool { return a.subject == d.subject })]
	if strings.HasPrefix(d.to, "refuse") {
		if reports < want[0] || reports > want[1]*(1+l.releasesAfterRevert(a)) {
			w.violation(OneOutcome, "%s to %s was rejected by the external server and bounced %d times", d.subject, d.to, reports)
		}
		return
	}
	if reports > 0 {
		w.violation(OneOutcome, "%s to %s was bounced %d times and accepted %d times by the external server", d.subject, d.to, reports, len(took))
	}
	if len(took) < want[0] {
		l.lost++
		w.violation(OneOutcome, "%s to %s never reached the external server (attempts: %d)", d.subject, d.to, w.Outside.tries[d])
	}
	if len(took) > 0 && want[1] == 0 {
		w.violation(RefusedIsNowhere, "%s to %s was rejected but sent to the external server (%s)", d.subject, d.to,
			l.describeSubmission(d.subject))
	}
	if len(took) < 2 {
		return
	}
	if l.isReplyLost(a, took) {
		l.repeated++
		return
	}
	w.violation(OneOutcome, "%s to %s was sent again although the first delivery was acknowledged: %s, %s", d.subject, d.to,
		l.describeSubmission(d.subject), w.deliveredBy(took))
}

// isReplyLost reports whether the office that repeated a delivery could not know of the earlier ones. The caller holds l.mu.
func (l *Ledger) isReplyLost(a *attempt, took []acceptance) bool {
	// A message whose outcome a lost gateway had not reported may be sent again, also by another gateway.
	isByLostGateway := func(t acceptance) bool {
		return slices.ContainsFunc(l.losses, func(x loss) bool { return x.o.Addr == t.from && x.mayHaveForgotten(t.at) })
	}
	isRecorded := func(t acceptance) bool {
		return t.answered && !slices.ContainsFunc(l.faults, func(f amnesiaPeriod) bool {
			return f.at == t.from && !t.at.Before(f.from) && !t.at.After(f.to)
		})
	}
	mayFollowFire := len(l.releasedCopies) > 0 && l.w.Office(a.at).burnt.Load()
	if mayFollowFire || len(took) <= 1+l.releasesAfterRevert(a) { // the administrator was warned
		return true
	}
	return slices.ContainsFunc(took, isByLostGateway) || l.twoGateways(a, took) || !slices.ContainsFunc(took[:len(took)-1], isRecorded)
}

// twoGateways reports whether two gateways delivered a message because one of them stopped or was failed over before it reported the
// result, its confirmation was lost, or the origin stopped before it recorded the result. The caller holds l.mu.
func (l *Ledger) twoGateways(a *attempt, took []acceptance) bool {
	if !slices.ContainsFunc(took, func(t acceptance) bool { return t.from != took[0].from }) {
		return false
	}
	last := took[len(took)-1].at
	if l.w.hasLostConfirmation(a.at, took[0].at, last) {
		return true
	}
	for _, f := range l.failovers { // a gateway that is cut off cannot know that the origin has given up on it
		isAway := func(t time.Time) bool { return f.returned.IsZero() || t.Before(f.returned) }
		if f.isDone && f.address == userAddress(f.from.Name, 1) && last.After(f.asOf) &&
			slices.ContainsFunc(took, func(t acceptance) bool { return t.from == f.from.Addr && isAway(t.at) }) {
			return true
		}
	}
	return slices.ContainsFunc(l.faults, func(f amnesiaPeriod) bool {
		held := f.at == l.w.Office(a.at).Addr || slices.ContainsFunc(took, func(t acceptance) bool { return t.from == f.at })
		return held && f.to.After(a.when) && f.from.Before(last)
	})
}

// deliveredBy describes which offices delivered a message to the external server, and when.
func (w *World) deliveredBy(took []acceptance) string {
	var by []string
	for _, t := range took {
		for _, o := range slices.Concat(w.Offices, w.clones) {
			if o.Addr == t.from {
				by = append(by, fmt.Sprintf("by %s at %v", o.Name, t.at.Sub(w.began).Round(time.Millisecond)))
			}
		}
	}
	return strings.Join(by, ", ")
}

// Counts returns the numbers of messages sent so far and of their outcomes.
func (l *Ledger) Counts() (m record.Mail) {
	l.mu.Lock()
	defer l.mu.Unlock()
	m.Arrived, m.Lost, m.Destroyed = l.arrived, l.lost, l.burnt
	m.Repeated = l.repeated
	isCounted := map[string]bool{}
	for _, a := range l.attempts {
		if a.probe {
			continue
		}
		if a.answer == 250 && !isCounted[a.subject] {
			isCounted[a.subject] = true
			m.Bytes += int64(len(text(a.from, a.to, a.subject)) + a.size)
		}
		m.Sent++
		switch {
		case a.answer == 250:
			m.Taken++
			to := l.w.officeOf(a.to)
			switch {
			case to != nil && l.w.Home(to.Name).lost.Load() || l.excused(a, a.to):
				m.Excused++
			case !strings.HasSuffix(a.to, "@"+Domain):
				m.Outside++
			}
		case a.answer == 0:
			m.Unanswered++
		default:
			m.Refused++
		}
	}
	return m
}
