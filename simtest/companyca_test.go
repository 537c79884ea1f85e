package simtest

import (
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
)

func TestCompanyCAIsRenewedOnlyWhenTheOfficesAgreeOnTheDate(t *testing.T) {
	runScenario(t, 2, func(w *World) {
		hq := w.Office("hq")
		first := w.authority(t, "hq")

		hq.Clock(11 * year)
		time.Sleep(2 * time.Minute)
		if !first.Equal(w.authority(t, "hq")) {
			t.Error("the CA was renewed by one clock")
		}

		w.Office("plzen").Clock(11 * year)
		w.Until("both offices serve valid chains", 3*time.Minute, func() bool {
			all, err := api.Certificates.Call(Ctx(), hq.API())
			return err == nil && len(all.Offices) == 2 && all.Offices[0].Expires.After(hq.now()) && all.Offices[1].Expires.After(hq.now())
		})
	})
}

func TestAdministratorRenewsTheCAOfASingleOffice(t *testing.T) {
	runScenario(t, 1, func(w *World) {
		hq := w.Office("hq")
		hq.Clock(11 * year)
		time.Sleep(2 * time.Minute)
		if !hq.has(alerts.CAExpiring) {
			t.Error("the expired CA has no alert")
		}

		succeeds(t, api.RenewCA.Do(Ctx(), hq.API(), api.None{}))
		w.Stop("hq")
		w.Start("hq")
		w.Until("the renewed CA is offered", time.Minute, func() bool {
			authority, err := api.CACertificate.Call(Ctx(), hq.API())
			return err == nil && authority.Expires.After(hq.now()) && hq.has(alerts.CARenewed) && !hq.has(alerts.CertificateExpiring)
		})
	})
}

func TestRenewedCASurvivesARestore(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		hq := w.Office("hq")
		first := w.authority(t, "hq")
		hq.Clock(11 * year)
		w.Office("plzen").Clock(11 * year)
		succeeds(t, api.RenewCA.Do(Ctx(), hq.API(), api.None{}))
		renewed, err := api.CACertificate.Call(Ctx(), hq.API())
		succeeds(t, err)
		if !renewed.Expires.After(first.NotAfter) {
			t.Fatal("the CA was not renewed")
		}

		s := newBackupStory(t, w)
		files := s.backUp()
		w.Stop("plzen")
		s.restoreMachine(hq, files)
		w.Until("the restored office offers the renewed CA", time.Minute, func() bool {
			restored, err := api.CACertificate.Call(Ctx(), hq.API())
			return err == nil && restored.Expires.Equal(renewed.Expires)
		})
	})
}
