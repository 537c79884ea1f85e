package migration

import (
	"crypto/x509"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/migration/oldservertest"
	"posthouse/mailstore/rows"
	"posthouse/mesh/domain"
)

const davURL = "https://" + oldservertest.Host

func (c *company) hasDialed(host string) (found bool) {
	c.locked(func() {
		found = slices.ContainsFunc(c.dialed, func(d string) bool { return strings.Contains(d, " "+host+":") })
	})
	return found
}

func TestCalendarServerIsDiscoveredNamedOrOff(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		change := func(edit func(*apitypes.OldServerChange)) apitypes.OldServerChange {
			r := withMaster
			edit(&r)
			return r
		}
		if r := call(c, api.ChangeOldServer, withMaster); r.DAVURL != davURL || !r.IsSaved || read(c, api.Imports).Server.DAVURL != davURL {
			t.Errorf("discovered: %+v", r)
		}
		r := call(c, api.ChangeOldServer,
			change(func(r *apitypes.OldServerChange) { r.DAVURL, r.DAVFingerprint = davURL, strings.Repeat("0", 64) }))
		if r.IsSaved || r.UntrustedDAVFingerprint != c.old.Fingerprint || read(c, api.Imports).Server.DAVFingerprint != "" {
			t.Errorf("wrong fingerprint: %+v", r)
		}
		err := api.ChangeOldServer.Do(t.Context(), c.hq.client(), change(func(r *apitypes.OldServerChange) { r.DAVURL = "https://typo.example" }))
		wantCode(t, "unreachable URL", err, "oldserver.dav")
		call(c, api.ChangeOldServer, change(func(r *apitypes.OldServerChange) { r.IsDAVOff = true }))
		if s := read(c, api.Imports).Server; s.DAVURL != "" || !s.IsDAVOff || len(c.State.Settings().Secrets) != 1 {
			t.Errorf("off: %+v", s)
		}

		// The certificate that the administrator has pinned for IMAP is trusted for calendars on the same host.
		c.hq.stop()
		c.Env.OldServerRoots = x509.NewCertPool()
		c.hq.boot()
		call(c, api.ChangeOldServer, change(func(r *apitypes.OldServerChange) { r.Fingerprint = c.old.Fingerprint }))
		if s := read(c, api.Imports).Server; s.DAVURL != davURL || s.DAVFingerprint != c.old.Fingerprint {
			t.Errorf("pinned: %+v", s)
		}
	})
}

func TestUsersWithoutACalendarAccountAreNoted(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		const carl = "carl@company.test"
		c.old.RemoveCalendarAccount(anna)
		c.old.RemoveCalendarAccount(boris)
		change := withMaster
		change.DAVURL = davURL
		if r := call(c, api.ChangeOldServer, change); !r.IsSaved || !strings.HasPrefix(r.DAVNote, "None of the tested users") {
			t.Errorf("connection test: %+v", r)
		}
		c.addUser(carl, hqID)
		c.old.AddMessages(carl, "first", 1)
		c.old.AddEvent(carl, "Planning")
		call(c, api.StartImportDryRun, apitypes.StartImportsRequest{})
		call(c, api.StartImports, apitypes.StartImportsRequest{})
		for i, user := range []string{anna, boris} {
			r, dry := call(c, api.ImportReport, apitypes.ImportRequest{User: user}), read(c, api.ImportDryRun).Users[i]
			if r.State.Error != "" || !slices.Contains(r.Notes, noDAVAccountNote(user)) || dry.Error != "" || len(dry.LeftOut) != 1 {
				t.Errorf("%s: %+v, dry run %+v", user, r, dry)
			}
		}
		c.old.RemoveCalendarAccount(carl)
		if call(c, api.RunImportsNow, api.None{}); c.status(carl).Error == "" {
			t.Error("a run is complete although the user's calendars have vanished")
		}
	})
}

