package userdata

import (
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
)

// isSharedMailboxMember implements davd.Deps.IsMember. A shared mailbox has no owner who could manage its private events, so
// its members do. An offboarded user's events stay private, although the successor has the mailbox.
func (p *Service) isSharedMailboxMember(mailbox, user mesh.MailboxID) bool {
	box, ok := p.state.UserByMailbox(mailbox)
	if !ok || box.Attributes[accounts.OffboardedAttribute] != "" {
		return false
	}
	u, ok := p.state.UserByMailbox(user)
	return ok && sharing.PermissionOf(p.state, u, box) == sharing.ReadWrite
}
