package recovery

import (
	"testing"

	"posthouse/appliance/cluster/join"
	"posthouse/mesh/domain"
)

func TestJoinCommandHasNamesOnlyIfTheyDiffer(t *testing.T) {
	for _, tc := range []struct{ host, successor, flags string }{
		{"plzen.company.test", "plzen", ""},
		{"mx.company.test", "plzen", " --name plzen --host mx.company.test"},
		{"mx.company.test", "brno", ""},
		{"short", "plzen", ""},
	} {
		p := &plan{lost: &domain.Node{Name: "plzen", Host: tc.host}, successor: tc.successor}
		p.token.Secret, p.token.At = "PH1-ABC", "hq.company.test"
		command := p.joinCommand(false)
		if command != "posthouse join PH1-ABC --at hq.company.test"+tc.flags {
			t.Errorf("%+v: got %s", tc, command)
		}
		if target, at := join.ParseCommand(command); target != p.token.Secret || at != p.token.At {
			t.Errorf("%s is read as %q at %q", command, target, at)
		}
	}
}

func TestJoinCommandKeepsAnOfficeWithANewNameEncrypted(t *testing.T) {
	p := &plan{lost: &domain.Node{Name: "plzen", Host: "plzen.company.test"}, successor: "brno"}
	p.token.Secret, p.token.At = "PH1-ABC", "hq.company.test"
	if command := p.joinCommand(true); command != "posthouse join PH1-ABC --at hq.company.test --encrypt" {
		t.Errorf("got %s", command)
	}
}
