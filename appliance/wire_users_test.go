package appliance

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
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
	older := &domain.AdmitNode{ID: 2, Name: "plzen", Key: mesh.KeyHash{2}, Seal: mesh.SealKey{2}, Level: 3}
	if _, err := n.cluster.Propose(t.Context(), older); err != nil {
		t.Fatal(err)
	}
	if err := turn(true, "on"); err != nil {
		t.Errorf("the settings form, which repeats the value, is refused: %v", err)
	}
	turn(false, "")
	if err := turn(true, ""); err == nil || !strings.Contains(err.Error(), "Update plzen first") {
		t.Errorf("with an older office, the error is %v", err)
	}
}
