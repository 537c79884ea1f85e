package maintenance

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

// company builds offices with the IDs 1, 2, … from descriptions such as "hq master drained". The first is this office.
func company(offices ...string) (*mesh.View, []*domain.Node) {
	v := &mesh.View{Self: 1}
	var nodes []*domain.Node
	for i, description := range offices {
		words := strings.Fields(description)
		is := func(word string) bool { return slices.Contains(words, word) }
		m := mesh.Member{ID: mesh.NodeID(i + 1), Name: words[0], State: mesh.Serving, Role: mesh.RoleMember, Maintenance: is("drained"),
			Gateway: !is("branch") && !is("relieved"), Offline: is("offline")}
		if is("down") {
			m.State = mesh.Unreachable
		}
		if is("voter") {
			m.Role = mesh.RoleVoter
		} else if is("master") {
			m.Role, v.Master = mesh.RoleMaster, m.ID
		}
		v.Members = append(v.Members, m)
		nodes = append(nodes, &domain.Node{ID: m.ID, Name: m.Name, Voter: !is("branch")})
	}
	return v, nodes
}

// expectLines checks that each line contains the corresponding fragment.
func expectLines(t *testing.T, what string, got []string, want ...string) {
	t.Helper()
	if !slices.EqualFunc(got, want, strings.Contains) {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

func TestSettingKeyIsStable(t *testing.T) {
	if got := drainedAt.For(mesh.NodeID(0xab).String()).Name; got != "maintenance.00000000000000ab" {
		t.Errorf("the key is %q", got)
	}
}

func TestWarnings(t *testing.T) {
	for _, c := range []struct {
		offices  []string // the first is drained
		isOnlyMX bool
		want     []string
	}{
		{[]string{"hq master"}, true, []string{"only office, so"}},
		{[]string{"hq master", "plzen"}, false, nil},
		{[]string{"plzen", "hq master"}, false, nil},
		{[]string{"plzen down", "hq master"}, false, []string{"cannot hand over"}},
		{[]string{"hq master", "plzen"}, true, []string{"MX record"}},
		{[]string{"hq master", "plzen offline"}, false, []string{"only office that can send"}},
		{[]string{"hq master", "plzen branch"}, false, []string{"only master candidate", "only office that can send"}},
		{[]string{"hq master", "plzen down"}, false, []string{"too few", "only office that can send"}},
		{[]string{"hq master", "plzen voter", "praha voter"}, false, nil},
		{[]string{"hq master", "plzen voter", "praha voter down"}, false, []string{"too few"}},
		{[]string{"hq master", "plzen voter", "praha voter drained"}, false, []string{"too few"}},
		{[]string{"hq master", "plzen voter", "praha voter down", "brno"}, false, nil},
		{[]string{"brno branch", "hq master", "plzen voter", "praha voter down"}, false, nil},
	} {
		v, nodes := company(c.offices...)
		expectLines(t, strings.Join(c.offices, ", "), warnings(v, nodes, nodes[0], c.isOnlyMX), c.want...)
	}
}

func TestProgress(t *testing.T) {
	type handover = apitypes.OfficeHandover
	const drained = "hq drained relieved"
	for _, c := range []struct {
		name                      string
		offices                   []string
		own, other                handover
		otherErr                  error
		pending, obstacles, notes []string
	}{
		{name: "finished", offices: []string{drained, "plzen master"}},
		{name: "still master", offices: []string{drained + " master", "plzen"}, pending: []string{"master role"}},
		{name: "one of two votes", offices: []string{drained + " voter", "plzen master"}, pending: []string{"vote"}},
		{name: "only candidate", offices: []string{"hq drained master", "plzen branch"}, notes: []string{"only master candidate"}},
		{name: "majority", offices: []string{drained + " voter", "plzen master", "praha voter down"},
			obstacles: []string{"too few"}, notes: []string{"unreachable office praha"}},
		{name: "queue", offices: []string{drained, "plzen master"},
			own:     handover{Moving: 2, Held: 1, Internal: map[string]int{"plzen": 3, "made up": 1}},
			pending: []string{"2 messages left"}, notes: []string{"Mail for plzen", "1 recipient"}},
		{name: "outcomes", offices: []string{drained, "plzen master"}, other: handover{AwaitingOutcome: 1},
			pending: []string{"to plzen: 1 message"}},
		{name: "only gateway", offices: []string{"hq drained", "plzen master"}, other: handover{AwaitingOutcome: 1},
			obstacles: []string{"twice"}},
		{name: "replicas", offices: []string{drained, "plzen master"}, own: handover{ReplicasBehind: 2, ReplicasStuck: 1},
			pending: []string{"2 mailboxes"}, obstacles: []string{"1 mailbox"}},
		{name: "no answer", offices: []string{drained, "plzen master"}, otherErr: transport.ErrNoSpace, pending: []string{"Waiting for plzen"}},
	} {
		v, nodes := company(c.offices...)
		c.own.IsKnown, c.other.IsKnown = true, true
		got := progress(v, nodes, nodes[0], map[mesh.NodeID]answer{1: {c.own, nil}, 2: {c.other, c.otherErr}})
		expectLines(t, c.name+": pending", got.Pending, c.pending...)
		expectLines(t, c.name+": obstacles", got.Obstacles, c.obstacles...)
		expectLines(t, c.name+": notes", got.Notes, c.notes...)
		if want := len(c.pending)+len(c.obstacles) == 0; got.IsSafe != want {
			t.Errorf("%s: IsSafe is %v", c.name, got.IsSafe)
		}
	}
	for _, office := range []string{"hq", "hq drained down"} {
		if v, nodes := company(office, "plzen master"); progress(v, nodes, nodes[0], nil).IsSafe {
			t.Errorf("%q is reported as safe", office)
		}
	}
}

func TestCountQueue(t *testing.T) {
	row := func(scope transport.Scope, node mesh.NodeID, messages int, reason string) queue.DestRow {
		return queue.DestRow{Key: transport.Destination{Scope: scope, Node: node}, Error: reason,
			Counts: queue.Counts{Messages: messages, Waiting: messages}}
	}
	rows := []queue.DestRow{
		row(transport.ScopeOutside, 0, 1, "try later"), row(transport.ScopeGateway, 0, 2, ""), row(transport.ScopeGateway, 2, 4, ""),
		row(transport.ScopeNode, 2, 8, ""), row(transport.ScopeNode, 3, 16, ""), row(transport.ScopeLocal, 0, 32, "mailbox full"),
		row(transport.ScopeNode, 9, 64, ""),
	}
	stuck := map[string]int{"praha": 16, "hq": 32}
	for _, c := range []struct {
		self, other string
		want        apitypes.OfficeHandover
	}{
		{"hq drained relieved", "plzen master", apitypes.OfficeHandover{Moving: 11, AtGateway: 4, Internal: stuck, Held: 64}},
		{"hq drained", "plzen branch", apitypes.OfficeHandover{Moving: 8, External: 3, AtGateway: 4, Internal: stuck, Held: 64}},
	} {
		v, _ := company(c.self, c.other, "praha down")
		var got apitypes.OfficeHandover
		if countQueue(&got, v, rows); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", c.self, got, c.want)
		}
	}
}

func TestCountReplicas(t *testing.T) {
	v, _ := company("hq drained", "plzen master", "praha down")
	for _, c := range []struct {
		replica       replicas.Outgoing
		elapsed       time.Duration
		behind, stuck int
	}{
		{replicas.Outgoing{State: replicas.Unplaced}, 0, 0, 0},
		{replicas.Outgoing{State: replicas.Replicating, Office: 2}, 0, 0, 0},
		{replicas.Outgoing{State: replicas.Replicating, Office: 2, Lag: time.Second}, time.Minute, 0, 0},
		{replicas.Outgoing{State: replicas.Replicating, Office: 2, Lag: time.Second}, time.Millisecond, 1, 0},
		{replicas.Outgoing{State: replicas.Replicating, Office: 2, Lag: time.Minute}, time.Hour, 1, 0},
		{replicas.Outgoing{State: replicas.Copying, Office: 2}, time.Hour, 1, 0},
		{replicas.Outgoing{State: replicas.Diverged, Office: 2}, time.Hour, 0, 1},
		{replicas.Outgoing{State: replicas.Replicating, Office: 3, Lag: time.Minute}, time.Hour, 0, 1},
	} {
		var got apitypes.OfficeHandover
		if countReplicas(&got, v, []replicas.Outgoing{c.replica}, c.elapsed); got.ReplicasBehind != c.behind || got.ReplicasStuck != c.stuck {
			t.Errorf("%+v after %v: %d behind, %d stuck", c.replica, c.elapsed, got.ReplicasBehind, got.ReplicasStuck)
		}
	}
}

func TestNoticeEscalatesOnlyWhileAllExternalMailIsDeferred(t *testing.T) {
	now := time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		age      time.Duration
		isOnlyMX bool
		want     alerts.Severity
	}{
		{time.Hour, true, alerts.SeverityNotice},
		{240 * time.Hour, false, alerts.SeverityNotice},
		{13 * time.Hour, true, alerts.SeverityWarning},
	} {
		if got := notice("hq", now.Add(-c.age), now, c.isOnlyMX); got.Severity != c.want {
			t.Errorf("%+v: %v", c, got.Severity)
		}
	}
}
