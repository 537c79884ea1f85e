package route

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/mesh"
	"posthouse/transport"
)

type lookup struct {
	addrs map[string]Resolution
	homes map[mesh.MailboxID]mesh.NodeID
}

func (d lookup) Resolve(a mesh.Address) Resolution {
	if r, ok := d.addrs[a.Key()]; ok {
		return r
	}
	if a.DomainKey() == "ours.example" {
		return Resolution{Kind: Unknown}
	}
	return Resolution{Kind: Outside}
}

func (d lookup) Home(m mesh.MailboxID) (mesh.NodeID, uint64, bool) {
	n, ok := d.homes[m]
	return n, 1, ok
}

const (
	praha  mesh.NodeID = 1
	plzen  mesh.NodeID = 2
	brno   mesh.NodeID = 3
	silent mesh.NodeID = 4
)

func box(b byte) mesh.MailboxID { return mesh.MailboxID{b} }

func person(b byte, name string, home mesh.NodeID) Target {
	return Target{Recipient: transport.Recipient{Mailbox: box(b), Address: name + "@ours.example"}, Home: home}
}

func found(ts ...Target) Resolution { return Resolution{Kind: Found, Targets: ts} }

func world(self mesh.NodeID) State {
	anna, bob, cyril := person(1, "anna", praha), person(2, "bob", plzen), person(3, "cyril", plzen)
	full := person(4, "full", brno)
	full.Full = true
	out := Target{Recipient: transport.Recipient{Address: "Guest@Far.Example"}}
	return State{
		View: &mesh.View{Self: self, Master: praha, Members: []mesh.Member{
			{ID: brno, Name: "brno", State: mesh.Serving, Gateway: true},
			{ID: plzen, Name: "plzen", State: mesh.Serving},
			{ID: praha, Name: "praha", State: mesh.Serving, Gateway: true},
			{ID: silent, Name: "silent", State: mesh.Serving, Outbound: mesh.OutboundNone},
		}},
		Lookup: lookup{
			addrs: map[string]Resolution{
				"anna@ours.example":   found(anna),
				"alias@ours.example":  found(anna),
				"bob@ours.example":    found(bob),
				"cyril@ours.example":  found(cyril),
				"full@ours.example":   found(full),
				"all@ours.example":    {Kind: Found, Expanded: true, Closed: true, Targets: []Target{anna, bob, cyril, full, out}},
				"list@ours.example":   {Kind: Found, Expanded: true, Owner: "anna@ours.example", Targets: []Target{bob, out}},
				"loop@ours.example":   {Kind: Found, Expanded: true, TooMany: true},
				"back@ours.example":   {Kind: Found, ReportsOnly: true, Targets: []Target{out}},
				"other@ours.example":  {Kind: Found, Elsewhere: true},
				"nobody@ours.example": {Kind: Found, Expanded: true},
				"one@ours.example":    {Kind: Found, Expanded: true, Targets: []Target{bob}},
			},
			homes: map[mesh.MailboxID]mesh.NodeID{box(1): praha, box(2): plzen, box(3): brno},
		},
	}
}

func print(d Decision) string {
	var b strings.Builder
	for _, l := range d.Bundles {
		b.WriteString(l.Dest.String() + ":")
		for _, r := range l.Rcpts {
			b.WriteString(" " + r.Address)
			if r.Bounces != "" {
				b.WriteString("(bounces " + r.Bounces + ")")
			}
			for i, n := range []string{"never", "success", "failure", "delay"} {
				if r.Notify&(1<<i) != 0 {
					b.WriteString("(" + n + ")")
				}
			}
			if r.ORcpt != "" {
				b.WriteString("(for " + r.ORcpt + ")")
			}
		}
		b.WriteString("\n")
	}
	for _, f := range d.Faults {
		if f != nil {
			b.WriteString(f.Error() + "\n")
		}
	}
	for _, n := range d.Notices {
		kind := "expanded "
		if n.List {
			kind = "list "
		}
		b.WriteString(kind + n.Rcpt.Address + "\n")
	}
	return b.String()
}

