package expected

import (
	"net/netip"
	"testing"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
)

func TestAnnouncementWithEncryption(t *testing.T) {
	c := newCompany(t)
	request := apitypes.ExpectRequest{List: []byte("plzen,203.0.113.7"), Encrypt: true}
	if _, err := c.expect(t.Context(), request); err == nil || len(c.state.Tokens()) > 0 {
		t.Fatalf("without replicas: got %v and %d tokens", err, len(c.state.Tokens()))
	}

	c.Apply(replicas.EnabledKey.Command("on"))
	_, err := c.expect(t.Context(), request)
	c.must(err)
	if !c.NeedsEncryption("Plzen") || c.NeedsEncryption("brno") || !c.ExpectsEncrypted() {
		t.Error("the announcement does not demand encryption of its office alone")
	}
	if c.CheckJoin(newCaller(), true) == nil {
		t.Error("the office may bring its users")
	}

	c.ask(newCaller())
	err = c.verify(t.Context(), apitypes.OfficeVerification{Name: "plzen", Code: ownCode, Candidate: true})
	if _, hasJoined := c.state.NodeByName("plzen"); err == nil || hasJoined {
		t.Errorf("as a candidate: got %v, joined: %v", err, hasJoined)
	}

	countAlerts := func() (count int) {
		c.encryptionConditions(func(alerts.Condition) { count++ })
		return count
	}
	stranger := newCaller()
	stranger.From = netip.MustParseAddrPort("203.0.113.8:44337")
	c.NoteCannotEncrypt(t.Context(), stranger)
	if countAlerts() != 0 {
		t.Error("a stranger has raised the alert")
	}
	c.NoteCannotEncrypt(t.Context(), newCaller())
	if countAlerts() != 1 {
		t.Error("the announced machine has raised no alert")
	}

	c.must(c.announce("plzen,203.0.113.7"))
	if countAlerts() != 0 || c.ExpectsEncrypted() {
		t.Error("the demand has outlasted a plain announcement")
	}
}
