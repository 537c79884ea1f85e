package screen

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestLockedOfficeIsNoSignOfACutLine(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := atBranch(t, m)
		other := &m.status.Members[1]
		other.State, other.Path, other.IsLocked = "unreachable", "none", true
		m.status.Master = "plzen"

		u.waits(pollInterval)
		u.sees("%s: locked", "Praha")
		u.doesNotSee("Mail inside the office works. Mail for other offices is queued.")
	})
}

func TestRestartOfAnEncryptedMachineMentionsTheRecoveryKey(t *testing.T) {
	inEachLanguage(t, func(t *testing.T, m *fakeMachine) {
		u := inMenu(t, m)
		m.status.Members = []apitypes.Member{{Name: m.status.Node, State: "serving", Path: "self", IsEncrypted: true}}

		u.waits(pollInterval)
		u.chooses("Restart§machine")
		u.sees("The disk is encrypted. If the master is unreachable at the next start, you need the recovery key.")
	})
}
