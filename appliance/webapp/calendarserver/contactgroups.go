package calendarserver

import (
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/mesh"
)

// ContactGroups returns the contact groups of this office's users.
func (p *Service) ContactGroups() *groups.Service { return p.contactGroups }

func (p *Service) newContactGroups() *groups.Service {
	return groups.New(groups.Deps{Store: p.Calendars, Follow: p.followColleague, Now: p.h.Now,
		Owner: func(address string) mesh.ID {
			b, _ := binding.Bind(p.state, address)
			return b.Owner
		}})
}

// followColleague implements groups.Deps.Follow.
func (p *Service) followColleague(owner mesh.ID, address string) string {
	current, _ := binding.Binding{Owner: owner, IsPrimary: true}.Follow(p.state, address)
	if binding.IsPlaceholder(current) {
		return ""
	}
	if u, ok := p.state.User(owner); ok && u.Disabled && sharing.OffboardedAttribute.Of(u) != "" {
		return ""
	}
	return current
}
