package devices

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/peer"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// officeCall asks a home for the devices of the given users, in the same order.
var officeCall = peer.Call[[]mesh.ID, [][]Device]{
	Path:             "/office/phones/list",
	From:             peer.Candidates,
	MaxBytes:         4 << 20,
	MaxResponseBytes: 64 << 20,
	Timeout:          api.OfficeTimeout,
}

// serveOffice fails if one of the users has just moved away, because that user's devices would seem to be gone.
func (g *Registry) serveOffice(ctx context.Context, from peer.Caller, users []mesh.ID) ([][]Device, error) {
	all := make([][]Device, len(users))
	for i, user := range users {
		devices, err := g.serveHome(ctx, from, homeRequest{User: user})
		if err != nil {
			return nil, err
		}
		all[i] = devices
	}
	return all, nil
}

// homeReport is what a home has reported about some of its users.
type homeReport struct {
	users   []*domain.User
	devices [][]Device // of each user
	err     error
}

func (g *Registry) callOffice(ctx context.Context, home mesh.NodeID, users []*domain.User) ([][]Device, error) {
	if !g.h.Offices.IsOnline(home) {
		return nil, peer.ErrOffline
	}

	ids := make([]mesh.ID, len(users))
	for i, u := range users {
		ids[i] = u.ID
	}
	all, err := officeCall.Local(g.serveOffice).Do(ctx, g.h.Offices, home, ids)
	if err == nil && len(all) != len(users) {
		return nil, errors.New("list phones: the response has the wrong number of users")
	}
	return all, err
}

// callHomes asks for the devices of all users whom the caller may manage.
func (g *Registry) callHomes(ctx context.Context) map[mesh.NodeID]*homeReport {
	reports := map[mesh.NodeID]*homeReport{}
	for _, u := range g.state.Users() {
		if g.h.Company.CheckUserAccess(ctx, u) != nil {
			continue
		}
		if reports[u.Home] == nil {
			reports[u.Home] = &homeReport{}
		}
		reports[u.Home].users = append(reports[u.Home].users, u)
	}

	var calls sync.WaitGroup
	for home, r := range reports {
		calls.Go(func() { r.devices, r.err = g.callOffice(ctx, home, r.users) })
	}
	calls.Wait()
	return reports
}

// listCompany handles api.CompanyPhones.
func (g *Registry) listCompany(ctx context.Context) (apitypes.CompanyPhones, error) {
	if err := g.h.Lifecycle.CheckStarted(); err != nil {
		return apitypes.CompanyPhones{}, err
	}
	orders, err := g.orders("")
	if err != nil {
		return apitypes.CompanyPhones{}, err
	}

	list := apitypes.CompanyPhones{IsOn: IsOn.Get(g.state), Phones: []apitypes.UserPhone{}}
	for home, r := range g.callHomes(ctx) {
		office := g.state.NodeName(home)
		if r.err != nil {
			g.h.Log.Info("cannot list an office's phones", "peer", office, "err", r.err)
			list.Unreachable = append(list.Unreachable, office)
			continue
		}
		list.Phones = append(list.Phones, g.describeReport(office, r, orders)...)
	}

	slices.Sort(list.Unreachable)
	slices.SortFunc(list.Phones, func(a, b apitypes.UserPhone) int {
		return cmp.Or(cmp.Compare(a.Address, b.Address), cmp.Compare(a.ID, b.ID))
	})
	return list, nil
}

func (g *Registry) describeReport(office string, r *homeReport, orders map[string]Order) (phones []apitypes.UserPhone) {
	for i, u := range r.users {
		for _, d := range withOrderedDevices(r.devices[i], u, orders) {
			phone := g.describeWith(u, d, g.effectiveOrder(u, d, orders))
			phones = append(phones, apitypes.UserPhone{Phone: phone, Address: u.Address, UserName: u.Name, Office: office})
		}
	}
	return phones
}
