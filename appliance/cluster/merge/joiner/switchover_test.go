package joiner

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/task"
)

// fakeOffice records the steps. Its fields are read only while the bubble is idle.
type fakeOffice struct {
	steps    []string
	file     []byte
	isFrozen bool
	// onStep, if set, supplies the result of a step, which is identified by its number.
	onStep func(ctx context.Context, number int) error
}

func (o *fakeOffice) step(ctx context.Context, name string) error {
	if o.steps = append(o.steps, name); o.onStep == nil {
		return nil
	}
	return o.onStep(ctx, len(o.steps))
}

func (o *fakeOffice) Offer(ctx context.Context, _ Plan, isFinal bool) ([]byte, error) {
	if !isFinal {
		return []byte("early"), o.step(ctx, "offer")
	}
	if !o.isFrozen {
		return nil, errors.New("the final offer was made while changes were allowed")
	}
	return []byte("final"), o.step(ctx, "commit")
}

func (o *fakeOffice) Freeze(ctx context.Context) (func(), error) {
	o.isFrozen = true
	return func() { o.isFrozen = false }, o.step(ctx, "freeze")
}

func (o *fakeOffice) Withdraw(ctx context.Context, _ Plan) error { return o.step(ctx, "withdraw") }
func (o *fakeOffice) BackUp(ctx context.Context, _ Plan) error   { return o.step(ctx, "backup") }
func (o *fakeOffice) Complete(ctx context.Context, _ Plan) error { return o.step(ctx, "complete") }
func (o *fakeOffice) Discard(Plan) error                         { return o.step(context.Background(), "discard") }
func (o *fakeOffice) Leave(Plan) error                           { return o.step(context.Background(), "leave") }
func (o *fakeOffice) Restart()                                   { o.steps = append(o.steps, "restart") }

func (o *fakeOffice) MkdirAll(string) error                         { return nil }
func (o *fakeOffice) Remove(string) error                           { o.file = nil; return nil }
func (o *fakeOffice) Write(_ string, b []byte, _ fs.FileMode) error { o.file = b; return nil }

func (o *fakeOffice) Read(name string) ([]byte, error) {
	if o.file == nil || name != "switchover.json" {
		return nil, fs.ErrNotExist
	}
	return o.file, nil
}

func (o *fakeOffice) open(t *testing.T) *Switchover {
	t.Helper()
	h := part.Host{Alerts: alerts.New(nil), Log: slog.New(slog.DiscardHandler), Config: &config.Config{},
		Env: &environment.Environment{Files: o}}
	s := New(h, o, func(string) {})
	if err := s.Open(); err != nil {
		t.Fatal(err)
	}
	return s
}

// run starts a switchover, unless one is stored, and calls check when it has nothing more to do.
func (o *fakeOffice) run(t *testing.T, check func(*Switchover)) {
	synctest.Test(t, func(t *testing.T) {
		s := o.open(t)
		if o.file == nil {
			plan := Plan{Company: "company.com", Intent: join.Intent{Password: "secret"}}
			if err := s.Start(func() (Plan, error) { return plan, nil }); err != nil || strings.Contains(string(o.file), "secret") {
				t.Fatalf("stored %s: %v", o.file, err)
			}
		}
		var running sync.WaitGroup
		defer running.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		running.Go(func() { task.Runner{}.Supervise(ctx, "switchover", s.Run) })
		time.Sleep(time.Hour)
		synctest.Wait()
		check(s)
	})
}

var departure = []string{"offer", "backup", "freeze", "backup", "commit"}

func TestAFailedStepAllowsChangesAgainAndIsRepeated(t *testing.T) {
	for failing := 1; failing <= len(departure); failing++ {
		o := &fakeOffice{}
		o.onStep = func(_ context.Context, number int) error {
			if number == failing+1 && o.isFrozen {
				t.Errorf("changes are still refused after step %d has failed", failing)
			}
			if number == failing {
				return &join.Failure{Code: "join.pending"}
			}
			return nil
		}
		o.run(t, func(s *Switchover) {
			if want := slices.Concat(departure[:failing], departure, []string{"restart"}); !slices.Equal(o.steps, want) {
				t.Errorf("steps %q, want %q", o.steps, want)
			}
			if p := s.Plan(); !o.isFrozen || p.Stage != Leaving || string(p.Manifest) != "final" {
				t.Errorf("frozen %v with the plan %+v", o.isFrozen, p)
			}
			if err := s.Cancel(context.Background()); !errors.Is(err, errTooLate) {
				t.Errorf("Cancel returned %v after the point of no return", err)
			}
		})
	}
}

func TestCancelUndoesEveryStepBeforeThePointOfNoReturn(t *testing.T) {
	for slow := 1; slow <= len(departure); slow++ {
		o := &fakeOffice{onStep: func(ctx context.Context, number int) error {
			if number == slow {
				<-ctx.Done()
			}
			return nil // the step succeeds at the last moment
		}}
		o.run(t, func(s *Switchover) {
			if err := s.Start(nil); !errors.Is(err, ErrBusy) {
				t.Errorf("a second Start returned %v", err)
			}
			if err := s.Cancel(context.Background()); err != nil {
				t.Errorf("Cancel during step %d: %v", slow, err)
			}
			if !slices.Equal(o.steps[len(o.steps)-2:], []string{"withdraw", "discard"}) || o.isFrozen || o.file != nil {
				t.Errorf("canceled during step %d: steps %q, frozen %v, file %s", slow, o.steps, o.isFrozen, o.file)
			}
		})
	}
}

func TestAnInterruptedCancelIsFinished(t *testing.T) {
	o := &fakeOffice{file: []byte(`{"version":1,"stage":"canceling"}`)}
	o.run(t, func(*Switchover) {
		if !slices.Equal(o.steps, []string{"withdraw", "discard"}) || o.file != nil {
			t.Errorf("steps %q, file %s", o.steps, o.file)
		}
	})
}

func TestOriginalFormat(t *testing.T) {
	o := &fakeOffice{file: []byte(`{"version":1,"stage":"leaving","company":"company.com","intent":{"target":"hq.company.com"},` +
		`"backup_folder":"/mnt/before-join","backup_key":"age1","manifest":"ZmluYWw="}`)}
	o.open(t)
	s := o.open(t)
	if p := s.Plan(); p.Stage != Arriving || p.Company != "company.com" || p.Intent.Target != "hq.company.com" ||
		p.BackupFolder != "/mnt/before-join" || p.BackupKey != "age1" || string(p.Manifest) != "final" {
		t.Errorf("read %+v", p)
	}
	if err := s.Arrive(t.Context()); err != nil || !slices.Equal(o.steps, []string{"leave", "complete"}) || o.file != nil {
		t.Errorf("steps %q, file %s: %v", o.steps, o.file, err)
	}
}

func TestPanicInAStepAllowsChangesAgain(t *testing.T) {
	o := &fakeOffice{}
	o.onStep = func(_ context.Context, number int) error {
		switch number {
		case 4:
			panic("in the second backup")
		case 5:
			return &join.Failure{Code: "join.refused", Permanent: true}
		}
		return nil
	}
	o.run(t, func(s *Switchover) {
		if s.Plan().Stage != None || o.isFrozen {
			t.Errorf("stage %q, frozen %v, steps %q", s.Plan().Stage, o.isFrozen, o.steps)
		}
	})
}
