package migration

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/migration/oldservertest"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

var singleRunWithMaster = apitypes.ImportRequest{User: boris, From: oldURL, MasterAccount: oldservertest.Master,
	Password: oldservertest.MasterPassword}

// wantBranchWithoutSecret checks all that hq has sent to the branch for the master password, also in each alignment of base64.
func (c *company) wantBranchWithoutSecret() {
	c.t.Helper()
	forms := []string{oldservertest.MasterPassword}
	for skip := range 3 {
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(oldservertest.MasterPassword[skip:skip+12])))
	}
	c.locked(func() {
		if slices.ContainsFunc(forms, func(form string) bool { return strings.Contains(c.toBranch.String(), form) }) {
			c.t.Errorf("the branch has received the master password:\n%s", &c.toBranch)
		}
		if slices.ContainsFunc(c.dialed, func(d string) bool { return strings.HasPrefix(d, "branch ") }) {
			c.t.Errorf("the branch has connected to the old server: %q", c.dialed)
		}
	})
}

func TestMasterPasswordNeverReachesABranchOnlyOffice(t *testing.T) {
	for name, start := range map[string]func(*company){
		"nightly":    (*company).startNightly,
		"single run": func(c *company) { call(c, api.ChangeOldServer, withMaster); call(c, api.Import, singleRunWithMaster) },
	} {
		t.Run(name, func(t *testing.T) {
			inCompany(t, func(t *testing.T, c *company) {
				c.old.AddEvent(boris, "Planning")
				start(c)
				if s := c.status(boris); s.Error != "" || s.Messages != 3 || s.Events != 1 {
					t.Errorf("%+v", s)
				}
				if sent := c.toBranch.String(); !strings.Contains(sent, "Subject: first") || !strings.Contains(sent, "/home/work/") {
					t.Errorf("the test has not recorded the relay: %s", sent)
				}
				c.wantBranchWithoutSecret()
				if r := c.hq.importer.relay; len(r.grants)+len(r.sessions) > 0 {
					t.Errorf("hq keeps %d grants and %d sessions", len(r.grants), len(r.sessions))
				}
			})
		})
	}
}

func TestCandidateRelaysOnlyStartedImportsOfTheCallersUsers(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		const carl = "carl@company.test"
		c.startNightly()
		c.addUser(carl, branchID)
		request := func(user, login, grant string) relayRequest {
			return relayRequest{Kind: relayMail, User: c.user(user).ID.String(), From: oldURL, Login: login, Grant: grant}
		}
		grant, err := c.hq.importer.relay.addGrant(c.user(boris).ID, apitypes.ImportRequest{From: oldURL, Login: boris})
		c.must(err)
		otherServer := request(boris, boris, "")
		otherServer.From = "imaps://other.example"
		wait(time.Second)
		before := len(c.old.SignIns())
		for name, q := range map[string]relayRequest{
			"user of another office": request(anna, anna, ""),
			"import not started":     request(carl, carl, ""),
			"another user's name":    request(boris, anna, ""),
			"another server":         otherServer,
			"unknown grant":          request(boris, boris, "unknown"),
			"another user's grant":   request(carl, boris, grant),
			"another name for grant": request(boris, anna, grant),
			"no user":                {Kind: relayMail},
		} {
			if stream, err := c.branch.importer.runner.askCandidate(t.Context(), hqID, q); err == nil {
				stream.Close()
				t.Errorf("%s: accepted", name)
			}
		}
		if got := c.old.SignIns()[before:]; len(got) > 0 {
			t.Errorf("hq has signed in: %+v", got)
		}

		stream, err := c.branch.importer.runner.askCandidate(t.Context(), hqID, request(boris, boris, ""))
		c.must(err)
		defer stream.Close()
		call(c, api.StopImports, apitypes.StopImportsRequest{Users: []string{boris}})
		stream.SetDeadline(time.Now().Add(time.Second))
		if _, err := io.ReadAll(stream); err != nil {
			t.Errorf("the session outlives the import: %v", err)
		}
		if wait(grantLifetime); len(c.hq.importer.relay.grants) > 0 {
			t.Error("an unused grant is kept")
		}
	})
}

