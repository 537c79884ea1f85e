package mailboxmove

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// moveFixture is an office that has accepted a move of anna to brno, and performs none.
type moveFixture struct {
	t        *testing.T
	hq, brno *parttest.Office
	anna     *domain.User
	mover    *Mover
}

func newMoveFixture(t *testing.T) *moveFixture {
	f := &moveFixture{t: t, hq: parttest.NewOffice(t)}
	f.hq.Open()
	f.brno = f.hq.AddOffice("brno", false)
	f.anna = f.hq.AddUser("leaver")
	f.restart()

	to, _ := f.hq.State.Node(f.brno.ID)
	_, err := f.mover.accept(t.Context(), f.anna, to)
	f.must(err)
	return f
}

func (f *moveFixture) must(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *moveFixture) restart() {
	f.mover = New(f.hq.Host(), Deps{})
	f.must(f.mover.Open(f.t.Context()))
}

func (f *moveFixture) setHome(home mesh.NodeID) {
	f.hq.Apply(&domain.SetHome{User: f.anna.ID, Home: home})
}

func (f *moveFixture) attempt() error {
	_, err := f.mover.beginAttempt(f.t.Context(), f.mover.jobs[f.anna.Mailbox])
	return err
}

func TestResumedMoveYieldsToLaterEvents(t *testing.T) {
	for _, c := range []struct {
		name      string
		meanwhile func(*moveFixture)
		want      string // in the permanent error; "" if the move continues
	}{
		{"nothing", func(*moveFixture) {}, ""},
		{"abandoned attempts", func(f *moveFixture) {
			f.setHome(f.hq.ID)
			f.must(f.attempt())
			f.setHome(f.hq.ID)
		}, ""},
		{"failed over", func(f *moveFixture) { f.setHome(f.brno.ID) }, "no longer hosted"},
		{"failed over and back", func(f *moveFixture) {
			f.setHome(f.brno.ID)
			f.setHome(f.hq.ID)
		}, "moved meanwhile"},
		{"deleted", func(f *moveFixture) { f.hq.Apply(&domain.DeleteUser{User: f.anna.ID}) }, "no longer hosted"},
		{"destination removed", func(f *moveFixture) { f.hq.Apply(&domain.RevokeNode{Node: f.brno.ID}) }, "no longer part"},
		{"reverted", func(f *moveFixture) { f.must(f.hq.Rows.Renew(f.t.Context())) }, "restored or reverted"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newMoveFixture(t)
			c.meanwhile(f)
			f.restart()

			err := f.attempt()
			if c.want == "" && err != nil || c.want != "" && (!isPermanent(err) || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestCanceledMoveIsNotResumed(t *testing.T) {
	f := newMoveFixture(t)
	f.must(f.mover.stop(t.Context(), f.anna.Address))
	f.restart()
	if len(f.mover.jobs)+len(f.mover.begin) != 0 {
		t.Errorf("resumed %v", f.mover.jobs)
	}
}

func TestInterruptedSwitchCannotBeCanceled(t *testing.T) {
	f := newMoveFixture(t)
	f.must(f.mover.note(t.Context(), f.anna.Mailbox, &departure{To: f.brno.ID, Version: f.anna.HomeVersion}))
	f.restart()

	err := f.mover.stop(t.Context(), f.anna.Address)
	if state := f.mover.jobs[f.anna.Mailbox].is.State; err == nil || state != apitypes.MoveSwitching {
		t.Errorf("the move is %q, and canceling returned %v", state, err)
	}
}
