package cli

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
)

func TestInstallerCompletesOrRefusesHostNames(t *testing.T) {
	for _, tc := range []struct{ typed, domain, want string }{
		{"praha", "Company.test", "praha.company.test"},
		{"praha", "", "praha"},
		{"praha", "not a domain", "praha"},
		{" Praha.Other.test. ", "company.test", "praha.other.test"},
		{"localhost", "company.test", ""},
		{"localhost.localdomain", "", ""},
		{"", "company.test", ""},
		{"plzeň", "", ""},
		{"a_b.company.test", "", ""},
		{"-a.company.test", "", ""},
		{"a..test", "", ""},
		{"10.0.0.1", "", ""},
		{"a\"\nb", "", ""},
	} {
		got, err := completeHost(tc.typed, tc.domain)
		if got != tc.want || (err != nil) != (tc.want == "") {
			t.Errorf("%q in %q: got %q, %v; want %q", tc.typed, tc.domain, got, err, tc.want)
		}
	}
}

func TestInstallerEndsWithTheTrueState(t *testing.T) {
	status := func(state, name, subject string) apitypes.Status {
		s := apitypes.Status{Node: "plzen", Host: "plzen.company.test", Domain: "company.test", Code: "CODE", State: state, Master: "hq",
			JoinProgress: []string{"connecting"}, Health: apitypes.Health{Level: "ok"}}
		if name != "" {
			s.Health = apitypes.Health{Level: "problem", Summary: "Text."}
			s.Conditions = []alerts.Condition{{Name: name, Subject: subject, SeverityName: "problem", Text: "Text.", NextStep: "Next."}}
		}
		return s
	}
	const (
		member  = "This server (plzen.company.test) is the office plzen of company.test.|"
		problem = "Problem: Text. Next.|"
		follow  = "To see the current state, run: posthouse status"
	)
	stuck := status("serving", alerts.CannotStart, "")
	stuck.Code = ""
	undecided := status("fresh", alerts.NotSetUp, "")
	undecided.SetupURL = "https://plzen.company.test/"
	undecided.SetupCode = "ABCD-EFGH"
	for name, tc := range map[string]struct {
		status   apitypes.Status
		want     string
		wantWait bool
	}{
		"joined":       {status("serving", "", ""), member + "Sign in at https://10.0.0.2/", false},
		"waiting":      {status("joining", "join.pending", "join"), problem + follow, false},
		"slow":         {status("joining", alerts.Joining, ""), problem + "Latest step: connecting|" + follow, true},
		"taken port":   {status("serving", alerts.ListenerPortUnavailable, "HTTPS"), member + problem + follow, false},
		"unverified":   {status("serving", alerts.OfficeUnverified, "plzen"), member + problem + follow, false},
		"cannot start": {stuck, problem + follow, false},
		"no HTTPS":     {status("fresh", alerts.NotSetUp, ""), problem + follow, false},
		"decide later": {undecided, "Posthouse is installed. To set up this office, open this address in a browser and enter the code.|" +
			"  Address:    https://10.0.0.2/|  Setup code: ABCD-EFGH", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s, err := awaitOutcome(t.Context(), func(context.Context) (apitypes.Status, error) { return tc.status, nil })
			got := strings.Join(describeOutcome(s, ":443", "10.0.0.2"), "|")
			if err != nil || got != tc.want || time.Since(began).Truncate(time.Second) == outcomeLimit != tc.wantWait {
				t.Errorf("%s: got %q, %v after %v; want %q", name, got, err, time.Since(began), tc.want)
			}
		})
	}
}

func TestInstallerReadsOnlyRegularFilesOfTheNode(t *testing.T) {
	for want, create := range map[string]func(name string) error{
		"symbolic link":      func(name string) error { return os.Symlink(os.DevNull, name) },
		"not a regular file": func(name string) error { return syscall.Mkfifo(name, 0o600) },
		"at most 64 MB": func(name string) error {
			return errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, maxDataFileBytes+1))
		},
	} {
		cfg := &config.Config{DataDir: t.TempDir()}
		if err := create(filepath.Join(cfg.DataDir, "node.json")); err != nil {
			t.Fatal(err)
		}
		if err := checkNotSetUp(cfg); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestInstallerTellsACrashLoopFromASlowStart(t *testing.T) {
	for name, tc := range map[string]struct {
		silentPoll int
		lastCode   string
		want       error
	}{
		"slow start":  {1, "", nil},
		"crash loop":  {2, "", api.ErrNoResponse},
		"one restart": {2, "CODE", nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			polls := 0
			_, err := awaitOutcome(t.Context(), func(context.Context) (apitypes.Status, error) {
				polls++
				switch {
				case polls < tc.silentPoll:
					return apitypes.Status{}, nil
				case polls == tc.silentPoll:
					return apitypes.Status{}, api.ErrNoResponse
				}
				return apitypes.Status{Code: tc.lastCode, State: "joining"}, nil
			})
			if !errors.Is(err, tc.want) {
				t.Errorf("%s: got %v, want %v", name, err, tc.want)
			}
		})
	}
}
