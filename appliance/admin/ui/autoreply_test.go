package ui

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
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

func TestTurningOffAReplyKeepsItsEditedText(t *testing.T) {
	const turnOff = `{"address":"karel@x","vacation":""}`
	const store = `{"address":"karel@x","vacation":"Rome","from":"9999-12-31","vacation_colleagues":"","vacation_to":"contacts"}`
	for form, want := range map[string][]string{
		"reply=Away&audience=contacts&end=yes": {turnOff},
		"reply=Rome&audience=contacts&end=yes": {store, turnOff},
		"reply=Rome&has_audience=yes":          {store, turnOff},
	} {
		var got []string
		s, _ := newServer(t)
		s.node = api.NewInProcessClient(api.Handler([]api.Route{
			api.MailRules.Handle(func(context.Context, string) (apitypes.MailRules, error) {
				return apitypes.MailRules{AutoReply: "Away", AutoReplyAudience: "contacts"}, nil
			}),
			api.ChangeMailRules.Handle(func(_ context.Context, c apitypes.MailRulesChange) (apitypes.MailRules, error) {
				request, err := json.Marshal(c)
				got = append(got, string(request))
				return apitypes.MailRules{}, err
			}),
		}, nil))
		r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader("address=karel@x&"+form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		ctx := apitypes.WithActor(t.Context(), apitypes.Actor{Name: "anna", Role: apitypes.CompanyAdmin})

		if _, err := s.changeAutoReply(ctx, r); err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %q, %v", form, got, err)
		}
	}
}
