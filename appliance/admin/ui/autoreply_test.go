package ui

import (
	"encoding/json"
	"testing"

	"posthouse/appliance/core/apitypes"
)

func TestPartAdministratorWidensAReplyForColleagues(t *testing.T) {
	s, ops := newServer(t)
	ops.leaver = &apitypes.User{Address: "karel@x"}
	ops.rules = &apitypes.MailRules{InternalAutoReply: "Ill", AutoReplyAudience: "colleagues"}
	b, node := signedInBrowser(t, s)
	b.Open(node.URL + karelsPage)
	b.WaitText("#routing", "On · Colleagues")

	b.Click("#routing .edit > summary")
	b.Fill("[name=reply]", "Away")
	b.Click("[name=audience][value=contacts]")
	b.ClickText("button", "Save automatic reply")
	b.WaitVisible(".said")

	const want = `{"address":"karel@x","vacation":"Away","vacation_colleagues":"Ill","vacation_to":"colleagues,contacts"}`
	if got, _ := json.Marshal(ops.rulesChange); string(got) != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
