package simtest

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/calendars"
)

// homeLoss is a company with replicas in which the user of the office lost fails over to the office survivor.
type homeLoss struct {
	t              *testing.T
	w              *World
	lost, survivor *Office
}

func newHomeLoss(t *testing.T, w *World, lost, survivor string) *homeLoss {
	h := &homeLoss{t: t, w: w, lost: w.Office(lost), survivor: w.Office(survivor)}
	h.must(api.ChangeReplicas.Do(Ctx(), h.survivor.API(), apitypes.ReplicasChange{On: true}))
	h.must(api.PlaceReplicas.Do(Ctx(), h.survivor.API(), apitypes.ReplicaPlacement{Office: lost, At: survivor}))
	return h
}

func (h *homeLoss) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *homeLoss) status(office *Office) apitypes.ReplicaStatus {
	all, _ := api.Replicas.Call(Ctx(), h.survivor.API())
	if i := slices.IndexFunc(all.Offices, func(s apitypes.ReplicaStatus) bool { return s.Office == office.Name }); i >= 0 {
		return all.Offices[i]
	}
	return apitypes.ReplicaStatus{}
}

// replicate waits until the replicas of an office have everything.
func (h *homeLoss) replicate(office *Office) {
	h.t.Helper()
	time.Sleep(10 * time.Second) // the lag is reported in whole seconds
	h.w.Until("the replicas of "+office.Name+" are current", 2*time.Minute, func() bool {
		s := h.status(office)
		return s.State == apitypes.ReplicasReplicating && s.LagSeconds == 0
	})
}

func (h *homeLoss) failOver() {
	h.t.Helper()
	h.w.Until("the failover", 2*time.Minute, func() bool {
		result, err := api.FailOver.Call(Ctx(), h.survivor.API(), apitypes.FailoverRequest{Office: h.lost.Name, Promote: len(h.w.Offices) == 2})
		return err == nil && len(result.Moved) > 0
	})
}

func (h *homeLoss) send(from *Office, subject string) { h.w.mail(from.Name, h.lost.Name, subject, 1) }

// receive sends a message and waits until the user can read it at the sending office.
func (h *homeLoss) receive(from *Office, subject string) {
	h.t.Helper()
	h.send(from, subject)
	h.w.Until(subject+" arrives", time.Minute, func() bool { return slices.Contains(h.subjects(from, "INBOX"), subject) })
}

func (h *homeLoss) subjects(at *Office, folder string) (all []string) {
	for subject, copies := range bySubject(h.t, h.w, at.Name, h.lost.Name, folder) {
		all = append(all, slices.Repeat([]string{strings.TrimSuffix(subject, " 0")}, len(copies))...)
	}
	slices.Sort(all)
	return all
}

// checkInbox ignores the alerts and reports that the postmaster receives.
func (h *homeLoss) checkInbox(at *Office, want ...string) {
	h.t.Helper()
	got := slices.DeleteFunc(h.subjects(at, "INBOX"), func(s string) bool { return s != strings.ToLower(s) && !strings.HasPrefix(s, "Items") })
	if slices.Sort(want); !slices.Equal(got, want) {
		h.t.Errorf("the inbox has %q, want %q", got, want)
	}
}

func (h *homeLoss) expunge(at *Office, subject string) {
	c, err := h.w.LogInAs(at.Name, h.lost.Name, testPassword)
	h.must(err)
	defer c.Close()
	_, err = c.Select("INBOX", nil).Wait()
	h.must(err)
	found, err := c.UIDSearch(&imap.SearchCriteria{Header: []imap.SearchCriteriaHeaderField{{Key: "Subject", Value: subject}}}, nil).Wait()
	h.must(err)
	h.must(c.Store(found.All, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagDeleted}}, nil).Close())
	h.must(c.Expunge().Close())
}

func (h *homeLoss) waitForHandover() {
	h.t.Helper()
	h.w.Until("the handover", 5*time.Minute, func() bool {
		moves, _ := api.Moves.Call(Ctx(), h.survivor.API())
		return slices.ContainsFunc(moves, func(m apitypes.Move) bool {
			return m.User == h.lost.Name+"@"+Domain && m.IsAfterFailover && m.State == apitypes.MoveDone
		})
	})
	time.Sleep(time.Minute) // a duplicate would arrive meanwhile
}

