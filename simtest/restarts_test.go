package simtest

import (
	"context"
	"encoding/json"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
)

// rootServices simulates posthouse-machine.service and posthouse-restart.service for an office that needs a restart.
type rootServices struct {
	environment.Files // only Read and Write are used
	o                 *Office
	reboot            func(*Office)

	mu          sync.Mutex
	boots       int
	lastRestart time.Time
}

func (s *rootServices) Read(name string) ([]byte, error) {
	if !strings.HasSuffix(name, "-machine/report") {
		return nil, fs.ErrNotExist
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	m := apitypes.Machine{AsOf: s.o.now(), BootID: fmt.Sprint(s.boots), IsRestartAllowed: true, Restart: apitypes.RestartNotNeeded,
		LastRestart: s.lastRestart}
	if s.boots == 0 {
		m.Restart = apitypes.RestartNeeded
	}
	return json.Marshal(m)
}

func (s *rootServices) Write(name string, _ []byte, _ fs.FileMode) error {
	if filepath.Base(name) == "restart-request" {
		s.o.w.wg.Go(func() {
			time.Sleep(3 * time.Second)
			s.o.Stop()
			s.mu.Lock()
			s.boots, s.lastRestart = s.boots+1, s.o.now()
			s.mu.Unlock()
			s.reboot(s.o)
		})
	}
	return nil
}

// One office stays down after its restart, which stops the rollout. Later, the master loses power during another office's restart.
func TestRollingRestartLosesNoMail(t *testing.T) {
	var world *World
	runScenario(t, 3, func(w *World) {
		world = w
		var mu sync.Mutex
		var order []string
		hasRestarted := func(names ...string) bool {
			mu.Lock()
			defer mu.Unlock()
			return slices.Equal(order, names)
		}
		reboot := func(o *Office) {
			for _, other := range w.Offices {
				if other != o && !other.Up() {
					t.Errorf("%s restarts while %s is down", o.Name, other.Name)
				}
			}
			mu.Lock()
			order = append(order, o.Name)
			mu.Unlock()
			if o.Name != "plzen" {
				time.Sleep(40 * time.Second)
				o.Start()
			}
		}
		ctx, stopMail := context.WithCancel(Ctx())
		var senders sync.WaitGroup
		defer senders.Wait()
		defer stopMail()
		for _, o := range w.Offices {
			o.runFiles.Store(new(environment.Files(&rootServices{o: o, reboot: reboot})))
			senders.Go(func() {
				for ctx.Err() == nil {
					pause := 2 * time.Second
					if !w.Office("plzen").Up() { // keeps the long wait cheap
						pause = 30 * time.Second
					}
					w.Send(1).From(o.Name).To("hq", "plzen", "praha")
					time.Sleep(pause)
				}
			})
		}
		hasAlert := func(office string) bool {
			return slices.ContainsFunc(w.Office(office).Status().Conditions, func(c alerts.Condition) bool {
				return c.Name == alerts.RestartsStopped && c.Subject == "plzen"
			})
		}

		succeeds(t, api.RestartAll.Do(Ctx(), w.Office("praha").API(), api.None{}))
		time.Sleep(15 * time.Minute)
		w.Until("the rollout stops", 2*time.Minute, func() bool { return hasAlert("hq") && hasAlert("praha") })
		if w.Office("hq").Status().Health.Outage == nil {
			t.Error("an overdue restart is not an outage")
		}
		w.Start("plzen")
		time.Sleep(90 * time.Second)
		if !hasRestarted("plzen") {
			t.Fatalf("a stopped rollout has restarted %v", order)
		}

		succeeds(t, api.RestartAll.Do(Ctx(), w.Office("hq").API(), api.None{}))
		w.Until("praha restarts", 2*time.Minute, func() bool { return hasRestarted("plzen", "praha") })
		w.Kill("hq")
		time.Sleep(time.Minute)
		w.Start("hq")
		w.Until("hq restarts", 5*time.Minute, func() bool { return hasRestarted("plzen", "praha", "hq") })
		w.Until("hq has returned", 3*time.Minute, func() bool {
			all, err := api.Restarts.Call(Ctx(), w.Office("plzen").API())
			return err == nil && all.Restarting == "" && all.Stopped == nil && len(all.Offices) == 3 && len(all.Due()) == 0
		})
	})
	mail := world.ledger.Counts()
	doubled := max(0, mail.Arrived-mail.Taken-mail.Unanswered)
	t.Logf("accepted %d, unanswered %d, arrived %d, lost %d, doubled %d", mail.Taken, mail.Unanswered, mail.Arrived, mail.Lost, doubled)
	if mail.Taken < 500 || mail.Arrived < mail.Taken || mail.Lost+mail.Excused+doubled > 0 {
		t.Errorf("the ledger is %+v", mail)
	}
}
