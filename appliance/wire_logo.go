package appliance

import "posthouse/appliance/webapp/logo"

func newLogo(n *Node) *logo.Service {
	return logo.New(logo.Deps{Company: n.company(), Self: offices{n}.Self, CheckStarted: n.life.CheckStarted,
		Publisher: func() logo.Publisher { return n.publisher }, Log: n.logger("logo")})
}
