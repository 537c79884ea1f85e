package preferences

import (
	"context"
	"net/url"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/mailstore/rules"
)

func (s *site) AutoReply(who portal.User) (rules.AutoReply, error) {
	return s.kept.AutoReply(who.Mailbox)
}

func (s *site) SetAutoReply(ctx context.Context, who portal.User, r rules.AutoReply) error {
	if s.settingsErr != nil {
		return s.settingsErr
	}
	return s.kept.SetAutoReply(ctx, who.Mailbox, r)
}

func TestRefusedReplyKeepsItsAudience(t *testing.T) {
	s := openSite(t)
	s.settingsErr = apitypes.Errorf(apitypes.Usage, "rules.from", "The end date is before the start date.")

	page := s.get(422, "/me/vacation?tab=mail", url.Values{"text": {""}, "colleagues": {"In hospital"}, "audience": {"colleagues"}})
	s.has(page, `value="colleagues" checked>`, `value="contacts">`, `value="others">`, ">In hospital<")
}

func TestPartReplyKeepsItsTextsWhenTurnedOff(t *testing.T) {
	s := openSite(t)
	b := browsertest.Start(t)
	b.Open(s.serve() + "/me?tab=mail")
	want := rules.AutoReply{Audience: "colleagues,contacts", Text: "Away", InternalText: "In hospital"}
	press := func(button string, want rules.AutoReply, nextButton string) {
		t.Helper()
		b.ClickText("#away button", button)
		b.WaitText("#away .main", nextButton)
		if got, err := s.AutoReply(anna); err != nil || got != want {
			t.Errorf("after %s: %+v, %v", button, got, err)
		}
	}

	b.Click("#away [value=others]")
	b.Fill("#away [name=text]", want.Text)
	b.Fill("#away [name=colleagues]", want.InternalText)
	press("Turn on", want, "Save")
	press("Turn off now", want.TurnedOff(), "Turn on")
	press("Turn on", want, "Save")
	b.Audit()
}
