package appliance

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/reachability"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/monitor/alerts"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// reachKind is the publication's kind and only name: how an office was found from outside.
const reachKind = "reach"

// reaching is whether offices answer from outside: see package reachability.
type reaching struct {
	n      *Node
	Prober *reachability.Prober
}

func newReaching(n *Node) *reaching {
	r := &reaching{n: n}
	r.Prober = reachability.NewProber(reachability.Deps{Name: n.cfg.Name, Host: n.cfg.Host, Now: n.now,
		PeerAddr: func(id mesh.NodeID) netip.Addr {
			for _, p := range n.link.Peers() {
				if p.ID == id && p.Connected {
					return p.Addr.Addr()
				}
			}
			return netip.Addr{}
		},
		LookupHost: func(ctx context.Context, host string) ([]netip.Addr, error) {
			return n.env.PublicResolver.LookupNetIP(ctx, "ip", host)
		},
		ProbeJoin: func(ctx context.Context, id mesh.NodeID, at netip.AddrPort) (bool, error) {
			socket, err := n.env.ListenPacket(":0")
			if err != nil {
				return false, err
			}
			defer socket.Close()
			return n.link.Answers(ctx, socket, id, at) == nil, nil
		},
		DialSMTP: func(ctx context.Context, at netip.Addr) (net.Conn, error) {
			return n.env.Dial(ctx, "tcp", net.JoinHostPort(at.String(), strconv.Itoa(cmp.Or(n.cfg.SMTPOutPort, 25))))
		},
		CanSendMail: func() bool { return n.state.Settings().Smarthost == "" && n.sending.Line.IsConfirmedUp() },
	})
	return r
}

func (r *reaching) Part() Part {
	return Part{Name: "reach", Run: []func(context.Context) error{r.run}}
}

func (r *reaching) run(ctx context.Context) error {
	n := r.n
	if !n.elections.WaitUntilFounded(ctx) {
		return nil
	}
	door := n.members.doorAddress()
	port := join.DefaultPort
	if _, p, err := net.SplitHostPort(door); err == nil {
		port = p
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		n.logger("reach").Warn("cannot test external reachability: the join address has no valid port", "address", door)
		return nil
	}
	k := reachability.Monitor{Port: uint16(number), JoinAddress: door, Peers: r.peers, RequestProbe: r.ask,
		IndirectPeers: r.indirect,
		LastResult:    func() (reachability.Result, bool) { return r.Of(n.id) },
		SaveResult: func(ctx context.Context, x reachability.Result) error {
			data, err := x.Encode()
			if err != nil {
				return err
			}
			return n.publisher.Set(ctx, reachKind, data)
		},
		Now: n.company().Now, Log: n.logger("reach"),
	}
	return k.Run(ctx)
}

// peers are the offices with a line of their own to this one, the most important first.
func (r *reaching) peers() (out []mesh.NodeID) {
	for _, p := range r.n.link.Peers() {
		if p.Connected {
			out = append(out, p.ID)
		}
	}
	slices.SortStableFunc(out, func(a, b mesh.NodeID) int { return r.n.peers.Rank(a) - r.n.peers.Rank(b) })
	return out
}

func (r *reaching) ask(ctx context.Context, peer mesh.NodeID, q reachability.Request) (x reachability.Result, err error) {
	b, err := json.Marshal(q)
	if err == nil {
		b, err = r.n.ask(ctx, peer, call{Method: callReach, Body: b})
	}
	if err == nil {
		err = json.Unmarshal(b, &x)
	}
	return x, err
}

// answer tries the office that asks for it.
func (r *reaching) answer(ctx context.Context, peer mesh.NodeID, body []byte) ([]byte, error) {
	var q reachability.Request
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	x, ok := r.n.state.Node(peer)
	if !ok {
		return nil, errors.New("not a member")
	}
	got, err := r.Prober.Probe(ctx, peer, x.Host, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(got)
}

// Of returns how an office was found from outside; false when nobody knows.
func (r *reaching) Of(id mesh.NodeID) (reachability.Result, bool) {
	p, ok := r.n.publisher.Get(id, reachKind)
	if !ok {
		return reachability.Result{}, false
	}
	x, err := reachability.Decode(p.Data)
	if err != nil {
		r.n.logger("reach").Warn("could not decode an office's reachability result", "peer", r.n.nodeName(id), "err", err)
	}
	return x, err == nil
}

// Reachability returns the result of the last test of whether an office is reachable from the
// Internet, or nil if the office has not been tested.
func (o offices) Reachability(id mesh.NodeID) *apitypes.Reachability {
	r, ok := o.n.reachability.Of(id)
	if !ok {
		return nil
	}
	return &apitypes.Reachability{At: r.ProbedAt, TestedBy: r.ProbedBy, Join: string(r.Join), Mail: string(r.Mail)}
}

// indirectAfter is how long an office has had no line of its own to this one before that is
// published: an update or a short cut is over by then.
const indirectAfter = 10 * time.Minute

// indirect are the offices that can lead and that this one reaches only through others. Those
// that were so before this node started need not last again.
func (r *reaching) indirect(last []mesh.NodeID) (out []mesh.NodeID) {
	for _, p := range r.n.link.Peers() {
		lasts := time.Since(p.Since) >= indirectAfter || !p.Met && slices.Contains(last, p.ID)
		if x, ok := r.n.state.Node(p.ID); ok && x.Candidate() && !p.Connected && lasts && r.n.peers.IsOnline(p.ID) {
			out = append(out, p.ID)
		}
	}
	return out
}

// Hub is the condition that the company stands still without one office, and the offices that
// reach each other only through it; none when that is not so.
func (r *reaching) Hub(asOf time.Time) (c alerts.Condition, between []string) {
	var offices []reachability.Office
	for _, x := range r.n.state.Members() {
		result, _ := r.Of(x.ID)
		offices = append(offices, reachability.Office{ID: x.ID, IsCandidate: x.Candidate(), Result: result})
	}
	hub, others, ok := reachability.FindHub(offices, asOf)
	if !ok {
		return c, nil
	}
	for _, x := range others {
		between = append(between, r.n.nodeName(x.ID))
	}
	slices.Sort(between)
	return alerts.Condition{Name: alerts.SingleHub, Severity: alerts.SeverityNotice, Since: asOf,
		Text:     fmt.Sprintf("%s can reach each other only through %s.", apitypes.FormatList(between), r.n.nodeName(hub)),
		NextStep: "Open UDP port " + r.n.peers.MeshPort(hub) + " at a second office to remove this single point of failure."}, between
}

// mxKey + a node's id is "yes" in the settings' values when an administrator has given it an MX
// record: then it keeps that, also while it does not answer from outside.
const mxKey = "mx."

func (r *reaching) KeepsMX(x *domain.Node) bool {
	return r.n.state.Settings().Values[mxKey+x.ID.String()] != ""
}

// setKeepsMX notes that an administrator has decided about a node's MX record.
func (r *reaching) setKeepsMX(ctx context.Context, x *domain.Node, keeps bool) error {
	value := "" // forgotten: without an MX record nothing has to be kept
	if keeps {
		value = "yes"
	}
	if r.n.state.Settings().Values[mxKey+x.ID.String()] == value {
		return nil
	}
	_, err := r.n.propose(ctx, &domain.SetSettings{Values: map[string]string{mxKey + x.ID.String(): value}})
	return err
}
