package simtest

import (
	"testing"
	"time"
)

// Two offices that are cut off from each other each fail over the other. The promoted one wins.
func TestFailoverOnTheAbandonedSideLosesNoMail(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		w.Append("plzen")
		w.TurnOnReplicas()
		w.Cut("hq").From("plzen")
		for _, office := range []string{"hq", "plzen"} {
			w.Until(office+" is failed over", 2*time.Minute, func() bool { time.Sleep(time.Second); return w.FailOver(office) == nil })
		}
		if w.Home("plzen") != hq {
			t.Fatal("plzen's user has not arrived at hq")
		}
		w.Delete("plzen", 1) // plzen keeps the message
		w.Append("plzen")    // at both offices
		w.ledger.Look(plzen)
		w.HealAll()
		if err := w.MoveBack("plzen", 2*time.Minute); err != nil {
			t.Fatal(err)
		}
		time.Sleep(returnLimit)
		w.ledger.Check()
	})
}
