package updates

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
)

// server is an office whose machine needs a restart.
type server struct {
	*parttest.Office
	*Manager
	machine apitypes.Machine
	state   string
}

func newServer(o *parttest.Office) *server {
	o.Config.ControlSocket = "/run/posthouse/control"
	s := &server{Office: o, state: "serving",
		machine: apitypes.Machine{AsOf: time.Now(), BootID: "1", Restart: apitypes.RestartNeeded, IsRestartAllowed: true}}
	s.startNode()
	return s
}

func (s *server) startNode() {
	s.Manager = New(s.Host(), Deps{Version: "0.1", RestartOf: noRestart, IsTooOld: func(mesh.NodeID) bool { return false },
		Machine: func() apitypes.Machine { return s.machine },
		Status:  func(context.Context) (apitypes.Status, error) { return apitypes.Status{State: s.state}, nil }})
	s.Serve(s.Part())
}

func (s *server) hasRequest(name string) bool {
	_, err := s.Env.Files.Read("/run/posthouse/" + name)
	return err == nil
}

func (s *server) reboot(need string) {
	s.Env.Files.Remove("/run/posthouse/restart-request")
	s.machine.BootID += "1"
	s.machine.Restart, s.machine.LastRestart = need, time.Now()
	s.startNode()
}

// runFor runs the rollouts for a period of virtual time.
func (s *server) runFor(t *testing.T, d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end); {
		next, err := s.rollOut(t.Context())
		must(t, err)
		time.Sleep(next)
	}
}

func (s *server) alertText() (text string) {
	s.conditions(time.Now(), func(c alerts.Condition) { text += c.Text })
	return text
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

// withServers runs a test with the master hq, the candidate praha and the branch-only office zlin.
func withServers(t *testing.T, test func(t *testing.T, ctx context.Context, hq, praha, zlin *server, wantRequests func(...string))) {
	synctest.Test(t, func(t *testing.T) {
		first := parttest.NewOffice(t)
		all := []*server{newServer(first), newServer(first.AddOffice("praha", true)), newServer(first.AddOffice("zlin", false))}
		ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
		test(t, ctx, all[0], all[1], all[2], func(want ...string) {
			t.Helper()
			var got []string
			for _, s := range all {
				if s.hasRequest("restart-request") {
					got = append(got, s.Name)
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("restarts are requested at %v, want %v; alert: %s", got, want, all[0].alertText())
			}
		})
	})
}

func TestNightlyRestartsWaitForEachReturnAndDoNotLoop(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, praha, zlin *server, wantRequests func(...string)) {
		must(t, hq.scheduleRestarts(ctx, apitypes.RestartSchedule{Hour: new(hq.h.Company.Now().Hour() + 1)}))
		hq.runFor(t, 59*time.Minute)
		wantRequests()
		hq.runFor(t, 3*time.Minute)
		wantRequests("zlin")
		zlin.state = "joining"
		zlin.reboot(apitypes.RestartStillNeeded)
		hq.runFor(t, time.Minute)
		wantRequests()
		zlin.state = "serving"
		for _, next := range []*server{praha, hq} {
			hq.runFor(t, time.Minute)
			wantRequests(next.Name)
			next.reboot(apitypes.RestartNotNeeded)
		}
		hq.runFor(t, 26*time.Hour)
		wantRequests()
		if audit := hq.Audit(); len(audit) != 6 || hq.alertText() != "" {
			t.Errorf("audit %q, alert %q", audit, hq.alertText())
		}
	})
}

func TestFinishedRolloutRestartsNothingLater(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, praha, zlin *server, wantRequests func(...string)) {
		zlin.machine.Restart = apitypes.RestartNotNeeded
		hq.machine.Restart, praha.machine.IsRestartAllowed = apitypes.RestartNotNeeded, false
		c, err := hq.confirmRestartAll(ctx, api.None{})
		must(t, err)
		want := []string{"praha is skipped: The server's owner has not allowed restarts."}
		if !slices.Equal(c.Lines, want) {
			t.Errorf("the confirmation has %q", c.Lines)
		}
		must(t, hq.restartAll(ctx, api.None{}))
		hq.runFor(t, time.Minute)
		hq.machine.Restart = apitypes.RestartNeeded
		hq.runFor(t, time.Hour)
		wantRequests()
	})
}

func TestRolloutStopsAtAServerThatIgnoresTheRequest(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, _, zlin *server, wantRequests func(...string)) {
		must(t, hq.restartAll(ctx, api.None{}))
		hq.runFor(t, time.Minute)
		must(t, zlin.Env.Files.Remove("/run/posthouse/restart-request"))
		hq.runFor(t, time.Hour)
		wantRequests()
		if got := hq.alertText(); got != "The restart stopped at the office zlin. The server did not restart." {
			t.Errorf("the alert is %q", got)
		}
	})
}

