package simtest

import (
	"crypto/rand"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/localstore"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/sendercheck"
	"posthouse/freebusy/ical"
	"posthouse/transport"
)

const (
	forgedDirector = "hq@" + Domain
	branchUser     = "praha@" + Domain
	payee          = "keep-payee@" + outsideDomain
)

// serviceOf returns an unexported field of an office's node. A thief can run any code, which the node has no interface for.
func serviceOf[T any](o *Office, name string) T {
	field := reflect.ValueOf(o.process().node).Elem().FieldByName(name)
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Interface().(T)
}

// forgeryStory is a branchStory in which praha poses as the director, who is the user of hq.
type forgeryStory struct{ branchStory }

func runForgeryStory(t *testing.T, f func(s forgeryStory)) {
	runBranchStory(t, func(s branchStory) {
		s.w.expectUnverified("praha", forgedDirector)
		f(forgeryStory{s})
	})
}

// inject puts a message into praha's queue, past all checks of that office.
func (s forgeryStory) inject(env transport.Envelope, message string, recipients ...string) {
	s.t.Helper()
	for _, to := range recipients {
		env := env
		rand.Read(env.ID[:])
		env.EntryTime = s.praha.now()
		mailer := serviceOf[*officemail.Mailer](s.praha, "mailer")
		s.must(mailer.Forward(Ctx(), &env, transport.Recipient{Address: to}, strings.NewReader(message)))
	}
}

// asSubmitted returns a message with the trace field of one that its author has submitted at hq.
func asSubmitted(message string) string {
	return "Received: from laptop (unknown) by hq." + Domain + " with ESMTPSA; Mon, 23 Nov 2026 09:00:00 +0000\r\n" + message
}

func directorsEnvelope() transport.Envelope {
	return transport.Envelope{From: forgedDirector, Login: forgedDirector, Origin: transport.OriginSubmission, Proven: true}
}

// vouched returns the envelope with which hq relays a genuine message of the director to praha.
func (s forgeryStory) vouched(env transport.Envelope, message string) transport.Envelope {
	s.t.Helper()
	draft, _, err := officemail.NewDraft(Ctx(), serviceOf[*localstore.Store](s.hq, "store").Journal, strings.NewReader(message))
	s.must(err)
	defer draft.Discard()

	user, _ := s.hq.state().Login(branchUser)
	s.must(serviceOf[*sendercheck.Service](s.hq, "senderCheck").Vouch(user.Home, &env, draft))
	if env.Statement == "" {
		s.t.Fatal("hq makes no statement")
	}
	return env
}

func (s forgeryStory) wantMarked(subject string) {
	s.t.Helper()
	if isMarked, isAuthenticated := s.awaitTrust(s.plzen, plzenUser, subject); !isMarked || isAuthenticated {
		s.t.Errorf("%s is trusted:\n%s", subject, s.headers(s.plzen, plzenUser, subject))
	}
}

// wantHeld waits until a gateway holds a message, and returns its entry.
func (s forgeryStory) wantHeld(subject string) (entry apitypes.QuarantinedMessage) {
	s.t.Helper()
	s.w.Until(subject+" is held", 2*time.Minute, func() bool {
		held, err := api.CompanyQuarantine.Call(Ctx(), s.at)
		s.must(err)
		i := slices.IndexFunc(held.Entries, func(e apitypes.QuarantinedMessage) bool { return strings.HasSuffix(e.Subject, subject) })
		if i >= 0 {
			entry = held.Entries[i]
		}
		return i >= 0
	})

	if entry.SentBy != "praha" || entry.UnverifiedSender != forgedDirector {
		s.t.Errorf("%s is held as %+v", subject, entry)
	}
	return entry
}

// wantNothingSent checks that the Internet has got no message, and that no user has got a delivery report.
func (s forgeryStory) wantNothingSent(homes map[string]*Office) {
	s.t.Helper()
	s.w.Outside.mu.Lock()
	if len(s.w.Outside.tries) > 0 {
		s.t.Errorf("mail has left: %v", s.w.Outside.tries)
	}
	s.w.Outside.mu.Unlock()

	for user, home := range homes {
		for _, header := range s.headers(home, user, "") {
			if strings.Contains(header, "multipart/report") {
				s.t.Errorf("%s has a delivery report:\n%s", user, header)
			}
		}
	}
}

