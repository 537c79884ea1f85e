package simtest

import (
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

func (o *Office) state() *domain.Machine { return o.process().node.Company().State() }

// addValues adds values to the settings until they have the given number.
func (o *Office) addValues(total int) error {
	values := map[string]string{}
	for i := o.state().ValueCount(); i < total; i++ {
		values[fmt.Sprint(testKeyPrefix, i)] = "x"
	}
	_, err := o.process().node.Company().Propose(Ctx(), &domain.SetSettings{Values: values})
	return err
}

func TestNewCompanyIsFinalizedQuietly(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		limits := domain.FinalLimits()
		w.Until("both offices have the final limits", time.Minute, func() bool {
			return hq.state().Limits() == limits && w.Office("plzen").state().Limits() == limits
		})
		if list, err := api.SearchAudit.Call(Ctx(), hq.API(), apitypes.AuditSearch{Words: "finalized"}); err != nil || len(list.Entries) > 0 {
			t.Errorf("the audit log has %+v, %v", list.Entries, err)
		}

		stored, _ := hq.state().Finalization()
		for _, office := range []string{"plzen", "hq", "hq"} {
			got, err := api.FinalizeUpdate.Call(Ctx(), w.Office(office).API(), api.None{})
			if err != nil || !got.At.Equal(stored.At.Std()) || got.MaxValues != limits.Values || got.MaxAttributes != limits.Attributes {
				t.Errorf("%s reports %+v, %v", office, got, err)
			}
		}
	})
}

func TestAlertAndRefusalNameTheLimitOnValues(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		limits := domain.FinalLimits()
		succeeds(t, hq.addValues(limits.OrdinaryValues))
		refusal := fmt.Sprint(hq.addValues(limits.OrdinaryValues + 1))
		alert := hq.says(alerts.SettingsNearlyFull)
		for _, text := range []string{refusal, alert.Text + alert.NextStep} {
			if !strings.Contains(text, "3584") || strings.Contains(text, "finalize") {
				t.Errorf("at the limit: %s", text)
			}
		}
		w.Kill(two...)
		w.Start(two...)
		w.works("after a restart")
	})
}

func TestPromotionKeepsTheFinalLimits(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		plzen := w.Office("plzen")
		succeeds(t, hq.addValues(1000))
		w.Until("plzen has the changes", time.Minute, w.Equal)
		w.Cut("hq").From("plzen")
		w.Until("plzen has no master", time.Minute, func() bool { return plzen.Status().Master == "" })
		w.promote(t, "plzen")
		w.HealAll()
		w.Until("hq follows plzen", time.Minute, func() bool { return w.Equal() && hq.Status().Generation == 2 })

		discarded, err := api.DiscardedChanges.Call(Ctx(), hq.API())
		succeeds(t, err)
		if count := hq.state().ValueCount(); count < 1000 || strings.Contains(fmt.Sprint(discarded), "finalized") {
			t.Errorf("%d values; discarded: %v", count, discarded)
		}
		succeeds(t, hq.addValues(1100))
		w.works("after the promotion")
	})
}

func TestCompaniesWithManyValuesMerge(t *testing.T) {
	withTwoCompanies(t, func(c *twoCompanies) {
		eva := c.addUser("eva")
		for _, o := range c.w.Offices {
			c.w.Until(o.Name+" is finalized", time.Minute, o.state().IsFinalized)
			c.must(o.addValues(1000))
		}
		c.must(api.BringUsers.Do(Ctx(), c.plzen.API(), c.request))
		c.approve(2)
		c.w.Until("plzen has joined", 5*time.Minute, func() bool {
			s := c.plzen.Status()
			return s.Code != "" && s.JoiningCompany == "" && len(s.Members) == 2 && s.State == serving
		})
		if !c.plzen.state().IsFinalized() {
			t.Error("plzen is not finalized")
		}
		c.must(c.w.Submit("hq", "somebody@"+outsideDomain, eva, "welcome"))
		time.Sleep(30 * time.Second)
		if _, subjects := c.inbox(c.plzen, eva, testPassword); !strings.Contains(fmt.Sprint(subjects), "welcome") {
			t.Errorf("Eva has %v", subjects)
		}
	})
}

func TestBackupsWithFewAndManyValuesAreRestored(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		s := newBackupStory(t, w)
		hq := w.Office("hq")
		plzen := w.Office("plzen")
		w.mail("hq", "plzen", "old", 3)
		s.wantMessages("plzen", "plzen", 3)
		before := s.backUp()
		succeeds(t, hq.addValues(1000))
		w.Until("plzen has the changes", time.Minute, w.Equal)
		after := s.backUp()

		s.restoreMachine(plzen, before)
		w.Until("the restored office has the values", 5*time.Minute, func() bool { return w.Equal() && plzen.state().ValueCount() >= 1000 })
		s.wantMessages("plzen", "plzen", 3)

		// If the whole company is lost, the backup decides.
		plzen.PowerCut(simfs.LoseAll, DropView)
		restoreCompany := func(files map[string][]byte, wantManyValues bool) {
			t.Helper()
			s.restoreMachine(hq, files)
			s.must(w.requestPromotion("hq", apitypes.PromoteRequest{Confirm: true, DiscardsNewer: true}))
			hasManyValues := hq.state().ValueCount() >= 1000
			if !hq.state().IsFinalized() || hasManyValues != wantManyValues {
				t.Errorf("restored with %d values; finalized: %v", hq.state().ValueCount(), hq.state().IsFinalized())
			}
		}
		restoreCompany(after, true)
		restoreCompany(before, false)
		s.restoreMachine(plzen, after)
		w.Until("plzen follows hq", 5*time.Minute, w.Equal)
		succeeds(t, hq.addValues(1000))
		s.wantMessages("plzen", "plzen", 3)
	})
}

// Of the 50 offices, only hq and plzen run. The others are admitted directly; everything else uses the operations.
func TestLargeFinalizedCompanyWorksAndAnOfficeJoins(t *testing.T) {
	runPartlyJoined(t, three, 2, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		at := hq.API()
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
