package userdata

import (
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// findOwner returns the user or room that has an address, either as its own or through an alias with no other target.
func (p *Service) findOwner(address string) (*domain.User, bool) {
	if u, ok := p.state.Login(address); ok {
		return u, true
	}
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return nil, false
	}
	if r := p.state.Resolve(a); r.Kind == domain.Inside && !r.Expanded {
		return p.state.User(r.Recipients[0].User)
	}
	return nil, false
}

// isAddressOf returns a function that reports whether an address stands for the user.
func (p *Service) isAddressOf(user *domain.User) func(address string) bool {
	return func(address string) bool {
		u, ok := p.findOwner(address)
		return ok && u.ID == user.ID
	}
}
