package simtest

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// Feature is a way into or out of a mailbox. An EvUse sends one message by it, from the office A to the user of B.
type Feature string

// The features. What a user sends also has an external recipient.
const (
	SMTP         Feature = "smtp"        // from the Internet
	Sendmail     Feature = "sendmail"    // from a local program
	POP3         Feature = "pop3"        // through a provider; A is unused
	POP3Deleting Feature = "pop3-delete" // the same, with deletion
	IMAP         Feature = "imap"
	IMAPDeleting Feature = "imap-delete"
	List         Feature = "list"       // through a mailing list at B, to all offices and an external member
	Forward      Feature = "forward"    // to a colleague at B, who keeps it and forwards it outside
	Webmail      Feature = "webmail"    // at the author's home
	Scheduled    Feature = "scheduled"  // the same, for a later time
	OutageReply  Feature = "outage"     // in the webmail at B, which sends it itself if A is unreachable
	Phone        Feature = "phone"      // by ActiveSync; the phone also synchronizes its inbox
	Invitation   Feature = "invitation" // a meeting with a description
	Response     Feature = "response"   // an external guest declines a meeting of B's user, with a text and an attachment
)

// Features lists all features.
func Features() []Feature {
	return []Feature{SMTP, Sendmail, POP3, POP3Deleting, IMAP, IMAPDeleting, List, Forward, Webmail, Scheduled, OutageReply, Phone,
		Invitation, Response}
}

func (f Feature) isCollected() bool {
	return slices.Contains([]Feature{POP3, POP3Deleting, IMAP, IMAPDeleting}, f)
}

// Rule is the company rule that matches a message.
type Rule int

// The values of Rule.
const (
	NoRule         Rule = iota
	CopyRule            // copies it to an external address
	QuarantineRule      // holds it until the end of the run
)

// String returns the rule's action, which is also the word that it looks for in a subject.
func (r Rule) String() string { return [...]string{"", apitypes.RuleCopy, apitypes.RuleQuarantine}[r] }

// External addresses in the features' mail.
const (
	externalAuthor    = "keep-author@" + outsideDomain
	externalRecipient = "keep-recipient@" + outsideDomain
	externalCopy      = "keep-copy@" + outsideDomain
)

// featureLoad plays the EvUse events of a plan, and follows their messages. It is safe for concurrent use after prepare.
type featureLoad struct {
	x        *player
	w        *World
	provider *provider
	phones   map[*Office]*userPhone

	mu       sync.Mutex
	mail     []*markedMail
	sessions map[[2]*Office]*webSession // by the user's office and the one that serves the pages
}

// newFeatureLoad must be called before the offices start.
func newFeatureLoad(x *player) *featureLoad {
	return &featureLoad{
		x:        x,
		w:        x.w,
		provider: newProvider(x.w),
		phones:   map[*Office]*userPhone{},
		sessions: map[[2]*Office]*webSession{},
	}
}

// has reports whether the plan has an event of a kind.
func (p Plan) has(k Kind) bool {
	return slices.ContainsFunc(p.Events, func(e Event) bool { return e.Do == k })
}

// prepare sets up only what the plan's events use, so that a reduced plan has a smaller company too.
func (f *featureLoad) prepare() {
	w := f.w
	isDone := map[string]bool{}
	once := func(step func(), key ...any) {
		if name := fmt.Sprintln(key...); !isDone[name] {
			isDone[name] = true
			step()
			w.Until("all offices have the setting", time.Minute, w.Equal)
		}
	}

	for _, e := range f.x.r.Plan.Events {
		if e.Do == EvRemove {
			once(w.addStaff, e.Do)
		}
		if e.Do == EvHonest {
			once(w.newHonestBranch(w.Office(e.A[0])).prepare, e.Do)
		}
		if e.Do != EvUse {
			continue
		}
		from, to := w.Office(e.A[0]), w.Office(e.B[0])
		if rule := Rule(e.N); rule != NoRule {
			once(func() { f.addRule(rule) }, rule)
		}

		switch feature := Feature(e.Way); feature {
		case POP3, POP3Deleting, IMAP, IMAPDeleting:
			once(func() { f.provider.addMailbox(feature, to) }, feature, to.Name)
		case List:
			once(func() { f.addList(to) }, feature, to.Name)
		case Forward:
			once(func() { f.addForwarder(to) }, feature, to.Name)
		case Response:
			once(func() { w.mustSucceed(w.putMeeting(to, reviewUID(to), 0, participants(to, externalAuthor))) }, feature, to.Name)
		case OutageReply:
			once(func() { f.signIn(from, to) }, feature, from.Name, to.Name)
		case Phone:
			once(func() {
				w.mustSucceed(api.ChangeSettings.Do(Ctx(), w.admin(), apitypes.SettingsChange{ActiveSync: new(true)}))
			}, feature)
			once(func() { f.phones[from] = newUserPhone(from) }, feature, from.Name)
		}
	}
}

func (f *featureLoad) addRule(r Rule) {
	rule := apitypes.CompanyRule{Name: r.String(), Action: r.String()}
	rule.Conditions = []apitypes.RuleCondition{{Kind: "subject", Text: "for " + r.String()}}
	if r == CopyRule {
		rule.CopyTo = externalCopy
	}
	f.w.mustSucceed(api.AddCompanyRule.Do(Ctx(), f.w.admin(), rule))
}

