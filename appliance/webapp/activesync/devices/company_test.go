package devices

import (
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/cluster/publication"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/peer"
	"posthouse/mesh"
	"posthouse/mesh/publish"
)

// openWithPhone opens an office that has a user with one phone.
func openWithPhone(t *testing.T, o *parttest.Office) *Registry {
	t.Helper()
	g := New(o.Host(), Deps{})
	o.Open(part.Part{Calls: []peer.Endpoint{officeCall.Handle(g.h.Offices, g.serveOffice)}})

	var err error
	o.Publisher, err = publish.New(publish.Deps{
		Self:   o.ID,
		Rows:   publication.Rows{Store: o.Rows},
		Now:    time.Now,
		Name:   mesh.NodeID.String,
		Logger: o.Env.Logger,
	})
	if err != nil {
		t.Fatal(err)
	}

	if err := g.Update(t.Context(), o.AddUser(o.Name).Mailbox, "A1", func(*Device) {}); err != nil {
		t.Fatal(err)
	}
	return g
}

func TestCompanyListFollowsTheRoleAndNamesUnknownOffices(t *testing.T) {
	hq := parttest.NewOffice(t)
	g := openWithPhone(t, hq)
	branch := hq.AddOffice("branch", false)
	openWithPhone(t, branch)
	cut := hq.AddOffice("cut", false)
	openWithPhone(t, cut)
	cut.IsCutOff.Store(true)

	for want, actor := range map[string]apitypes.Actor{
		"[branch@company.test hq@company.test], unreachable [cut]": {Role: apitypes.DomainAdmin},
		"[branch@company.test], unreachable []":                    {Role: apitypes.OfficeAdmin, Office: branch.ID},
		"[], unreachable [cut]":                                    {Role: apitypes.OfficeAdmin, Office: cut.ID},
	} {
		list, err := g.listCompany(apitypes.WithActor(t.Context(), actor))
		var users []string
		for _, p := range list.Phones {
			users = append(users, p.Address)
		}
		got := fmt.Sprintf("%v, unreachable %v", users, list.Unreachable)
		if got != want || err != nil {
			t.Errorf("got %s and %v, want %s", got, err, want)
		}
	}
}
