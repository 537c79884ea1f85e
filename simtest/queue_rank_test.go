package simtest

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestDomainAdministratorLeavesHigherMailInTheQueue(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const sender, boss, ida = "zora@example.net", "praha@" + Domain, "ida@" + Domain
		admin := w.Office("hq").API()
		succeeds(t, api.CreateUser.Do(Ctx(), admin, apitypes.UserChange{Address: ida, Home: new("praha")}))
		for _, a := range []apitypes.AdministratorChange{{Name: "chief", User: new(boss)}, {Name: "karel", Role: apitypes.DomainAdmin}} {
			a.Password = testPassword
			succeeds(t, api.CreateAdministrator.Do(Ctx(), admin, a))
		}
		succeeds(t, api.ChangeFilter.Do(Ctx(), admin, apitypes.FilterChange{Settings: map[string]string{"encrypted-archives": "quarantine"}}))
		w.Until("all offices have the changes", time.Minute, w.Equal)
		w.Stop("praha")
		// Another office finds the role by the caller's name, even if that also names a token.
		karel := apitypes.WithActor(context.Background(), apitypes.Actor{Name: "karel", Role: apitypes.DomainAdmin}.WithToken("cleanup"))

		for _, office := range two {
			client, err := w.smtp(office, 25, "", "")
			succeeds(t, err)
			for _, to := range []string{boss, ida} {
				for _, text := range []string{"From: <" + sender + ">\r\nSubject: plain\r\n\r\nHello\r\n", withEncryptedArchive(sender, to, "rar")} {
					if codes, err := client.send(sender, []string{to}, text); err != nil || codes[0] != 250 {
						t.Fatal(codes, err)
					}
				}
			}
			client.close()
			all := apitypes.QueueSelector{Office: office, All: true}
			var ids map[string]string // by recipient and state
			list := func() (got []string) {
				found, err := api.FindQueued.Call(Ctx(), admin, all)
				succeeds(t, err)
				ids = map[string]string{}
				kept, err := api.SearchQuarantine.Call(Ctx(), admin, apitypes.QuarantineSearch{Office: office})
				succeeds(t, err)
				for _, m := range kept.Entries {
					found.Entries = append(found.Entries, apitypes.QueueEntry{ID: m.ID, From: m.From,
						Recipients: []apitypes.QueueRecipient{{Address: m.Recipients[0], State: "quarantined"}}})
				}
				for _, e := range found.Entries {
					if r := e.Recipients[0]; e.From == sender {
						name := strings.TrimSuffix(r.Address, "@"+Domain) + " " + r.State
						got, ids[name] = append(got, name), e.ID
					}
				}
				return slices.Sorted(slices.Values(got))
			}
			expect := func(want ...string) {
				t.Helper()
				w.Until(office+" has "+strings.Join(want, ", "), time.Minute, func() bool { return slices.Equal(list(), want) })
			}
			expect("ida quarantined", "ida waiting", "praha quarantined", "praha waiting")

			for _, c := range []struct {
				op    api.Op[apitypes.QueueSelector, int]
				state string
			}{{api.QueueHold, "waiting"}, {api.QueueDelete, "waiting"}, {api.DeleteQuarantined, "quarantined"}} {
				err := c.op.Do(karel, admin, apitypes.QueueSelector{Office: office, ID: ids["praha "+c.state]})
				if err == nil || !strings.Contains(err.Error(), "role for the whole company") {
					t.Errorf("%s of a %s message at %s: %v", c.op, c.state, office, err)
				}
			}
			result, err := api.DeleteSelection.Call(karel, admin, apitypes.QuarantineSelection{Messages: []apitypes.QuarantineRef{
				{Office: office, ID: ids["praha quarantined"]}, {Office: office, ID: ids["ida quarantined"]}}})
			if succeeds(t, err); len(result.Failed) != 1 || !strings.Contains(result.Failed[0].Reason, "role for the whole company") {
				t.Errorf("selection at %s: %+v", office, result)
			}
			succeeds(t, api.QueueHold.Do(karel, admin, apitypes.QueueSelector{Office: office, Destination: "praha"}))
			expect("ida held", "praha quarantined", "praha waiting")

			question, err := api.QueueDelete.FetchConfirmation(karel, admin, all)
			if succeeds(t, err); len(question.Lines) != 1 {
				t.Errorf("the confirmation does not mention skipped messages: %+v", question)
			}
			succeeds(t, api.QueueDelete.Do(karel, admin, all))
			expect("praha quarantined", "praha waiting")
			succeeds(t, api.QueueRetry.Do(karel, admin, apitypes.QueueSelector{Office: office, ID: ids["praha waiting"]}))
			succeeds(t, api.QueueDelete.Do(Ctx(), admin, all))
			expect("praha quarantined")
		}
	})
}