func TestDecide(t *testing.T) {
	const notGateway = plzen
	tests := []struct {
		name   string
		self   mesh.NodeID
		origin transport.Origin
		age    time.Duration
		rcpts  string // address[,NOTIFY...]
		want   string
	}{
		{name: "local, remote and external recipients at a gateway", self: praha, origin: transport.OriginSubmission,
			rcpts: "anna@ours.example bob@OURS.example x@Far.example y@far.EXAMPLE z@other.example cyril@ours.example",
			want: "local: anna@ours.example\nnode:0000000000000002: bob@ours.example cyril@ours.example\nfar.example: x@Far.example " +
				"y@far.EXAMPLE\nother.example: z@other.example\n"},
		{name: "other nodes send external mail to a gateway in one leg", self: notGateway, origin: transport.OriginSubmission,
			rcpts: "x@far.example z@other.example", want: "gateway: x@far.example z@other.example\n"},
		{name: "one copy for each mailbox however it is named", self: praha, origin: transport.OriginOutside,
			rcpts: "alias@ours.example anna@ours.example Anna@ours.example", want: "local: anna@ours.example\n"},
		{name: "external local parts are case-sensitive, domains are not", self: praha, origin: transport.OriginSubmission,
			rcpts: "A@far.example a@far.example A@FAR.example", want: "far.example: A@far.example a@far.example\n"},
		{name: "an office without outbound mail rejects external recipients", self: silent, origin: transport.OriginSubmission,
			rcpts: "x@far.example list@ours.example",
			want: "node:0000000000000002: bob@ours.example(bounces anna@ours.example)\ngateway: Guest@Far.Example(bounces " +
				"anna@ours.example)\n550 5.7.1 This office does not send mail to other domains\n"},
		{name: "a report returns to an external sender", self: praha, origin: transport.OriginOutside,
			rcpts: "back@ours.example other@ours.example",
			want:  "far.example: Guest@Far.Example\n451 4.3.0 This address is handled by another of our mail servers, try that server\n"},
		{name: "port 25 does not relay", self: praha, origin: transport.OriginOutside,
			rcpts: "x@far.example", want: "550 5.7.1 Relaying denied: sign in to send to other domains\n"},
		{name: "an alias may forward any mail externally", self: praha, origin: transport.OriginOutside,
			rcpts: "list@ours.example",
			want: "node:0000000000000002: bob@ours.example(bounces anna@ours.example)\n" +
				"far.example: Guest@Far.Example(bounces anna@ours.example)\n"},
		{name: "a list replaces the sender, and success is reported immediately", self: praha, origin: transport.OriginSubmission,
			rcpts: "list@ours.example,success,failure",
			want: "node:0000000000000002: bob@ours.example(bounces anna@ours.example)\nfar.example: Guest@Far.Example(bounces " +
				"anna@ours.example)\nlist list@ours.example\n"},
		{name: "a group keeps the sender, success ends with expanded", self: brno, origin: transport.OriginSubmission,
			rcpts: "all@ours.example,success,delay bob@ours.example",
			want: "node:0000000000000001: anna@ours.example(delay)(for rfc822;x)\n" +
				"node:0000000000000002: bob@ours.example(delay)(for rfc822;x) cyril@ours.example(delay)(for rfc822;x)\n" +
				"local: full@ours.example(delay)(for rfc822;x)\ngateway: Guest@Far.Example(delay)(for rfc822;x)\nexpanded all@ours.example\n"},
		{name: "success alone through a group becomes never, not the default", self: plzen, origin: transport.OriginSubmission,
			rcpts: "one@ours.example,success cyril@ours.example,success",
			want:  "local: bob@ours.example(never)(for rfc822;x) cyril@ours.example(success)(for rfc822;x)\nexpanded one@ours.example\n"},
		{name: "an empty group is unknown", self: praha, origin: transport.OriginOutside,
			rcpts: "nobody@ours.example anna@ours.example", want: "local: anna@ours.example\n550 5.1.1 No such user here\n"},
		{name: "an empty group is deferred if the state may be stale", self: praha, origin: transport.OriginOutside, age: 61 * time.Second,
			rcpts: "nobody@ours.example", want: "450 4.1.1 User not yet known to this server, try again later\n"},
		{name: "a report to an empty group is rejected, so the queue holds the original", self: praha, origin: transport.OriginLocal,
			rcpts: "nobody@ours.example", want: "550 5.1.1 No such user here\n"},
		{name: "a closed group refuses outside senders", self: praha, origin: transport.OriginOutside,
			rcpts: "all@ours.example", want: "550 5.7.1 This group accepts mail only from internal senders\n"},
		{name: "a full mailbox defers", self: praha, origin: transport.OriginOutside,
			rcpts: "full@ours.example anna@ours.example", want: "local: anna@ours.example\n452 4.2.2 Mailbox full, try again later\n"},
		{name: "an expansion beyond the limits is rejected", self: praha, origin: transport.OriginSubmission,
			rcpts: "loop@ours.example",
			want:  "550 5.4.6 This address expands to too many recipients or loops back to itself: its administrator must fix it\n"},
		{name: "unknown while current", self: praha, origin: transport.OriginOutside, age: 60 * time.Second,
			rcpts: "who@ours.example anna@ours.example", want: "local: anna@ours.example\n550 5.1.1 No such user here\n"},
		{name: "unknown while the state may be stale", self: praha, origin: transport.OriginOutside, age: 61 * time.Second,
			rcpts: "who@ours.example anna@ours.example",
			want:  "local: anna@ours.example\n450 4.1.1 User not yet known to this server, try again later\n"},
		{name: "users are told the age of the state", self: praha, origin: transport.OriginSubmission, age: 3 * time.Hour,
			rcpts: "who@ours.example", want: "550 5.1.1 No such user in this office's user list, which is 3 h old\n"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := world(tt.self)
			s.Age = tt.age
			var rs []transport.Recipient
			for _, f := range strings.Fields(tt.rcpts) {
				words := strings.Split(f, ",")
				r := transport.Recipient{Address: words[0]}
				for _, w := range words[1:] {
					r.Notify |= map[string]transport.Notify{"success": transport.NotifySuccess, "failure": transport.NotifyFailure,
						"delay": transport.NotifyDelay}[w]
					r.ORcpt = "rfc822;x"
				}
				rs = append(rs, r)
			}
			env := &transport.Envelope{Origin: tt.origin}
			d := s.Decide(env, rs)
			if diff := cmp.Diff(tt.want, print(d)); diff != "" {
				t.Error(diff)
			}
			for i, r := range rs {
				if diff := cmp.Diff(d.Faults[i], s.Check(env, r)); diff != "" {
					t.Errorf("Check differs from Decide: %s", diff)
				}
			}
		})
	}
}

