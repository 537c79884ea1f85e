package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/mailstore/rows"
)

// World.Resume starts a process without connections. A real snapshot has them too, and the peer can time out first.
func TestRevertedOfficeAsksAPeerThatReplacesItsConnection(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		plzen := w.Office("plzen")
		w.works("before the revert")
		time.Sleep(time.Minute)

		w.Cut("plzen").Toward("hq")
		err := plzen.process().node.Rows().Update(Ctx(), "marks/", func(tx *rows.Tx) error {
			tx.Delete("marks/latest")
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		w.Until("hq loses the connection", time.Minute, func() bool { return hq.sees("plzen").Path == "none" })
		if path := plzen.sees("hq").Path; path == "none" {
			t.Fatal("plzen has lost the connection too")
		}
		w.Heal("plzen").From("hq")

		w.Until("plzen learns of its revert", time.Minute, func() bool { return plzen.condition(alerts.RolledBack) != "" })
		w.works("after the revert")
	})
}
