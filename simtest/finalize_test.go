package simtest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/log/simfs"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const finalizeAdvice = "posthouse update finalize"

func (o *Office) state() *domain.Machine { return o.process().node.Company().State() }

func (o *Office) finalize(t *testing.T) {
	t.Helper()
	succeeds(t, api.FinalizeUpdate.Do(Ctx(), o.API(), api.None{}))
}

// addValues adds values to the settings until they have the given number.
func (o *Office) addValues(total int) error {
	values := map[string]string{}
	for i := o.state().ValueCount(); i < total; i++ {
		values[fmt.Sprint(testKeyPrefix, i)] = "x"
	}
	_, err := o.process().node.Company().Propose(Ctx(), &domain.SetSettings{Values: values})
	return err
}

func (w *World) awaitJoinRequests(count int) {
	w.tb.Helper()
	w.Until("the join requests are listed", time.Minute, func() bool {
		requests, _ := api.PendingNodes.Call(Ctx(), w.Office("hq").API())
		return len(requests) == count
	})
}

func TestFinalizingMakesRoomAndIsAudited(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		succeeds(t, hq.addValues(domain.MaxOrdinaryValues))
		catchAll := apitypes.DomainChange{Name: Domain, CatchAll: new("hq@" + Domain)}
		if err := api.ChangeDomain.Do(Ctx(), hq.API(), catchAll); !strings.Contains(fmt.Sprint(err), finalizeAdvice) {
			t.Errorf("the refusal: %v", err)
		}
		if next := hq.says(alerts.SettingsNearlyFull).NextStep; !strings.Contains(next, finalizeAdvice) {
			t.Errorf("the alert advises %q", next)
		}

		w.Office("plzen").finalize(t)
		hq.finalize(t)
		succeeds(t, api.ChangeDomain.Do(Ctx(), hq.API(), catchAll))
		if hq.has(alerts.SettingsNearlyFull) {
			t.Error("the alert remains")
		}
		w.Until("the audit log has one entry", time.Minute, func() bool {
			list, err := api.SearchAudit.Call(Ctx(), hq.API(), apitypes.AuditSearch{Words: "finalized"})
			return err == nil && len(list.Entries) == 1 && list.Entries[0].Text == "Finalized the update" && list.Entries[0].By != ""
		})

		succeeds(t, hq.addValues(domain.FinalLimits().OrdinaryValues))
		refusal := fmt.Sprint(hq.addValues(domain.FinalLimits().OrdinaryValues + 1))
		alert := hq.says(alerts.SettingsNearlyFull)
		for _, text := range []string{refusal, alert.Text + alert.NextStep} {
			if !strings.Contains(text, "3584") || strings.Contains(text, finalizeAdvice) {
				t.Errorf("at the finalized limit: %s", text)
			}
		}
		w.Kill(two...)
		w.Start(two...)
		w.works("after a restart")
	})
}

func TestJoinRequestsFromBeforeAndAfterFinalizingAreApproved(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen", "praha", "brno"}, 1, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		request := apitypes.JoinRequest{Target: w.joinAddress("hq")}
		approve := func(name string) error { return api.ApproveJoin.Do(Ctx(), hq.API(), apitypes.JoinApproval{ID: name}) }
		w.join(t, "plzen", request)
		w.join(t, "praha", request)
		w.awaitJoinRequests(2)
		w.Kill("praha")
		hq.finalize(t)

		began := time.Now()
		succeeds(t, approve("plzen"))
		t.Logf("the approval of an earlier request took %v", time.Since(began))
		if e, ok := errors.AsType[*apitypes.Error](approve("praha")); !ok || e.Code != "pending.version" || !strings.HasPrefix(e.Text, "praha ") {
			t.Errorf("the approval of a machine whose version is unknown: %v", e)
		}
		w.Start("praha")
		succeeds(t, approve("praha"))

		w.join(t, "brno", request)
		w.awaitJoinRequests(1)
		succeeds(t, api.ApproveJoin.Do(Ctx(), hq.API(), apitypes.JoinApproval{ID: "brno", Candidate: true}))
		w.Until("all offices serve", time.Minute, w.isHealthy)
		for _, o := range w.Offices[1:] {
			w.userAt(t, o.Name)
		}
		w.works("after the joins")
		for _, o := range w.Offices {
			if !o.state().IsFinalized() || o.has(alerts.OfficeTooOld) {
				t.Errorf("%s is not finalized, or reports: %s", o.Name, o.condition(alerts.OfficeTooOld))
			}
		}
	})
}

