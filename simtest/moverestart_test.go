package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// beginSlowMoves starts moving three users from plzen to hq. Two are copied for about a minute, and the third is queued.
func beginSlowMoves(t *testing.T, w *World) {
	hq := w.Office("hq").API()
	for _, name := range []string{"anna", "boris"} {
		succeeds(t, api.CreateUser.Do(Ctx(), hq, apitypes.UserChange{Address: name + "@" + Domain, Home: new("plzen")}))
	}
	w.Until("plzen knows the users", time.Minute, w.Equal)
	names := []string{"plzen", "anna", "boris"}
	for _, name := range names {
		w.storeAttachments(t, "plzen", name, "old", 2)
	}
	w.Until("the mail has arrived", time.Minute, func() bool { return w.got("plzen", "old", 2) })

	w.SetLine("hq", "plzen", Quality{Latency: 20 * time.Millisecond, Bandwidth: 128e3})
	for _, name := range names {
		succeeds(t, api.MoveMailbox.Do(Ctx(), hq, apitypes.MoveRequest{User: name + "@" + Domain, To: "hq"}))
	}
}

// awaitMoves waits until plzen lists three finished moves, and returns them by user name.
func awaitMoves(t *testing.T, w *World) map[string]apitypes.Move {
	byName := map[string]apitypes.Move{}
	w.Until("the moves have ended", 10*time.Minute, func() bool {
		moves, _ := api.OfficeMoves.Call(Ctx(), w.Office("plzen").API())
		for _, m := range moves {
			byName[strings.TrimSuffix(m.User, "@"+Domain)] = m
		}
		return len(moves) == 3 && !slices.ContainsFunc(moves, func(m apitypes.Move) bool { return !m.IsFinished() })
	})
	return byName
}

func TestAcceptedMovesSurviveARestart(t *testing.T) {
	for name, interrupt := range map[string]func(*World, ...string){"power failure": (*World).Kill, "stop": (*World).Stop} {
		t.Run(name, func(t *testing.T) {
			runMesh(t, two, func(t *testing.T, w *World) {
				beginSlowMoves(t, w)
				interrupt(w, "plzen")
				succeeds(t, api.DeleteUser.Do(Ctx(), w.Office("hq").API(), "anna@"+Domain))
				w.Start("plzen")

				moves := awaitMoves(t, w)
				for _, user := range []string{"plzen", "boris"} {
					if moves[user].State != apitypes.MoveDone || w.homeOf(t, user) != "hq" {
						t.Errorf("%s is at %s: %+v", user, w.homeOf(t, user), moves[user])
					}
				}
				if m := moves["anna"]; m.State != apitypes.MoveFailed || !strings.Contains(m.Error, "no longer hosted") {
					t.Errorf("the move of the deleted user is %+v", m)
				}
				w.Until("the mail is there", 5*time.Minute, func() bool { return w.got("plzen", "old", 2) })
			})
		})
	}
}

func TestRevertDoesNotReviveCanceledMoves(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		beginSlowMoves(t, w)
		plzen.Stop()
		old := plzen.image(t)
		w.Cut("hq").From("plzen")
		plzen.Start()
		for _, name := range []string{"plzen", "anna", "boris"} {
			w.Until("the move is canceled", time.Minute, func() bool { return api.CancelMove.Do(Ctx(), plzen.API(), name+"@"+Domain) == nil })
		}
		w.HealAll()
		w.SetLine("hq", "plzen", Quality{Latency: 20 * time.Millisecond, Bandwidth: 10e6})
		time.Sleep(2 * time.Minute) // hq sees the later history

		plzen.Kill()
		plzen.restore(t, old)
		plzen.Start()
		for user, m := range awaitMoves(t, w) {
			if m.State != apitypes.MoveFailed || !strings.Contains(m.Error, "reverted") || w.homeOf(t, user) != "plzen" {
				t.Errorf("%s is at %s: %+v", user, w.homeOf(t, user), m)
			}
		}
	})
}
