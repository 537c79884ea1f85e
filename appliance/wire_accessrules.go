package appliance

import (
	"path/filepath"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/accessrules"
)

func newAccessRules(n *Node) *accessrules.Service {
	hitsFile := filepath.Join(n.cfg.DataDir, "access-hits.json")
	return accessrules.New(accessrules.Deps{Company: n.company(), Offices: offices{n},
		AdminNetworks: func() apitypes.AdminNetworks {
			networks, _ := apitypes.ParseAdminNetworks(n.state.Settings().Values[valueOrigins]) // it was checked when it was set
			return networks
		},
		ReadHits:  func() ([]byte, error) { return n.env.Files.Read(hitsFile) },
		WriteHits: func(data []byte) error { return n.env.Files.Write(hitsFile, data, 0o600) },
		Now:       n.now, Random: n.env.Random, Log: n.logger("access")})
}
