package simtest

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/outbox"
)

var zoneAttribute = regexp.MustCompile(`data-zone="([^"]+)"`)

// pickerZone returns the time zone in which a mail page reads picked times.
func pickerZone(t *testing.T, page string) *time.Location {
	t.Helper()
	match := zoneAttribute.FindStringSubmatch(page)
	if match == nil {
		t.Fatalf("the page has no time zone:\n%s", page)
	}
	zone, err := time.LoadLocation(match[1])
	if err != nil {
		t.Fatal(err)
	}
	return zone
}

// schedulingAuthor schedules messages and has the mailbox moved while offices lose power at random.
type schedulingAuthor struct {
	*unluckyAuthor
	w    *World
	zone *time.Location
	home string

	moves, moveAttempts, changes int
}

func (a *schedulingAuthor) schedule(subject, from, to string, at time.Time) *webDraft {
	d := newWebDraft(subject, from, to)
	d.Set("later", at.In(a.zone).Format(pickedTimeLayout))
	a.undoToken(a.repeat(func() webResponse { return a.post(d, "schedule") }))
	return d
}

// change submits an action for a scheduled message until it is answered with a redirect. If the first
// response was lost, the repeated action may find the message gone.
func (a *schedulingAuthor) change(d *webDraft, field, value string) {
	form, attempts := url.Values{"scheduled": d.Values["id"], "from": d.Values["from"], "back": {"/webmail"}, field: {value}}, 0
	response := a.repeat(func() webResponse {
		attempts++
		return a.do(http.MethodPost, "/webmail/act", "application/x-www-form-urlencoded", []byte(form.Encode()))
	})
	isPending := response.status == http.StatusAccepted
	if response.status != http.StatusSeeOther && !isPending && (response.status != http.StatusGone || attempts == 1) {
		a.t.Fatalf("%s=%s for %s: %d %s", field, value, d.Get("subject"), response.status, alertText(response.body))
	}
	a.changes++
}

// move has the mailbox moved to the other office, and starts again if a power cut ends the move.
func (a *schedulingAuthor) move() {
	from, to := a.w.Office(a.home), map[string]string{"hq": "plzen", "plzen": "hq"}[a.home]
	for range 600 {
		if p := from.process(); p != nil {
			users, _ := api.Users.Call(Ctx(), p.api) // it fails while the office starts
			for _, u := range users {
				if u.Address == plzenUser && u.Home == to {
					a.home, a.moves = to, a.moves+1
					return
				}
			}
			if api.MoveMailbox.Do(Ctx(), p.api, apitypes.MoveRequest{User: plzenUser, To: to}) == nil {
				a.moveAttempts++
			}
		}
		time.Sleep(time.Second)
	}
	a.t.Fatal("the mailbox has not moved in ten minutes")
}

// settle calls off a power cut that has not happened yet, and waits until the offices work again.
func (a *schedulingAuthor) settle() {
	for _, o := range a.w.Offices {
		o.crashAt.Store(0)
	}
	time.Sleep(20 * time.Second)
	a.w.Until("the offices agree", 3*time.Minute, func() bool { return a.w.isHealthy() && a.w.Equal() })
	a.isDown.Store(false)
}

// round schedules messages for the same minute, changes some, and moves the mailbox around that time.
func (a *schedulingAuthor) round(n int) {
	due := time.Now().Add(4 * time.Minute).Truncate(time.Minute)
	for i := range 4 {
		a.maybeKillAt(a.w.Office(a.home), 25, 16)
		d := a.schedule(fmt.Sprint("scheduled-", n, "-", i), []string{plzenUser, sharedAtHQ}[i%2], hqUser+", "+plzenUser, due)
		a.maybeKillAt(a.w.Office(a.home), 25, 8)
		switch a.random.IntN(6) {
		case 0:
			a.change(d, "do", "unschedule")
			a.drafts = append(a.drafts, d)
			continue
		case 1:
			a.change(d, "do", "sendnow")
		case 2:
			a.change(d, "later", due.Add(time.Minute).In(a.zone).Format(pickedTimeLayout))
		}
		a.sent = append(a.sent, d)
	}
	a.settle()
	time.Sleep(time.Until(due) - []time.Duration{0, 10 * time.Millisecond, time.Second, 20 * time.Second}[a.random.IntN(4)])
	a.maybeKillAt(a.w.Offices[a.random.IntN(2)], 90, 40)
	a.move()
	a.settle()
}