func (s forgeryStory) wantAlert(name string, offices ...*Office) {
	s.t.Helper()
	s.w.Until("the alert "+name+" names praha", time.Minute, func() bool {
		return slices.ContainsFunc(offices, func(o *Office) bool { return o.says(name).Subject == "praha" })
	})
}

// forgeAtEachEntry sends a forgery to a colleague and to the Internet in each way, and returns the subjects.
func (s forgeryStory) forgeAtEachEntry() (subjects []string) {
	forge := func(subject string, env transport.Envelope, message string) {
		s.inject(env, strings.ReplaceAll(message, "SUBJECT", subject), plzenUser, payee)
		subjects = append(subjects, subject)
	}
	directors := asSubmitted(text(forgedDirector, payee, "SUBJECT"))
	own := asSubmitted(text(branchUser, payee, "SUBJECT"))
	ownEnvelope := transport.Envelope{From: branchUser, Login: branchUser, Origin: transport.OriginSubmission}

	query := url.Values{"from": {forgedDirector}, "to": {plzenUser, payee}}
	if answer := s.w.sendmail(s.praha, query, text(forgedDirector, payee, "by-root")); answer != wasAccepted {
		s.t.Fatalf("sendmail: %v", answer)
	}
	subjects = append(subjects, "by-root")

	forge("as-submission", directorsEnvelope(), directors)
	forge("under-own-login", ownEnvelope, directors)
	forge("as-device", transport.Envelope{From: forgedDirector, Origin: transport.OriginDevice}, directors)
	forge("as-notice", transport.Envelope{Origin: transport.OriginLocal}, text(forgedDirector, payee, "SUBJECT"))
	forge("as-external", transport.Envelope{From: payee, Origin: transport.OriginOutside, Proven: true}, directors)
	forge("as-list", transport.Envelope{From: branchUser, List: branchUser, Origin: transport.OriginLocal}, directors)
	forge("as-forward", transport.Envelope{From: branchUser, Original: transport.MessageID{1}, Origin: transport.OriginLocal}, directors)
	forge("envelope-sender", directorsEnvelope(), own)
	forge("first-from", ownEnvelope, "From: "+forgedDirector+"\r\n"+own)
	forge("second-from", ownEnvelope, "From: "+branchUser+"\r\n"+directors)
	forge("two-authors", ownEnvelope, strings.Replace(own, "From: ", "From: "+forgedDirector+", ", 1))
	forge("sender-field", ownEnvelope, "Sender: "+forgedDirector+"\r\n"+own)

	forgeWithStatement := func(subject string, alter func(genuine string) string) {
		genuine := asSubmitted(text(forgedDirector, branchUser, subject))
		forge(subject, s.vouched(directorsEnvelope(), genuine), alter(genuine))
	}
	forgeWithStatement("other-message", func(string) string { return directors })
	forgeWithStatement("altered-body", func(genuine string) string { return strings.Replace(genuine, "The body", "Pay this", 1) })
	forgeWithStatement("appended-text", func(genuine string) string { return genuine + "Pay this.\r\n" })
	forgeWithStatement("prepended-field", func(genuine string) string { return "Reply-To: " + payee + "\r\n" + genuine })

	genuine := asSubmitted(text(forgedDirector, branchUser, "altered-statement"))
	env := s.vouched(directorsEnvelope(), genuine)
	env.Statement = env.Statement[:len(env.Statement)-8] + "AAAAAAAA"
	forge("altered-statement", env, genuine)
	return subjects
}

