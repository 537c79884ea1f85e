package task

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/mesh/panics"
)

var errStep = errors.New("the step failed")

// recorder notes when it is called, in seconds since its creation.
type recorder struct {
	start time.Time

	mu      sync.Mutex
	seconds []int
}

// note returns the number of calls so far.
func (r *recorder) note() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.seconds = append(r.seconds, int(time.Since(r.start).Seconds()))
	return len(r.seconds)
}

func (r *recorder) expect(t *testing.T, want ...int) {
	t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Equal(r.seconds, want) {
		t.Errorf("called at %v s, want %v", r.seconds, want)
	}
}

func expectAlerts(t *testing.T, registry *alerts.Registry, want ...string) {
	t.Helper()
	synctest.Wait()
	var got []string
	for _, c := range registry.Conditions() {
		got = append(got, c.Name+" "+c.Subject)
	}
	if !slices.Equal(got, want) {
		t.Errorf("alerts = %q, want %q", got, want)
	}
}

func TestSchedule(t *testing.T) {
	for _, c := range []struct {
		name  string
		delay time.Duration
		step  func(n int) (time.Duration, error)
		want  []int // within 100 s, with a notification at 50 s
	}{
		{"interval", 0, func(int) (time.Duration, error) { return 40 * time.Second, nil }, []int{0, 40, 50, 90}},
		{"first delay", 7 * time.Second, func(int) (time.Duration, error) { return UntilWoken, nil }, []int{7, 50}},
		{"only when woken", UntilWoken, func(int) (time.Duration, error) { return UntilWoken, nil }, []int{50}},
		{"back-off", 0, func(int) (time.Duration, error) { return 0, errStep }, []int{0, 5, 15, 35, 50}},
		{"limited back-off", UntilWoken, func(int) (time.Duration, error) { return 12 * time.Second, errStep }, []int{50, 55, 65, 77, 89}},
		{"panic", 0, func(int) (time.Duration, error) { panic("bug") }, []int{0, 5, 15, 35, 50}},
		{"success resets the back-off", 0, func(n int) (time.Duration, error) {
			if n%3 == 0 {
				return UntilWoken, nil
			}
			return UntilWoken, errStep
		}, []int{0, 5, 15, 50, 55, 65}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls := recorder{start: time.Now()}
				var wake Signal
				go Runner{}.Run(t.Context(), Task{Delay: c.delay, Wake: &wake,
					Step: func(context.Context) (time.Duration, error) { return c.step(calls.note()) }})
				time.Sleep(50 * time.Second)
				wake.Notify()
				time.Sleep(50 * time.Second)
				calls.expect(t, c.want...)
			})
		})
	}
}

func TestNotificationsDuringAStepCauseOneMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := recorder{start: time.Now()}
		var wake Signal
		wake.Notify() // covered by the first step
		go Runner{}.Run(t.Context(), Task{Wake: &wake, Step: Every(UntilWoken, func(context.Context) error {
			calls.note()
			time.Sleep(2 * time.Second)
			return nil
		})})
		time.Sleep(11 * time.Second)
		wake.Notify()
		time.Sleep(time.Second)
		wake.Notify()
		wake.Notify()
		time.Sleep(time.Minute)
		calls.expect(t, 0, 11, 13)
	})
}

func TestRunsOnlyAtAReadyMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := recorder{start: time.Now()}
		var isReady, isMaster atomic.Bool
		var changed atomic.Value
		changed.Store(make(chan struct{}))
		r := Runner{IsReady: isReady.Load, IsMaster: isMaster.Load, Changed: func() <-chan struct{} { return changed.Load().(chan struct{}) }}
		go r.Run(t.Context(), Task{AtMaster: true, Step: Every(15*time.Second, func(context.Context) error { calls.note(); return nil })})
		for _, state := range [][2]bool{{false, true}, {true, true}, {true, true}, {true, false}, {true, false}, {true, true}} {
			time.Sleep(10 * time.Second)
			isReady.Store(state[0])
			isMaster.Store(state[1])
			close(changed.Swap(make(chan struct{})).(chan struct{}))
		}
		calls.expect(t, 20, 35, 60)
	})
}

func TestAlertWhileFailing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := Runner{Alerts: alerts.New(nil)}
		var isFixed atomic.Bool
		go r.Run(t.Context(), Task{Name: "cleanup", Step: Every(time.Hour, func(context.Context) error {
			if isFixed.Load() {
				return nil
			}
			return errStep
		})})
		time.Sleep(alertAfter - time.Second)
		expectAlerts(t, r.Alerts)
		time.Sleep(lastRetry)
		expectAlerts(t, r.Alerts, "task.failing cleanup")
		isFixed.Store(true)
		time.Sleep(lastRetry)
		expectAlerts(t, r.Alerts)
	})
}

func TestSuperviseRestartsOnlyAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := recorder{start: time.Now()}
		registry := alerts.New(nil)
		r := Runner{Log: slog.New(panics.Watch(slog.DiscardHandler, AlertOnPanic(registry)))}
		err := r.Supervise(t.Context(), "indexer", func(context.Context) error {
			if calls.note() < 3 {
				panic("bug")
			}
			return errStep
		})
		if err != errStep {
			t.Errorf("Supervise = %v, want %v", err, errStep)
		}
		calls.expect(t, 0, 5, 15)
		time.Sleep(panicAlertLife - 11*time.Second) // the first panic is more than a day old
		expectAlerts(t, registry, "internal.error indexer")
		time.Sleep(time.Second)
		expectAlerts(t, registry)
	})
}

func TestDaily(t *testing.T) {
	const hour, day = 3600, 24 * 3600
	for _, c := range []struct {
		name  string
		shift time.Duration // of the clock, 12 hours after the start
		fails int           // the number of the call that fails
		want  []int
	}{
		{"every night", 0, 0, []int{2 * hour, day + 2*hour}},
		{"retry", 0, 1, []int{2 * hour, 2*hour + 5, day + 2*hour}},
		{"clock set back a little", -10 * time.Minute, 0, []int{2 * hour, day + 2*hour + 600}},
		{"clock set back by days", -72 * time.Hour, 0, []int{2 * hour, day + 2*hour}},
		{"clock set forward by days", 72 * time.Hour, 0, []int{2 * hour, 12 * hour, day + 2*hour}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls := recorder{start: time.Now()} // midnight UTC
				now := func() time.Time {
					now := time.Now().In(time.FixedZone("CET", hour))
					if now.Sub(calls.start) >= 12*time.Hour {
						return now.Add(c.shift)
					}
					return now
				}
				go Runner{}.Run(t.Context(), Task{Step: Daily(3, now, func(context.Context) error {
					if calls.note() == c.fails {
						return errStep
					}
					return nil
				})})
				time.Sleep(48 * time.Hour)
				calls.expect(t, c.want...)
			})
		})
	}
}
