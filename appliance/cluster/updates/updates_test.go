package updates

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
)

var night = time.Date(2026, 12, 24, 3, 0, 0, 0, time.UTC)

// office runs version 0.1 and has a clock that the test sets.
type office struct {
	*parttest.Office
	now time.Time
}

func newOffice(t *testing.T, files map[string]string) (*office, *Manager) {
	o := &office{Office: parttest.NewOffice(t), now: night}
	o.Config.ControlSocket, o.Env.Now = "/run/posthouse/control", func() time.Time { return o.now }
	for name, text := range files {
		o.write(t, name, text)
	}
	return o, New(o.Host(), Deps{Version: "0.1", RestartOf: noRestart, IsTooOld: func(mesh.NodeID) bool { return false },
		Status: func(context.Context) (apitypes.Status, error) { return apitypes.Status{State: "serving"}, nil }})
}

func noRestart(mesh.NodeID) *apitypes.PlannedRestart { return nil }

func (o *office) write(t *testing.T, name, text string) {
	if err := o.Env.Files.Write(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// statusFile returns what the update service writes for a step at the given time.
func statusFile(step string, at time.Time) string {
	return fmt.Sprintf("step %s\nbegan %d\nat %d\nfrom 0.1\nnewest 0.2\n", step, at.Add(-time.Minute).Unix(), at.Unix())
}

func TestOfficeUpdateStatus(t *testing.T) {
	const look, install, output = "/run/posthouse-update/look", "/run/posthouse-update/install", "/run/posthouse-update/install.output"
	before := night.Add(-time.Hour)
	for _, x := range []struct {
		name        string
		files       map[string]string
		state, text string
	}{
		{"no package", nil, apitypes.UpdateManual, "does not check for updates"},
		{"just booted", map[string]string{enabledTimerPath: "", SourcePath: ""}, apitypes.UpdateIdle, "since it started"},
		{"just booted without a repository", map[string]string{enabledTimerPath: ""}, apitypes.UpdateManual, "no key"},
		{"a key, but no repository", map[string]string{look: "step unconnected\n", KeyPath: ""}, apitypes.UpdateIdle, ""},
		{"no repository", map[string]string{look: "step unconnected\n"}, apitypes.UpdateManual, "no key"},
		{"a version is there", map[string]string{look: statusFile("done", before)}, apitypes.UpdateIdle, ""},
		{"it is installed", map[string]string{look: statusFile("done", before), install: statusFile("installing", night)}, apitypes.UpdateRunning,
			"Installing"},
		{"it is downloaded", map[string]string{look: statusFile("done", before), install: statusFile("fetching", night), SourcePath: ""},
			apitypes.UpdateRunning, "Downloading"},
		{"it was uploaded", map[string]string{look: statusFile("done", before), install: statusFile("fetching", night)},
			apitypes.UpdateRunning, "Preparing the uploaded version"},
		{"the machine was switched off", map[string]string{look: statusFile("done", before),
			install: statusFile("installing", night.Add(-2*time.Hour))},
			apitypes.UpdateFailed, "stopped without reporting a result"},
		{"no room", map[string]string{look: statusFile("done", before), install: statusFile("failed-installing", night),
			output: "dpkg: error processing archive: cannot copy: No space left on device\nE: Sub-process /usr/bin/dpkg returned an error code (1)"},
			apitypes.UpdateFailed, "disk is full"},
		{"the repository was away", map[string]string{look: statusFile("done", before),
			install: strings.Replace(statusFile("failed-looking", night), "newest 0.2", "newest 0.1", 1), output: "E: Could not resolve 'p'"},
			apitypes.UpdateFailed, "repository is not responding"},
		{"and is back", map[string]string{look: statusFile("done", night),
			install: strings.Replace(statusFile("failed-looking", before), "newest 0.2", "newest 0.1", 1)}, apitypes.UpdateIdle, ""},
		{"somebody has installed it by hand", map[string]string{look: "step done\nnewest 0.1\n",
			install: strings.Replace(statusFile("failed-starting", before), "from 0.1", "from 0.0", 1)}, apitypes.UpdateIdle, ""},
		{"it did not start", map[string]string{look: statusFile("done", before), install: statusFile("failed-starting", night)},
			apitypes.UpdateFailed, "The previous version is running again"},
	} {
		t.Run(x.name, func(t *testing.T) {
			_, u := newOffice(t, x.files)
			is, err := u.officeUpdate(t.Context())
			if err != nil || is.State != x.state || !strings.Contains(is.Text, x.text) || x.text == "" && is.Text != "" {
				t.Errorf("%+v, %v", is, err)
			}
			if (is.State == apitypes.UpdateFailed || is.State == apitypes.UpdateManual) && is.NextStep == "" {
				t.Error("nobody is told what to do")
			}
			if want := map[bool]string{true: "0.2"}[strings.Contains(x.files[look], "newest")]; is.Newest != want {
				t.Errorf("newest is %q, want %q", is.Newest, want)
			}
		})
	}
}

func TestStatusFollowsUpdateRequest(t *testing.T) {
	o, u := newOffice(t, map[string]string{"/run/posthouse-update/look": statusFile("done", night.Add(-time.Hour))})
	state := func(want string) {
		t.Helper()
		if is, err := u.officeUpdate(t.Context()); err != nil || is.State != want {
			t.Errorf("%+v, %v, want %s", is, err, want)
		}
	}
	if err := u.start(t.Context(), "hq"); err != nil {
		t.Fatal(err)
	}
	if _, err := o.Env.Files.Read("/run/posthouse/update-install"); err != nil || len(o.Audit()) != 1 {
		t.Errorf("%v, %q", err, o.Audit())
	}
	state(apitypes.UpdateRunning)
	o.now = night.Add(2 * time.Minute)
	state(apitypes.UpdateFailed) // the service ignored the request
	o.write(t, "/run/posthouse-update/look", statusFile("fetching", night.Add(-time.Second)))
	state(apitypes.UpdateRunning) // the service is still busy with an earlier check
	o.write(t, "/run/posthouse-update/look", statusFile("done", o.now))
	state(apitypes.UpdateRunning)
	o.write(t, "/run/posthouse-update/install", statusFile("fetching", o.now))
	state(apitypes.UpdateRunning)
}

func TestListShowsARolloutWhileOfficesAreLeft(t *testing.T) {
	const look = "/run/posthouse-update/look"
	o, u := newOffice(t, map[string]string{look: statusFile("done", night)})
	want := func(isRollingOut bool) {
		t.Helper()
		all, err := u.list(t.Context())
		if err != nil || all.IsRollingOut != isRollingOut {
			t.Errorf("%+v, %v", all, err)
		}
	}
	want(false)
	_, err := u.change(t.Context(), apitypes.UpdatesChange{Now: true})
	if err != nil {
		t.Fatal(err)
	}
	want(true)
	o.write(t, look, "step done\nnewest 0.1\n")
	want(false)
}

func TestAFinishedRolloutDoesNotUndoARollback(t *testing.T) {
	const look = "/run/posthouse-update/look"
	o, u := newOffice(t, map[string]string{look: "step done\nnewest 0.1\n"})
	isOpenAfterAStep := func() bool {
		o.now = o.now.Add(time.Minute)
		u.advance(t.Context(), u.updates)
		_, isOpen := updateKeys.start(setting.Snapshot(u.h.Company.State()), o.now)
		return isOpen
	}
	if _, err := u.change(t.Context(), apitypes.UpdatesChange{Now: true}); err != nil {
		t.Fatal(err)
	}
	if !isOpenAfterAStep() {
		t.Error("the rollout has ended before a check could find a version")
	}

	o.write(t, "/run/posthouse-update/install", strings.Replace(statusFile("done", o.now), "newest 0.2", "newest 0.1", 1))
	if isOpenAfterAStep() {
		t.Error("the rollout is still open after the installation")
	}

	mixed := apitypes.Updates{Offices: []apitypes.OfficeUpdate{{Version: "0.2", At: o.now}, {Version: "0.1"}}}
	if updateSurvey(mixed).isUpdatedSince(night) {
		t.Error("an office that has not found the version yet is left out")
	}
}

func TestAptErrorsAreExplained(t *testing.T) {
	for says, want := range map[string]string{
		"E: Could not get lock /var/lib/dpkg/lock-frontend. It is held by process 733":                "Another program",
		"E: You don't have enough free space in /var/cache/apt/archives/.":                            "disk is full",
		"W: GPG error: The following signatures couldn't be verified: NO_PUBKEY 96AD138A42D5C96A":     "not signed with the key",
		"E: Failed to fetch http://p/InRelease  Could not connect to p:80. (111: Connection refused)": "is not responding",
		"E: Failed to fetch http://p/pool/posthouse.deb  404  Not Found":                              "Files are missing from the repository",
		"E: Failed to fetch http://p/pool/posthouse.deb  Hash Sum mismatch":                           "being updated",
		"E: dpkg was interrupted, you must manually run 'dpkg --configure -a'":                        "broken or held packages",
		"E: dpkg was interrupted\nThe installation was interrupted.":                                  "power failure",
		"something\nE: nobody knows this":                                                             "nobody knows this",
	} {
		if text, next := explain(run{step: "failed-installing", output: says}); !strings.Contains(text, want) || next == "" {
			t.Errorf("%s: %q, %q", says, text, next)
		}
	}
}

func TestRolloutContinuesWhileOfficesAreHealthy(t *testing.T) {
	old := func(name string) apitypes.OfficeUpdate {
		return apitypes.OfficeUpdate{Office: name, Version: "0.1", Newest: "0.2", State: apitypes.UpdateIdle}
	}
	done := func(name string) apitypes.OfficeUpdate {
		return apitypes.OfficeUpdate{Office: name, Version: "0.2", State: apitypes.UpdateIdle, At: night.Add(time.Minute)}
	}
	with := func(o apitypes.OfficeUpdate, f func(*apitypes.OfficeUpdate)) apitypes.OfficeUpdate { f(&o); return o }
	sick := func(o *apitypes.OfficeUpdate) { o.Problem = "3 messages have been waiting up to 2 min for plzen." }
	busy := func(o *apitypes.OfficeUpdate) { o.State = apitypes.UpdateRunning }
	for _, x := range []struct {
		name         string
		offices      []apitypes.OfficeUpdate
		silent       []string
		since        time.Duration // the time since the last progress
		next, stopAt string
	}{
		{"the first", []apitypes.OfficeUpdate{old("plzen"), old("praha"), old("hq")}, nil, 0, "plzen", ""},
		{"while it is updated", []apitypes.OfficeUpdate{with(old("plzen"), busy), old("hq")}, nil, time.Minute, "", ""},
		{"while it restarts", []apitypes.OfficeUpdate{old("praha"), old("hq")}, []string{"plzen"}, time.Minute, "", ""},
		{"it does not come back", []apitypes.OfficeUpdate{old("praha"), old("hq")}, []string{"plzen"}, time.Hour, "", "plzen"},
		{"the second", []apitypes.OfficeUpdate{done("plzen"), old("praha"), old("hq")}, nil, time.Minute, "praha", ""},
		{"mail waits since", []apitypes.OfficeUpdate{with(done("plzen"), sick), old("hq")}, nil, time.Minute, "", ""},
		{"and goes on waiting", []apitypes.OfficeUpdate{with(done("plzen"), sick), old("hq")}, nil, time.Hour, "", "plzen"},
		{"it failed", []apitypes.OfficeUpdate{with(old("plzen"), func(o *apitypes.OfficeUpdate) {
			o.State, o.At, o.Text = apitypes.UpdateFailed, night.Add(time.Minute), "No room."
		}), old("hq")}, nil, 0, "", "plzen"},
		{"it failed the night before", []apitypes.OfficeUpdate{with(old("plzen"), func(o *apitypes.OfficeUpdate) {
			o.State, o.At = apitypes.UpdateFailed, night.Add(-20*time.Hour)
		})}, nil, 0, "plzen", ""},
		{"it failed just before the start", []apitypes.OfficeUpdate{with(old("plzen"), func(o *apitypes.OfficeUpdate) {
			o.State, o.At = apitypes.UpdateFailed, night
		})}, nil, 0, "plzen", ""},
		{"an office of before", []apitypes.OfficeUpdate{with(old("plzen"), func(o *apitypes.OfficeUpdate) { o.State = apitypes.UpdateManual }),
			old("hq")},
			nil, 0, "hq", ""},
		{"all is done", []apitypes.OfficeUpdate{done("plzen"), with(done("hq"), sick)}, nil, time.Hour, "", ""},
	} {
		t.Run(x.name, func(t *testing.T) {
			now := night.Add(2 * time.Hour)
			r := rollout{started: night, lastProgress: now.Add(-x.since)}
			office, stop := r.nextStep(updateSurvey(apitypes.Updates{Offices: x.offices, Unreachable: x.silent}), now)
			if stop == nil {
				stop = &apitypes.RolloutFailure{}
			}
			if office != x.next || stop.Office != x.stopAt || stop.Office != "" && stop.Text == "" {
				t.Errorf("next %q, stop %+v", office, stop)
			}
		})
	}
}

func TestRolloutStart(t *testing.T) {
	stoppedAt := func(at time.Time) string {
		return `{"at":"` + at.Format(time.RFC3339) + `","office":"plzen","text":"No room."}`
	}
	for _, x := range []struct {
		name   string
		values map[string]string
		now    time.Time
		want   bool
	}{
		{"nobody wants it", nil, night, false},
		{"before its hour", map[string]string{hourKey.Name: "3"}, night.Add(-time.Minute), false},
		{"at its hour", map[string]string{hourKey.Name: "3"}, night, true},
		{"in the morning", map[string]string{hourKey.Name: "3"}, night.Add(5 * time.Hour), false},
		{"past midnight", map[string]string{hourKey.Name: "23"}, night.Add(-2 * time.Hour), true},
		{"at once", map[string]string{sinceKey.Name: night.Add(9 * time.Hour).Format(time.RFC3339)}, night.Add(10 * time.Hour), true},
		{"it has stopped", map[string]string{hourKey.Name: "3", stoppedKey.Name: stoppedAt(night.Add(time.Minute))}, night.Add(time.Hour), false},
		{"the night after", map[string]string{hourKey.Name: "3", stoppedKey.Name: stoppedAt(night.Add(time.Minute))},
			night.Add(25 * time.Hour), true},
	} {
		if at, ok := updateKeys.start(setting.Pending(x.values), x.now); ok != x.want {
			t.Errorf("%s: %v, %v", x.name, at, ok)
		}
	}
}

func TestRolloutProblem(t *testing.T) {
	for _, x := range []struct {
		s    apitypes.Status
		want bool
	}{
		{apitypes.Status{State: "joining"}, true},
		{apitypes.Status{State: "serving"}, false},
		{apitypes.Status{State: "serving", Conditions: []alerts.Condition{{SeverityName: "warning", Text: "No certificate."}}}, false},
		{apitypes.Status{State: "serving", Conditions: []alerts.Condition{{Name: "mail.waits", SeverityName: "warning", Text: "3 wait."}}}, true},
		{apitypes.Status{State: "serving", Conditions: []alerts.Condition{{SeverityName: "problem", Text: "No store."}}}, true},
	} {
		if got := rolloutProblem(x.s); got != "" != x.want {
			t.Errorf("%+v: %q", x.s, got)
		}
	}
}

// Security updates must take effect even if the settings are full.
func TestAllValuesMayUseTheReserve(t *testing.T) {
	for _, d := range Declared.Where(setting.KindValue, func(d setting.Declaration) bool { return !d.IsReserved }) {
		t.Errorf("%s is not reserved", d.Name)
	}
}