func startScheduling(t *testing.T, w *World, seed uint64) *schedulingAuthor {
	w.Office("hq").enableWeb()
	a := &schedulingAuthor{w: w, home: "plzen",
		unluckyAuthor: &unluckyAuthor{webmailUser: signInAtPlzen(t, w), random: rand.New(rand.NewPCG(seed, 0))}}
	a.zone = pickerZone(t, a.get("/webmail").body)
	return a
}

// TestScheduledMailLeavesOnceAcrossKillsAndMoves runs one seed, or as many as OUTBOX_SEEDS says.
func TestScheduledMailLeavesOnceAcrossKillsAndMoves(t *testing.T) {
	seeds, err := strconv.ParseUint(cmp.Or(os.Getenv("OUTBOX_SEEDS"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			runMesh(t, two, func(t *testing.T, w *World) {
				a := startScheduling(t, w, seed)
				defer func() {
					if t.Failed() {
						t.Log(strings.Join(w.story, "\n"))
						for _, o := range w.Offices {
							for _, line := range o.logs.since(time.Now().Add(-5*time.Minute), ringSize) {
								t.Logf("%s, %v ago: %s", o.Name, time.Since(line.at), line.text)
							}
						}
					}
				}()
				last := a.schedule("next-month", plzenUser, hqUser+", "+plzenUser, time.Now().AddDate(0, 1, 0))
				for n := range 3 {
					a.round(n)
				}
				time.Sleep(3 * time.Minute)
				waiting := bySubject(t, w, a.home, "plzen", outbox.ScheduledFolder)
				if len(waiting) != 1 || len(waiting["next-month"]) != 1 {
					t.Errorf("Scheduled has %v, want only next month's message", waiting)
				}
				a.check(w, a.home)
				a.change(last, "do", "sendnow")
				a.sent = append(a.sent, last)
				time.Sleep(time.Minute)
				a.check(w, a.home)
				t.Logf("%d kills, %d moves in %d attempts, %d changes; %d sent, %d canceled",
					a.kills.Load(), a.moves, a.moveAttempts, a.changes, len(a.sent), len(a.drafts))
				if a.kills.Load() == 0 || a.changes < 2 {
					t.Error("the scenario did not exercise enough")
				}
			})
		})
	}
}

func TestScheduledMailFollowsRenames(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		must(w.addUser("hq", "reader", "hq"))
		a, admin := startScheduling(t, w, 0), w.Office("hq").API()
		a.schedule("renamed", plzenUser, "reader@"+Domain, time.Now().Add(2*time.Minute))
		for _, name := range []string{"plzen", "reader"} { // the old address passes to another user
			change := apitypes.UserChange{Address: name + "@" + Domain, NewAddress: new(name + ".new@" + Domain)}
			must(api.ChangeUser.Do(Ctx(), admin, change))
			must(api.DeleteAlias.Do(Ctx(), admin, name+"@"+Domain))
			must(w.addUser("hq", name, "hq"))
		}
		time.Sleep(3 * time.Minute)
		for _, c := range []struct {
			home, user, folder string
			want               int
		}{{"hq", "reader.new", "INBOX", 1}, {"hq", "reader", "INBOX", 0}, {"plzen", "plzen.new", "Sent", 1}} {
			if got := bySubject(t, w, c.home, c.user, c.folder)["renamed"]; len(got) != c.want {
				t.Errorf("%s of %s has the message %d times, want %d", c.folder, c.user, len(got), c.want)
			}
		}
	})
}
