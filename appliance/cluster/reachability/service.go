package reachability

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

// PublicationKind is the kind and the name of the publication that holds an office's Result.
const PublicationKind = "reach"

// publishedResult is an office's reachability from the Internet.
var publishedResult = setting.Publication{Name: PublicationKind}

// Mesh is what the Service needs from package membership.
type Mesh struct {
	// Link returns the mesh endpoint. It is called only after the node has started.
	Link func() *link.Endpoint
	// Ask sends a request to another office's Service.HandleProbe.
	Ask func(ctx context.Context, to mesh.NodeID, body []byte) ([]byte, error)
	// WaitUntilFounded waits until the node belongs to a company. It returns false if ctx ends first.
	WaitUntilFounded func(context.Context) bool
	// JoinAddress returns the address at which new offices join at this one.
	JoinAddress func() string
	// Rank orders the offices, with the highest priority first.
	Rank func(mesh.NodeID) int
	// Port returns an office's UDP port.
	Port func(mesh.NodeID) string
}

// Service has this office probed, publishes the result, and probes other offices at their request.
type Service struct {
	Prober *Prober

	h     part.Host
	state *domain.Machine
	mesh  Mesh

	retest       task.Signal
	nodesChanged task.Signal
	lackedMX     bool // this office was a member without an MX record; it belongs to the task
}

// NewService returns a Service. isInternetUp reports whether this office is known to reach other mail servers.
func NewService(h part.Host, m Mesh, isInternetUp func() bool) *Service {
	r := &Service{h: h, state: h.Company.State(), mesh: m}
	r.Prober = NewProber(Deps{Name: r.h.Config.Name, Host: r.h.Config.Host, Now: r.h.Now,
		PeerAddr: func(id mesh.NodeID) netip.Addr {
			for _, p := range r.mesh.Link().Peers() {
				if p.ID == id && p.Connected {
					return cmp.Or(p.TunnelAddr, p.Addr).Addr()
				}
			}
			return netip.Addr{}
		},
		LookupHost: func(ctx context.Context, host string) ([]netip.Addr, error) {
			return r.h.Env.PublicResolver.LookupNetIP(ctx, "ip", host)
		},
		ProbeJoin: func(ctx context.Context, id mesh.NodeID, at netip.AddrPort) (bool, error) {
			if !slices.ContainsFunc(r.mesh.Link().Peers(), func(p link.PeerInfo) bool { return p.Connected && p.UDPFault == "" }) {
				return false, errNoUDP
			}
			socket, err := r.h.Env.ListenPacket(":0")
			if err != nil {
				return false, err
			}
			defer socket.Close()
			return r.mesh.Link().Probe(ctx, socket, id, at) == nil, nil
		},
		DialSMTP: func(ctx context.Context, at netip.Addr) (net.Conn, error) {
			return r.h.Env.Dial(ctx, "tcp", net.JoinHostPort(at.String(), strconv.Itoa(cmp.Or(r.h.Config.SMTPOutPort, 25))))
		},
		CanSendMail: func() bool { return r.state.Settings().Smarthost == "" && isInternetUp() },
		IsCandidate: func(id mesh.NodeID) bool { return r.h.Offices.IsCandidate(id) },
	})
	return r
}

// Part returns the loop that has this office probed.
func (r *Service) Part() part.Part {
	return part.Part{
		Name: "reach",
		Run:  []func(context.Context) error{r.run},
		OnChange: func(c domain.Change) {
			if c.Parts&domain.Nodes != 0 {
				r.nodesChanged.Notify()
			}
		},
		Tasks: []task.Task{{Name: "port test of a new MX", Wake: &r.nodesChanged, Step: task.Every(task.UntilWoken, r.retestNewMX)}},
	}
}

// Retest has this office's closed ports probed again, now and every minute for an hour.
func (r *Service) Retest() { r.retest.Notify() }

// retestNewMX starts a retest when this office gets an MX record, which the DNS advice omits while port 25 counts as closed.
func (r *Service) retestNewMX(context.Context) error {
	self, isMember := r.state.Node(r.h.Offices.Self())
	if isMember && self.MX && r.lackedMX {
		r.Retest()
	}
	r.lackedMX = isMember && !self.MX
	return nil
}

func (r *Service) run(ctx context.Context) error {
	if !r.mesh.WaitUntilFounded(ctx) {
		return nil
	}
	address := r.mesh.JoinAddress()
	port := join.DefaultPort
	if _, p, err := net.SplitHostPort(address); err == nil {
		port = p
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		r.h.Log.Warn("cannot test external reachability: the join address has no valid port", "address", address)
		return nil
	}
	self, isMember := r.state.Node(r.h.Offices.Self())
	monitor := Monitor{Port: uint16(number), JoinAddress: address, Peers: r.peers, RequestProbe: r.ask,
		IndirectPeers: r.indirect,
		Retest:        &r.retest,
		IsMX:          isMember && self.MX,
		LastResult:    func() (Result, bool) { return r.Of(r.h.Offices.Self()) },
		SaveResult: func(ctx context.Context, x Result) error {
			data, err := x.Encode()
			if err != nil {
				return err
			}
			return r.h.Store.Publisher().Set(ctx, PublicationKind, data)
		},
		Now: r.h.Company.Now, Log: r.h.Log,
	}
	return monitor.Run(ctx)
}

