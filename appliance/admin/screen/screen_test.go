package screen

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"posthouse/appliance/admin/screen/form"
	"posthouse/appliance/admin/screen/system"
	"posthouse/appliance/cluster/unattended"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

func atCompanyStep(t *testing.T, m *fakeMachine) user {
	u := newUser(t, m)
	u.enters()
	u.enters(password, password)
	u.chooses("Fixed")
	u.enters("192.0.2.5", usualMask, router, router)
	u.enters()
	u.sees("Step %d of %d", 4, 5)
	return u
}

func inMenu(t *testing.T, m *fakeMachine) user {
	m.password = password
	m.network = &unattended.Network{Addresses: []string{"192.0.2.5/24"}, Gateways: []string{router}, DNS: []string{router}}
	m.serve()
	u := newUser(t, m)
	u.chooses("Menu")
	u.enters(password)
	return u
}

func TestMistypedNamesAreCorrected(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		m.answer = apitypes.JoinAnswer{Code: "ESAT-XVZ3", ClockOffsetSeconds: -3600, IsClockWrong: true}
		u := atCompanyStep(t, m)
		u.chooses("Yes: join the company")
		u.enters("hq.company.test", " ")
		u.sees("Enter both names.")
		u.enters("hq.compnay.test", "plzne")
		u.sees("44337")
		u.doesNotSee("posthouse doctor")
		u.enters("hq.company.test")
		u.sees("Waiting for approval. The code is %s.", "ESAT-XVZ3")
		u.sees("This machine's clock differs from the head office's by %d minutes.", 60)
		u.chooses("Set the time")
		u.chooses("Back")
		u.chooses("Back")
		if m.status.State != "fresh" {
			t.Error("the office still tries to join under the wrong name")
		}
		u.enters("hq.company.test", "plzen")
		u.waits(time.Second)
		u.sees("https://plzen.company.test/")
		u.chooses("Menu")
		u.sees("Enter this machine's password.")
	})
}

func TestAnnouncedOfficeShowsItsCodeUntilItHasJoined(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		m.answer = apitypes.JoinAnswer{Code: "ESAT-XVZ3", IsAnnounced: true}
		u := atCompanyStep(t, m)
		u.chooses("Yes: join the company")
		u.enters("hq.company.test", "brno")
		u.sees("This office's code")
		u.sees("ESAT-XVZ3")

		m.serve()
		u.waits(5 * time.Second)
		u.sees("https://plzen.company.test/")
	})
}

func TestEveryStepHasBack(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := atCompanyStep(t, m)
		u.chooses("No: set up a new company")
		for step := 4; step > 0; step-- {
			u.chooses("Back")
			u.sees("Step %d of %d", step, 5)
		}
		for range 4 { // nothing has to be typed again
			u.enters()
		}
		u.sees("Step %d of %d", 4, 5)
	})
}

func TestSetupCodeNeedsThePassword(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := atCompanyStep(t, m)
		u.chooses("No: set up a new company")
		u.sees("https://192.0.2.5/")
		u.sees("SECR-ET12")
		u.waits(lockAfter)
		u.doesNotSee("SECR-ET12")
		u.chooses("Menu")
		u.enters("wrong")
		u.sees("posthouse-reset.iso")
		u.enters(password)
		u.chooses("Set up this office")
		u.sees("Step %d of %d", 3, 5)
	})
}

func TestOtherConsoleCannotReplaceThePassword(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		other := newUser(t, m)
		other.enters()
		atCompanyStep(t, m)
		other.enters("another password", "another password")
		other.enters("", "")
		other.sees("This machine already has a password. Go back and enter it.")
		other.waits(time.Second)
		other.chooses("Menu")
		other.sees("Enter this machine's password.")
	})
}

func TestPasswordIsChosenAtFirstUseOrWithTheResetDisk(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		m.disk = system.DiskApplying
		u := newUser(t, m)
		u.sees("Applying the settings disk")
		m.disk = system.DiskIdle
		m.serve()
		for _, chosen := range []string{password, "a new password"} {
			u.waits(lockAfter)
			u.chooses("Menu")
			u.enters("", "")
			u.sees("The password must have %d to %d characters.", 10, 120)
			u.enters(chosen, "something else")
			u.sees("The passwords do not match.")
			u.enters(chosen, chosen)
			u.sees("Shell (for experts)")
			u.doesNotSee("Set up this office")
			if m.password != chosen {
				t.Errorf("the password is %q", m.password)
			}
			m.hasResetDisk = true
		}
	})
}