// addressAt returns the address of the list or the colleague that a feature has at an office.
func (f Feature) addressAt(o *Office) string { return o.Name + "." + string(f) + "@" + Domain }

func (f *featureLoad) listMembers() []string {
	return append(slices.Clone(f.w.groups[everybody]), externalRecipient)
}

func (f *featureLoad) addList(home *Office) {
	w := f.w
	list := apitypes.MailingListChange{Address: List.addressAt(home), Home: &home.Name, Policy: new("anyone")}
	list.Moderators = &[]string{userAddress(home.Name, 1)}
	w.mustSucceed(api.CreateMailingList.Do(Ctx(), w.admin(), list))
	w.Until("all offices know the list", time.Minute, w.Equal)
	w.mustSucceed(api.AddListMembers.Do(Ctx(), w.admin(), apitypes.ListAddresses{List: list.Address, Addresses: f.listMembers()}))
}

func (f *featureLoad) addForwarder(home *Office) {
	w := f.w
	address := Forward.addressAt(home)
	w.mustSucceed(api.CreateUser.Do(Ctx(), w.admin(), apitypes.UserChange{Address: address, Home: &home.Name, Password: new(testPassword)}))
	w.Until("all offices know the user", time.Minute, w.Equal)
	rules := apitypes.MailRulesChange{Address: address, ForwardTo: new(externalRecipient), KeepCopy: new(true)}
	w.mustSucceed(api.ChangeMailRules.Do(Ctx(), w.admin(), rules))
}

// use plays one event.
func (f *featureLoad) use(e Event) {
	w := f.w
	from, to := w.Office(e.A[0]), w.Office(e.B[0])
	m := f.enter(Feature(e.Way), Rule(e.N), from, to, e.Span)
	f.observeFaults()

	var reply answer
	switch m.feature {
	case POP3, POP3Deleting, IMAP, IMAPDeleting:
		reply = f.provider.receive(m, to)
	case SMTP:
		reply = w.sendFromOutside(from, m.recipients[0], m.message(""))
	case List, Forward:
		reply = w.sendFromOutside(from, m.feature.addressAt(to), m.message(""))
	case Response:
		reply = w.sendFromOutside(from, m.recipients[0], m.message(w.declinedReview(to)))
	case Sendmail:
		reply = repeatUntilAccepted(m, func() answer { return w.sendByProgram(m, from) })
	case Webmail, Scheduled:
		reply = f.sendByWebmail(m, from, from)
	case OutageReply:
		reply = f.sendByWebmail(m, from, to)
	case Phone:
		reply = f.phones[from].send(m)
	case Invitation:
		reply = w.invite(m, from)
	}
	f.conclude(m, reply)
}

// writeToClone offers a message from the Internet to a clone that the other offices have reported.
func (f *featureLoad) writeToClone(clone, original *Office) {
	if !f.x.r.Plan.has(EvUse) {
		return
	}
	m := f.enter(SMTP, NoRule, original, f.w.Office(original.nearestUser()), 0)
	f.observeFaults()
	f.conclude(m, f.w.sendFromOutside(clone, m.recipients[0], m.message("")))
}

// transitTime is how long a message counts as underway. It covers the outbox's undo period.
const transitTime = 15 * time.Second

// enter records a message that is about to be sent, with the recipients and the offices that its feature gives it.
func (f *featureLoad) enter(feature Feature, rule Rule, from, to *Office, delay time.Duration) *markedMail {
	m := &markedMail{
		feature:    feature,
		rule:       rule,
		author:     externalAuthor,
		recipients: []string{userAddress(to.Name, 1)},
		entries:    []*Office{from},
		to:         to,
		began:      time.Now(),
		due:        time.Now(),
		met:        map[Kind]bool{},
	}
	switch feature {
	case POP3, POP3Deleting, IMAP, IMAPDeleting:
		m.entries = candidates(f.w.Offices)
		m.due = m.began.Add(collectInterval)
	case List:
		m.recipients = f.listMembers()
	case Forward:
		m.recipients = []string{feature.addressAt(to), externalRecipient}
	case Sendmail, Webmail, Scheduled, OutageReply, Phone, Invitation:
		m.author = userAddress(from.Name, 1)
		m.recipients = append(m.recipients, externalRecipient)
	}
	switch {
	case feature == Scheduled:
		m.due = m.began.Add(delay + time.Minute).Truncate(time.Minute)
	case feature == OutageReply:
		m.entries = append(m.entries, to)
	case feature == Invitation && from == to: // an organizer gets no invitation
		m.recipients = m.recipients[1:]
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	f.mail = append(f.mail, m)
	m.number = len(f.mail)
	return m
}

func (f *featureLoad) conclude(m *markedMail, reply answer) {
	m.answer = reply
	m.answered = time.Now()
	f.w.note("%s (%s at %s to %s): %v", m.subject(), m.feature, m.entries[0].Name, m.to.Name, reply)
}

// localPart returns the name under which the owner of an address signs in, and whether it is one of the company's.
func localPart(address string) (string, bool) { return strings.CutSuffix(address, "@"+Domain) }