func TestRewrittenSenderAddressAcceptsOnlyReports(t *testing.T) {
	back := transport.Recipient{Address: "back@ours.example"}
	for from, want := range map[string]string{"": "<nil>", "spammer@far.example": "550 5.7.1 This address accepts only delivery reports"} {
		got := world(praha).Check(&transport.Envelope{Origin: transport.OriginOutside, From: from}, back)
		if got == nil && want != "<nil>" || got != nil && got.Error() != want {
			t.Errorf("from <%s>: %v, want %s", from, got, want)
		}
	}
}

func TestNextFollowsHomesAndGateways(t *testing.T) {
	s := world(plzen)
	check := func(r transport.Recipient, want string, ok bool) {
		t.Helper()
		if d, k := s.Next(&r); d.String() != want || k != ok {
			t.Errorf("%s: %s %v, want %s %v", r.Key(), d, k, want, ok)
		}
	}
	check(transport.Recipient{Mailbox: box(1)}, "node:0000000000000001", true)
	check(transport.Recipient{Mailbox: box(2)}, "local", true)
	check(transport.Recipient{Mailbox: box(9)}, "nowhere", false)
	out := transport.Recipient{Address: "x@Far.example"}
	check(out, "gateway", true)
	master, self := &s.View.Members[2], &s.View.Members[1]
	self.Gateway = true
	check(out, "gateway", true) // the master sends for all
	self.Outbound = mesh.OutboundDirect
	check(out, "far.example", true)
	self.Outbound = mesh.OutboundMaster
	master.State = mesh.Unreachable
	check(out, "far.example", true)
	master.State, master.Gateway = mesh.Serving, false
	check(out, "far.example", true)
	master.Gateway, s.View.Master = true, 0
	check(out, "far.example", true)
	s.View.Starting = true // the previous master may have the message
	check(out, "gateway", true)
}

