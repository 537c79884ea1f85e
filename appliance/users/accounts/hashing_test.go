package accounts

import (
	"crypto/rand"
	"strings"
	"testing"

	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/part"
)

func TestPasswordsAreHashedAtFullCostByDefault(t *testing.T) {
	verifier, err := (&Accounts{h: part.Host{Env: &environment.Environment{Random: rand.Reader}}}).HashPassword("correct horse battery")
	if want := "$argon2id$v=19$m=19456,t=2,p=1$"; err != nil || !strings.HasPrefix(string(verifier), want) {
		t.Errorf("got %q, %v; want the prefix %q", verifier, err, want)
	}
}