func TestStoredPasswordGoesToNoNewCalendarServer(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		first, again := withMaster, apitypes.OldServerChange{OldServer: withMaster.OldServer}
		first.IsDAVOff = true
		call(c, api.ChangeOldServer, first)
		c.srvTarget = "dav.company.test"
		if r := call(c, api.ChangeOldServer, again); r.DAVURL != davURL || c.hasDialed(c.srvTarget) {
			t.Errorf("discovery with the stored password: %+v, dialed %q", r, c.dialed)
		}
		again.DAVURL = "https://other.example"
		wantCode(t, "new URL", api.ChangeOldServer.Do(t.Context(), c.hq.client(), again), "oldserver.password")
		if c.hasDialed("other.example") {
			t.Error("the new URL was contacted")
		}
	})
}

func TestAmbiguousUserNameMustBeSpecified(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		const namesake = "anna@other.test"
		c.old.AddMessages("anna", "private", 1)
		c.propose(&domain.PutDomain{Domain: domain.Domain{ID: [16]byte{7}, Name: "other.test"}})
		c.addUser(namesake, branchID)
		change := withMaster
		change.UsesLocalPart = true
		call(c, api.ChangeOldServer, change)
		if r := call(c, api.StartImports, apitypes.StartImportsRequest{}); r.Users != 1 || len(r.Failed) != 2 {
			t.Errorf("all users: %+v", r)
		}
		call(c, api.StartImports, apitypes.StartImportsRequest{Logins: []apitypes.OldServerLogin{{User: anna, Login: "anna"}}})
		if r := call(c, api.StartImports, apitypes.StartImportsRequest{}); r.Users != 2 || len(r.Failed) != 1 {
			t.Errorf("all users again: %+v", r)
		}
		c.wantInbox("named", anna, 1)
		c.wantInbox("not named", namesake, 0)
	})
}

func TestServerAsAnOlderReleaseStoredIt(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.startNightly()
		if got := c.State.Settings().Values["oldserver"]; got != `{"from":"imaps://old.example","master":"root"}` {
			t.Errorf("stored %s", got)
		}
		c.propose(&domain.SetSettings{Values: map[string]string{"oldserver": `{"from":"imaps://old.example","master":"root","short":true}`}})
		if all := read(c, api.Imports); all.Server.DAVURL != davURL || !all.Users[0].IsNightly {
			t.Errorf("same server: %+v", all)
		}
		c.propose(&domain.SetSettings{Values: map[string]string{"oldserver": `{"from":"imaps://other.example","master":"root"}`}})
		wait(2 * day)
		_, hasCredential := c.State.Settings().Secrets[credentialKey.Name]
		if all := read(c, api.Imports); all.Server.DAVURL != "" || all.Users[0].IsNightly || hasCredential || c.hasDialed("other.example") {
			t.Errorf("another server: %+v", all)
		}
	})
}

func TestApplicationCredentialGoesOnlyToItsProvider(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		const id = "00000000-0000-0000-0000-000000000001"
		r := apitypes.OldServerChange{OldServer: apitypes.OldServer{Provider: apitypes.ProviderMicrosoft}}
		wantCode(t, "no credential", api.ChangeOldServer.Do(t.Context(), c.hq.client(), r), "oldserver.application")
		r.From, r.TenantID, r.ClientID, r.ClientSecret = oldURL, id, id, "a~secret"
		wantCode(t, "another server", api.ChangeOldServer.Do(t.Context(), c.hq.client(), r), "import.source")
		if len(c.dialed) > 0 {
			t.Errorf("dialed %q", c.dialed)
		}
	})
}

func TestTheClientSecretsExpiryRaisesAnAlert(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		server := apitypes.OldServer{From: oldURL, Provider: apitypes.ProviderMicrosoft, SecretExpires: "2000-01-20"}
		c.propose(saveCommand(server, "m1", true))
		var alert alerts.Condition
		c.hq.part.Conditions(time.Now(), func(x alerts.Condition) { alert = x })
		if alert.Name != alerts.ImportSecretExpiring || read(c, api.Imports).Server.SecretExpires != server.SecretExpires {
			t.Errorf("the alert is %+v", alert)
		}

		server.SecretExpires = "soon"
		r := apitypes.OldServerChange{OldServer: server, ClientSecret: "a~secret"}
		r.TenantID = "00000000-0000-0000-0000-000000000001"
		r.ClientID = r.TenantID
		wantCode(t, "no date", api.ChangeOldServer.Do(t.Context(), c.hq.client(), r), "secret.expiry")
	})
}

