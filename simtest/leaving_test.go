package simtest

import (
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// The leaver's office is unreachable at the first request, and the colleague was also a recipient of some of the
// messages.
func TestColleagueReceivesLeaversMailOnceWithItsFlags(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		const leaver, colleague = "praha@" + Domain, "hq@" + Domain
		write := func(office, subject string, to ...string) {
			t.Helper()
			s, err := w.smtp(office, 587, "plzen@"+Domain, testPassword)
			if err != nil {
				t.Fatal(err)
			}
			defer s.close()
			if said, err := s.send("plzen@"+Domain, to, text("plzen@"+Domain, to[0], subject)); err != nil || said[0] != 250 {
				t.Fatalf("%s: %v %v", subject, said, err)
			}
		}
		reads := func(folder, want string) {
			t.Helper()
			time.Sleep(time.Minute) // any duplicate arrives by then
			w.Until(folder+" has "+want, time.Minute, func() bool { return w.subjectsIn("hq", folder) == want })
		}

		write("praha", "read", leaver)
		write("praha", "answered", leaver)
		write("praha", "new", leaver)
		write("praha", "both", leaver, colleague)
		w.Until("the letters are there", time.Minute, func() bool {
			return w.subjectsIn("praha", "INBOX") == "answered, both, new, read" && w.subjectsIn("hq", "INBOX") == "both"
		})
		c, err := w.opens("praha", "INBOX")
		if err != nil {
			t.Fatal(err)
		}
		for n, flags := range map[uint32][]imap.Flag{1: {imap.FlagSeen}, 2: {imap.FlagSeen, imap.FlagAnswered}} {
			if err := c.Store(imap.SeqSetNum(n), &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: flags}, nil).Close(); err != nil {
				t.Fatal(err)
			}
		}
		c.Close()

		leaves := func() apitypes.OffboardingResult {
			t.Helper()
			l, err := api.OffboardUser.Call(Ctx(), w.Office("hq").API(), apitypes.Offboarding{Address: leaver, ForwardTo: colleague,
				Members: []string{colleague}})
			if err != nil {
				t.Fatal(err)
			}
			return l
		}
		w.Cut("praha").FromAll()
		if l := leaves(); l.Warning == "" {
			t.Error("nobody hears that the office of who leaves is away")
		}
		w.Heal("praha").FromAll()
		w.Until("praha is back", 5*time.Minute, func() bool { return w.Equal() && leaves().Warning == "" })
		leaves()

		const old = `answered \Seen \Answered, both, new, read \Seen`
		reads("Shared/praha", old)
		write("plzen", "later", leaver)
		reads("INBOX", "both, later")
		for _, office := range []string{"hq", "plzen", "praha"} {
			write(office, "to both by "+office, leaver, colleague)
			time.Sleep(time.Minute)
		}
		reads("INBOX", "both, later, to both by hq, to both by plzen, to both by praha")
		reads("Shared/praha", old)
	})
}

// By then another office is the master, and the user's office is unreachable.
func TestScheduledLeaverKeepsAccessUntilEndOfDay(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		const leaver, colleague = "praha@" + Domain, "hq@" + Domain
		hq, plzen := w.Office("hq").API(), w.Office("plzen").API()
		person := func() (u apitypes.User) {
			t.Helper()
			us, err := api.Users.Call(Ctx(), plzen)
			if err != nil {
				t.Fatal(err)
			}
			for _, x := range us {
				if x.Address == leaver {
					u = x
				}
			}
			return u
		}
		now := w.Office("hq").now()
		midnight := now.Truncate(24 * time.Hour).Add(24 * time.Hour)
		for _, o := range w.Offices {
			o.Clock(midnight.Sub(now) - 5*time.Minute) // simulating a day of three offices would take minutes
		}
		midnight = time.Now().Add(5 * time.Minute)
		today := now.Format(time.DateOnly)
		plan := apitypes.Offboarding{Address: leaver, LastDay: today, ForwardTo: colleague, Members: []string{colleague}}
		if _, err := api.OffboardUser.Call(Ctx(), hq, plan); err != nil {
			t.Fatal(err)
		}
		if err := api.TransferMaster.Do(Ctx(), hq, "plzen"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Until(midnight) - time.Minute)
		if said := w.submits("hq", "praha", testPassword); said != "" || person().PendingOffboarding.LastDay != today {
			t.Errorf("a minute before the end of the last day: %q, %+v", said, person())
		}
		w.Cut("praha").FromAll()
		time.Sleep(time.Until(midnight) + 10*time.Second)
		if u := person(); !u.Disabled || u.OffboardedAt.Format(time.DateOnly) != today || u.PendingOffboarding == nil ||
			u.PendingOffboarding.ForwardTo != colleague {
			t.Errorf("after the last day, while praha is away: %+v", u)
		}
		time.Sleep(3 * time.Minute)
		w.Heal("praha").FromAll()
		w.Until("praha knows what becomes of the mail", 5*time.Minute, func() bool { return person().PendingOffboarding == nil })
		rules, err := api.MailRules.Call(Ctx(), plzen, leaver)
		if err != nil || rules.ForwardTo != colleague || !strings.Contains(rules.AutoReply, colleague) {
			t.Errorf("%+v, %v", rules, err)
		}
		time.Sleep(3 * time.Minute)
		o, err := api.Overview.Call(Ctx(), plzen)
		if err != nil {
			t.Fatal(err)
		}
		closed := 0
		for _, e := range o.Events {
			if strings.Contains(e.Text, "log-in (now off)") {
				if closed++; e.By != "root on hq" {
					t.Errorf("closed by %q", e.By)
				}
			}
		}
		if closed != 1 {
			t.Errorf("closed %d times: %+v", closed, o.Events)
		}
		if u, err := api.UndoOffboarding.Call(Ctx(), hq, leaver); err != nil || u.Disabled || u.PendingOffboarding != nil {
			t.Errorf("back: %+v, %v", u, err)
		}
		if rules, err = api.MailRules.Call(Ctx(), hq, leaver); err != nil || rules.ForwardTo != "" || rules.AutoReply != "" {
			t.Errorf("back: %+v, %v", rules, err)
		}
	})
}
