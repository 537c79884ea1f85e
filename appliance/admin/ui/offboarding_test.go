package ui

import (
	"html"
	"io"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

var (
	leaveForm = regexp.MustCompile(`(?s)method="post" action="/act/user-leave">.*?</form>`)
	input     = regexp.MustCompile(`<input [^>]*>`)
	attribute = regexp.MustCompile(`(name|type|value)="([^"]*)"`)
	textarea  = regexp.MustCompile(`(?s)<textarea name="([^"]*)"[^>]*>\n?(.*?)</textarea>`)
)

// filled is what a browser sends of the form for somebody who leaves, as it opens; nil without the form.
func filled(page string) url.Values {
	form := leaveForm.FindString(page)
	if form == "" {
		return nil
	}
	v := url.Values{}
	for _, in := range input.FindAllString(form, -1) {
		a := map[string]string{}
		for _, x := range attribute.FindAllStringSubmatch(in, -1) {
			a[x[1]] = html.UnescapeString(x[2])
		}
		if a["type"] != "checkbox" || strings.Contains(in, " checked") {
			v.Set(a["name"], a["value"])
		}
	}
	for _, x := range textarea.FindAllStringSubmatch(form, -1) {
		v.Set(x[1], html.UnescapeString(x[2]))
	}
	return v
}

func TestWhoChangesOneThingAfterSomebodyHasLeftKeepsTheRest(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	opens := func() url.Values {
		t.Helper()
		page, _ := io.ReadAll(browser(h, "GET", "/people/edit?address=karel@x", "", cookie).Body)
		return filled(string(page))
	}
	sends := func(v url.Values, want apitypes.Offboarding) {
		t.Helper()
		browser(h, "POST", "/act/user-leave", v.Encode(), cookie)
		if want.BaseMembers = append([]string{}, want.Members...); !reflect.DeepEqual(ops.leaving, want) { // the members are unchanged
			t.Errorf("%v comes to %+v, not %+v", v, ops.leaving, want)
		}
	}
	const made = "Karel has left the company. Please send future messages to anna@x."
	own, none := "Write to <Anna>.", ""

	ops.leaver = &apitypes.User{Address: "karel@x", Name: "Karel", OffboardedAt: time.Now(), Disabled: true, DeleteOn: "2027-01-31",
		SharedWith: []string{"anna@x", "sales@x"}}
	ops.rules = &apitypes.MailRules{ForwardTo: "anna@x", KeepCopy: true, AutoReply: made}
	now := apitypes.Offboarding{Address: "karel@x", ForwardTo: "anna@x", Members: []string{"anna@x", "sales@x"}, DeleteOn: "2027-01-31"}
	v := opens()
	if v.Get("answer") != made {
		t.Errorf("the answer of now is not there: %v", v)
	}
	sends(v, now) // with the text made anew, for whoever gets the mail
	v.Set("answer", own)
	now.AutoReply = &own
	sends(v, now)

	ops.rules = &apitypes.MailRules{ForwardTo: "anna@x", AutoReply: own}
	now.ForwardOnly = true
	sends(opens(), now)
	ops.rules.AutoReply = ""
	now.AutoReply = &none
	sends(opens(), now)

	if ops.rules = nil; opens() != nil {
		t.Error("the form opens empty when the office is away")
	}
	chosen := apitypes.Offboarding{Address: "karel@x", ForwardTo: "anna@x", AutoReply: &own} // which the office does not know yet
	ops.leaver.PendingOffboarding, ops.leaver.SharedWith, ops.leaver.DeleteOn = &chosen, nil, ""
	sends(opens(), chosen)
	chosen.LastDay, chosen.Members, chosen.DeleteOn = "2027-01-31", []string{"anna@x"}, "2027-03-31"
	ops.leaver = &apitypes.User{Address: "karel@x", Name: "Karel", PendingOffboarding: &chosen}
	sends(opens(), chosen)
	ops.leaver = &apitypes.User{Address: "karel@x", Name: "Karel"}
	sends(opens(), apitypes.Offboarding{Address: "karel@x"})
}
