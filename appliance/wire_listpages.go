package appliance

import (
	"posthouse/appliance/mailflow/mailinglists/listadmin"
	"posthouse/appliance/webapp/listpages"
)

// listParts returns the operations on mailing lists, and the pages for moderators and subscribers.
func listParts(n *Node) (operations, pages Part, err error) {
	admin := listadmin.New(listadmin.Deps{Lists: n.lists, Company: n.company(), Offices: offices{n}, Log: n.logger("mailinglists")})
	s, err := listpages.New(listpages.Deps{Lists: n.lists, Moderation: admin, Company: n.company(), Offices: offices{n},
		CheckStarted: n.life.CheckStarted, Transport: n.userData.Transport, RequireSession: n.userData.Portal().RequireSession,
		Log: n.logger("mailinglists")})
	if err != nil {
		return Part{}, Part{}, err
	}
	return admin.Part(), s.Part(), nil
}
