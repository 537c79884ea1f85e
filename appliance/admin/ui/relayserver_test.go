package ui

import (
	"io"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestPagesOfferNoRelayServerAsAHome(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	ops.status = &apitypes.Status{Node: "relay", Master: "relay", Members: []apitypes.Member{
		{Name: "brno", State: "serving", Candidate: true}, {Name: "hq", State: "serving", Candidate: true, Priority: 100},
		{Name: "relay", State: "serving", Role: "master", Candidate: true, Relay: true, Priority: 200}}}
	if page := officePageText(t, h, "/people", cookie); strings.Contains(page, `<option value="relay"`) ||
		!strings.Contains(page, `<option value="hq" selected>`) {
		t.Errorf("the form for a new user does not propose hq, or offers the relay server:\n%s", page)
	}
	if page := officePageText(t, h, "/system", cookie); !strings.Contains(page, "master, relay server") {
		t.Errorf("the list of offices lacks the role:\n%s", page)
	}
	if page := officePageText(t, h, addOfficePath, cookie); !strings.Contains(page, "The hosting provider can read all of this.") {
		t.Errorf("the form does not say what a relay server holds:\n%s", page)
	}
}

func TestRelayGuideSwitchesOnlyAfterItsSteps(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	ops.status = &apitypes.Status{Node: "hq", Members: []apitypes.Member{{Name: "hq", State: "serving", Candidate: true},
		{Name: "relay", Host: "relay.company.test", State: "serving", Candidate: true, Relay: true, Outbound: "none"}}}
	browser(h, "POST", "/act/office-add", "role=relay", cookie)
	if !ops.offices.request.WaitsForSwitch {
		t.Error("the relay server of a company that sends mail would send at once")
	}
	if page := officePageText(t, h, relayGuideURL("relay"), cookie); !strings.Contains(page, "until you switch") {
		t.Errorf("the guide:\n%s", page)
	}
	refusal, _ := io.ReadAll(browser(h, "POST", "/act/relay-switch", "name=relay", cookie).Body)
	if !strings.Contains(string(refusal), "run the test before you switch") {
		t.Errorf("switching without a test:\n%s", refusal)
	}
}
