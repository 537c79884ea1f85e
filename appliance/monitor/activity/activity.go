// Package activity records the last hour of an office's load and of its lines, and tests a line. It keeps the figures in
// memory, and sends them only while the Overview shows them.
package activity

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/metrics"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/link"
)

const (
	keptMinutes = 60
	// maxTextRunes limits each text from another office, which may have been stolen.
	maxTextRunes = 400
	// callTimeout allows for the probe's own limit of 10 s.
	callTimeout = 15 * time.Second
)

// Deps holds the dependencies of a Recorder. Its functions are called only after the node has started.
type Deps struct {
	Root  fs.FS // the machine's root directory
	Links func() []link.PeerInfo
	Flows func() metrics.Flows
	// MeshPort returns an office's UDP port, and Probe tests it at host:port.
	MeshPort func(mesh.NodeID) string
	Probe    func(ctx context.Context, address string) apitypes.Finding
}

// Recorder reads the counters once a minute. It is safe for concurrent use.
type Recorder struct {
	h part.Host
	d Deps

	mu       sync.Mutex
	readings []reading // oldest first
}

// reading holds the counters at one time.
type reading struct {
	at    time.Time
	load  load
	lines map[mesh.NodeID]lineReading
}

type lineReading struct {
	rtt                      time.Duration
	messages                 int64
	packetsSent, packetsLost int64
}

// New returns a Recorder. It starts no background work.
func New(h part.Host, d Deps) *Recorder { return &Recorder{h: h, d: d} }

// Part returns the operations and the task that records.
func (r *Recorder) Part() part.Part {
	return part.Part{
		Name:  "activity",
		Ops:   []api.Route{api.Activity.Handle(r.describe), api.TestLine.Handle(r.testLine)},
		Tasks: []task.Task{{Name: "activity readings", Step: r.record}},
	}
}

func (r *Recorder) read() reading {
	x := reading{at: r.h.Now(), load: readLoad(r.d.Root), lines: map[mesh.NodeID]lineReading{}}
	sent := r.d.Flows().Sent
	for _, p := range r.d.Links() {
		x.lines[p.ID] = lineReading{p.RTT, sent[p.ID].Total, int64(p.PacketsSent), int64(p.PacketsLost)}
	}
	return x
}

// record takes a reading, and returns the time until the next minute begins.
func (r *Recorder) record(context.Context) (time.Duration, error) {
	x := r.read()

	r.mu.Lock()
	defer r.mu.Unlock()
	r.readings = append(r.readings, x)
	r.readings = slices.Delete(r.readings, 0, max(len(r.readings)-keptMinutes, 0))
	return x.at.Truncate(time.Minute).Add(time.Minute).Sub(x.at), nil
}

// describe implements api.Activity.
func (r *Recorder) describe(ctx context.Context, q apitypes.LineRequest) (out apitypes.Activity, err error) {
	office, err := r.findOffice(q.Office)
	if err != nil {
		return out, err
	}
	if office.ID != r.h.Offices.Self() {
		out, err = callOffice(ctx, r.h, office, api.Activity, q)
		out.Minutes = out.Minutes[:min(len(out.Minutes), keptMinutes)] // the office may have been stolen
		return out, err
	}

	var peer mesh.NodeID
	if q.Peer != "" {
		other, err := r.findOffice(q.Peer)
		if err != nil {
			return out, err
		}
		peer = other.ID
	}

	now := r.read()
	r.mu.Lock()
	defer r.mu.Unlock()
	out = apitypes.Activity{Minutes: []apitypes.ActivityMinute{}, TotalMemoryBytes: now.load.totalMemoryBytes}
	ends := append(slices.Clone(r.readings), now)[1:]
	for i, start := range r.readings {
		out.Minutes = append(out.Minutes, describeMinute(start, ends[i], peer))
	}
	return out, nil
}

func describeMinute(start, end reading, peer mesh.NodeID) apitypes.ActivityMinute {
	before, after := start.lines[peer], end.lines[peer]
	if after.packetsSent < before.packetsSent { // a new connection counts from 0
		before.packetsSent = 0
		before.packetsLost = 0
	}
	return apitypes.ActivityMinute{
		Start:       start.at.Truncate(time.Minute),
		CPUPercent:  end.load.cpuPercentSince(start.load),
		MemoryBytes: end.load.usedMemoryBytes,
		RTTMillis:   float64(after.rtt.Microseconds()) / 1000,
		Messages:    max(after.messages-before.messages, 0),
		PacketsSent: after.packetsSent - before.packetsSent,
		PacketsLost: max(after.packetsLost-before.packetsLost, 0), // a packet that counted as lost may still arrive
	}
}

// testLine implements api.TestLine.
func (r *Recorder) testLine(ctx context.Context, q apitypes.LineRequest) (apitypes.Finding, error) {
	office, err := r.findOffice(q.Office)
	if err != nil {
		return apitypes.Finding{}, err
	}
	peer, err := r.findOffice(q.Peer)
	if err != nil {
		return apitypes.Finding{}, err
	}
	if office.ID != r.h.Offices.Self() {
		f, err := callOffice(ctx, r.h, office, api.TestLine, q)
		shorten := func(text string) string { return fmt.Sprintf("%.*s", maxTextRunes, text) }
		return apitypes.Finding{Check: shorten(f.Check), OK: f.OK, Text: shorten(f.Text), NextStep: shorten(f.NextStep)}, err
	}

	address := net.JoinHostPort(peer.Host, r.d.MeshPort(peer.ID))
	for _, p := range r.d.Links() {
		if p.ID == peer.ID && p.Addr.IsValid() { // a branch's host name often has no address
			address = p.Addr.String()
		}
	}
	return r.d.Probe(ctx, address), nil
}

func (r *Recorder) findOffice(name string) (*domain.Node, error) {
	if err := r.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	return r.h.Company.NodeByName(name)
}

// callOffice runs an operation at another office.
func callOffice[Q, R any](ctx context.Context, h part.Host, x *domain.Node, op api.Op[Q, R], request Q) (result R, err error) {
	if err := h.Company.CheckCanAdminister(); err != nil {
		return result, err
	}
	errSilent := apitypes.Errorf(apitypes.Unavailable, "activity.office", "The office %s is not responding.", x.Name)
	if !h.Offices.IsReachable(x.ID) {
		return result, errSilent
	}

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	result, err = op.Call(ctx, h.Offices.APIClient(ctx, x), request)
	if err != nil && ctx.Err() != nil {
		return result, errSilent
	}
	return result, err
}
