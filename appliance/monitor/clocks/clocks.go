// Package clocks compares this office's wall clock with those of the other offices, raises the alerts about clocks, and
// saves the office's clock.Guard.
package clocks

import (
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clock"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/mesh"
	"posthouse/transport/link"
)

const (
	// service replies with the wall-clock time: Unix milliseconds, 8 bytes, big-endian.
	service = "clock/1"
	// tolerance is the largest difference between two clocks that raises no alert.
	tolerance = 2 * time.Minute
	// timeout limits one request, which also keeps the error of a measurement far below tolerance.
	timeout = 10 * time.Second
	// compareEvery is the interval between comparisons while the clocks agree and nothing has changed.
	compareEvery = time.Hour
)

type monitor struct {
	h          part.Host
	hasNewPeer atomic.Bool
	// The last comparison: its monotonic and wall-clock times, and its result.
	comparedAt, comparedWall time.Time
	differing                []string
	isDisputed               bool
}

// Part returns the feature. h.Clock must be set.
func Part(h part.Host) part.Part {
	m := &monitor{h: h}
	return part.Part{
		Name: "clocks",
		Services: []part.Service{{Name: service, AdmitsUnverified: true, Serve: func(_ context.Context, c *link.Conn) error {
			defer c.Close()
			return binary.Write(c, binary.BigEndian, h.Now().UnixMilli())
		}}},
		OnPeerUp: func(mesh.NodeID) { m.hasNewPeer.Store(true) },
		Conditions: func(_ time.Time, add func(alerts.Condition)) {
			if lag := h.Now().Sub(h.Clock.Now()); h.Lifecycle.CheckReady() == nil && lag > clock.JumpSeconds*time.Second {
				add(alerts.Noticef(alerts.ClockJumped, "", "The clock has jumped ahead by %s, or this office was off for that long. "+
					"Old data is kept longer until the clock has been stable for 30 days.", apitypes.FormatDuration(lag)).
					WithNext("If the clock is wrong, synchronize it with a time server."))
			}
		},
		Tasks: []task.Task{{Name: "clock check", Step: task.Every(time.Minute, m.check)}},
	}
}

func (m *monitor) check(ctx context.Context) error {
	if !m.h.Company.State().Founded() {
		return nil
	}
	elapsed := time.Since(m.comparedAt)
	hasMoved := (m.h.Now().Sub(m.comparedWall) - elapsed).Abs() > tolerance/2
	if m.hasNewPeer.Swap(false) || hasMoved || len(m.differing) > 0 || elapsed >= compareEvery {
		m.compare(ctx)
	}
	if m.h.Store.Journal().Full() { // an older state only keeps data longer
		return nil
	}
	return m.h.Clock.Save(ctx, m.isDisputed)
}

// IsDisputed asks the other offices for the time, and reports whether more contradict this office's clock than confirm it.
func IsDisputed(ctx context.Context, h part.Host) bool {
	m := &monitor{h: h}
	m.poll(ctx)
	return m.isDisputed
}

// Witnesses returns the current time by each reachable, verified office, and by a time server if one keeps this office's clock.
func Witnesses(ctx context.Context, h part.Host, server apitypes.Machine) (times []time.Time) {
	if server.Clock == apitypes.ClockSynchronized {
		times = append(times, h.Now())
	}

	m := &monitor{h: h}
	state := h.Company.State()
	for _, x := range state.Members() {
		if x.ID == h.Offices.Self() || !h.Offices.IsReachable(x.ID) || state.IsUnverified(x.ID) {
			continue
		}
		if theirs, err := m.read(ctx, x.ID); err == nil {
			times = append(times, theirs)
		}
	}
	return times
}

// ConfirmedNow returns the median time of the Witnesses, or false if there are none at present. A company's only office
// has none to wait for, so its own clock counts.
func ConfirmedNow(ctx context.Context, h part.Host, server apitypes.Machine) (time.Time, bool) {
	times := Witnesses(ctx, h, server)
	if len(times) == 0 {
		return h.Now(), len(h.Company.State().Members()) == 1
	}
	slices.SortFunc(times, time.Time.Compare)
	return times[(len(times)-1)/2], true
}

// poll sets differing and isDisputed, and returns the largest difference. Offices that are unreachable do not count.
func (m *monitor) poll(ctx context.Context) (largest time.Duration) {
	m.comparedAt, m.comparedWall, m.differing = time.Now(), m.h.Now(), nil
	agreeing := 0
	for _, x := range m.h.Company.State().Members() {
		if x.ID == m.h.Offices.Self() || !m.h.Offices.IsReachable(x.ID) {
			continue
		}
		theirs, err := m.read(ctx, x.ID)
		switch difference := m.h.Now().Sub(theirs).Abs(); {
		case err != nil:
			m.h.Log.Debug("cannot compare clocks", "peer", x.Name, "err", err)
		case difference <= tolerance:
			agreeing++
		default:
			m.differing, largest = append(m.differing, x.Name), max(largest, difference)
		}
	}
	m.isDisputed = len(m.differing) > agreeing
	return largest
}

// compare raises the alert if this clock is disputed. The other offices show it from this office's report.
func (m *monitor) compare(ctx context.Context) {
	largest := m.poll(ctx)
	if !m.isDisputed {
		m.h.Alerts.Clear(alerts.ClockDiffers, "")
		return
	}
	slices.Sort(m.differing)
	m.h.Alerts.Set(alerts.Warningf(alerts.ClockDiffers, "", "The clock at the office %s differs by %s from the time at %s.",
		m.h.Offices.Name(), apitypes.FormatDuration(largest), apitypes.FormatList(m.differing)).
		WithNext("Synchronize the clocks of these offices with a time server."))
}

// read returns the time by another office's clock.
func (m *monitor) read(ctx context.Context, office mesh.NodeID) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := m.h.Offices.Dial(ctx, office, service, link.Control)
	if err != nil {
		return time.Time{}, err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	var unixMilli int64
	err = binary.Read(c, binary.BigEndian, &unixMilli)
	return time.UnixMilli(unixMilli), err
}
