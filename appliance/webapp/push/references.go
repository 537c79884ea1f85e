package push

import (
	"context"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
)

// references declares the devices that receive notifications, so that an administrator can see and
// remove them.
func (p *Push) references() *part.References {
	return &part.References{Kinds: []apitypes.ReferenceKind{apitypes.RefPushDevice}, InCompany: p.deviceReferences, Remove: p.removeDevice}
}

var withDevices = domain.Select(func(u *domain.User) bool { return len(devicesOf(u)) > 0 })

func (p *Push) deviceReferences() (refs []part.Reference) {
	for _, u := range p.state.Selected(withDevices) {
		for _, d := range devicesOf(u) {
			refs = append(refs, part.Reference{HolderID: u.ID, Reference: apitypes.Reference{
				ReferenceKey: apitypes.ReferenceKey{Kind: apitypes.RefPushDevice, ID: d.id()},
				Label:        d.Name, Created: time.Unix(d.Since, 0).UTC(), Paused: !d.isActive(u), CanRemove: true,
			}})
		}
	}
	return refs
}

// removeDevice changes the company configuration, which records the administrator in the audit log.
func (p *Push) removeDevice(ctx context.Context, r part.Reference) error {
	u, ok := p.state.User(r.HolderID)
	if !ok {
		return nil // a deleted user gets no notifications
	}
	return p.apply(ctx, p.h.Company.ActorName(ctx), u, map[string]string{accounts.PushDevices.Name + r.ID: ""})
}
