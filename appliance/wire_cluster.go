package appliance

import (
	"path/filepath"

	"posthouse/appliance/cluster/updates"
)

func updatesPart(n *Node) Part {
	return updates.New(updates.Deps{Company: n.company(), Offices: offices{n}, ReadFile: n.env.Files.Read,
		WriteFile: func(name string, b []byte) error { return n.env.Files.Write(name, b, 0o600) },
		Dir:       filepath.Dir(n.cfg.ControlSocket), Version: n.version, Status: n.status.Status, Log: n.logger("updates")}).Part()
}

func newMembers(n *Node) *members { return &members{n: n} }
