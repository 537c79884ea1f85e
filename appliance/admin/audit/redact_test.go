package audit

import (
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore/rows"
	"posthouse/mesh/domain"
)

func TestPasswordSetupLinksAreRedacted(t *testing.T) {
	const link, user = "1 1799433392 1 ac43ffe0", "eva@company.test"
	key := strings.ReplaceAll(accounts.SetupLinkAttribute, ".", " ")
	for values, want := range map[string][]string{
		"none → " + link:     {user + " now has a password setup link"},
		link + "0 → " + link: {user + " now has a new password setup link"},
		link + " → none":     nil,
	} {
		l, details := newLog(t), []string{key + ": " + values}
		if err := l.store(t.Context(), []domain.Change{{Index: 1, Details: details}}); err != nil {
			t.Fatal(err)
		}
		if row, err := l.h.Store.Rows().Get(changeKey(1)); err != nil || strings.Contains(string(row), "ac43") {
			t.Errorf("stored %q, %v", row, err)
		}
		if err := l.h.Store.Rows().Update(t.Context(), changesKey, func(tx *rows.Tx) error { // as an older version stored it
			row, err := cbor.Marshal(changed{Version: 1, Details: details})
			tx.Put(changeKey(2), row)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		for _, index := range []uint64{1, 2} {
			event := apitypes.Event{Text: "Changed " + key + " of user " + user, Details: l.Details(domain.Entry{Index: index})}
			if lines, _ := event.Describe(); !slices.Equal(lines, want) || strings.Contains(event.Details[0], "ac43") {
				t.Errorf("row %d: %q is described as %q", index, event.Details, lines)
			}
		}
	}
}

func TestCredentialsAreRedacted(t *testing.T) {
	got := redact([]string{"signin apps: none → ogEB", "signin factors: ogEB → ogEC", "admin factors of karla: ogEB → none",
		"admin factors: ogEB → none", "name: Eva → Eve"})
	want := []string{"signin apps: none → set", "signin factors: set → replaced", "admin factors of karla: set → none",
		"admin factors: set → none", "name: Eva → Eve"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
