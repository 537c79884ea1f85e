package audit

import (
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
)

func TestPasswordSetupLinksAreRedacted(t *testing.T) {
	const link, user = "1 1799433392 1 ac43ffe0", "eva@company.test"
	key := strings.ReplaceAll(accounts.SetupLinkAttribute, ".", " ")
	for values, want := range map[string][]string{
		"none → " + link:     {user + " now has a password setup link"},
		link + "0 → " + link: {user + " now has a new password setup link"},
		link + " → none":     nil,
	} {
		event := apitypes.Event{Text: "Changed " + key + " of user " + user, Details: redact([]string{key + ": " + values})}
		if lines, _ := event.Describe(); !slices.Equal(lines, want) || strings.Contains(event.Details[0], "ac43") {
			t.Errorf("%q is described as %q", event.Details, lines)
		}
	}
}

func TestCredentialsAreRedacted(t *testing.T) {
	got := redact([]string{"signin apps: none → ogEB", "signin factors: ogEB → ogEC", "admin factors of karla: ogEB → none",
		"admin factors: ogEB → none", "push device 1f: none → ogEB", "name: Eva → Eve"})
	want := []string{"signin apps: none → set", "signin factors: set → replaced", "admin factors of karla: set → none",
		"admin factors: set → none", "push device 1f: none → set", "name: Eva → Eve"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
