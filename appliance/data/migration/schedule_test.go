package migration

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/migration/oldservertest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const day = 24 * time.Hour

func TestNightlyRunsAreSpreadOverTheNightInLocalTime(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Prague")
	if err != nil {
		t.Fatal(err)
	}
	hours := map[int]int{}
	for i := range 255 {
		at := time.Date(2027, 3, 26, 12, 0, 0, 0, zone)
		for want := 27; want <= 29; want++ { // summer time begins on the 28th
			if at = nextNight(mesh.MailboxID{byte(i)}, at, zone).In(zone); at.Day() != want {
				t.Fatalf("mailbox %d runs at %v, want day %d", i, at, want)
			}
		}
		hours[at.Hour()]++
	}
	if len(hours) != 3 || min(hours[1], hours[2], hours[3]) < 50 {
		t.Errorf("runs by hour: %v", hours)
	}
}

func TestImportRepeatsOnceANightUnlessPaused(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		wait(12 * time.Hour)
		c.startNightly()
		started := time.Now()
		c.old.AddMessages(boris, "second", 1)
		wait(2 * day)
		if got := c.signIns(boris, started); len(got) != 2 || !strings.HasPrefix(got[0], "2 0") || !strings.HasPrefix(got[1], "3 0") {
			t.Errorf("sign-ins in two days: %q", got)
		}
		c.wantInbox("after a night", boris, 4)

		call(c, api.ChangeImportSchedule, apitypes.ImportScheduleChange{Paused: true})
		c.old.AddMessages(boris, "third", 1)
		wait(2 * day)
		c.wantInbox("paused", boris, 4)
		if s := c.status(boris); !s.NextRun.IsZero() || !s.IsNightly || !read(c, api.Imports).IsPaused {
			t.Errorf("paused: %+v", s)
		}
		if r := call(c, api.RunImportsNow, api.None{}); r.Users != 2 {
			t.Errorf("run now: %+v", r)
		}
		c.wantInbox("run now", boris, 5)

		call(c, api.ChangeImportSchedule, apitypes.ImportScheduleChange{})
		c.branch.stop()
		c.old.AddMessages(boris, "fourth", 1)
		wait(3 * day)
		c.branch.boot()
		c.wantInbox("after downtime", boris, 6)

		if r := call(c, api.StopImports, apitypes.StopImportsRequest{Users: []string{boris}}); r.Users != 1 || r.Failed != nil {
			t.Errorf("stop: %+v", r)
		}
		stopped := time.Now()
		wait(2 * day)
		if got := c.signIns(boris, stopped); got != nil || len(c.signIns(anna, stopped)) != 2 || c.status(boris).IsNightly {
			t.Errorf("sign-ins after the stop: %q", got)
		}
	})
}

func TestIncompleteRunIsRetriedAndRaisesAnAlert(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		wait(12 * time.Hour)
		c.startNightly()
		complete := c.status(anna).CompleteAsOf
		c.locked(func() { c.isDown = true })
		wait(time.Minute)
		call(c, api.RunImportsNow, api.None{})
		for _, pause := range []time.Duration{15 * time.Minute, 30 * time.Minute} {
			s := c.status(anna)
			if s.AsError("import") == nil || s.Reason != apitypes.ImportUnreachable || time.Until(s.NextRun) != pause ||
				!s.CompleteAsOf.Equal(complete) || c.hq.alerts() != "import.incomplete" || c.branch.alerts() != "import.incomplete" {
				t.Fatalf("before a pause of %v: %+v, alerts %q", pause, s, c.hq.alerts())
			}
			if r := call(c, api.ImportReport, apitypes.ImportRequest{User: anna}); r.Imported.Messages != 2 {
				t.Errorf("a failed run has changed the report: %+v", r)
			}
			c.locked(func() { c.isDown = pause < 30*time.Minute })
			wait(pause)
		}
		if s := c.status(anna); s.Error != "" || c.hq.alerts() != "" {
			t.Errorf("after the retry: %+v, alerts %q", s, c.hq.alerts())
		}

		c.addUser("new@company.test", hqID)
		call(c, api.StartImports, apitypes.StartImportsRequest{Users: []string{"new@company.test"}})
		refused := time.Now()
		wait(day)
		if got := c.signIns("new@company.test", refused); len(got) != 1 || c.hq.alerts() != "import.incomplete" {
			t.Errorf("a rejected sign-in was repeated at %q; alerts %q", got, c.hq.alerts())
		}
	})
}

