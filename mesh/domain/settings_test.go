package domain

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"posthouse/mesh"

	"github.com/google/go-cmp/cmp"
)

func TestParseSmarthost(t *testing.T) {
	for s, want := range map[string]struct {
		host string
		port uint16
	}{
		"relay.provider.net": {"relay.provider.net", 0}, "relay.provider.net:587": {"relay.provider.net", 587},
		"192.0.2.1": {"192.0.2.1", 0}, "192.0.2.1:25": {"192.0.2.1", 25}, "[2001:db8::1]:25": {"2001:db8::1", 25},
		"2001:db8::1":                   {"2001:db8::1", 0},
		"relay.provider.net:submission": {}, "relay.provider.net:0": {}, "relay.provider.net:99999": {}, "not a host": {}, ":25": {},
		"a@b.net": {},
	} {
		host, port, err := ParseSmarthost(s)
		if host != want.host || port != want.port || (err != nil) != (want.host == "") {
			t.Errorf("%q: %q %d %v", s, host, port, err)
		}
	}
	r := founded(t)
	r.ok(&SetSettings{Smarthost: p("relay.provider.net")})
	r.no(Invalid, &SetSettings{Smarthost: p("relay.provider.net:submission")})
}

func TestValuesAndAttributesAreStoredByKey(t *testing.T) {
	r := founded(t)
	r.ok(&SetSettings{Values: map[string]string{"filter.junk": "6", "filter.refuse": "15"}})
	r.ok(&SetSettings{Values: map[string]string{"filter.junk": "", "room.hours": "8-18"}})
	if diff := cmp.Diff(map[string]string{"filter.refuse": "15", "room.hours": "8-18"}, r.m.Settings().Values); diff != "" {
		t.Error(diff)
	}
	alice := r.user(10, "alice@company.com")
	r.no(Invalid, &SetSettings{Values: map[string]string{"": "x"}})
	r.no(Invalid, &SetSettings{Values: map[string]string{"a": string(make([]byte, maxValue+1))}})
	many := map[string]string{}
	for i := range MaxAttributes {
		many[fmt.Sprint("a", i)] = "x"
	}
	r.ok(&UpdateUser{User: alice, Attributes: many})
	r.no(Limit, &UpdateUser{User: alice, Attributes: map[string]string{"one more": "x"}})
	r.ok(&UpdateUser{User: alice, Attributes: map[string]string{"one more": "x", "a0": ""}})
	u, _ := r.m.User(alice)
	if got := r.m.Attribute(u.Mailbox, "one more"); got != "x" || len(u.Attributes) != MaxAttributes {
		t.Errorf("%q, %d attributes", got, len(u.Attributes))
	}
}

func TestTheJournalNamesWhatChangedAndNoSecret(t *testing.T) {
	r := founded(t)
	alice := r.user(10, "alice@company.com")
	for _, x := range []struct {
		body Body
		want string
	}{
		{&SetSettings{Quota: p(int64(5 << 30)), Smarthost: p(""),
			Values: map[string]string{"outbound." + founder.String(): "x", "filter.junk": ""}},
			"changed quota and outbound of praha in the settings"},
		{&SetSettings{Values: map[string]string{"admin.role." + strings.Repeat("ab", 16): "auditor"}}, "changed admin role in the settings"},
		{&SetSettings{Secrets: map[string]*Sealed{"smarthost": nil}}, ""},
		{&UpdateUser{User: alice, Name: p("Alice"), Disabled: p(true), Attributes: map[string]string{"calendar.hidden": "yes"}},
			"changed name, log-in (now off) and calendar.hidden of user alice@company.com"},
	} {
		r.ok(x.body)
		if es, _ := r.m.CommandsSince(r.index - 1); es[0].Text != x.want {
			t.Errorf("%q, want %q", es[0].Text, x.want)
		}
	}
}

func TestSettingsSecretsOpenAtCurrentCandidates(t *testing.T) {
	m := theOffices(t)
	box, err := m.machines[plain].SealSecret("dkim.2027", []byte("PRIVATE")) // any node can seal one
	if err != nil {
		t.Fatal(err)
	}
	m.ok(&SetSettings{Secrets: map[string]*Sealed{"dkim.2027": box}})
	m.opensSecret(founder, true)
	m.opensSecret(second, true)
	m.opensSecret(plain, false)
	m.ok(&UpdateNode{Node: plain, Voter: p(true)})
	m.opensSecret(plain, true)
	m.ok(&RevokeNode{Node: second})
	m.opensSecret(founder, true)
	m.opensSecret(plain, true)
	m.checkSealed()
	if n := len(m.machines[founder].s.candidateKeys); n != 1 {
		t.Errorf("%d keys are kept", n)
	}
	old := m.machines[founder].Settings().Secrets["dkim.2027"]
	if box, err = m.machines[founder].SealSecret("dkim.2027", []byte("PRIVATE")); err != nil {
		t.Fatal(err)
	}
	m.ok(&SetSettings{Secrets: map[string]*Sealed{"dkim.2027": box}})
	// A reseal of the previous version does not bring that version back.
	m.ok(&Reseal{Key: box.Key, Secrets: []ResealSecret{{"dkim.2027", old.Version, []byte("old")}}})
	m.opensSecret(founder, true)
	m.ok(&SetSettings{Secrets: map[string]*Sealed{"dkim.2027": nil}})
	if b, err := m.machines[founder].Secret("dkim.2027"); b != nil || err != nil {
		t.Errorf("%q, %v", b, err)
	}
}

func (m *sealedMesh) opensSecret(n mesh.NodeID, want bool) {
	m.t.Helper()
	b, err := m.machines[n].Secret("dkim.2027")
	if want && (err != nil || string(b) != "PRIVATE") || !want && !errors.Is(err, ErrSealed) {
		m.t.Errorf("node %s: %q, %v", n, b, err)
	}
}
