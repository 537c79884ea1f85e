package simtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore/log/simfs"
)

const (
	plzenUser     = "plzen@" + Domain
	hqUser        = "hq@" + Domain
	sharedAtHQ    = "info@" + Domain
	sharedFolders = "Shared/info/"
)

// signInAtPlzen gives the user of plzen a shared mailbox at hq, and signs the user in.
func signInAtPlzen(t *testing.T, w *World) *webmailUser {
	plzen := w.Office("plzen")
	plzen.enableWeb()
	if _, err := api.CreateSharedMailbox.Call(Ctx(), w.Office("hq").API(),
		apitypes.SharedMailboxChange{Address: sharedAtHQ, Home: new("hq"), Add: []string{plzenUser}}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
	return &webmailUser{t, plzen, plzen.signIn("plzen")}
}

// unluckyAuthor writes, sends and undoes messages while the home office loses power at random.
type unluckyAuthor struct {
	*webmailUser
	random *rand.Rand
	isDown atomic.Bool // from the scheduling of a power cut until the restart

	kills                           atomic.Int64
	saves, undos, lateUndos, resent int // acknowledged requests
	unanswered                      int
	sent, drafts                    []*webDraft
}

// maybeKill schedules a power cut within the next few disk operations.
func (a *unluckyAuthor) maybeKill(percent, withinOps int) {
	a.maybeKillAt(a.office, percent, withinOps)
}

func (a *unluckyAuthor) maybeKillAt(o *Office, percent, withinOps int) {
	isChosen, op := a.random.IntN(100) < percent, 1+a.random.IntN(withinOps)
	view, downtime := View(a.random.IntN(3)), []time.Duration{time.Second, 3 * time.Second, 15 * time.Second}[a.random.IntN(3)]
	if isChosen && a.isDown.CompareAndSwap(false, true) {
		o.CrashAtOp(op, simfs.Random, view, func() {
			a.kills.Add(1)
			time.Sleep(downtime)
			o.Start()
			a.isDown.Store(false)
		})
	}
}

// repeat sends a request until the office answers it.
func (a *unluckyAuthor) repeat(request func() webResponse) webResponse {
	a.t.Helper()
	for attempt := range 120 {
		if response := request(); response.isAnswer() {
			return response
		} else if attempt == 0 {
			a.unanswered++
		}
		time.Sleep(time.Second)
	}
	a.t.Fatal("the office has not answered for two minutes")
	return webResponse{}
}

// open reloads the compose page and checks that it has one of the texts.
func (a *unluckyAuthor) open(d *webDraft, texts ...string) webResponse {
	a.t.Helper()
	page := a.repeat(func() webResponse { return a.get(d.path()) })
	if got := editorText(page.body); !slices.Contains(texts, got) {
		a.t.Errorf("%s opens with status %d and the text %q, want one of %q", d.Get("subject"), page.status, got, texts)
	}
	return page
}

// save types some text and saves it. acknowledged is the text of the previous save, or "".
func (a *unluckyAuthor) save(d *webDraft, acknowledged string) {
	d.Set("text", fmt.Sprintf("Version %d of %s", a.saves, d.Get("subject")))
	if d.Del("close"); a.random.IntN(3) == 0 {
		d.Set("close", "yes")
	}
	a.maybeKill(20, 6)
	response := a.post(d, "save")
	if !response.isAnswer() {
		if acknowledged != "" {
			a.open(d, acknowledged, d.Get("text"))
		}
		response = a.repeat(func() webResponse { return a.post(d, "save") })
	}
	if response.status != http.StatusOK {
		a.t.Fatalf("saving %s: %d %s", d.Get("subject"), response.status, alertText(response.body))
	}
	a.saves++
}

// send presses Send and perhaps Undo, and reports whether the message must arrive.
func (a *unluckyAuthor) send(d *webDraft) bool {
	d.Del("close")
	a.maybeKill(40, 12)
	token := a.undoToken(a.repeat(func() webResponse { return a.post(d, "send") }))
	if a.random.IntN(2) == 0 {
		time.Sleep(outbox.UndoPeriod - 100*time.Millisecond)
		a.maybeKill(60, 10) // while the message leaves
		time.Sleep(time.Second)
		return true
	}
	time.Sleep([]time.Duration{0, time.Second, 5 * time.Second, outbox.UndoPeriod}[a.random.IntN(4)])
	a.maybeKill(50, 8)
	switch response := a.repeat(func() webResponse { return a.undo(token) }); response.status {
	case http.StatusGone:
		a.lateUndos++
		return true
	case http.StatusSeeOther:
	case http.StatusAccepted: // the draft follows
		time.Sleep(time.Minute)
	default:
		a.t.Fatalf("undoing %s: %d %s", d.Get("subject"), response.status, alertText(response.body))
	}
	a.undos++
	d.update(a.open(d, d.Get("text")).body)
	return false
}

func (a *unluckyAuthor) write(subject string) {
	d := newWebDraft(subject, []string{plzenUser, plzenUser, sharedAtHQ}[a.random.IntN(3)], hqUser+", "+plzenUser)
	acknowledged := ""
	for range a.random.IntN(4) {
		a.save(d, acknowledged)
		acknowledged = d.Get("text")
	}
	isSent := false
	if acknowledged == "" || a.random.IntN(5) > 0 {
		if isSent = a.send(d); !isSent && a.random.IntN(2) == 0 {
			a.resent++
			a.save(d, d.Get("text"))
			isSent = a.send(d)
		}
	}
	if isSent {
		a.sent = append(a.sent, d)
	} else {
		a.drafts = append(a.drafts, d)
	}
}

// check compares the mailboxes with what the office has acknowledged. home is the author's office.
func (a *unluckyAuthor) check(w *World, home string) {
	folders := map[string]map[string][]storedMessage{"INBOX of hq": bySubject(a.t, w, "hq", "hq", "INBOX")}
	for _, name := range []string{"INBOX", "Sent", "Drafts", sharedFolders + "Sent", sharedFolders + "Drafts"} {
		folders[name] = bySubject(a.t, w, home, "plzen", name)
	}
	for _, d := range slices.Concat(a.sent, a.drafts) {
		subject, prefix, isSent := d.Get("subject"), "", slices.Contains(a.sent, d)
		if d.Get("from") == sharedAtHQ {
			prefix = sharedFolders
		}
		got := map[string][]storedMessage{}
		for name, messages := range folders {
			if len(messages[subject]) > 0 {
				got[name] = messages[subject]
			}
			delete(messages, subject)
		}
		if isSent {
			once := []storedMessage{{text: d.Get("text")}}
			want := map[string][]storedMessage{"INBOX of hq": once, "INBOX": once, prefix + "Sent": once}
			if fmt.Sprint(got) != fmt.Sprint(want) {
				a.t.Errorf("%s was sent, and is in %v; want %v", subject, got, want)
			}
			continue
		}
		// A draft returns to the user's own Drafts if the shared mailbox is unreachable.
		drafts := slices.Concat(got["Drafts"], got[sharedFolders+"Drafts"])
		delete(got, "Drafts")
		delete(got, sharedFolders+"Drafts")
		if len(got) > 0 || !slices.Contains(drafts, storedMessage{d.Get("text"), true}) {
			a.t.Errorf("%s is a draft with the text %q, but Drafts has %v and other folders have %v", subject, d.Get("text"), drafts, got)
		}
	}
	for name, messages := range folders {
		if len(messages) > 0 {
			a.t.Errorf("%s has unexpected messages: %v", name, messages)
		}
	}
}

// TestWebmailSurvivesPowerCuts runs one seed, or as many as OUTBOX_SEEDS says.
func TestWebmailSurvivesPowerCuts(t *testing.T) {
	seeds, err := strconv.ParseUint(cmp.Or(os.Getenv("OUTBOX_SEEDS"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runMesh(t, two, func(t *testing.T, w *World) {
				a := &unluckyAuthor{webmailUser: signInAtPlzen(t, w), random: rand.New(rand.NewPCG(seed, 0))}
				defer func() {
					if t.Failed() {
						t.Log(strings.Join(w.story, "\n"))
					}
				}()
				const messages = 20
				for i := range messages {
					a.write(fmt.Sprint("message-", i))
				}
				a.office.crashAt.Store(0)
				time.Sleep(3 * time.Minute)
				a.check(w, "plzen")
				t.Logf("%d kills, %d unanswered requests; %d saves, %d undos (%d sent again), %d late undos; %d sent, %d drafts",
					a.kills.Load(), a.unanswered, a.saves, a.undos, a.resent, a.lateUndos, len(a.sent), len(a.drafts))
				if a.kills.Load() < messages/3 || a.undos == 0 || len(a.sent) == 0 {
					t.Error("the scenario did not exercise enough")
				}
			})
		})
	}
}

func TestEventsInTheUndoPeriod(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen, author := w.Office("hq"), w.Office("plzen"), signInAtPlzen(t, w)
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		expect := func(office, user, folder, subject string, want int) {
			t.Helper()
			if got := bySubject(t, w, office, user, folder)[subject]; len(got) != want {
				t.Errorf("%s of %s has %d messages with the subject %q, want %d", folder, user, len(got), subject, want)
			}
		}

		// The hourly limit includes a message that is still waiting.
		must(api.ChangeFilter.Do(Ctx(), hq.API(), apitypes.FilterChange{Settings: map[string]string{"hourly": "3"}}))
		time.Sleep(time.Second)
		const external = "a@example.net, b@example.net"
		token := author.undoToken(author.post(newWebDraft("first", plzenUser, external), "send"))
		refused := author.post(newWebDraft("second", plzenUser, external), "send")
		if refused.status != http.StatusUnprocessableEntity || !strings.Contains(refused.body, "the limit is 3") {
			t.Errorf("a message over the hourly limit was answered with %d %s", refused.status, alertText(refused.body))
		}
		if response := author.undo(token); response.status != http.StatusSeeOther {
			t.Errorf("Undo was answered with %d", response.status)
		}

		// The office of the shared mailbox fails. No message waits for it.
		author.undoToken(author.post(newWebDraft("as-shared", sharedAtHQ, plzenUser), "send"))
		author.undoToken(author.post(newWebDraft("personal", plzenUser, plzenUser), "send"))
		w.Cut("hq").FromAll()
		time.Sleep(outbox.UndoPeriod + time.Second)
		expect("plzen", "plzen", "INBOX", "as-shared", 1)
		expect("plzen", "plzen", "INBOX", "personal", 1)
		w.Heal("hq").FromAll()
		time.Sleep(2 * time.Minute)
		expect("plzen", "plzen", sharedFolders+"Sent", "as-shared", 1)
		expect("plzen", "plzen", "Sent", "as-shared", 0)

		// The author is disabled. The message becomes a draft again, with a notice.
		must(w.addUser("hq", "leaver", "plzen"))
		time.Sleep(time.Second)
		leaver, address := &webmailUser{t, plzen, plzen.signIn("leaver")}, "leaver@"+Domain
		leaver.undoToken(leaver.post(newWebDraft("last-words", address, hqUser), "send"))
		for _, isDisabled := range []bool{true, false} {
			must(api.ChangeUser.Do(Ctx(), hq.API(), apitypes.UserChange{Address: address, Disabled: &isDisabled}))
			time.Sleep(time.Minute)
		}
		expect("hq", "hq", "INBOX", "last-words", 0)
		expect("plzen", "leaver", "Drafts", "last-words", 1)
		expect("plzen", "leaver", "INBOX", "Message not sent", 1)

		// The mailbox moves. The message leaves first, and the new home knows that.
		hq.enableWeb()
		time.Sleep(time.Minute)
		moved := newWebDraft("moving", plzenUser, hqUser)
		token = author.undoToken(author.post(moved, "send"))
		must(api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: plzenUser, To: "hq"}))
		w.Until("the mailbox has moved", outbox.UndoPeriod/2, func() bool { return w.lastMove(t, "plzen").State == apitypes.MoveDone })
		if response := author.undo(token); response.status != http.StatusGone {
			t.Errorf("Undo after the move was answered with %d", response.status)
		}
		author.undoToken(author.post(moved, "send"))
		time.Sleep(time.Minute)
		expect("hq", "hq", "INBOX", "moving", 1)
		expect("hq", "plzen", "Sent", "moving", 1)
		expect("hq", "plzen", "Drafts", "moving", 0)
	})
}
