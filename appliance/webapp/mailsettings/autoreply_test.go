package mailsettings

import (
	"encoding/json"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/rules"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func TestChangedReply(t *testing.T) {
	on := AutoReply{Text: "Away", InternalText: "Ill"}
	limited := AutoReply{Audience: rules.Colleagues, InternalText: "Ill"}
	var none, refused AutoReply

	for _, c := range []struct {
		was     AutoReply
		request string
		want    AutoReply
	}{
		{on, `{"vacation":""}`, on.TurnedOff()},
		{limited, `{"vacation":"","vacation_colleagues":""}`, limited.TurnedOff()},
		{on.TurnedOff(), `{"vacation":"Has left"}`, AutoReply{Text: "Has left"}},
		{limited, `{"vacation":"Away"}`, on},
		{limited, `{"keep_copy":true}`, limited},
		{none, `{"vacation":"Ill","vacation_to":"colleagues"}`, limited},
		{none, `{"vacation":"","vacation_colleagues":"Ill"}`, limited},
		{on, `{"vacation":"Rome","vacation_to":"colleagues"}`, AutoReply{Audience: rules.Colleagues, Text: "Away", InternalText: "Rome"}},
		{limited, `{"vacation_to":"everyone"}`, refused},
		{none, `{"vacation_colleagues":"Ill"}`, refused},
		{on, `{"vacation_to":"friends"}`, refused},
		{on.TurnedOff(), `{"until":"2099-01-01"}`, refused},
	} {
		var change apitypes.MailRulesChange
		if err := json.Unmarshal([]byte(c.request), &change); err != nil {
			t.Fatal(err)
		}

		got, err := changedReply(c.was, change)
		if err != nil {
			got = refused
		}
		if got != c.want {
			t.Errorf("%+v and %s: got %+v, %v; want %+v", c.was, c.request, got, err, c.want)
		}
	}
}

func TestOnlyAddressesOfUsersAreInternal(t *testing.T) {
	o := parttest.NewOffice(t)
	eva := o.AddUser("eva")
	p := &Service{state: o.State}
	for name, target := range map[string]domain.Target{"team": {ID: o.AddUser("ida").ID}, "partners": {Address: "joe@example.org"}} {
		group := domain.Group{ID: identity.NewID(), Address: name + "@" + parttest.Domain, Members: []domain.Target{{ID: eva.ID}, target}}
		o.Apply(&domain.PutGroup{Group: group})
	}

	for address, want := range map[string]bool{
		eva.Address:                   true,
		"team@" + parttest.Domain:     true,
		"partners@" + parttest.Domain: false,
		"eva@example.org":             false,
	} {
		if p.isInternal(address) != want {
			t.Errorf("%s: want %t", address, want)
		}
	}
}
