package meshhealth

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/metrics"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/link"
	"posthouse/transport/queue"
)

// testOffice is a Monitor with the parts of a node that it reads.
type testOffice struct {
	*parttest.Office
	*Monitor
	queued     []queue.DestRow
	flows      metrics.Flows
	isReverted bool
	isHanging  atomic.Bool // it accepts streams, but never responds
	requests   atomic.Int64
	userCounts int
}

func (o *testOffice) List() ([]queue.DestRow, error) { return o.queued, nil }

func (o *testOffice) Legs(context.Context, transport.Destination, queue.ID, int) ([]queue.LegRow, error) {
	return nil, nil
}

// newMesh returns the candidate hq and the branch-only offices o01, o02 and so on. Call it in a synctest bubble.
func newMesh(t *testing.T, count int) (all []*testOffice) {
	hq := parttest.NewOffice(t)
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for i := range count {
		o := &testOffice{Office: hq}
		if i > 0 {
			o.Office = hq.AddOffice(fmt.Sprintf("o%02d", i), false)
		}
		o.Lifecycle.SetStage("")
		o.Monitor = New(o.Host(), Deps{
			RestartOf: func(mesh.NodeID) *apitypes.PlannedRestart { return nil },
			Ports:     new(Ports), Queue: func() Queue { return o },
			Traffic:      func() map[link.Class]link.Traffic { return map[link.Class]link.Traffic{link.Bulk: {SentBytes: 7}} },
			Flows:        func() metrics.Flows { return o.flows },
			Disk:         func() (int64, int64, error) { return 1000, int64(100 + i), nil },
			Certificate:  func() (*tls.Certificate, error) { return nil, errors.New("no certificate") },
			UserCounts:   func() map[mesh.NodeID]int { o.userCounts++; return map[mesh.NodeID]int{hq.ID: 1} },
			IsRolledBack: func(id mesh.NodeID) bool { return all[id-1].isReverted },
			IsDiskHung:   func(mesh.NodeID) bool { return false },
			IsDiskFull:   func(mesh.NodeID) bool { return false },
			Internet: func(context.Context) (map[string]apitypes.InternetLine, error) {
				line := apitypes.InternetLine{In: apitypes.LineUnknown, Out: apitypes.LineWorks}
				return map[string]apitypes.InternetLine{"hq": line, "o01": line}, nil
			},
			Links: func() (out []link.PeerInfo) {
				for _, x := range all {
					if x != o {
						out = append(out, link.PeerInfo{ID: x.ID, Connected: !o.IsCutOff.Load() && !x.IsCutOff.Load(), RTT: 9 * time.Millisecond})
					}
				}
				return out
			},
			Dial: func(ctx context.Context, to mesh.NodeID, _ string) (net.Conn, error) {
				x := all[to-1]
				x.requests.Add(1)
				client, server := net.Pipe()
				if !x.isHanging.Load() {
					wg.Go(func() { x.serve(ctx, server, o.ID) })
				}
				return client, nil
			}})
		wg.Go(func() { o.runFetches(t.Context()) })
		all = append(all, o)
	}
	return all
}

func (o *testOffice) summary(t *testing.T, index int) apitypes.OfficeSummary {
	t.Helper()
	h, err := o.DescribeMesh(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return h.Offices[index]
}

func (o *testOffice) health(t *testing.T, name string) apitypes.OfficeHealth {
	t.Helper()
	h, err := o.describeOffice(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func countRequests(all []*testOffice) (n int64) {
	for _, o := range all {
		n += o.requests.Load()
	}
	return n
}

func TestUnreachableOfficeKeepsItsLastReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 4)
		hq := all[0]
		first := hq.summary(t, 1)
		toHQ := apitypes.OfficeLink{To: "hq", Route: "direct", RTTMillis: 9}
		if first.FreeDiskBytes != 101 || len(first.Links) != 3 || first.Links[0] != toHQ {
			t.Fatalf("first report: %+v", first)
		}

		all[1].isHanging.Store(true)
		time.Sleep(time.Minute)
		began := time.Now()
		if got := hq.summary(t, 1); !got.AsOf.Equal(first.AsOf) || time.Since(began) > maxWait {
			t.Errorf("a hanging office took %v and has %+v", time.Since(began), got)
		}

		all[1].IsCutOff.Store(true)
		if got := hq.summary(t, 2); got.Links[1].Route != "down" {
			t.Errorf("the other offices were not asked after the change: %+v", got)
		}
		if got := hq.summary(t, 1); !got.AsOf.Equal(first.AsOf) || got.FreeDiskBytes != 101 {
			t.Errorf("the dead office has %+v", got)
		}
		if !hq.health(t, all[1].Name).IsOld || hq.health(t, all[2].Name).IsOld {
			t.Error("only the dead office's report is old")
		}
	})
}

func TestAnOldReportIsNoEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 3)
		hq := all[0]
		if got := hq.summary(t, 1); got.IsOld {
			t.Errorf("a new report: %+v", got)
		}

		all[1].isHanging.Store(true)
		all[2].isHanging.Store(true)
		time.Sleep(5 * time.Minute)
		if !hq.summary(t, 1).IsOld || hq.summary(t, 0).IsOld {
			t.Error("only the reports of the hanging offices are old")
		}
		if h := hq.health(t, "o01"); !h.IsOld || h.Links[0].Route != routeDirect || h.Links[1].Route != routeUnknown {
			t.Errorf("only the line to hq is known: %+v", h)
		}
	})
}

func TestOnlyAGatewayHasAnOutgoingLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := newMesh(t, 2)[0]
		if got := hq.summary(t, 0).Internet; got.Out != apitypes.LineWorks {
			t.Errorf("the gateway has %+v", got)
		}
		if got := hq.summary(t, 1).Internet; got != (apitypes.InternetLine{In: apitypes.LineUnknown}) {
			t.Errorf("the other office has %+v", got)
		}
	})
}

func TestOnlyABusyOfficeReportsItsMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 2)
		hq, branch := all[0], all[1]
		branch.flows = metrics.Flows{Sent: map[mesh.NodeID]metrics.Flow{hq.ID: {Total: 9}}}
		idle, err := branch.measure(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		withoutMail := idle
		withoutMail.RecentSent = nil
		got, _ := cbor.Marshal(idle)
		want, _ := cbor.Marshal(withoutMail)
		if !bytes.Equal(got, want) {
			t.Errorf("an idle office's report has %d bytes instead of %d", len(got), len(want))
		}

		branch.flows = metrics.Flows{Sent: map[mesh.NodeID]metrics.Flow{hq.ID: {LastMinute: 3}, 0: {LastMinute: 1 << 20}}}
		if s := hq.summary(t, 1); s.Links[0].RecentMessages != 3 || s.RecentOutbound != 65535 || s.IsGateway {
			t.Errorf("a busy office: %+v", s)
		}
	})
}

func TestOwnHealthAsksNoOtherOffice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 2)
		h, err := all[0].describeOffice(t.Context(), "")
		if err != nil || h.Diagnosis != "hq is online." || len(h.Links) != 1 || all[1].requests.Load() != 0 {
			t.Errorf("%+v, %v after %d requests", h, err, all[1].requests.Load())
		}
	})
}

func TestPollingStaysWithinTheBudget(t *testing.T) {
	for _, isFlapping := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			all := newMesh(t, 30)
			hq := all[0]
			poll := func(d time.Duration) {
				for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(4 * time.Second) {
					all[29].IsCutOff.Store(isFlapping && !all[29].IsCutOff.Load())
					hq.health(t, "o01")
				}
			}
			if hq.summary(t, 0); countRequests(all) != 29 {
				t.Errorf("a new page asked %d offices", countRequests(all))
			}
			poll(time.Minute)
			before := countRequests(all)
			poll(10 * time.Minute)
			if bits := (countRequests(all) - before) * (fetchBytes + 30*linkBytes) * 8 / 600; bits > 3000 {
				t.Errorf("flapping %v: %d bit/s", isFlapping, bits)
			}
			if got := hq.summary(t, 20); time.Since(got.AsOf) > 5*time.Minute || hq.userCounts != 1 {
				t.Errorf("flapping %v: a report is %v old; users were counted %d times", isFlapping, time.Since(got.AsOf), hq.userCounts)
			}
			before = countRequests(all)
			if time.Sleep(time.Hour); countRequests(all) != before {
				t.Error("offices were asked while no page was open")
			}
		})
	}
}

func TestBranchOnlyOfficeGetsNoReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 2)
		if got := all[1].summary(t, 0); !got.AsOf.IsZero() || countRequests(all) != 0 {
			t.Errorf("the branch asked for %+v", got)
		}
		if r, err := all[1].download(t.Context(), all[0].ID); !errors.Is(err, io.EOF) {
			t.Errorf("hq answered the branch: %+v, %v", r, err)
		}
	})
}

func TestRevertedOfficeIsDiagnosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 2)
		all[1].isReverted = true
		if h := all[0].health(t, "o01"); !strings.Contains(h.Diagnosis, "older copy of its disk") || h.NextStep == "" {
			t.Errorf("%+v", h)
		}
	})
}

func TestDiagnosisAndQueuedMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newMesh(t, 3)
		hq, dead := all[0], all[1]
		if h := hq.health(t, "o01"); h.Diagnosis != "o01 is online." || h.NextStep != "" || h.Traffic[1].SentBytes != 7 {
			t.Errorf("healthy: %+v", h)
		}

		time.Sleep(time.Second)
		dead.IsCutOff.Store(true)
		all[2].queued = []queue.DestRow{
			{Key: transport.Destination{Scope: transport.ScopeNode, Node: dead.ID}, Counts: queue.Counts{Messages: 14}, Oldest: time.Hour},
			{Key: transport.Destination{Scope: transport.ScopeOutside}, Counts: queue.Counts{Messages: 1}, Oldest: time.Hour,
				Error: "451 try anna@example.net later"}}
		h := hq.health(t, "o01")
		want := apitypes.QueueSummary{From: "o02", To: "o01", Messages: 14, Since: time.Now().UTC().Add(-time.Hour), Reason: "unreachable"}
		if !strings.Contains(h.Diagnosis, "power or Internet line") || !slices.Equal(h.Queues, []apitypes.QueueSummary{want}) {
			t.Errorf("dead: %+v", h)
		}
		if h := hq.health(t, "o02"); !strings.Contains(h.Diagnosis, "delayed") || h.Queues[0].Reason != "deferred" ||
			strings.Contains(fmt.Sprint(h), "anna") {
			t.Errorf("late mail: %+v", h)
		}
		if h := dead.health(t, "o01"); h.Diagnosis != "o01 is running, but cannot reach any other office." {
			t.Errorf("on site: %+v", h)
		}

		hq.IsCutOff.Store(true)
		if h := hq.health(t, "o02"); !strings.Contains(h.Diagnosis, "either end") {
			t.Errorf("seen from an isolated office: %+v", h)
		}
	})
}

func FuzzReportIsBounded(f *testing.F) {
	hq := parttest.NewOffice(f)
	view := hq.Host().Offices.View()
	seed, _ := cbor.Marshal(report{CertificateIssuer: strings.Repeat("\x1b[2J", 500), FreeDiskBytes: -1, Traffic: make([][2]int64, 50),
		Services: make([]serviceReport, 50), Links: []linkReport{{To: 1, Via: 99}, {To: 1}, {To: 98}},
		Queues: []queueReport{{To: 1, Reason: "call 555"}, {To: 1, Reason: "call 556"}, {To: 97}}})
	f.Add(seed)
	f.Add([]byte{0xff})
	f.Fuzz(func(t *testing.T, data []byte) {
		r, _ := decodeReport(data)
		r.asOf = time.Now()
		h, queues := r.describe(), r.describeQueues(hq.State, "o01")
		if len(h.CertificateIssuer) > 4*maxIssuerRunes || strings.Contains(h.CertificateIssuer, "\x1b") || h.FreeDiskBytes < 0 ||
			len(h.Traffic) > 4 || len(h.Services) > 10 || len(r.describeLinks(view, 2)) != 1 || len(queues) > 14 ||
			strings.Contains(fmt.Sprint(queues), "call") {
			t.Errorf("%+v, %+v", h, queues)
		}
	})
}

func TestOutagesAreLoggedOnce(t *testing.T) {
	const lost, shutDown, back = "WARN lost the connection to an office", "INFO office was shut down", "INFO office is back online"
	type step struct {
		state mesh.State
		age   time.Duration
	}
	online, down := step{mesh.Serving, 0}, step{mesh.Unreachable, outageGrace}
	for name, c := range map[string]struct {
		steps []step
		want  []string
	}{
		"two outages":         {[]step{online, down, down, online, online, down}, []string{lost, back, lost}},
		"another route":       {[]step{online, {mesh.Unreachable, time.Second}, online}, nil},
		"shutdown":            {[]step{online, {mesh.Left, outageGrace}, down, online}, []string{shutDown, back}},
		"restart":             {[]step{online, {mesh.Draining, 0}, down, online}, []string{shutDown, back}},
		"still connecting":    {[]step{down, online}, nil},
		"down from the start": {[]step{down, {mesh.Unreachable, firstContactGrace}}, []string{lost}},
	} {
		var out bytes.Buffer
		known, log := contact{}, slog.New(slog.NewTextHandler(&out, nil))
		for _, s := range c.steps {
			known = known.observe(log, mesh.Member{Name: "plzen", State: s.state, Since: time.Now().Add(-s.age)})
		}
		lines := slices.Collect(strings.Lines(out.String()))
		if !slices.EqualFunc(lines, c.want, func(line, want string) bool {
			return strings.Contains(line, fmt.Sprintf("level=%s msg=%q peer=plzen", want[:4], want[5:]))
		}) {
			t.Errorf("%s: %q", name, lines)
		}
	}
}
