package migration

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/part"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestPeopleReachTheNamedServerAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := newOffice(t)
		var asked []string
		o.dial = func(address string) (net.Conn, error) {
			asked = append(asked, address)
			return nil, net.ErrClosed
		}
		s := o.start()
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- s.runner.run(ctx) }()
		u, _ := o.State.Login("anna@company.test")
		anna := portal.User{ID: u.ID, Mailbox: mesh.MailboxID{1}, Address: u.Address}
		bring := func() (int, string) {
			w, r := httptest.NewRecorder(), httptest.NewRequest("POST", apitypes.MailImportPath+"/copy",
				strings.NewReader("login=anna&password=secret&from=imaps://other.example&host=other.example"))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
			s.startOwnImport(w, r, anna)
			synctest.Wait()
			return w.Code, w.Body.String()
		}
		if code, page := bring(); code != http.StatusUnprocessableEntity || len(asked) > 0 || !strings.Contains(page, "has not specified") {
			t.Errorf("nobody has named a server: %d, asked %q\n%s", code, asked, page)
		}
		value, _ := json.Marshal(apitypes.OldServer{From: "imaps://old.company.test"})
		_, err := o.Host().Company.Propose(ctx, &domain.SetSettings{Values: map[string]string{part.OldServerSetting.Name: string(value)}})
		o.must(err)
		for range maxAttempts {
			if code, page := bring(); code != http.StatusSeeOther {
				t.Errorf("%d\n%s", code, page)
			}
		}
		if code, page := bring(); code != http.StatusUnprocessableEntity || !strings.Contains(page, "Too many attempts") {
			t.Errorf("somebody tries passwords: %d\n%s", code, page)
		}
		if got := strings.Join(asked, " "); got != strings.TrimSpace(strings.Repeat("old.company.test:993 ", maxAttempts)) {
			t.Errorf("asked %s", got)
		}
		w := httptest.NewRecorder()
		s.showPage(w, httptest.NewRequest("GET", apitypes.MailImportPath, nil), anna)
		if page := w.Body.String(); !strings.Contains(page, "The old server is unreachable") || !strings.Contains(page, `value="anna"`) {
			t.Errorf("the server is away:\n%s", page)
		}
		stop()
		o.must(<-ended)
	})
}

func TestUserPageOffersOnlyWhatTheUserCanDo(t *testing.T) {
	templates, err := layout.New(pages, nil)
	if err != nil {
		t.Fatal(err)
	}
	failed := apitypes.Progress{Error: "refused"}
	for _, c := range []struct {
		name       string
		state      apitypes.ImportState
		isProvider bool
		want, not  string
	}{
		{"own import", apitypes.ImportState{}, false, `type="password"`, "every night"},
		{"own import runs", apitypes.ImportState{Progress: apitypes.Progress{Running: true}}, false, "Stop import", `type="password"`},
		{"provider", apitypes.ImportState{}, true, "Only your administrator", `type="password"`},
		{"nightly", apitypes.ImportState{IsNightly: true}, false, "every night", `type="password"`},
		{"nightly is throttled", apitypes.ImportState{IsNightly: true, IsWaiting: true, Progress: apitypes.Progress{Running: true}}, true,
			"is on hold", "Stop import"},
		{"nightly failed", apitypes.ImportState{IsNightly: true, Progress: failed, Reason: apitypes.ImportLoginFailed}, false,
			"was incomplete", "Enter them again"},
		{"deletions", apitypes.ImportState{IsNightly: true, Progress: failed, Reason: apitypes.ImportDeletions}, false,
			"administrator decides", "messages imported"},
	} {
		page := userPage{Host: "old.example", AcceptsPassword: !c.isProvider}
		page.setReport(i18n.ByCode("en"), apitypes.ImportReport{State: c.state, AtSource: apitypes.ImportCounts{Messages: 3},
			Imported: apitypes.ImportCounts{Messages: 2}, LeftOut: []apitypes.ImportLeftOut{{Kind: "message", Reason: "too large"}}})
		w := httptest.NewRecorder()
		if err := templates.Render(w, httptest.NewRequest("GET", "/", nil), http.StatusOK, "mine.html", layout.Page{Body: page}); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{c.want, "2 of 3 imported", "too large", "/me/files"} {
			if html := w.Body.String(); !strings.Contains(html, want) || strings.Contains(html, c.not) {
				t.Errorf("%s: want %q without %q in\n%s", c.name, want, c.not, html)
			}
		}
	}
}