func TestSingleRunIsInterruptedWhenItsCandidateRestarts(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.old.Throttle(boris, 10*time.Minute)
		call(c, api.Import, singleRunWithMaster)
		before := c.hq.importer.relay
		c.hq.stop()
		c.hq.boot()
		for _, s := range before.sessions {
			s.cancel()
		}
		wait(time.Hour)
		if s := c.status(boris); s.Running || s.Reason != apitypes.ImportInterrupted {
			t.Errorf("%+v", s)
		}
	})
}

func TestBranchOnlyOfficeCannotChangeWhatSelectsTheAccount(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		id := c.user(boris).ID
		for _, change := range []*domain.UpdateUser{{User: id, Address: new("boss@company.test")},
			{User: id, Attributes: map[string]string{loginAttribute.Name: oldURL + " " + anna}}} {
			_, err := c.State.Prepare((&domain.Command{ID: mesh.ID{9}, Body: change}).Encode(), branchID, time.Now())
			if refusal, ok := errors.AsType[*domain.Refusal](err); !ok || refusal.Result.Code != domain.Forbidden {
				t.Errorf("the branch proposes %+v: %v", change, err)
			}
		}
	})
}

func TestGrantEndsWithoutItsHomesHelp(t *testing.T) {
	for name, end := range map[string]func(*company){
		"stop":    func(c *company) { call(c, api.StopImports, apitypes.StopImportsRequest{Users: []string{boris}}) },
		"cutover": func(c *company) { call(c, api.StartCutover, apitypes.CutoverRequest{}) },
		"removal": func(c *company) { call(c, api.ChangeOldServer, apitypes.OldServerChange{}) },
	} {
		inCompany(t, func(t *testing.T, c *company) {
			c.startNightly()
			request, id := singleRunWithMaster, c.user(boris).ID
			request.Login = boris
			grant, err := c.hq.importer.relay.addGrant(id, request)
			c.must(err)
			stream, err := c.branch.importer.runner.askCandidate(t.Context(), hqID,
				relayRequest{Kind: relayMail, User: id.String(), From: oldURL, Login: boris, Grant: grant})
			c.must(err)
			defer stream.Close()
			end(c)
			stream.SetDeadline(time.Now().Add(time.Minute))
			if _, err := io.ReadAll(stream); err != nil || len(c.hq.importer.relay.grants) > 0 {
				t.Errorf("after the %s: %d grants, session: %v", name, len(c.hq.importer.relay.grants), err)
			}
		})
	}
}

func TestRecordFromABranchOnlyOfficeSelectsNoAccount(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.startNightly()
		call(c, api.ChangeImportSchedule, apitypes.ImportScheduleChange{Paused: true})
		u := c.user(boris)
		c.must(c.branch.importer.d.writeRecord(t.Context(), u.Mailbox, record{ImportState: apitypes.ImportState{
			Progress: apitypes.Progress{Running: true}, From: oldURL, MasterAccount: oldservertest.Master, Login: anna}}))
		if one, all := c.status(boris), read(c, api.Imports); one.Login != boris || all.Users[1].Login != boris {
			t.Errorf("administrators are offered the names %s and %s", one.Login, all.Users[1].Login)
		}
		c.propose(&domain.SetHome{User: u.ID, Home: hqID})
		c.hq.stop()
		c.hq.boot()
		c.wantInbox("after a failover and a restart", boris, 3)
	})
}

func TestReportIncludesUsersOfAnotherOffice(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		call(c, api.Import, apitypes.ImportRequest{User: boris, From: oldURL, Password: oldservertest.UserPassword})
		if r := call(c, api.ImportReport, apitypes.ImportRequest{User: boris}); r.State.Messages != 3 {
			t.Errorf("%+v", r)
		}
	})
}

func FuzzRelayRequest(f *testing.F) {
	var seed bytes.Buffer
	writeRelayRequest(&seed, relayRequest{Kind: relayDAV, User: "00", Grant: "g", From: oldURL, Login: anna})
	f.Add(seed.Bytes())
	f.Add([]byte("\xff\xff{}"))
	f.Fuzz(func(t *testing.T, input []byte) {
		q, err := readRelayRequest(bytes.NewReader(input))
		var encoded bytes.Buffer
		if err != nil || writeRelayRequest(&encoded, q) != nil {
			return
		}
		if again, err := readRelayRequest(&encoded); err != nil || again != q {
			t.Errorf("%+v became %+v, %v", q, again, err)
		}
	})
}