func TestPromotionAfterFinalizing(t *testing.T) {
	for name, hasMissedIt := range map[string]bool{"of a finalized office": false, "of an office that missed it": true} {
		t.Run(name, func(t *testing.T) {
			runMesh(t, two, func(t *testing.T, w *World) {
				hq := w.Office("hq")
				plzen := w.Office("plzen")
				if hasMissedIt {
					w.Cut("hq").From("plzen")
				}
				hq.finalize(t)
				succeeds(t, hq.addValues(1000), w.addUser("hq", "eva", "hq"))
				if !hasMissedIt {
					w.Until("plzen has the changes", time.Minute, w.Equal)
					w.Cut("hq").From("plzen")
				}
				w.Until("plzen has no master", time.Minute, func() bool { return plzen.Status().Master == "" })
				w.promote(t, "plzen")
				w.HealAll()
				w.Until("hq follows plzen", time.Minute, func() bool { return w.Equal() && hq.Status().Generation == 2 && w.has("plzen", "eva") })

				discarded, err := api.DiscardedChanges.Call(Ctx(), hq.API())
				succeeds(t, err)
				isListed := strings.Contains(fmt.Sprint(discarded), "finalized the update")
				if hq.state().IsFinalized() == hasMissedIt || isListed != hasMissedIt {
					t.Errorf("finalized: %v; discarded: %v", hq.state().IsFinalized(), discarded)
				}
				hq.finalize(t)
				succeeds(t, hq.addValues(1001))
				w.works("after the promotion")
			})
		})
	}
}

func TestMergeKeepsTheAcceptingCompanysLimits(t *testing.T) {
	for _, finalized := range two {
		t.Run(finalized+" is finalized", func(t *testing.T) {
			withTwoCompanies(t, func(c *twoCompanies) {
				eva := c.addUser("eva")
				c.w.Office(finalized).finalize(t)
				c.must(c.w.Office(finalized).addValues(1000))
				c.must(api.BringUsers.Do(Ctx(), c.plzen.API(), c.request))
				c.approve(2)
				c.w.Until("plzen has joined", 5*time.Minute, func() bool {
					s := c.plzen.Status()
					return s.Code != "" && s.JoiningCompany == "" && len(s.Members) == 2 && s.State == serving
				})
				if got, want := c.plzen.state().IsFinalized(), finalized == "hq"; got != want || c.hq.state().IsFinalized() != want {
					t.Errorf("finalized: %v, want %v", got, want)
				}
				c.must(c.w.Submit("hq", "somebody@"+outsideDomain, eva, "welcome"))
				time.Sleep(30 * time.Second)
				if _, subjects := c.inbox(c.plzen, eva, testPassword); !strings.Contains(fmt.Sprint(subjects), "welcome") {
					t.Errorf("Eva has %v", subjects)
				}
			})
		})
	}
}

func TestBackupsFromBeforeAndAfterFinalizingAreRestored(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s := newBackupStory(t, w)
		hq := w.Office("hq")
		plzen := w.Office("plzen")
		w.mail("hq", "plzen", "old", 3)
		s.wantMessages("plzen", "plzen", 3)
		before := s.backUp()
		hq.finalize(t)
		succeeds(t, hq.addValues(1000))
		w.Until("plzen has the changes", time.Minute, w.Equal)
		after := s.backUp()

		s.restoreMachine(plzen, before)
		w.Until("the restored office is finalized", 5*time.Minute, func() bool { return w.Equal() && plzen.state().IsFinalized() })
		s.wantMessages("plzen", "plzen", 3)

		// If the whole company is lost, the backup decides.
		plzen.PowerCut(simfs.LoseAll, DropView)
		restoreCompany := func(files map[string][]byte, wantFinalized bool) {
			t.Helper()
			s.restoreMachine(hq, files)
			s.must(w.requestPromotion("hq", apitypes.PromoteRequest{Confirm: true, DiscardsNewer: true}))
			hasManyValues := hq.state().ValueCount() >= 1000
			if hq.state().IsFinalized() != wantFinalized || hasManyValues != wantFinalized {
				t.Errorf("restored with %d values; finalized: %v", hq.state().ValueCount(), hq.state().IsFinalized())
			}
		}
		restoreCompany(after, true)
		restoreCompany(before, false)
		s.restoreMachine(plzen, after)
		w.Until("plzen follows hq", 5*time.Minute, w.Equal)
		hq.finalize(t)
		succeeds(t, hq.addValues(1000))
		s.wantMessages("plzen", "plzen", 3)
	})
}

