package binding

import (
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// FindOwner returns the user or room that has an address, either as its own or through an alias with no other target.
func FindOwner(state *domain.Machine, address string) (*domain.User, bool) {
	if u, ok := state.Login(address); ok {
		return u, true
	}
	a, err := mesh.ParseAddress(address)
	if err != nil {
		return nil, false
	}
	if r := state.Resolve(a); r.Kind == domain.Inside && !r.Expanded {
		return state.User(r.Recipients[0].User)
	}
	return nil, false
}

// IsAddressOf returns a function that reports whether an address stands for the user.
func IsAddressOf(state *domain.Machine, user *domain.User) func(address string) bool {
	return func(address string) bool {
		u, ok := FindOwner(state, address)
		return ok && u.ID == user.ID
	}
}
