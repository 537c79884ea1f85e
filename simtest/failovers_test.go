package simtest

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/apitypes"
)

// Each case runs the first seed whose plan has certain events, and checks that they took effect.
func TestRandomFailovers(t *testing.T) {
	for _, c := range []struct {
		name   string
		nodes  int
		length time.Duration
		events []string // of the plan, without their times
		story  []string
	}{
		{"the master of two offices burns down", 2, 90 * time.Second, []string{"burn hq"},
			[]string{"plzen is promoted", "hq is failed over at plzen", "hq is revoked"}},
		{"the master of two offices is cut off and returns", 2, 2 * time.Minute, []string{"cut hq / plzen both", "move-back hq"},
			[]string{"plzen is promoted", "hq's user deletes messages at plzen", "hq's user deletes messages at hq", "hq's user is back"}},
		{"one of three offices loses power, and one is drained", 3, 3 * time.Minute, []string{"kill plzen 2 0", "move-back plzen", "drain hq"},
			[]string{"plzen is failed over", "plzen's user is back", "hq is drained: OK", "hq is resumed"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := Run(t, firstPlanWith(c.nodes, c.length, c.events), Watcher{})
			report(t, r)
			story := strings.Join(r.Story, "\n")
			for _, want := range c.story {
				if !strings.Contains(story, want) {
					t.Errorf("seed %d lacks %q:\n%s", r.Plan.Seed, want, story)
				}
			}
		})
	}
}

// firstPlanWith returns the first FailoverPlan whose outages include the given events.
func firstPlanWith(nodes int, length time.Duration, events []string) Plan {
	for seed := uint64(1); ; seed++ {
		outages := Plan{Offices: officeNames[:nodes], Length: length}
		outages.outages(outageRandom(seed))
		if text := outages.String(); !slices.ContainsFunc(events, func(e string) bool { return !strings.Contains(text, " "+e+"\n") }) {
			return FailoverPlan(seed, nodes, length)
		}
	}
}

func TestEveryThirdLaterSeedHasFailovers(t *testing.T) {
	kinds := map[Kind]bool{}
	for seed := uint64(firstFailoverSeed - 6); seed < firstFailoverSeed+60; seed++ {
		p := RandomPlan(seed, 0, 5*time.Minute)
		if want := seed >= firstFailoverSeed && seed%3 == 0; p.Replicas != want || slices.Contains(p.Kinds, EvFailOver) != want {
			t.Errorf("seed %d: replicas %v, faults %v", seed, p.Replicas, p.Kinds)
		}
		if p.String() != RandomPlan(seed, 0, 5*time.Minute).String() {
			t.Errorf("seed %d gave two plans", seed)
		}
		for _, k := range p.Kinds {
			kinds[k] = true
		}
	}
	for _, k := range []Kind{EvBurn, EvMoveBack, EvDrain, EvResume, EvAppend, EvDelete} {
		if !kinds[k] {
			t.Errorf("no plan has %s", k)
		}
	}
}

// inboxOf returns an INBOX with the given subjects by UID.
func inboxOf(subjects map[imap.UID]string) *Inbox {
	b := &Inbox{UIDValidity: 1, UIDNext: 1000}
	for uid := range b.UIDNext {
		if subject, ok := subjects[uid]; ok {
			b.Messages = append(b.Messages, Message{UID: uid, Subject: subject, Whole: true})
		}
	}
	return b
}

