package simtest

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/cryptdir/cryptdirtest"
)

// supportEncryption restarts a fresh office on a file system that can encrypt.
func supportEncryption(w *World, o *Office) {
	o.Stop()
	o.kernel = cryptdirtest.New()
	o.Start()
	w.Until(o.Name+" has started", time.Minute, func() bool { return o.Status().Code != "" })
}

func TestAnAnnouncedOfficeEncryptsItselfAndSurvivesARebootWhileItWaits(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen"}, 1, func(t *testing.T, w *World) {
		hq, plzen := w.Office("hq"), w.Office("plzen")
		if _, err := api.ChangeReplicas.Call(Ctx(), hq.API(), apitypes.ReplicasChange{On: true}); err != nil {
			t.Fatal(err)
		}
		announcement := apitypes.Announcement{Name: "plzen", From: plzen.Addr.String()}
		request := apitypes.ExpectRequest{Offices: []apitypes.Announcement{announcement}, Encrypt: true}
		if _, err := api.ExpectOffices.Call(Ctx(), hq.API(), request); err != nil {
			t.Fatal(err)
		}

		w.join(t, "plzen", apitypes.JoinRequest{Target: w.joinAddress("hq")})
		w.Until("both offices report the file system", time.Minute, func() bool {
			return plzen.condition(join.CodeCannotEncrypt) != "" && hq.condition(alerts.CannotEncrypt) != ""
		})

		awaitCode := func() (code string) {
			w.Until("plzen shows a code", time.Minute, func() bool {
				if answer := plzen.Status().JoinAnswer; answer != nil {
					code = answer.Code
				}
				return code != ""
			})
			return code
		}
		supportEncryption(w, plzen)
		discarded := awaitCode()
		plzen.Stop()
		plzen.kernel.Unmount()
		plzen.Start()
		code := awaitCode()

		if err := api.VerifyOffice.Do(Ctx(), hq.API(), apitypes.OfficeVerification{Name: "plzen", Code: discarded}); err == nil {
			t.Fatal("the key of the discarded directory was admitted")
		}
		if err := api.VerifyOffice.Do(Ctx(), hq.API(), apitypes.OfficeVerification{Name: "plzen", Code: code}); err != nil {
			t.Fatal(err)
		}
		w.Until("plzen serves encrypted", time.Minute, func() bool { return plzen.Status().State == serving && hq.sees("plzen").IsEncrypted })

		_, err := api.ChangeReplicas.Call(Ctx(), hq.API(), apitypes.ReplicasChange{})
		if err == nil || !strings.Contains(err.Error(), "encrypted") {
			t.Errorf("turning replicas off: %v", err)
		}
		q, err := api.ChangeNode.FetchConfirmation(Ctx(), hq.API(), apitypes.NodeChange{Name: "plzen", Candidate: new(true)})
		if err != nil || !strings.Contains(q.Text, "whole key") {
			t.Errorf("the confirmation of the new role: %+v, %v", q, err)
		}
	})
}

func TestACandidateCannotJoinEncrypted(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen"}, 1, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		supportEncryption(w, plzen)
		token, err := api.CreateToken.Call(Ctx(), w.Office("hq").API(), apitypes.TokenRequest{Candidate: true})
		if err != nil {
			t.Fatal(err)
		}

		w.join(t, "plzen", apitypes.JoinRequest{Target: token.Secret, At: w.joinAddress("hq"), Encrypt: new(true)})
		w.Until("plzen says why", time.Minute, func() bool {
			return strings.Contains(plzen.condition(join.CodeEncryptionRefused), "cannot be encrypted")
		})
		if _, err := plzen.kernel.IsLocked(plzen.cfg.WithEncryption().DataDir); err == nil {
			t.Error("the refused office has created an encrypted directory")
		}
	})
}
