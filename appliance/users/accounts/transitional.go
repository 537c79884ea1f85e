package accounts

import "posthouse/appliance/core/part"

// Transitional.
type administeringCompany struct {
	part.Company
	check func() error
}

func (c administeringCompany) CheckCanAdminister() error { return c.check() }

// New is NewWithHost for a test that has no Host.
func New(d Deps) *Accounts {
	return &Accounts{h: part.Host{Company: administeringCompany{check: d.CheckCanAdminister}}, d: d, state: d.State}
}
