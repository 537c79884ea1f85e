package appliance

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestPOP3NeedsCurrentOfficesOnlyToBeTurnedOn(t *testing.T) {
	n, _ := startNode(t, t.TempDir())
	if _, err := n.cluster.Members.Init(t.Context(), apitypes.InitRequest{Domain: "company.test",
		AdminPassword: "correct horse"}); err != nil {
		t.Fatal(err)
	}
	turn := func(isOn bool, wantStored string) error {
		t.Helper()
		_, err := newSettings(n).Change(t.Context(), apitypes.SettingsChange{POP3: &isOn})
		if got := n.state.Settings().Values["pop3"]; got != wantStored {
			t.Errorf("after setting POP3 to %v, the stored value is %q: %v", isOn, got, err)
		}
		return err
	}
	turn(true, "on")
	turn(false, "")

}
