package screen

import (
	"testing"

	"posthouse/appliance/core/cryptdir"
)

func TestLockedOfficeTakesItsRecoveryKeyWithoutThePassword(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		key := cryptdir.Key{1}.Format()
		m.password = password
		m.serve()
		m.recoveryKey = key

		u := newUser(t, m)
		u.sees("Unlock this office")
		u.enters(key[:9])
		u.sees("Unlock this office")
		if u.problem == "" {
			t.Error("an incomplete key shows no error")
		}

		u.enters(key)
		u.doesNotSee("Unlock this office")
		if u.recoveryKey != "" {
			t.Error("the screen still has the key")
		}
	})
}
