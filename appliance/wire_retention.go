package appliance

import (
	"posthouse/appliance/data/imapimport"
	"posthouse/appliance/data/retention"
	"posthouse/mesh/domain"
)

func newRetention(n *Node) *retention.Service {
	return retention.New(retention.Deps{Company: n.company(), Offices: offices{n}, Store: store{n},
		WaitUntilReady:   n.company().WaitUntilReady,
		Open:             n.mailAccess.OpenLocal,
		IsDiskFull:       func() bool { return n.journal.Full() },
		HasNightlyImport: func(u *domain.User) bool { return imapimport.HasNightlyImport(n.state, u) },
		Log:              n.logger("retention")})
}