// A gateway with Internet access sends for those without. If none has access, each tries by itself.
func TestGatewayWithInternetAccessSends(t *testing.T) {
	out := transport.Recipient{Address: "x@far.example"}
	for _, tt := range []struct {
		self, master, brno bool // offline
		want               string
		sender             mesh.NodeID
	}{
		{false, false, false, "gateway", praha},
		{false, true, false, "far.example", brno},
		{false, true, true, "far.example", 0},
		{true, false, false, "gateway", praha},
		{true, true, false, "gateway", brno},
		{true, true, true, "far.example", 0},
	} {
		s := world(plzen)
		m := s.View.Members
		m[0].Offline, m[1].Offline, m[2].Offline = tt.brno, tt.self, tt.master
		if m[1].Gateway = true; tt.self {
			m[1].Outbound = mesh.OutboundDirect
		}
		if to, ok := s.Next(&out); !ok || to.String() != tt.want || Sender(s.View) != tt.sender {
			t.Errorf("%+v: %s, sent by %d", tt, to, Sender(s.View))
		}
	}
}

func TestGatewaysMasterFirstThenRankThenName(t *testing.T) {
	v := &mesh.View{Self: 9, Master: 4, Members: []mesh.Member{
		{ID: 1, Name: "a", Gateway: true, State: mesh.Unreachable},
		{ID: 2, Name: "b", Gateway: true, State: mesh.Serving},
		{ID: 3, Name: "c", Gateway: true, State: mesh.Serving},
		{ID: 4, Name: "d", Gateway: true, State: mesh.Serving},
		{ID: 5, Name: "e", State: mesh.Serving},
		{ID: 6, Name: "f", Gateway: true, State: mesh.Left},
		{ID: 9, Name: "z", Gateway: true, State: mesh.Serving},
	}}
	if diff := cmp.Diff([]mesh.NodeID{4, 2, 3, 1}, Gateways(v, nil)); diff != "" {
		t.Error(diff)
	}
	rank := func(n mesh.NodeID) int { return -int(n) }
	if diff := cmp.Diff([]mesh.NodeID{4, 3, 2, 1}, Gateways(v, rank)); diff != "" {
		t.Error(diff)
	}
	v.Master = 5 // a master that is not a gateway
	if diff := cmp.Diff([]mesh.NodeID{2, 3, 4, 1}, Gateways(v, nil)); diff != "" {
		t.Error(diff)
	}
	v.Members[1].Offline = true // it cannot reach the Internet
	if diff := cmp.Diff([]mesh.NodeID{3, 4, 2, 1}, Gateways(v, nil)); diff != "" {
		t.Error(diff)
	}
	v.Starting = true
	if g := Gateways(v, nil); g != nil {
		t.Errorf("a node that is starting offers mail to %v", g)
	}
}