func TestFailureStaysWhileItsOfficeIsUnknown(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, praha, zlin *server, wantRequests func(...string)) {
		hq.machine.Restart, praha.machine.Restart = apitypes.RestartNotNeeded, apitypes.RestartNotNeeded
		must(t, hq.scheduleRestarts(ctx, apitypes.RestartSchedule{Hour: new(hq.h.Company.Now().Hour() + 1)}))
		hq.runFor(t, 62*time.Minute)
		wantRequests("zlin")
		zlin.reboot(apitypes.RestartNotNeeded)
		known := zlin.machine
		zlin.machine = apitypes.Machine{WhyUnknown: "No report."}
		hq.runFor(t, 20*time.Minute)
		time.Sleep(24 * time.Hour)
		hq.runFor(t, time.Minute)
		if got := hq.alertText(); !strings.Contains(got, "zlin. This server does not report") {
			t.Errorf("in the next night, the alert is %q", got)
		}
		zlin.machine = known
		hq.runFor(t, time.Minute)
		if got := hq.alertText(); got != "" {
			t.Errorf("after a report, the alert is %q", got)
		}
	})
}

func TestRolloutThatRunsOutOfTimeNamesTheNextOffice(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, _, zlin *server, wantRequests func(...string)) {
		must(t, hq.restartAll(ctx, api.None{}))
		hq.runFor(t, time.Minute)
		time.Sleep(rolloutWindow)
		zlin.reboot(apitypes.RestartNotNeeded)
		hq.runFor(t, 3*time.Minute)
		wantRequests()
		failure := restartKeys.lastFailure(hq.h.Company.State())
		if got := hq.alertText(); got != "The restart stopped at the office praha. "+outOfTime || failure.NextStep != resumeRestarts {
			t.Errorf("the alert is %q, and the failure %+v", got, failure)
		}
	})
}

func TestNeedAfterTheWindowIsNoFailure(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, praha, zlin *server, wantRequests func(...string)) {
		for _, s := range []*server{hq, praha, zlin} {
			s.machine.Restart = apitypes.RestartNotNeeded
		}
		must(t, hq.scheduleRestarts(ctx, apitypes.RestartSchedule{Hour: new(hq.h.Company.Now().Hour())}))
		hq.runFor(t, time.Minute)
		time.Sleep(rolloutWindow)
		zlin.machine.Restart = apitypes.RestartNeeded
		hq.runFor(t, time.Minute)
		wantRequests()
		if got := hq.alertText(); got != "" {
			t.Errorf("the alert is %q", got)
		}
	})
}

func TestNextMasterRepeatsALostRequest(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, _, zlin *server, wantRequests func(...string)) {
		must(t, pendingRestartKey.Set(ctx, hq.h.Company, pendingRestart{Office: "zlin", BootID: "1", At: time.Now()}))
		hq.runFor(t, time.Minute)
		wantRequests("zlin")
		zlin.reboot(apitypes.RestartNotNeeded)
		zlin.machine.LastRestart = time.Time{}
		must(t, zlin.requestRestart(ctx, apitypes.BootRequest{BootID: "1"})) // a delayed copy
		wantRequests()
	})
}

func TestUpdatesAndRestartsExcludeEachOther(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, praha, zlin *server, wantRequests func(...string)) {
		report := func(name, text string) {
			must(t, praha.Env.Files.Write("/run/posthouse-update/"+name, []byte(text), 0o600))
		}
		report("look", statusFile("done", time.Now()))
		must(t, hq.restart(ctx, "zlin"))
		wantRefusal(t, hq.start(ctx, "praha"), "zlin is restarting")
		wantRefusal(t, praha.restart(ctx, "hq"), "zlin is restarting")
		must(t, hq.restartAll(ctx, api.None{}))
		_, err := hq.change(ctx, apitypes.UpdatesChange{Now: true})
		must(t, err)
		hq.runFor(t, time.Minute)
		if praha.hasRequest("update-install") {
			t.Error("an update began during a restart")
		}
		zlin.reboot(apitypes.RestartNotNeeded)
		hq.runFor(t, 30*time.Second)
		if !praha.hasRequest("update-install") {
			t.Error("the update did not follow the restart")
		}
		wantRefusal(t, hq.restart(ctx, "hq"), "praha is being updated")
		wantRequests()
		praha.d.Version = "0.2"
		report("install", statusFile("done", time.Now().Add(time.Minute)))
		hq.runFor(t, time.Minute)
		wantRequests("praha")
	})
}

func TestRestartRefusals(t *testing.T) {
	withServers(t, func(t *testing.T, ctx context.Context, hq, praha, zlin *server, wantRequests func(...string)) {
		wantRefusal(t, zlin.restart(ctx, "zlin"), "branch-only")
		wantRefusal(t, hq.restart(ctx, "brno"), "no office named")
		wantRefusal(t, hq.scheduleRestarts(ctx, apitypes.RestartSchedule{}), "not a valid hour")
		wantRefusal(t, hq.scheduleRestarts(ctx, apitypes.RestartSchedule{Hour: new(24)}), "not a valid hour")
		zlin.machine.LastRestart = time.Now().Add(-59 * time.Minute)
		wantRefusal(t, hq.restart(ctx, "zlin"), "less than an hour ago")
		zlin.machine.IsRestartAllowed = false
		wantRefusal(t, zlin.requestRestart(ctx, apitypes.BootRequest{BootID: "1"}), "has not allowed")
		zlin.IsCutOff.Store(true)
		wantRefusal(t, hq.restart(ctx, "zlin"), "not responding")
		wantRequests()
	})
}