// Of the 50 offices, only hq and plzen run. The others are admitted directly; everything else uses the operations.
func TestLargeFinalizedCompanyWorksAndAnOfficeJoins(t *testing.T) {
	runPartlyJoined(t, three, 2, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		at := hq.API()
		hq.finalize(t)
		offices := slices.Clone(two)
		for i := len(offices); i < 50; i++ {
			name := fmt.Sprint("office", i)
			seal := hq.state().Members()[0].Seal
			_, err := hq.process().node.Company().Propose(Ctx(),
				&domain.AdmitNode{ID: mesh.NodeID(i), Name: name, Key: mesh.KeyHash{byte(i)}, Seal: seal, Level: domain.Level})
			succeeds(t, err)
			offices = append(offices, name)
		}
		for _, name := range offices {
			succeeds(t, api.ChangeNode.Do(Ctx(), at, apitypes.NodeChange{Name: name, DisplayName: new("Branch " + name)}))
		}
		for i := 1; i < 100; i++ {
			succeeds(t, api.CreateAdministrator.Do(Ctx(), at, apitypes.AdministratorChange{Name: fmt.Sprint("admin", i), Password: testPassword,
				Role: apitypes.OfficeAdmin, Office: offices[i%50]}))
		}
		for i := range 300 {
			name := Domain
			if i > 0 {
				name = fmt.Sprintf("d%d.test", i)
				succeeds(t, api.CreateDomain.Do(Ctx(), at, apitypes.DomainChange{Name: name}))
			}
			change := apitypes.DomainChange{Name: name, CatchAll: new("plzen@" + Domain), OutgoingLimit: new(int64(1 << 20))}
			succeeds(t, api.ChangeDomain.Do(Ctx(), at, change))
		}

		succeeds(t, w.Join("praha", "hq", time.Minute))
		w.Until("all offices have the same state", time.Minute, w.Equal)
		state := w.Office("praha").state()
		counts := []int{len(state.Members()), len(state.Admins()), len(state.LocalDomains())}
		t.Logf("offices, administrators and domains: %d; values: %d", counts, state.ValueCount())
		if !slices.Equal(counts, []int{51, 100, 300}) || state.ValueCount() < 749 || hq.has(alerts.SettingsNearlyFull) {
			t.Error("the company is incomplete, or its settings are nearly full")
		}
		succeeds(t, w.Submit("praha", "somebody@"+outsideDomain, "anyone@d299.test", "catch-all 0"))
		w.mail("plzen", "praha", "welcome", 1)
		w.Until("the mail has arrived", time.Minute, func() bool { return w.got("plzen", "catch-all", 1) && w.got("praha", "welcome", 1) })

		session, err := w.smtp("praha", 587, "praha@"+Domain, testPassword)
		succeeds(t, err)
		defer session.close()
		to := "customer@" + outsideDomain
		large := text("praha@"+Domain, to, "large") + strings.Repeat("One of many lines.\r\n", 100_000)
		if answers, err := session.send("praha@"+Domain, []string{to}, large); err != nil || answers[0] != 552 {
			t.Errorf("a message above the size limit got %v, %v", answers, err)
		}

		// The record of a theft lists all administrators in one value.
		w.Kill("praha")
		succeeds(t, api.ReportStolen.Do(Ctx(), at, "praha"))
	})
}
