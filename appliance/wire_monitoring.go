package appliance

import (
	"net/netip"
	"path/filepath"

	"posthouse/appliance/monitor/connections"
	"posthouse/appliance/monitor/diskspace"
	"posthouse/appliance/monitor/logs"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

func logsPart(n *Node) Part {
	return logs.Service{Buffer: n.recentLog, Company: n.company(), Offices: offices{n}}.Part()
}

func connectionsPart(n *Node) Part {
	return connections.New(&n.connections, n.company(), offices{n}).Part()
}

// sessionTracker returns the function with which a server registers a user's session. via is the office that proxies it, or 0.
func (n *Node) sessionTracker(p signin.Protocol, user mesh.ID, client netip.Addr, via mesh.NodeID) func(func()) func() {
	return n.connections.Tracker(connections.Connection{Protocol: string(p), User: user, Client: client, Via: via})
}

// trackIncoming registers a connection to port 25.
func (n *Node) trackIncoming(client netip.Addr, disconnect func()) (remove func()) {
	return n.connections.Add(connections.Connection{Protocol: connections.IncomingSMTP, Client: client}, disconnect)
}

// trackWebStream registers the event stream of an open webmail page.
func (n *Node) trackWebStream(user mesh.ID, client netip.Addr, disconnect func()) (remove func()) {
	return n.sessionTracker(signin.Web, user, client, 0)(disconnect)
}

func newDiskMonitor(n *Node) *diskspace.Monitor {
	file := filepath.Join(n.cfg.DataDir, "disk-usage.json")
	return diskspace.New(diskspace.Deps{Offices: offices{n}, Alerts: n.alerts, Now: n.now, Log: n.logger("diskspace"),
		Measure: func() (total, free int64, err error) { return n.journal.View().Capacity() }, CheckStarted: n.life.CheckStarted,
		Load: func() ([]byte, error) { return n.env.Files.Read(file) },
		Save: func(content []byte) error { return n.env.Files.Write(file, content, 0o600) }})
}