// The checkers are given a made-up history. plzen's replica has everything up to minute 2, and is failed over to hq at minute 4.
// plzen has shown c1-0 and c2-0 in time for the replica, and c3-0 and c4-0 too late. hq has accepted c4-0, and plzen the others.
func TestFailoverCheckersCanFail(t *testing.T) {
	const address = "plzen@" + Domain
	type mail = map[imap.UID]string
	for _, c := range []struct {
		name      string
		isBurnt   bool
		deletedAt string // the office at which c2-0 is deleted after minute 2
		final     mail
		want      string
	}{
		{name: "everything is handed over", final: mail{1: "c1-0", 2: "c2-0", 500: "c4-0", 501: "c3-0"}},
		{name: "the returning office keeps its own mail", final: mail{1: "c1-0", 2: "c2-0", 500: "c4-0"}, want: "were lost (1 in total): c3-0"},
		{name: "a fire destroys the last seconds", isBurnt: true, final: mail{1: "c1-0", 2: "c2-0", 500: "c4-0"}},
		{name: "relayed mail is not sent again", isBurnt: true, final: mail{1: "c1-0", 2: "c2-0"}, want: "were lost (1 in total): c4-0"},
		{name: "the replica is older than reported", isBurnt: true, final: mail{1: "c1-0", 500: "c4-0"}, want: "were lost (1 in total): c2-0"},
		{name: "resent and handed over", final: mail{1: "c1-0", 2: "c2-0", 500: "c4-0", 501: "c3-0", 502: "c4-0"}, want: "c4-0 appears twice"},
		{name: "a UID is reused", final: mail{1: "c1-0", 2: "c2-0", 3: "c4-0", 501: "c3-0"}, want: "UID 3 changed from message c3-0 to c4-0"},
		{name: "a replicated message gets a new UID", final: mail{1: "c1-0", 500: "c4-0", 501: "c3-0", 502: "c2-0"},
			want: "(UID 2) has disappeared"},
		{name: "deleted mail stays deleted", deletedAt: "hq", final: mail{1: "c1-0", 500: "c4-0", 501: "c3-0"}},
		{name: "deleted mail returns", deletedAt: "hq", final: mail{1: "c1-0", 500: "c4-0", 501: "c3-0", 502: "c2-0"},
			want: "c2-0 to " + address + " has returned"},
		{name: "the former home's deletion is kept", deletedAt: "plzen", final: mail{1: "c1-0", 500: "c4-0", 501: "c3-0"}},
		{name: "the former home's deletion is lost", deletedAt: "plzen", final: mail{1: "c1-0", 2: "c2-0", 500: "c4-0", 501: "c3-0"},
			want: "c2-0 to " + address + " has returned"},
		{name: "a fire destroys a deletion", isBurnt: true, deletedAt: "plzen", final: mail{1: "c1-0", 2: "c2-0", 500: "c4-0"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := NewWorld(t, two...)
				defer w.Close()
				l, hq, plzen, shown := w.ledger, w.Office("hq"), w.Office("plzen"), mail{}
				accept := func(uid imap.UID, subject, office string) {
					l.answered(l.enter(&Mail{name: subject, at: office}, subject, 0, []string{address}), []int{250})
					shown[uid] = subject
					l.checkInbox(viewKey{"plzen", "plzen"}, inboxOf(shown))
					time.Sleep(time.Minute)
				}
				accept(1, "c1-0", "plzen")
				accept(2, "c2-0", "plzen")
				asOf := time.Now().Add(-time.Second)
				accept(3, "c3-0", "plzen")
				accept(4, "c4-0", "hq")
				if plzen.emptySince.Store(time.Now().UnixNano()); c.isBurnt {
					w.Burn("plzen")
				}
				l.failovers = append(l.failovers, &failover{address: address, from: plzen, to: hq, asOf: asOf, isDone: true})
				l.inherit(viewKey{"plzen", "hq"}, l.shownLetters(viewKey{"plzen", "plzen"}), asOf)
				w.setHome(plzen, hq)
				if c.deletedAt != "" {
					l.deletions[delivery{"c2-0", address}] = []inboxChange{{office: w.Office(c.deletedAt), began: time.Now(), ended: time.Now()}}
				}
				l.checkInbox(viewKey{"plzen", "hq"}, inboxOf(c.final))
				l.checkOutcomes(map[string]*Inbox{address: inboxOf(c.final)})
				if got := strings.Join(w.violations, "\n"); (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
					t.Errorf("got %q, want %q", got, c.want)
				}
			})
		})
	}
}

func TestReplicaCheckersCanFail(t *testing.T) {
	for want, change := range map[string]func(*apitypes.ReplicaStatus){
		"":                           func(*apitypes.ReplicaStatus) {},
		"hq is not listed":           func(s *apitypes.ReplicaStatus) { s.Office = "plzen" },
		"hq: diverged":               func(s *apitypes.ReplicaStatus) { s.State = apitypes.ReplicasDiverged },
		"3 s behind":                 func(s *apitypes.ReplicaStatus) { s.LagSeconds = 3 },
		`incomplete ["eva"]`:         func(s *apitypes.ReplicaStatus) { s.Incomplete = []string{"eva"} },
		"has not finished its drill": func(s *apitypes.ReplicaStatus) { s.Drill = nil },
		"Compared 1 mailbox":         func(s *apitypes.ReplicaStatus) { s.Drill.Mailboxes = 1 },
		"Repaired 1 difference":      func(s *apitypes.ReplicaStatus) { s.Drill.Repaired = 1 },
		"unreadable":                 func(s *apitypes.ReplicaStatus) { s.Drill.Problems = []string{"unreadable"} },
	} {
		s := apitypes.ReplicaStatus{Office: "hq", State: apitypes.ReplicasReplicating, Mailboxes: 2, Drill: &apitypes.Drill{Mailboxes: 2}}
		change(&s)
		list, members := apitypes.Replicas{Offices: []apitypes.ReplicaStatus{s}}, []string{"hq"}
		got := strings.Join(slices.Concat(replicaProblems(list, members), drillProblems(list, members)), "\n")
		if (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The checker is told of a maintenance that the office knows nothing about.
func TestMailAcceptedInMaintenanceIsSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq")
		defer w.Close()
		w.Found()
		w.Office("hq").isDrained.Store(true)
		if (&player{w: w}).checkMaintenance(w.Office("hq")); w.broken[MaintenanceLasts] != 1 {
			t.Errorf("violations: %q", w.violations)
		}
	})
}

// MoveBack relies on Equal. If it started while the former home still had its old state, it would take the old mailbox
// for the returned one.
func TestAnOfficeWhoseStoreFailedIsNotInAgreement(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		hq.FailWrittenSync()
		go w.Append("hq")
		w.Until("hq is stopping", time.Minute, func() bool { return hq.Up() && hq.Status().StateHash == "" })
		if w.Equal() {
			t.Error("the offices agree, although hq reports no state")
		}
		w.Until("the offices agree again", time.Minute, func() bool { return w.isHealthy() && w.Equal() })
	})
}