func TestThrottledImportsWaitWithoutHoldingUpOthers(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		var last string
		for i := range maxActive + 1 {
			last = fmt.Sprintf("user%d@company.test", i)
			c.addUser(last, hqID)
			if c.old.AddMessages(last, "first", 1); i < maxActive {
				c.old.Throttle(last, 10*time.Minute)
			}
		}
		c.startNightly()
		wait(time.Minute)
		if s := c.status("user0@company.test"); !s.Running || !s.IsWaiting || !strings.HasPrefix(s.Step, "waiting for the old server") {
			t.Errorf("throttled: %+v", s)
		}
		c.wantInbox("while others wait", last, 1)
		wait(20 * time.Minute)
		c.wantInbox("after the pause", "user0@company.test", 1)
	})
}

func TestManyDeletionsWaitForADecision(t *testing.T) {
	for apply, want := range map[bool]int{true: 3, false: 33} {
		inCompany(t, func(t *testing.T, c *company) {
			decision := apitypes.ImportDeletionsDecision{User: boris, Apply: apply}
			c.old.AddMessages(boris, "doomed", 30)
			c.startNightly()
			wantCode(t, "nothing to decide", api.DecideImportDeletions.Do(t.Context(), c.hq.client(), decision), "import.deletions")
			c.old.DeleteMessages(boris, "doomed")
			wait(2 * day)
			c.wantInbox("undecided", boris, 33)
			if s := c.status(boris); s.PendingDeletions != 30 || s.Reason != apitypes.ImportDeletions || s.Error == "" ||
				c.branch.alerts() != "import.deletions" {
				t.Errorf("undecided: %+v, alerts %q", s, c.branch.alerts())
			}
			confirmation, err := api.DecideImportDeletions.FetchConfirmation(t.Context(), c.hq.client(), decision)
			if c.must(err); !strings.Contains(confirmation.Text, ": 30.") {
				t.Errorf("confirmation: %+v", confirmation)
			}
			call(c, api.DecideImportDeletions, decision)
			wait(day)
			c.wantInbox("decided", boris, want)
			if s := c.status(boris); s.PendingDeletions != 0 || s.Error != "" || c.branch.alerts() != "" {
				t.Errorf("decided: %+v, alerts %q", s, c.branch.alerts())
			}
		})
	}
}

func TestImportFollowsItsUser(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		const renamed = "renamed@company.test"
		id := c.user(boris).ID
		c.old.Throttle(boris, 10*time.Minute)
		c.startNightly()
		c.propose(&domain.UpdateUser{User: id, Address: new(renamed)})
		c.propose(&domain.SetHome{User: id, Home: hqID}) // as in a failover, while the run waits
		if len(c.branch.importer.runner.jobs) > 0 || len(c.hq.importer.relay.sessions) > 0 {
			t.Error("the former home is still importing")
		}
		wait(20 * time.Minute)
		c.wantInbox("renamed and moved", renamed, 3)

		c.propose(&domain.UpdateUser{User: id, Disabled: new(true)})
		c.old.AddMessages(boris, "second", 1)
		wait(day)
		c.wantInbox("offboarded", renamed, 4)

		c.propose(&domain.DeleteUser{User: id})
		deleted := time.Now()
		c.old.AddMessages(boris, "third", 1)
		if wait(2 * day); c.signIns(boris, deleted) != nil {
			t.Error("a deleted user is imported")
		}
		c.propose(&domain.RestoreUser{User: id})
		c.wantInbox("restored", renamed, 5)
	})
}

func TestOwnPasswordImportsCalendarsOnce(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.old.AddEvent(boris, "Planning")
		call(c, api.ChangeOldServer, apitypes.OldServerChange{OldServer: apitypes.OldServer{From: oldURL}})
		call(c, api.StartImports,
			apitypes.StartImportsRequest{Logins: []apitypes.OldServerLogin{{User: boris, Password: oldservertest.UserPassword}}})
		started := time.Now()
		wait(2 * day)
		if s := c.status(boris); s.Error != "" || s.Messages != 3 || s.Events != 1 || s.IsNightly || c.signIns(boris, started) != nil {
			t.Errorf("%+v", s)
		}
	})
}
