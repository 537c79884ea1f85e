// Package meshhealth describes the connections between all offices and the condition of each, for the admin console and
// the command line, and logs lost connections. A master candidate fetches a small report from the other offices while
// an administrator is looking, within a fixed bit rate. The package stores nothing on disk.
package meshhealth

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/metrics"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/transport/link"
	"posthouse/transport/route"
)

// Deps holds the dependencies of a Monitor. Its functions are called only after the node has started.
type Deps struct {
	// Links and Traffic describe this office's connections to the other offices.
	Links   func() []link.PeerInfo
	Traffic func() map[link.Class]link.Traffic
	Flows   func() metrics.Flows
	// Internet returns the state of each office's Internet mail, by name.
	Internet func(context.Context) (map[string]apitypes.InternetLine, error)
	// Rank orders the gateways; see route.Gateways.
	Rank func(mesh.NodeID) int
	// Dial opens a stream on the control connection, which is open anyway. The connection that carries a peer.Call
	// would cost more in handshakes and keep-alives than the reports do.
	Dial  func(ctx context.Context, to mesh.NodeID, service string) (net.Conn, error)
	Ports *Ports
	Queue func() Queue
	// Disk returns the size of the disk and the space left for new mail.
	Disk func() (totalBytes, freeBytes int64, err error)
	// Certificate returns the certificate that this office serves for its host name.
	Certificate func() (*tls.Certificate, error)
	// UserCounts returns the number of users hosted at each office.
	UserCounts func() map[mesh.NodeID]int
	// RestartOf returns the planned restart that would explain an office's absence now, or nil.
	RestartOf func(mesh.NodeID) *apitypes.PlannedRestart
	// IsRolledBack reports whether an office runs on an older copy of its disk and has not been readmitted.
	IsRolledBack func(mesh.NodeID) bool
	// IsDiskHung reports whether an office's disk hangs.
	IsDiskHung func(mesh.NodeID) bool
	// IsDiskFull and FullMailboxes return what the offices have announced about their space.
	IsDiskFull    func(mesh.NodeID) bool
	FullMailboxes func() map[mesh.MailboxID]int
}

// Monitor serves the health of the mesh. It is safe for concurrent use.
type Monitor struct {
	h       part.Host
	d       Deps
	fetches chan fetch

	mu         sync.Mutex
	offices    map[mesh.NodeID]*cached
	paidUntil  time.Time // when the fetches so far will have averaged out at bytesPerSecond
	routes     string    // this office's routes to the others, at the last request
	changedAt  time.Time // when routes was seen to change
	users      map[mesh.NodeID]int
	usersIndex uint64 // the last change to the company that users reflects
}

// New returns a Monitor. It starts no background work.
func New(h part.Host, d Deps) *Monitor {
	return &Monitor{h: h, d: d, fetches: make(chan fetch), offices: map[mesh.NodeID]*cached{}}
}

// Part returns the operations, the service for other offices, and the loops that fetch reports and log outages.
func (m *Monitor) Part() part.Part {
	serve := func(ctx context.Context, c *link.Conn) error { return m.serve(ctx, c, c.Peer()) }
	return part.Part{Name: "mesh", Ops: []api.Route{api.MeshHealth.Handle(m.DescribeMesh), api.OfficeHealth.Handle(m.describeOffice)},
		// 1.6 takes an office that refuses the stream for an old one, and does not ask it again.
		Services: []part.Service{{Name: service, Serve: serve, RegisterEarly: true, AdmitsUnverified: true}},
		Run:      []func(context.Context) error{m.runFetches, m.logOutages},
		// An office that fails while no page is open should still have a last report.
		Tasks: []task.Task{{Name: "health reports", Delay: time.Minute, Step: task.Every(time.Hour, func(ctx context.Context) error {
			_, err := m.collect(ctx, 0)
			return err
		})}}}
}

// DescribeMesh implements api.MeshHealth.
func (m *Monitor) DescribeMesh(ctx context.Context) (apitypes.MeshHealth, error) {
	out := apitypes.MeshHealth{Offices: []apitypes.OfficeSummary{}}
	reports, err := m.collect(ctx, 0)
	if err != nil {
		return out, err
	}
	lines, err := m.d.Internet(ctx)
	if err != nil {
		return out, err
	}

	users, view := m.userCounts(), m.h.Offices.View()
	gateway := m.preferredGateway(*view)
	for _, x := range view.Members {
		r, line := reports[x.ID], lines[x.Name]
		isGateway := x.ID == gateway || x.Gateway && (x.Outbound == mesh.OutboundDirect || x.Offline)
		if !isGateway {
			line.Out = ""
		}

		out.Offices = append(out.Offices, apitypes.OfficeSummary{
			Name:           x.Name,
			Users:          users[x.ID],
			IsGateway:      isGateway,
			IsInternetDown: x.Offline,
			Internet:       line,
			IsOld:          !m.isCurrent(view, x, r),
			AsOf:           r.asOf,
			FreeDiskBytes:  r.FreeDiskBytes,
			TotalDiskBytes: r.TotalDiskBytes,
			RecentInbound:  int(r.RecentInbound),
			RecentOutbound: int(r.RecentSent[0]),
			Links:          r.describeLinks(view, x.ID),
			Queues:         markOld(r.describeQueues(m.h.Company.State(), x.Name), !isOnline(x) && x.ID != view.Self),
		})
	}
	return out, nil
}

// preferredGateway returns the office to which the others offer their external mail first, or 0.
func (m *Monitor) preferredGateway(view mesh.View) mesh.NodeID {
	view.Self = 0 // this office competes too
	if gateways := route.Gateways(&view, m.d.Rank); len(gateways) > 0 {
		return gateways[0]
	}
	return 0
}

// userCounts counts again only after a change to the company, so that polling does not depend on the number of users.
func (m *Monitor) userCounts() map[mesh.NodeID]int {
	index, _ := m.h.Company.State().Applied()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.users == nil || index != m.usersIndex {
		m.users, m.usersIndex = m.d.UserCounts(), index
	}
	return m.users
}