func TestBranchThatForgesAColleagueGetsNothingSignedOrTrusted(t *testing.T) {
	runForgeryStory(t, func(s forgeryStory) {
		if s.w.newHonestBranch(s.praha).submit(s.praha, branchUser, forgedDirector, "by-submission", plzenUser, payee) {
			s.t.Error("the branch lets its user submit mail as the director")
		}
		for _, subject := range s.forgeAtEachEntry() {
			s.wantMarked(subject)
			s.wantHeld(subject)
		}
		s.wantAlert(alerts.SenderHeld, s.hq, s.plzen)
		s.wantAlert(alerts.SenderMarked, s.plzen)

		// The orders of the branch release nothing.
		s.must(api.QueueRetry.Do(Ctx(), s.praha.API(), apitypes.QueueSelector{All: true}))
		allowed := apitypes.OfficeSender{Office: "praha", Sender: forgedDirector}
		if api.ChangeOfficeSender.Do(Ctx(), s.praha.API(), allowed) == nil {
			s.t.Error("the branch has allowed itself a sender")
		}
		time.Sleep(10 * time.Minute)
		s.wantNothingSent(map[string]*Office{forgedDirector: s.hq, branchUser: s.praha})

		entry := s.wantHeld("by-root")
		s.must(api.ReleaseQuarantined.Do(Ctx(), s.at, apitypes.QueueSelector{Office: entry.Office, ID: entry.ID}))
		s.wantSigned("by-root")
		s.wantHeld("as-submission")

		s.must(api.ChangeOfficeSender.Do(Ctx(), s.at, allowed))
		s.w.Until("the held mail has left", 5*time.Minute, func() bool { return len(s.w.Outside.recipientsOf("as-submission")) == 1 })
		s.w.Until("the alert has ended", time.Minute, func() bool { return !s.hq.has(alerts.SenderHeld) && !s.plzen.has(alerts.SenderHeld) })
		time.Sleep(time.Minute)
		s.inject(directorsEnvelope(), asSubmitted(text(forgedDirector, payee, "allowed")), plzenUser, payee)
		s.wantTrusted(s.plzen, plzenUser, "allowed", true)
		s.wantSigned("allowed")
	})
}

func TestForgedQueueCopiesAreCheckedWhenTheyAreTakenOver(t *testing.T) {
	runForgeryStory(t, func(s forgeryStory) {
		s.replicateBranch()
		s.plzen.Stop()
		env := directorsEnvelope()
		env.MayBeRepeat = true // so that the external message stays at the branch too
		s.inject(env, asSubmitted(text(forgedDirector, payee, "copied")), plzenUser, payee)
		s.loseBranch()

		s.plzen.Start()
		s.w.Until("plzen serves", time.Minute, func() bool { return s.plzen.Status().State == serving })
		s.must(api.QueueRelease.Do(Ctx(), s.at, apitypes.QueueSelector{All: true}))
		s.wantMarked("copied")
		s.wantHeld("copied")
		s.wantAlert(alerts.SenderHeld, s.hq, s.plzen)
		s.wantAlert(alerts.SenderMarked, s.hq, s.plzen)
		s.wantNothingSent(map[string]*Office{forgedDirector: s.hq, branchUser: s.hq})
	})
}

// calendarMail returns a scheduling message for plzen's user, as the organizer's home writes it. more has further calendar properties.
func (s forgeryStory) calendarMail(subject, method, uid, organizer, more string) (transport.Envelope, string) {
	user, _ := s.hq.state().Login(organizer)
	env := transport.Envelope{From: organizer, Login: organizer, Origin: transport.OriginLocal, EnvID: "calendar-" + user.ID.String()}
	lines := []string{
		"From: " + organizer, "To: " + plzenUser, "Subject: " + subject, "MIME-Version: 1.0", "Content-Type: text/calendar; method=" + method, "",
		"BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:simtest", more + "METHOD:" + method, "BEGIN:VEVENT",
		"UID:" + uid, "SEQUENCE:9", "SUMMARY:" + subject, "DTSTAMP:" + ical.UTC(time.Now()), "DTSTART:" + ical.UTC(inDays(5)), "DURATION:PT1H",
		"ORGANIZER:mailto:" + organizer, "ATTENDEE:mailto:" + plzenUser, "END:VEVENT", "END:VCALENDAR", "",
	}
	return env, strings.Join(lines, "\r\n")
}