func TestNetworkChangeIsUndoneUnlessKept(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := inMenu(t, m)
		wantAddress := func(address string) {
			t.Helper()
			if m.trial != nil || m.network.Addresses[0] != address {
				t.Fatalf("the trial is %v and the network %v, want %s", m.trial, m.network, address)
			}
		}
		u.chooses("Network")
		u.enters("192.0.2.7/24")
		u = inMenu(t, m) // the screen has restarted during the trial
		u.chooses("Network")
		wantAddress("192.0.2.5/24")
		u.enters(router, usualMask, "192.0.2.2")
		u.sees("Another machine already uses %s. Enter a free address, or continue again to use this one anyway.", router)
		wantAddress("192.0.2.5/24")
		u.enters("192.0.2.6", "24", "192.0.3.1")
		u.sees("192.0.3.1")
		u.enters("192.0.2.6", "24", "192.0.2.11")
		u.sees("The gateway %s does not respond. Check its address, and that the router is on.", "192.0.2.11")
		u.enters()
		wantAddress("192.0.2.5/24")
		u.enters("192.0.2.6 255.255.255.0", "", router)
		u.waits(system.TrialTime + time.Second)
		u.sees("The new settings were not confirmed in time, so the former ones are back.")
		wantAddress("192.0.2.5/24")
		u.enters()
		u.chooses("Keep these settings")
		wantAddress("192.0.2.6/24")
	})
}

func TestSubnetMaskHasItsOwnField(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := inMenu(t, m)
		for _, tc := range []struct {
			typed []string
			want  string
		}{
			{[]string{" 192.0.2.6 "}, "192.0.2.6/24"},
			{[]string{"192.0.2.6", "255.255.254.0"}, "192.0.2.6/23"},
			{[]string{"192.0.2.7"}, "192.0.2.7/23"},
			{[]string{"192.0.2.7/25"}, "192.0.2.7/25"},
			{[]string{"192.0.2.7", "/26"}, "192.0.2.7/26"},
		} {
			u.chooses("Network")
			u.enters(tc.typed...)
			u.chooses("Keep these settings")
			if got := m.network.Addresses[0]; got != tc.want {
				t.Errorf("%q: got %s, want %s", tc.typed, got, tc.want)
			}
		}
	})
}

func TestNetworkErrorNamesItsField(t *testing.T) {
	valid := []string{"192.0.2.6", usualMask, "192.0.2.2", router, "lan", "2001:db8::6/64", ""}
	mistakes := [][]string{{"192.0.2.256", "192.0.2.0", router}, {"", "255.0.255.0", "33"}, {"", "192.0.3.1"}, {"", "dns"}, {"a..b"},
		{"2001:db8::6"}, {"2001:db9::1"}}

	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := inMenu(t, m)
		u.chooses("Network")
		for field, values := range mistakes {
			for _, value := range values {
				typed := slices.Clone(valid)
				typed[field] = value
				u.enters(typed...)

				page := u.Page()
				fields := slices.DeleteFunc(page.Rows, func(r form.Row) bool { return r.Input == nil })
				if page.WrongInput != fields[field].Input {
					t.Errorf("%q: the cursor is not in %s:\n%s", typed, fields[field].Label, u.read())
				}
			}
		}
	})
}

func TestSearchDomainIsCheckedAndKept(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := inMenu(t, m)
		u.chooses("Network")
		u.sees("Search domain")
		u.enters("192.0.2.5", usualMask, router, router, "company..local")
		u.sees("company..local")

		u.enters("192.0.2.5", usualMask, router, router, "company.local, company.test")
		u.chooses("Keep these settings")
		u.chooses("Network")
		u.enters("192.0.2.6/24")
		u.chooses("Keep these settings")
		if want := []string{"company.local", "company.test"}; !slices.Equal(m.network.SearchDomains, want) {
			t.Errorf("the search domains are %q, want %q", m.network.SearchDomains, want)
		}
	})
}

