package simtest

import (
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
)

// The lifecycle test follows one user, Eva, through everything that can happen to an account. After
// each event it compares what users see with a model. See "The lifecycle test" in DESIGN.md.

// lifecycleStep is one event of a sequence.
type lifecycleStep struct {
	event lifecycleEvent
	// sinceBackup is an event that happens between the backup and the loss of restoreOffice.
	sinceBackup *lifecycleEvent
	// offline takes an office that the event does not need out of the mesh while the event happens.
	offline bool
}

func (s lifecycleStep) String() string {
	name := s.event.name
	if s.sinceBackup != nil {
		name += " (since the backup: " + s.sinceBackup.name + ")"
	}
	if s.offline {
		name += " with an office offline"
	}
	return name
}

// runLifecycle builds the company, checks it, and passes it to f. The seed determines every choice.
func runLifecycle(t *testing.T, seed uint64, f func(*lifecycle)) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq", "plzen", "praha", "brno")
		l := &lifecycle{t: t, w: w, random: mathrand.New(mathrand.NewPCG(seed, 0)), domain: Domain}
		stopProvider := w.startProvider(t)
		defer stopProvider()
		defer w.Close()
		defer func() {
			if t.Failed() {
				t.Logf("seed %d, after:\n%s", seed, strings.Join(l.history, "\n"))
				l.logWarnings()
			}
		}()
		l.build()
		l.check()
		f(l)
	})
}

// logWarnings prints what the offices have logged as warnings or errors during the last step.
func (l *lifecycle) logWarnings() {
	for _, o := range l.w.Offices {
		for _, line := range o.logs.since(l.stepBegan, ringSize) {
			if !strings.HasPrefix(line.text, "INFO") && !strings.Contains(line.text, simfs.ErrCrashed.Error()) {
				l.t.Logf("%s, %v into the step: %s", o.Name, line.at.Sub(l.stepBegan).Round(time.Millisecond), line.text)
			}
		}
	}
}

// apply performs a step and checks the company.
func (l *lifecycle) apply(s lifecycleStep) {
	l.history, l.stepBegan = append(l.history, s.String()), time.Now()
	if !s.event.isPossible(l) {
		l.t.Fatalf("%v is not possible now", s)
	}
	l.sinceBackup = s.sinceBackup
	if s.offline {
		l.withOfficeOffline(s.event)
	} else {
		s.event.happen(l)
	}
	l.settle()
	l.check()
}

// randomEvent returns one of the given events that is possible now.
func (l *lifecycle) randomEvent(events []lifecycleEvent) lifecycleEvent {
	return pickOne(l, slices.DeleteFunc(slices.Clone(events), func(e lifecycleEvent) bool { return !e.isPossible(l) }))
}

// randomStep chooses among the account events and the given events that affect an office.
func (l *lifecycle) randomStep(officeEvents []lifecycleEvent) lifecycleStep {
	s := lifecycleStep{event: l.randomEvent(slices.Concat(accountEvents, officeEvents))}
	switch s.event.name {
	case closeOffice.name, failOverOffice.name, burnOffice.name: // a second missing office could leave the mesh without a majority
	case restoreOffice.name:
		e := l.randomEvent(accountEvents)
		s.sinceBackup = &e
	default:
		s.offline = l.random.IntN(3) == 0
	}
	return s
}

func pickOne[T any](l *lifecycle, from []T) T { return from[l.random.IntN(len(from))] }

func TestLifecycleEachEvent(t *testing.T) {
	for _, c := range []struct {
		name  string
		steps []lifecycleStep
	}{
		{"account", []lifecycleStep{{event: renameUser}, {event: reuseAlias}, {event: renameDomain}, {event: removeOldDomain},
			{event: offboardUser}, {event: undoOffboarding}, {event: deleteUser}, {event: restoreUser},
			{event: deleteUser, offline: true}, {event: reuseAddress}, {event: closeOffice}, {event: restoreUser}}},
		{"offices", []lifecycleStep{{event: closeOffice}, {event: moveUser}, {event: restoreOffice},
			{event: restoreOffice, sinceBackup: &offboardUser}, {event: undoOffboarding},
			{event: restoreOffice, sinceBackup: &moveUser}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			runLifecycle(t, 0, func(l *lifecycle) {
				for _, s := range c.steps {
					l.apply(s)
				}
			})
		})
	}
}

