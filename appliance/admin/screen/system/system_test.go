package system

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/cluster/unattended"
)

// newSystem returns an empty machine whose programs do nothing. The one named failing fails.
func newSystem(t *testing.T, failing string) (*System, *[]string) {
	var commands []string
	return &System{root: t.TempDir(), execute: func(_ context.Context, _ string, command ...string) (string, error) {
		commands = append(commands, strings.Join(command, " "))
		if command[0] == failing {
			return "", errors.New("failed")
		}
		return "", nil
	}}, &commands
}

func TestOnlySettingsOnTrialCanBeKept(t *testing.T) {
	const file = "/etc/systemd/network/05-posthouse-ens18.network"
	fixed := unattended.Network{Addresses: []string{"192.0.2.5/24"}, Gateways: []string{"192.0.2.1"}, DNS: []string{"192.0.2.1"}}
	s, _ := newSystem(t, "")
	s.TryNetwork(t.Context(), "ens18", fixed)
	s.TryNetwork(t.Context(), "ens18", unattended.Network{}) // on the other console
	if err := s.KeepNetwork(t.Context(), "ens18", fixed); !errors.Is(err, ErrTrialEnded) || s.exists(file) {
		t.Fatalf("replaced settings were kept: %v", err)
	}
	s.TryNetwork(t.Context(), "ens18", fixed)
	err := s.KeepNetwork(t.Context(), "ens18", fixed)
	if err != nil || s.exists(trialFile) || s.value(file, "Address=") != "192.0.2.5/24" {
		t.Errorf("%v\n%s", err, s.read(file))
	}
}

func TestSearchDomainsReachNetworkdAndReturn(t *testing.T) {
	s, _ := newSystem(t, "")
	fixed := unattended.Network{Addresses: []string{"192.0.2.5/24"}, Gateways: []string{"192.0.2.1"}, DNS: []string{"192.0.2.1"},
		SearchDomains: []string{"company.local", "lan"}}
	err := s.TryNetwork(t.Context(), "ens18", fixed)
	if err != nil || s.value(trialFile, "Domains=") != "company.local lan" {
		t.Errorf("%v\n%s", err, s.read(trialFile))
	}

	s.write("/run/systemd/netif/links/2", "DNS=192.0.2.1\nDOMAINS=company.local lan\nROUTE_DOMAINS=local\n")
	s.execute = func(context.Context, string, ...string) (string, error) {
		return `[{"ifindex": 2, "ifname": "ens18", "link_type": "ether"}]`, nil
	}
	cards, err := s.Cards(t.Context())
	if err != nil || !slices.Equal(cards[0].Current.SearchDomains, fixed.SearchDomains) {
		t.Errorf("%v: %+v", err, cards)
	}
}

func TestNoTrialStartsWithoutItsUndoTimer(t *testing.T) {
	s, _ := newSystem(t, "systemd-run")
	if s.TryNetwork(t.Context(), "ens18", unattended.Network{}) == nil || s.exists(trialFile) {
		t.Error("the trial has started")
	}
}

func TestResetKeepsTheConfigurationOfAMember(t *testing.T) {
	s, commands := newSystem(t, "posthouse")
	s.write(configFile, "")
	err := s.ResetSetup(t.Context())
	want := []string{"systemctl stop posthouse", "posthouse installer forget", "systemctl start posthouse"}
	if err == nil || !slices.Equal(*commands, want) {
		t.Errorf("%v: %q", err, *commands)
	}
}

func TestKeyboardThatCannotBeLoadedIsNotStored(t *testing.T) {
	s, _ := newSystem(t, "setupcon")
	if s.SetLanguage(t.Context(), "cs", "cz qwerty") == nil || s.Locale().Keyboard != "us" {
		t.Errorf("%+v", s.Locale())
	}
}

func TestLinkToARemovedResetDiskDoesNotCount(t *testing.T) {
	s, _ := newSystem(t, "blkid")
	s.write(resetDisk, "")
	if s.HasResetDisk() {
		t.Error("the disk counts as attached")
	}
}

func TestHasPassword(t *testing.T) {
	s, _ := newSystem(t, "")
	for shadow, want := range map[string]bool{"root:*:1:": false, "root:!*:1:": false, "root:$y$x:1:": true, "root:!$y$x:1:": true, "": true} {
		s.write("/etc/shadow", shadow)
		if s.HasPassword() != want {
			t.Errorf("%q: want %t", shadow, want)
		}
	}
}

func TestSwitchingAnOlderImageEndsAndRestoresItsAutologin(t *testing.T) {
	const autologin = "/etc/systemd/system/getty@.service.d/console.conf"
	s, _ := newSystem(t, "")
	s.write(autologin, "")
	for _, showsScreen := range []bool{true, true, false, false} {
		if err := s.SwitchConsoles(showsScreen); err != nil {
			t.Fatal(err)
		}
		link, _ := os.Readlink(s.path("/etc/systemd/system/serial-getty@ttyS0.service.d/screen.conf"))
		if s.exists(autologin) == showsScreen || (link == screenDropIn) != showsScreen {
			t.Errorf("screen %t: autologin %t, link %q", showsScreen, s.exists(autologin), link)
		}
	}
}