func TestDNSCheckFailsIfTheNodeCannotUseTheServer(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		m.blockedName = "company.local"
		u := inMenu(t, m)
		u.chooses("Back")
		u.chooses("Connection check")
		u.sees("The DNS server %s responds, but this machine does not use it for names such as %s. Restart the machine.", router, m.blockedName)
		u.doesNotSee(u.T("The DNS server %s responds.", router))
	})
}

func TestStatusIsGreenOnlyIfVerifiedAndNamesNoUser(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := inMenu(t, m)
		u.chooses("Back")
		u.sees("\nOK ")
		u.doesNotSee("up to date")
		m.status.Health.Level = "warning"
		for _, name := range []string{alerts.MailboxFull, alerts.RolledBack, alerts.OfficeUnverified, "from.a-later-version"} {
			m.status.Conditions = append(m.status.Conditions, alerts.Warningf(name, "brno", "petr@company.test").WithNext("petr"))
			u.waits(pollInterval)
			u.doesNotSee("petr")
			u.doesNotSee("\nOK ")
		}
		for i := range 50 {
			m.status.Members = append(m.status.Members, apitypes.Member{Name: fmt.Sprint("office", i), State: "serving", Path: "direct"})
		}
		m.status.Members[49].State = "unreachable"
		u.waits(pollInterval)
		u.sees("!! office49")
		u.sees("Connected offices: %d of %d", 49, 50)
		m.status = nil
		u.waits(pollInterval)
		u.doesNotSee("\nOK ")
		u.waits(startTime)
		u.sees("!! Posthouse")
		u.chooses("Connection check")
		u.sees("The gateway %s responds.", router)
	})
}

func TestMenuWorksWhileTheNodeIsDown(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := inMenu(t, m)
		m.status = nil
		u.chooses("Time")
		for _, wrong := range [][]string{{"Atlantis"}, {"utc", "a b"}, {"utc", "", "noon"}} {
			u.enters(wrong...)
			u.sees("!!")
		}
		u.enters("utc", "NTP.company.test", "2027-01-02 03:04")
		u.doesNotSee("Set up this office")
		u.chooses("SSH")
		const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
		u.enters(`command="x" ` + key)
		u.sees("id_ed25519.pub")
		u.enters(key)
		u.chooses("Turn off SSH")
		u.chooses("Turn off SSH")
		u.chooses("Back")
		u.chooses("Shut down§machine")
		u.enters() // the default is Back
		u.chooses("Shell (for experts)")
		u.chooses("Menu")
		u.enters(password)
		u.chooses("Restart§machine")
		u.chooses("Restart§machine")
		if want := []string{"Etc/UTC ntp.company.test 2027-01-02T03:04:00Z", "SSH off", "shell", "restart"}; !slices.Equal(m.actions, want) {
			t.Errorf("got %q, want %q", m.actions, want)
		}
	})
}

func TestJoinCommandIsAcceptedInEitherField(t *testing.T) {
	token := "PH1-" + strings.Repeat("A", 80)
	command := "posthouse join " + token + " --at hq.company.test"
	want := apitypes.JoinRequest{Target: token, At: "hq.company.test", Name: "plzen", Host: "plzen.example.test"}
	for _, answers := range []joinAnswers{{master: command}, {token: command}, {master: "hq.company.test", token: token}} {
		answers.name = " plzen.example.test "
		if got := answers.request(); got != want {
			t.Errorf("%+v: got %+v", answers, got)
		}
	}
}

func TestEncryptionIsChosenByTheButtonOrThePastedCommand(t *testing.T) {
	command := "posthouse join PH1-" + strings.Repeat("A", 80) + " --at hq.company.test --encrypt"
	for _, answers := range []joinAnswers{{master: command}, {token: command}, {master: "hq.company.test", encrypts: true}} {
		if got := answers.request(); got.Encrypt == nil || !*got.Encrypt {
			t.Errorf("%+v: got %+v", answers, got)
		}
	}
}
