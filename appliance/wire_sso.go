package appliance

import (
	"net/http"

	"posthouse/appliance/security/sso"
	"posthouse/appliance/security/sso/provider"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mesh"
)

// ssoPart signs users in through the company's OpenID Connect provider.
func ssoPart(n *Node) Part {
	return sso.New(sso.Deps{Company: n.company(), Offices: offices{n}, Portal: n.userData.Portal(),
		PortalUser: userdata.PortalUser, EditCredentials: n.security.credentials.Edit, CheckStarted: n.life.CheckStarted,
		Transport: func(to mesh.NodeID) http.RoundTripper { return n.userData.Transport(to, "") },
		HTTPSPort: portOf(n.cfg.Listen.HTTPS, 443), Network: provider.Environment{Dial: n.env.DialSearch, Now: n.now},
		Random: n.env.Random, Log: n.logger("sso")}).Part()
}