func TestCutOffHomeHandsOverWhatTheReplicaLacked(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq, plzen, praha := h.survivor, h.lost, w.Office("praha")
		plzen.enableWeb()
		h.must(api.ChangeSettings.Do(Ctx(), hq.API(), apitypes.SettingsChange{Postmaster: new("hq@" + Domain)}))
		h.receive(plzen, "before")
		h.receive(plzen, "deleted later")
		h.replicate(plzen)
		w.Cut("plzen").From("hq")
		h.receive(praha, "relayed")
		w.Cut("plzen").FromAll()
		h.receive(plzen, "local")
		plzen.books("meeting", "praha@"+Domain, time.Now().Add(48*time.Hour))
		w.mail("plzen", "praha", "queued", 1)

		session, err := w.LogInAs("plzen", "plzen", testPassword)
		h.must(err)
		defer session.Close()
		_, err = session.Select("INBOX", nil).Wait()
		h.must(err)
		stream := plzen.signIn("plzen").request(plzen, "/webmail/events", nil)
		defer stream.Body.Close()
		ended := make(chan struct{}, 1)
		go func() {
			io.Copy(io.Discard, stream.Body)
			ended <- struct{}{}
		}()

		h.failOver()
		h.receive(hq, "after")
		h.expunge(hq, "deleted later")
		if len(ended) > 0 || session.Noop().Wait() != nil {
			t.Error("the office that is cut off has ended a session")
		}
		w.HealAll()
		h.waitForHandover()
		if len(ended) == 0 || session.Noop().Wait() == nil {
			t.Error("a session at the former home is still open")
		}
		want := []string{"before", "relayed", "local", "after", "Items recovered from plzen"}
		h.checkInbox(plzen, want...)
		if _, err := hq.process().node.Calendars().Object(hq.mailbox("plzen@"+Domain), calendars.DefaultCalendar, "meeting"); err != nil {
			t.Errorf("the event from the former home: %v", err)
		}
		if !w.got("praha", "queued", 1) || praha.event("meeting") == nil {
			t.Error("the former home has not sent its queue or its invitation")
		}
		if reports := bySubject(t, w, "hq", "hq", "INBOX")["Move of plzen@"+Domain+" to hq: done"]; len(reports) != 1 ||
			!strings.Contains(reports[0].text, "failover") {
			t.Errorf("the postmaster's reports are %+v", reports)
		}

		h.must(api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: "plzen@" + Domain, To: "plzen"}))
		w.Until("the user is back", 2*time.Minute, func() bool { return w.homeOf(t, "plzen") == "plzen" })
		h.replicate(plzen)
		h.checkInbox(plzen, want...)
	})
}

func TestFailoverThatOvertakesAMoveLosesNothing(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq, plzen := h.survivor, h.lost
		h.receive(plzen, "before")
		h.replicate(plzen)
		w.Slow(100*time.Millisecond, "plzen").From("hq")
		h.must(api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: "plzen@" + Domain, To: "hq"}))
		for state := apitypes.MoveQueued; state != apitypes.MoveSwitching; time.Sleep(20 * time.Millisecond) {
			moves, err := api.OfficeMoves.Call(Ctx(), plzen.API())
			if h.must(err); moves[0].IsFinished() {
				t.Fatalf("the move ended before the cut: %+v", moves[0])
			}
			state = moves[0].State
		}
		w.Cut("plzen").FromAll()
		time.Sleep(time.Minute) // the last round times out, and the mailbox is writable again
		h.receive(plzen, "local")
		h.failOver()
		w.HealAll()
		h.waitForHandover()
		h.checkInbox(hq, "before", "local", "Items recovered from plzen")
	})
}

// hq has the only vote, so it is its own master when it starts again.
func TestFormerMasterOfTwoOfficesAsksBeforeItServes(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "hq", "plzen")
		hq, plzen := h.lost, h.survivor
		h.receive(hq, "before")
		h.replicate(hq)
		w.Cut("hq").From("plzen")
		h.receive(hq, "local")
		w.Kill("hq")
		w.HealAll()
		h.failOver()
		h.receive(plzen, "after")

		w.Slow(100*time.Millisecond, "hq").From("plzen")
		w.Start("hq")
		w.Until("a sign-in at the former home", time.Minute, func() bool {
			c, err := w.LogInAs("hq", "hq", testPassword)
			if err != nil {
				return false
			}
			defer c.Close()
			_, err = c.Select("INBOX", nil).Wait()
			h.must(err)
			found, err := c.Search(&imap.SearchCriteria{Header: []imap.SearchCriteriaHeaderField{{Key: "Subject", Value: "after 0"}}}, nil).Wait()
			if err != nil || len(found.AllSeqNums()) != 1 {
				t.Errorf("the former home served its old mailbox: %v", err)
			}
			return true
		})
		h.send(hq, "at the return")
		h.waitForHandover()
		h.checkInbox(hq, "before", "local", "after", "at the return", "Items recovered from hq")
		h.replicate(plzen)
	})
}

func TestHomeOnAnOldImageHandsOverOnlyNewMail(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq, plzen := h.survivor, h.lost
		h.receive(plzen, "kept")
		h.receive(plzen, "deleted")
		h.must(w.Image("plzen"))
		w.Until("the mesh is whole", time.Minute, w.isHealthy)
		h.expunge(plzen, "deleted")
		h.receive(plzen, "after the image")
		h.replicate(plzen)
		h.must(w.Restore("plzen"))
		w.Until("the replica has diverged", 5*time.Minute, func() bool { return h.status(plzen).State == apitypes.ReplicasDiverged })
		h.receive(plzen, "after the restore")
		h.failOver()
		h.waitForHandover()
		h.checkInbox(hq, "kept", "after the image", "after the restore", "Items recovered from plzen")
	})
}

// The administrators on both sides of a cut line fail the other office over. One side's failover is then abandoned.
func TestOfficesThatFailedEachOtherOverLoseNothing(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		losses := []*homeLoss{newHomeLoss(t, w, "plzen", "hq"), newHomeLoss(t, w, "hq", "plzen")}
		for _, h := range losses {
			h.receive(h.survivor, "before")
			h.replicate(h.lost)
		}
		w.Cut("hq").From("plzen")
		for _, h := range losses {
			h.failOver()
		}
		for _, h := range losses {
			h.receive(h.lost, "at the original")
			h.receive(h.survivor, "at the replica")
		}
		w.HealAll()
		for _, h := range losses {
			h.waitForHandover()
			h.checkInbox(h.lost, "before", "at the original", "at the replica", "Items recovered from hq")
		}
	})
}
