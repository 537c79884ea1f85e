package machine

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
)

const (
	runningKernel = "boot/vmlinuz-6.1.0-9-amd64"
	securityList  = "var/lib/apt/lists/mirror.example_debian-security_dists_bookworm-security_"
	upgrade       = `Inst libc6 [2.36-9] (2.36-9+deb12u3 Debian:12.5/stable, Debian-Security:12/stable-security [amd64]) []
Inst tzdata [2023c-5] (2024a-0+deb12u1 Debian:12.5/stable [all])
Inst debian-security-support [1] (2 Debian:12.5/stable [all])
Conf libc6 (2.36-9+deb12u3 Debian-Security:12/stable-security [amd64])
`
)

// server is a healthy Debian 12 that booted an hour ago.
type server struct {
	*parttest.Office
	*Monitor
	root             fstest.MapFS
	isSynchronized   bool
	clockErr, aptErr error
	aptOutput        string
	aptRuns          int
}

func newServer(o *parttest.Office) *server {
	o.Config.ControlSocket = "/run/posthouse/control"
	s := &server{Office: o, Monitor: New(o.Host()), root: fstest.MapFS{}, isSynchronized: true}
	for name, text := range map[string]string{
		"etc/os-release": "PRETTY_NAME=\"Debian GNU/Linux 12 (bookworm)\"\nVERSION_ID=\"12\"\nID=debian\n", "etc/debian_version": "12.5\n",
		"proc/sys/kernel/osrelease": "6.1.0-9-amd64\n", "proc/sys/kernel/random/boot_id": "b1\n", "proc/uptime": "3600.52 7000.10\n",
		"proc/meminfo": "MemTotal: 2048 kB\n", runningKernel: "", securityList + "InRelease": "",
		securityList + "main_binary-amd64_Packages": "",
	} {
		s.put(name, text)
	}
	return s
}

func (s *server) put(name, text string) {
	s.root[name] = &fstest.MapFile{Data: []byte(text), ModTime: time.Now()}
}

// report runs the probe, and returns what the node then knows.
func (s *server) report(t *testing.T) apitypes.Machine {
	p := Probe{Root: s.root, Now: time.Now, Log: s.Env.Logger,
		IsClockSynchronized: func() (bool, error) { return s.isSynchronized, s.clockErr },
		SimulateUpgrade:     func(context.Context) (string, error) { s.aptRuns++; return s.aptOutput, s.aptErr }}
	if err := p.Report(t.Context(), s.Env.Files, "/run/posthouse-machine/report"); err != nil {
		t.Fatal(err)
	}
	return s.Local()
}

func (s *server) wantAlerts(t *testing.T, want ...string) {
	t.Helper()
	var got []string
	s.conditions(time.Now(), func(c alerts.Condition) { got = append(got, c.Name) })
	if !slices.Equal(got, want) {
		t.Errorf("the alerts are %v, want %v", got, want)
	}
}

func TestOnlyVerifiedFactsAreReported(t *testing.T) {
	age := func(s *server) { s.root[securityList+"InRelease"].ModTime = time.Now().Add(-4 * 24 * time.Hour) }
	install := func(ago time.Duration) func(*server) {
		return func(s *server) {
			s.root[runningKernel].Sys = &syscall.Stat_t{Ctim: syscall.NsecToTimespec(time.Now().Add(-ago).UnixNano())}
		}
	}
	for _, x := range []struct {
		name   string
		change func(*server)
		want   string // clock/security updates/restart
	}{
		{"healthy", install(2 * time.Hour), "synchronized/0/not-needed"},
		{"no time service", func(s *server) { s.isSynchronized = false }, "unsynchronized/0/not-needed"},
		{"clock hidden", func(s *server) { s.clockErr = syscall.EPERM }, "/0/not-needed"},
		{"pending update", func(s *server) { s.aptOutput = upgrade }, "synchronized/1/not-needed"},
		{"old lists", age, "synchronized//not-needed"},
		{"old lists with an update", func(s *server) { age(s); s.aptOutput = upgrade }, "synchronized/1/not-needed"},
		{"no security source", func(s *server) { delete(s.root, securityList+"InRelease") }, "synchronized//not-needed"},
		{"no index", func(s *server) { delete(s.root, securityList+"main_binary-amd64_Packages") }, "synchronized//not-needed"},
		{"apt fails", func(s *server) { s.aptErr = errors.New("broken") }, "synchronized//not-needed"},
		{"flag file", func(s *server) { s.put("run/reboot-required", "") }, "synchronized/0/needed"},
		{"newer kernel", func(s *server) { s.put("boot/vmlinuz-6.1.0-18-amd64", "") }, "synchronized/0/needed"},
		{"kernel of Debian 13", func(s *server) { s.put("boot/vmlinuz-6.12.38+deb13-amd64", "") }, "synchronized/0/needed"},
		{"older kernel", func(s *server) { s.put("boot/vmlinuz-6.1.0-8-amd64", "") }, "synchronized/0/not-needed"},
		{"other flavor", func(s *server) { s.put("boot/vmlinuz-6.1.0-18-cloud-amd64", "") }, "synchronized/0/not-needed"},
		{"kernel replaced", install(time.Minute), "synchronized/0/needed"},
		{"foreign kernel", func(s *server) { delete(s.root, runningKernel) }, "synchronized/0/"},
		{"container", func(s *server) {
			s.put("run/systemd/container", "lxc")
			s.put("boot/vmlinuz-6.1.0-18-amd64", "")
			s.isSynchronized = false
		}, "/0/"},
	} {
		s := newServer(parttest.NewOffice(t))
		x.change(s)
		m, updates := s.report(t), ""
		if m.SecurityUpdates != nil {
			updates = fmt.Sprint(*m.SecurityUpdates)
		}
		if got := m.Clock + "/" + updates + "/" + m.Restart; got != x.want {
			t.Errorf("%s: got %s, want %s", x.name, got, x.want)
		}
		if m.System != "Debian GNU/Linux 12.5 (bookworm)" || m.MemoryBytes != 2<<20 || m.BootID != "b1" || m.IsRestartAllowed {
			t.Errorf("%s: %+v", x.name, m)
		}
	}
}

func TestAlertsAllowForBootAndForAWeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServer(parttest.NewOffice(t))
		s.wantAlerts(t)
		s.isSynchronized = false
		s.put("proc/uptime", "840.00 1")
		s.put("run/reboot-required", "")
		s.report(t)
		time.Sleep(4 * time.Minute)
		s.wantAlerts(t)
		s.put("proc/uptime", "1080.00 1")
		s.report(t)
		s.wantAlerts(t, alerts.ClockUnsynchronized)
		time.Sleep(restartGrace)
		if m := s.Local(); m.Clock != "" || !strings.Contains(m.WhyUnknown, "outdated") {
			t.Errorf("an old report shows %+v", m)
		}
		s.wantAlerts(t, alerts.MachineReportOutdated)
		s.isSynchronized = true
		s.put("run/reboot-required", "") // a later update
		s.report(t)
		s.wantAlerts(t, alerts.RestartOverdue)
	})
}

func TestNeedAtBootMeansThatRestartsDoNotHelp(t *testing.T) {
	for _, isNeededAtBoot := range []bool{false, true} {
		s := newServer(parttest.NewOffice(t))
		s.put(lastRestartFile, "")
		want := apitypes.RestartNeeded
		if isNeededAtBoot {
			want = apitypes.RestartStillNeeded
			s.put("boot/vmlinuz-6.1.0-18-amd64", "")
		}
		s.report(t)
		s.put("run/reboot-required", "")
		if got := s.report(t).Restart; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAptRunsOnlyAfterAChange(t *testing.T) {
	s := newServer(parttest.NewOffice(t))
	s.aptOutput = upgrade
	s.report(t)
	s.aptOutput = ""
	before := s.report(t).PendingSecurityUpdates()
	s.put("var/lib/dpkg/status", "")
	if after := s.report(t).PendingSecurityUpdates(); before != 1 || after != 0 || s.aptRuns != 2 {
		t.Errorf("%d and %d updates after %d runs", before, after, s.aptRuns)
	}
}

func TestOtherOfficesAreDescribedOrUnknown(t *testing.T) {
	hq := newServer(parttest.NewOffice(t))
	zlin := newServer(hq.AddOffice("zlin", false))
	zlin.put("etc/os-release", "PRETTY_NAME="+strings.Repeat("x", 1000))
	zlin.report(t)
	ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "admin", Role: apitypes.CompanyAdmin})
	check := func(from *server, office, why string) apitypes.Machine {
		t.Helper()
		m, err := from.describe(ctx, office)
		if err != nil || m.AsOf.IsZero() != (why != "") || !strings.Contains(m.WhyUnknown, why) {
			t.Errorf("%s at %s: %+v, %v", office, from.Name, m, err)
		}
		return m
	}
	check(hq, "hq", "This server does not report")
	check(zlin, "", "")
	check(zlin, "hq", "branch-only")
	zlin.Serve(zlin.Part())
	if m := check(hq, "zlin", ""); m.Office != "zlin" || len([]rune(m.System)) != maxTextRunes+1 {
		t.Errorf("%+v", m)
	}
	zlin.IsCutOff.Store(true)
	check(hq, "zlin", "not responding")
}
