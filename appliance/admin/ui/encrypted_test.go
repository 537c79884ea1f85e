package ui

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestPagesShowLockedAndEncryptedOffices(t *testing.T) {
	s, ops := newServer(t)
	ops.status = &apitypes.Status{Node: "hq", State: "serving", Master: "hq", Members: []apitypes.Member{
		{Name: "hq", State: "serving", Path: "self", Role: "master", Candidate: true},
		{Name: "plzen", State: "unreachable", Path: "none", IsEncrypted: true, IsLocked: true},
	}}
	for _, path := range []string{"/", "/system", "/system/office?name=plzen"} {
		checkPage(t, s, path, "▲ locked", "branch-only, encrypted", "!unreachable for", "!Unreachable,", "!✕ unreachable")
	}
}