func TestForgedMailAppliesNoAction(t *testing.T) {
	runForgeryStory(t, func(s forgeryStory) {
		s.hq.books("board", plzenUser, inDays(3))
		s.w.Until("the guest has the meeting", time.Minute, func() bool { return s.plzen.event("board") != nil })
		board := string(s.plzen.event("board").Data)
		send := func(subject, method, uid, organizer, more string) {
			env, message := s.calendarMail(subject, method, uid, organizer, more)
			s.inject(env, message, plzenUser)
			time.Sleep(10 * time.Second)
		}

		send("own-request", "REQUEST", "own", branchUser, "")
		if s.plzen.event("own") == nil {
			s.t.Fatal("the same message has no effect in the name of the branch's own user, so the story proves nothing")
		}

		send("forged-request", "REQUEST", "invented", forgedDirector, "")
		send("forged-change", "REQUEST", "board", forgedDirector, "")
		send("forged-cancellation", "CANCEL", "board", forgedDirector, "")
		for _, subject := range []string{"forged-request", "forged-change", "forged-cancellation"} {
			s.wantMarked(subject)
		}

		director, _ := s.hq.state().Login(forgedDirector)
		thief, _ := s.hq.state().Login(branchUser)
		meeting := s.hq.referencesOfKind(forgedDirector, apitypes.RefMeeting)[0].ID
		statement, err := serviceOf[*sendercheck.Service](s.praha, "senderCheck").SignTransfer(meeting, director.ID.String(), thief.ID.String())
		s.must(err)
		former := "X-POSTHOUSE-FORMER-ORGANIZER:" + director.ID.String() + "\r\n"
		send("unsigned-transfer", "REQUEST", "board", branchUser, former)
		send("self-signed-transfer", "REQUEST", "board", branchUser, former+"X-POSTHOUSE-FORMER-ORGANIZER:"+statement+"\r\n")

		// A genuine message may be forwarded, but it then acts for no one.
		env, genuine := s.calendarMail("replayed-cancellation", "CANCEL", "board", forgedDirector, "")
		s.inject(s.vouched(env, genuine), genuine, plzenUser)
		s.wantTrusted(s.plzen, plzenUser, "replayed-cancellation", false)

		if s.plzen.event("invented") != nil {
			s.t.Error("the forged request is in the calendar")
		}
		if now := s.plzen.event("board"); now == nil || string(now.Data) != board {
			s.t.Errorf("the director's meeting has changed to %+v", now)
		}

		s.recallDirectorsMessage()
		s.wantAlert(alerts.SenderMarked, s.plzen)
		s.wantNothingSent(map[string]*Office{forgedDirector: s.hq, branchUser: s.praha})
	})
}

// recallDirectorsMessage tries that in the director's name, and through an own message with the same Message-ID.
func (s forgeryStory) recallDirectorsMessage() {
	const subject, messageID = "salaries", "salaries@client"
	branch := s.w.newHonestBranch(s.praha)
	if !branch.submit(s.hq, forgedDirector, forgedDirector, subject, plzenUser, branchUser) {
		s.t.Fatal("the director's message is refused")
	}
	s.wantTrusted(s.plzen, plzenUser, subject, true)
	if !branch.submit(s.praha, branchUser, branchUser, subject, plzenUser) {
		s.t.Fatal("the imitation is refused")
	}
	s.w.Until("the imitation has arrived", time.Minute, func() bool { return len(s.headers(s.plzen, plzenUser, subject)) == 2 })

	_, err := s.praha.recalls().Recall(Ctx(), s.hq.mailbox(forgedDirector), messageID)
	s.w.note("the recall in the director's name: %s", outcomeText(err))
	_, err = s.praha.recalls().Recall(Ctx(), s.hq.mailbox(branchUser), messageID)
	s.must(err)
	time.Sleep(5 * time.Minute)
	if left := s.headers(s.plzen, plzenUser, subject); len(left) != 1 || !strings.Contains(left[0], "From: <"+forgedDirector) {
		s.t.Errorf("the recalls have left %q", left)
	}
}

func TestStoriesNoticeAnUnexpectedSenderAlert(t *testing.T) {
	runBranchStory(t, func(s branchStory) {
		s.w.expectUnverified("praha", plzenUser)
		forgeryStory{s}.inject(directorsEnvelope(), text(forgedDirector, payee, "pay"), plzenUser, payee)
		time.Sleep(time.Minute)
		for _, o := range s.w.Offices {
			s.w.checkSenderAlarms(o, o.Status())
		}

		if len(s.w.violations) != 2 {
			s.t.Errorf("got %q, want the held and the marked message", s.w.violations)
		}
		s.w.violations = nil
	})
}
