package assistants

import (
	"strings"
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestSendingOnBehalf(t *testing.T) {
	for name, isCandidate := range map[string]bool{"candidate": true, "branch-only": false} {
		t.Run(name, func(t *testing.T) { testSendingOnBehalf(t, isCandidate) })
	}
}

func testSendingOnBehalf(t *testing.T, isCandidate bool) {
	hq := parttest.NewOffice(t)
	home := hq.AddOffice("home", isCandidate)
	boss, gita, petr := home.AddUser("boss"), hq.AddUser("gita"), hq.AddUser("petr")
	hq.Serve(New(hq.Host(), Deps{}).Part())
	s := New(home.Host(), Deps{})
	set := func(manager, assistant *domain.User, isAllowed bool, refusal string) {
		t.Helper()
		err := s.requestSending(t.Context(), manager, sendingChange{assistant.ID, isAllowed})
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Fatalf("error %v, want %q", err, refusal)
		}
	}
	check := func(u *domain.User, local string, want bool) {
		t.Helper()
		if got := sharing.SenderOnBehalf(hq.State, u.Address, mesh.Address{Local: local, Domain: parttest.Domain}); (got != nil) != want {
			t.Errorf("%s sends from %s with the sender %v", u.Address, local, got)
		}
	}

	set(boss, boss, true, "must be a colleague")
	set(boss, gita, true, "")
	hq.Apply(&domain.UpdateUser{User: boss.ID, SendAs: &[]string{petr.Address}})
	check(gita, "boss", true)
	check(gita, "boss+tag", true)
	check(gita, "petr", false) // the manager's own rights do not pass on
	check(petr, "boss", false)
	check(boss, "gita", false)

	for _, u := range []*domain.User{boss, gita} {
		hq.Apply(&domain.UpdateUser{User: u.ID, Disabled: new(true)})
		check(gita, "boss", false)
		hq.Apply(&domain.UpdateUser{User: u.ID, Disabled: new(false)})
	}

	hq.Apply(sharing.IsOnBehalfOff.Command(true))
	check(gita, "boss", false)
	set(boss, petr, true, "does not allow")
	hq.Apply(sharing.IsOnBehalfOff.Command(false))
	check(gita, "boss", true)

	if !isCandidate {
		set(petr, boss, true, "master") // for a user of another office
		home.IsCutOff.Store(true)
		set(boss, gita, false, "unreachable")
		home.IsCutOff.Store(false)
	}

	set(boss, gita, false, "")
	check(gita, "boss", false)
}