func TestMigrationFormatsAreRead(t *testing.T) {
	inCompany(t, func(t *testing.T, c *company) {
		c.hq.stop()
		u, at := c.user(anna), time.Date(1999, 12, 31, 23, 0, 0, 0, time.UTC)
		credential, err := c.State.SealSecret("oldserver.credential",
			[]byte(`{"application":{},"master":"root","password":"p","dav_url":"https://dav.example","dav_fingerprint":"ab"}`))
		c.must(err)
		c.propose(&domain.SetSettings{Secrets: map[string]*domain.Sealed{"oldserver.credential": credential}, Values: map[string]string{
			"oldserver":           `{"from":"imaps://old.example","master":"root"}`,
			"oldserver.migration": `{"id":"m1","from":"imaps://old.example","dav_url":"https://dav.example","dav_fingerprint":"ab"}`,
			"oldserver.paused":    "m1",
			"oldserver.cutover":   `{"state":"incomplete","started":"1999-12-31T23:00:00Z","incomplete_users":1,"migration":"m1","office":"x"}`}})
		c.propose(&domain.UpdateUser{User: u.ID, Attributes: map[string]string{"oldserver.import": "m1 on before@company.test"}})
		put := func(space, key, value string) {
			c.must(c.Rows.Update(t.Context(), space, func(tx *rows.Tx) error { tx.Put(space+key, []byte(value)); return nil }))
		}
		put("fetch/"+u.Mailbox.String()+"/", "last", `{"version":1,"from":"imaps://old.example","login":"before@company.test",`+
			`"nightly_run":true,"history":{"migration":"m1","started":"1999-12-31T23:00:00Z","ended":"1999-12-31T23:00:00Z",`+
			`"reason":"away","failures":2,"deletions":5,"cutover":"1999-12-31T23:00:00Z"}}`)
		put(part.SettingsRows(u.Mailbox), "oldserver/report", `{"from":"imaps://old.example","login":"before@company.test",`+
			`"mail":{"at_source":{"messages":3},"imported":{"messages":2},"folders":[{"source":"INBOX"}],"left_out":[{"reason":"too large"}],`+
			`"omitted":1,"notes":["note"]},"dav":{"at_source":{"events":4}}}`)

		d := &c.hq.importer.d
		s := d.settings()
		stored, err := d.readSecrets(s)
		if c.must(err); !s.isPaused || !s.isNightly(c.user(anna)) || s.login(c.user(anna)) != "before@company.test" ||
			s.cutover.IncompleteUsers != 1 || s.cutover.Office != "x" || !stored.credential.opensDAV(s.OldServer) ||
			stored.credential.Password != "p" || stored.credential.Application == nil {
			t.Errorf("settings: %+v, %+v", s, stored)
		}
		rec, err := d.readRecord(u.Mailbox)
		want := history{Migration: "m1", Started: at, Ended: at, Reason: "away", Failures: 2, Deletions: 5, Cutover: at}
		if c.must(err); !rec.IsNightlyRun || rec.History != want {
			t.Errorf("record: %+v", rec)
		}
		report := call(c, api.ImportReport, apitypes.ImportRequest{User: anna})
		if diff := cmp.Diff(apitypes.ImportReport{State: report.State, AtSource: apitypes.ImportCounts{Messages: 3, Events: 4},
			Imported: apitypes.ImportCounts{Messages: 2}, Folders: []apitypes.ImportFolder{{Source: "INBOX"}},
			LeftOut: []apitypes.ImportLeftOut{{Reason: "too large"}}, Omitted: 1, Notes: []string{"note"}}, report); diff != "" {
			t.Error(diff)
		}
	})
}
