package accounts

import (
	"context"

	"posthouse/appliance/core/part"
	"posthouse/mesh"
)

// Transitional.
type administeringCompany struct {
	part.Company
	d Deps
}

func (c administeringCompany) CheckCanAdminister() error { return c.d.CheckCanAdminister() }

func (c administeringCompany) CheckOfficeAccess(ctx context.Context, office mesh.NodeID) error {
	return part.CompanyReader{Machine: c.d.State}.CheckOfficeAccess(ctx, office)
}

// New is NewWithHost for a test that has no Host.
func New(d Deps) *Accounts {
	return &Accounts{h: part.Host{Company: administeringCompany{d: d}}, d: d, state: d.State}
}
