// Package diskwatch notices when the disk with the data directory hangs, which no error reports. It times the message
// log's writes and a periodic probe. The election, the relay, the queue and the listeners ask it whether to work; see
// "A hung disk" in appliance/cluster/DESIGN.md.
package diskwatch

import (
	"context"
	"sync"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
	"posthouse/transport/queue"
)

const (
	// hangLimit is how long one small write or sync may take before the disk counts as hung.
	hangLimit = 30 * time.Second
	// timePerByte extends that limit for the data of an operation, so that a disk that writes 100 kB/s is merely slow.
	timePerByte = 10 * time.Microsecond
	// probeInterval is the pause between two probes.
	probeInterval = 10 * time.Second
)

// Monitor knows whether the disk is hung. It is safe for concurrent use, and its state never waits for the disk.
type Monitor struct {
	h        part.Host
	onChange func(isHung bool)
	changed  task.Signal

	mu      sync.Mutex
	overdue int             // operations in progress that have reached their limit
	period  context.Context // see Context
	end     context.CancelCauseFunc
}

// New returns a Monitor. While its Part runs, it calls onChange after the disk has begun or ceased to hang. A short hang
// may be reported only by its end.
func New(h part.Host, onChange func(isHung bool)) *Monitor {
	m := &Monitor{h: h, onChange: onChange}
	m.period, m.end = context.WithCancelCause(context.Background())
	return m
}

// Part returns the loops that probe the disk and report changes.
func (m *Monitor) Part() part.Part {
	return part.Part{Name: "diskwatch", Run: []func(context.Context) error{m.probe, m.report}}
}

// Context returns a context that ends, with the cause queue.ErrDiskHung, when the disk is found to be hung. It stays ended
// after the disk has recovered, so work that began before the hang can tell that its caller may have given up.
func (m *Monitor) Context() context.Context {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.period
}

// Err returns queue.ErrDiskHung while the disk is hung, and otherwise nil.
func (m *Monitor) Err() error { return context.Cause(m.Context()) }

// IsHung reports whether the disk is hung.
func (m *Monitor) IsHung() bool { return m.Err() != nil }

// Bind returns a copy of ctx that also ends as Context does. The caller must call release.
func (m *Monitor) Bind(ctx context.Context) (_ context.Context, release func()) {
	bound, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(m.Context(), func() { cancel(queue.ErrDiskHung) })
	return bound, func() {
		stop()
		cancel(nil)
	}
}

// Try calls write and returns its error, unless the disk is hung. If the disk is found to be hung meanwhile, Try returns Err
// and leaves write to end by itself.
func (m *Monitor) Try(write func() error) error {
	period := m.Context()
	if period.Err() != nil {
		return context.Cause(period)
	}
	result := make(chan error, 1)
	go func() { result <- write() }()
	select {
	case err := <-result:
		return err
	case <-period.Done():
		return context.Cause(period)
	}
}

// begin times one disk operation, until done is called.
func (m *Monitor) begin(sizeBytes int64) (done func()) {
	began := time.Now()
	limit := hangLimit + time.Duration(sizeBytes)*timePerByte
	markOverdue := sync.OnceFunc(func() { m.addOverdue(1) })
	timer := time.AfterFunc(limit, markOverdue)
	return func() {
		timer.Stop()
		if time.Since(began) >= limit {
			markOverdue() // the timer has not run if the whole process was stalled
			m.addOverdue(-1)
		}
	}
}

func (m *Monitor) addOverdue(delta int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.overdue += delta
	if m.overdue > 0 {
		m.end(queue.ErrDiskHung)
	} else {
		m.period, m.end = context.WithCancelCause(context.Background())
	}
	m.changed.Notify()
}

// probe writes to the disk periodically, because an idle office does not, and the log is not its only writer.
func (m *Monitor) probe(ctx context.Context) error {
	for {
		select {
		case <-time.After(probeInterval):
		case <-ctx.Done():
			return nil
		}
		done := m.begin(0)
		err := m.h.Env.ProbeDisk(m.h.Config.DataDir)
		done()
		if err != nil {
			m.h.Log.Debug("could not probe the disk", "err", err) // the store reports a full or failing disk
		}
	}
}

// report passes changes to onChange. It logs afterward, because the system's log may be on the same disk.
func (m *Monitor) report(ctx context.Context) error {
	for wasHung := false; ; {
		select {
		case <-m.changed.C():
		case <-ctx.Done():
			return nil
		}
		isHung := m.IsHung()
		m.onChange(isHung)
		switch {
		case !isHung:
			m.h.Log.Info("the disk is responding again", "dir", m.h.Config.DataDir)
		case !wasHung:
			m.h.Log.Error("the disk is not responding", "dir", m.h.Config.DataDir)
		}
		wasHung = isHung
	}
}