// peers returns the directly connected offices, with the highest priority first.
func (r *Service) peers() (out []mesh.NodeID) {
	for _, p := range r.mesh.Link().Peers() {
		if p.Connected {
			out = append(out, p.ID)
		}
	}
	slices.SortStableFunc(out, func(a, b mesh.NodeID) int { return r.mesh.Rank(a) - r.mesh.Rank(b) })
	return out
}

func (r *Service) ask(ctx context.Context, peer mesh.NodeID, q Request) (x Result, err error) {
	b, err := json.Marshal(q)
	if err == nil {
		b, err = r.mesh.Ask(ctx, peer, b)
	}
	if err == nil {
		err = json.Unmarshal(b, &x)
	}
	return x, err
}

// HandleProbe probes the office that requests it. The request and the result are JSON.
func (r *Service) HandleProbe(ctx context.Context, peer mesh.NodeID, body []byte) ([]byte, error) {
	var q Request
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	x, ok := r.state.Node(peer)
	if !ok {
		return nil, errors.New("not a member")
	}
	got, err := r.Prober.Probe(ctx, peer, x.Host, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(got)
}

// Of returns an office's last published result, or false if there is none.
func (r *Service) Of(id mesh.NodeID) (Result, bool) {
	p, ok := r.h.Store.Publisher().Get(id, PublicationKind)
	if !ok {
		return Result{}, false
	}
	x, err := Decode(p.Data)
	if err != nil {
		r.h.Log.Warn("could not decode an office's reachability result", "peer", r.state.NodeName(id), "err", err)
	}
	return x, err == nil
}

// Summary returns an office's last result for the API, or nil if the office has not been tested.
func (r *Service) Summary(id mesh.NodeID) *apitypes.Reachability {
	x, ok := r.Of(id)
	if !ok {
		return nil
	}
	return &apitypes.Reachability{At: x.ProbedAt, TestedBy: x.ProbedBy, Join: string(x.Join), Mail: string(x.Mail)}
}

// IsReachableMX reports whether mail from the Internet is known or assumed to reach an office.
func (r *Service) IsReachableMX(x *domain.Node) bool {
	result, _ := r.Of(x.ID)
	return x.MX && result.Mail != Unreachable
}

// indirectAfter is how long an office must lack a direct connection before that is published. It outlasts an update or
// a short outage.
const indirectAfter = 10 * time.Minute

// indirect returns the candidates that this office reaches only through others. Those in last, the list from before
// this node started, do not have to wait for indirectAfter again.
func (r *Service) indirect(last []mesh.NodeID) (out []mesh.NodeID) {
	for _, p := range r.mesh.Link().Peers() {
		lasts := time.Since(p.Since) >= indirectAfter || !p.Met && slices.Contains(last, p.ID)
		if x, ok := r.state.Node(p.ID); ok && x.Candidate() && !p.Connected && lasts && r.h.Offices.IsOnline(p.ID) {
			out = append(out, p.ID)
		}
	}
	return out
}

// Hub returns the alert that one office is a single point of failure, and the names of the offices that reach each
// other only through it. between is nil if there is no such office.
func (r *Service) Hub(asOf time.Time) (c alerts.Condition, between []string) {
	var offices []Office
	for _, x := range r.state.Members() {
		result, _ := r.Of(x.ID)
		offices = append(offices, Office{ID: x.ID, IsCandidate: x.Candidate(), Result: result})
	}
	hub, others, ok := FindHub(offices, asOf)
	if !ok {
		return c, nil
	}
	for _, x := range others {
		between = append(between, r.state.NodeName(x.ID))
	}
	slices.Sort(between)
	return alerts.Noticef(alerts.SingleHub, "", "%s can reach each other only through %s.", apitypes.FormatList(between),
		r.state.NodeName(hub)).
		WithNext("Open UDP port %s at a second office to remove this single point of failure.", r.mesh.Port(hub)).WithSince(asOf), between
}

// keepsMX is set for an office whose MX record an administrator has requested. Such an office keeps the record while it is
// unreachable from the Internet.
var keepsMX = setting.Key[bool]{Name: "mx.", Codec: setting.Flag("yes"), Owner: setting.Office,
	Label: setting.Label{Name: "MX record", IsSecondary: true}}

// Declared lists what the package stores.
var Declared = setting.Declare(keepsMX, publishedResult)

// KeepsMX reports whether an administrator has requested an MX record for the office.
func (r *Service) KeepsMX(x *domain.Node) bool { return keepsMX.For(x.ID.String()).Get(r.state) }

// SetKeepsMX stores an administrator's decision about an office's MX record.
func (r *Service) SetKeepsMX(ctx context.Context, x *domain.Node, keeps bool) error {
	if r.KeepsMX(x) == keeps {
		return nil
	}
	return keepsMX.For(x.ID.String()).Set(ctx, r.h.Company, keeps)
}