// Eva moves to an office after its backup and is deleted before that office is lost. She also shares
// an empty folder, which no restored message creates.
func TestLifecycleUserDeletedAfterMovingToALostOffice(t *testing.T) {
	runLifecycle(t, 0, func(l *lifecycle) {
		owner := l.imap(l.eva)
		l.must(errors.Join(owner.Create("Empty", nil).Wait(), owner.Close()))
		share := apitypes.FolderShare{Owner: l.address(l.eva), Folder: "Empty", With: l.address(l.olga), Access: apitypes.AccessRead}
		l.must(api.ShareFolder.Do(Ctx(), l.admin(), share))
		l.sinceBackup = &lifecycleEvent{do: func(l *lifecycle) { l.moveEva(); l.deleteEva() }}
		o, folder := l.replaceMachine()
		eva := l.address(l.eva)
		l.w.Until("the alert names Eva", 2*time.Minute, func() bool {
			return strings.Contains(o.condition(alerts.OfficeRestored), "does not contain the mail of these deleted users: "+eva)
		})
		restoreEva := func() {
			l.t.Helper()
			l.w.Until("the offices agree", 3*time.Minute, func() bool { return l.w.isHealthy() && l.w.Equal() })
			restored, err := api.RestoreUser.Call(Ctx(), l.admin(), eva)
			if l.must(err); restored.MailboxWarning == "" {
				l.t.Error("restoring Eva does not warn that her mailbox is missing")
			}
		}
		restoreEva()
		l.w.Until("all offices know that Eva is back", time.Minute, l.w.Equal)
		l.must(l.imap(l.eva).Close()) // she now has an empty mailbox, which must not pass for the lost one
		l.must(api.DeleteUser.Do(Ctx(), l.admin(), eva))
		restoreEva()
		l.eva.isDeleted, l.sinceBackup = false, nil
		l.must(api.ChangeSettings.Do(Ctx(), l.admin(), apitypes.SettingsChange{Postmaster: &eva}))
		l.w.Until("all offices know that Eva is back", time.Minute, l.w.Equal)
		l.restoreMissingMailboxes(o, folder)
		l.settle()
		reader := l.imap(l.olga)
		defer reader.Close()
		if _, err := reader.Select("Shared/"+l.eva.local+"/Empty", nil).Wait(); err != nil {
			l.t.Errorf("the share of the empty folder is lost: %v", err)
		}
		share.Access = apitypes.AccessNone // the model does not have this share
		l.must(api.ShareFolder.Do(Ctx(), l.admin(), share))
		l.settle()
		l.check()
	})
}

// lifecycleSeeds returns the seeds from 1 to the value of LIFECYCLE_SEEDS or, if that is not set, the defaults.
func lifecycleSeeds(t *testing.T, defaults ...int) (seeds []int) {
	text := os.Getenv("LIFECYCLE_SEEDS")
	if text == "" {
		return defaults
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		t.Fatalf("LIFECYCLE_SEEDS: %v", err)
	}
	for i := range n {
		seeds = append(seeds, i+1)
	}
	return seeds
}

// bringEvaBack ends a sequence, because only Eva can see all of her data.
func (l *lifecycle) bringEvaBack() {
	for _, e := range []lifecycleEvent{restoreUser, undoOffboarding} { // only Eva can see all of her data
		if e.isPossible(l) {
			l.apply(lifecycleStep{event: e})
		}
	}
}

// By default, TestLifecycleRandomSequences runs seed 1
// and two that have found defects: 7 restores an offboarded user from another office's backup, and 16
// offboards a user whose office is disconnected. Each seed is a subtest, such as seed=7.
// Seeds that are multiples of three have replicas from the start, and include failovers.
func TestLifecycleRandomSequences(t *testing.T) {
	const steps = 10
	for _, seed := range lifecycleSeeds(t, 1, 7, 16) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			runLifecycle(t, uint64(seed), func(l *lifecycle) {
				officeEvents := []lifecycleEvent{closeOffice, restoreOffice}
				if seed%3 == 0 {
					l.replicate()
					officeEvents = append(officeEvents, failOverOffice, failOverOffice, failOverOffice, burnOffice)
				}
				for range steps {
					l.apply(l.randomStep(officeEvents))
				}
				l.bringEvaBack()
			})
		})
	}
}
