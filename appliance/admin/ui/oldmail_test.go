package ui

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/browsertest"
)

// fakeMigration is a migration from a server whose IMAP and DAV services have different self-signed certificates.
type fakeMigration struct {
	mu      sync.Mutex
	users   []string
	imports apitypes.MailImport
	dryRun  apitypes.ImportDryRun
	saved   apitypes.OldServerChange
	reports int // number of reports that were requested

	isAccepted bool // the checklist item "devices"
}

// locked returns f as a handler that holds the lock.
func locked[Q, R any](m *fakeMigration, f func(Q) R) func(context.Context, Q) (R, error) {
	return func(_ context.Context, q Q) (R, error) {
		m.mu.Lock()
		defer m.mu.Unlock()
		return f(q), nil
	}
}

func lockedRead[R any](m *fakeMigration, f func() R) func(context.Context) (R, error) {
	return func(ctx context.Context) (R, error) {
		return locked(m, func(api.None) R { return f() })(ctx, api.None{})
	}
}

func confirmWith[Q any](label string) func(context.Context, Q) (apitypes.Confirmation, error) {
	return func(context.Context, Q) (apitypes.Confirmation, error) {
		return apitypes.Confirmation{Text: "Are you sure?", ActionLabel: label}, nil
	}
}

var leftOutItems = []apitypes.ImportLeftOut{
	{Kind: "message", Folder: evil, Title: "=1+1", From: evil, Date: time.Unix(1e9, 0), Bytes: 90 << 20,
		Reason: "too large", IsPermanent: true},
	{Folder: "Calendar", Title: evil, Reason: evil},
}

func (m *fakeMigration) routes() []api.Route {
	return []api.Route{
		api.Imports.Handle(lockedRead(m, func() apitypes.MailImport {
			imports := m.imports
			imports.Users = slices.Clone(imports.Users)
			return imports
		})),
		api.ChangeOldServer.Handle(locked(m, m.save)), api.StartImports.Handle(locked(m, m.start)),
		api.StartImportDryRun.Handle(locked(m, m.examine)), api.ImportReport.Handle(locked(m, m.report)),
		api.ImportDryRun.Handle(lockedRead(m, func() apitypes.ImportDryRun { return m.dryRun })),
		api.ChangeImportSchedule.Handle(locked(m, func(c apitypes.ImportScheduleChange) (none api.None) {
			m.imports.IsPaused = c.Paused
			return none
		})),
		api.DecideImportDeletions.HandleWithConfirmation(confirmWith[apitypes.ImportDeletionsDecision]("Delete"),
			locked(m, func(d apitypes.ImportDeletionsDecision) (none api.None) {
				if d.Apply {
					*m.state(d.User) = apitypes.ImportState{User: d.User, Deleted: 40}
				}
				return none
			})),
		api.CutoverChecklist.Handle(lockedRead(m, func() []apitypes.CutoverItem {
			return []apitypes.CutoverItem{{Name: "recent", State: "done", Text: "The last import is recent."},
				{Name: "mx", State: "open", Text: evil, NextStep: evil, Subjects: []string{evil}, Omitted: 2},
				{Name: "devices", State: "unknown", Text: "Printers send through Posthouse.", CanAccept: true, IsAccepted: m.isAccepted}}
		})),
		api.AcceptCutoverItem.Handle(locked(m, func(r apitypes.CutoverAcceptance) (none api.None) {
			m.isAccepted = r.Name == "devices" && !r.Undo
			return none
		})),
		api.StartCutover.HandleWithConfirmation(confirmWith[apitypes.CutoverRequest]("Cut over"),
			locked(m, func(r apitypes.CutoverRequest) apitypes.Cutover {
				if m.imports.Cutover = (apitypes.Cutover{State: apitypes.CutoverIncomplete, IncompleteUsers: 2}); r.Force {
					m.imports.Cutover.State = apitypes.CutoverDone
				}
				return m.imports.Cutover
			})),
	}
}

func (m *fakeMigration) save(c apitypes.OldServerChange) apitypes.OldServerTestResult {
	switch {
	case c.Provider != "":
		c.From = "imaps://provider.example"
	case c.Fingerprint != "aaaa":
		return apitypes.OldServerTestResult{UntrustedFingerprint: "aaaa"}
	case c.DAVFingerprint != "bbbb":
		return apitypes.OldServerTestResult{DAVURL: "https://dav.example/", UntrustedDAVFingerprint: "bbbb"}
	}
	m.saved, m.imports.Server = c, c.OldServer
	return apitypes.OldServerTestResult{IsSaved: true, DAVURL: c.DAVURL}
}

func (m *fakeMigration) examine(apitypes.StartImportsRequest) apitypes.StartImportsResult {
	m.dryRun = apitypes.ImportDryRun{Started: time.Now(), Finished: len(m.users),
		Offices: []apitypes.ImportDryRunOffice{{Office: "hq", NeededBytes: 9 << 30, FreeBytes: 1 << 30, IsShort: true}}}
	for _, user := range m.users {
		counts := apitypes.ImportCounts{Messages: 1200, Bytes: 9 << 20, Events: 30, Contacts: 7}
		m.dryRun.Total.Add(counts)
		m.dryRun.Users = append(m.dryRun.Users, apitypes.ImportDryRunUser{User: user, ImportCounts: counts})
	}
	last := &m.dryRun.Users[len(m.users)-1]
	last.LeftOut, last.QuotaShortfall = leftOutItems, 5<<20
	return apitypes.StartImportsResult{Users: len(m.users)}
}

// start gives the last five users one unusual state each.
func (m *fakeMigration) start(apitypes.StartImportsRequest) apitypes.StartImportsResult {
	m.imports.Users = append(slices.Repeat([]apitypes.ImportState{{Messages: 1200}}, len(m.users)-5),
		apitypes.ImportState{Progress: apitypes.Progress{Running: true, Step: "the old server is throttling"}, IsWaiting: true},
		apitypes.ImportState{Progress: apitypes.Progress{Error: evil}, Reason: apitypes.ImportIncomplete, Messages: 600},
		apitypes.ImportState{Progress: apitypes.Progress{Error: evil}, Reason: apitypes.ImportLoginFailed, Login: evil},
		apitypes.ImportState{Progress: apitypes.Progress{Error: evil}, Reason: apitypes.ImportDeletions, PendingDeletions: 40},
		apitypes.ImportState{})
	for i, user := range m.users {
		s := &m.imports.Users[i]
		s.User, s.IsNightly, s.NextRun = user, true, time.Now().Add(time.Hour)
	}
	return apitypes.StartImportsResult{Users: len(m.users)}
}

func (m *fakeMigration) state(user string) *apitypes.ImportState {
	return &m.imports.Users[slices.Index(m.users, user)]
}

func (m *fakeMigration) report(r apitypes.ImportRequest) apitypes.ImportReport {
	m.reports++
	return apitypes.ImportReport{State: *m.state(r.User), LeftOut: leftOutItems, Omitted: 3, Notes: []string{evil},
		AtSource: apitypes.ImportCounts{Messages: 1201, Events: 31}, Imported: apitypes.ImportCounts{Messages: 1200, Events: 30},
		Folders: []apitypes.ImportFolder{{Kind: "folder", Source: evil, Name: "Sent", AtSource: 1201, Imported: 1200, Local: 1190}}}
}

// newMigration returns the console of a company whose users are u000@x, u001@x and so on.
func newMigration(t *testing.T, users int) (*Server, *fakeMigration) {
	s, ops := newServer(t)
	for i := range users {
		ops.made = append(ops.made, fmt.Sprintf("u%03d@x", i))
	}
	ops.migration.users = ops.made
	return s, &ops.migration
}

func TestMigrationOfManyUsersIsPagedWithProblemsFirst(t *testing.T) {
	s, m := newMigration(t, 1000)
	h := s.PublicHandler()
	cookie := login(t, h)
	m.imports.Server = apitypes.OldServer{From: "imaps://old.example", MasterAccount: "master"}
	m.examine(apitypes.StartImportsRequest{})
	m.start(apitypes.StartImportsRequest{})
	for _, c := range []struct {
		query string
		rows  int
		texts []string // in this order
	}{
		{"", 50, []string{"complete for 995 of 1000 users", "1 import is on hold", "4 users need attention", "Next run:", "u998@x",
			"Decision needed", "u996@x", "Incomplete", "u997@x", `name="login"`, "u999@x", "Nothing found", "u995@x", "is throttling", "u000@x"}},
		{"step=import&show=attention", 4, []string{"40 items were deleted"}},
		{"step=import&find=u123", 1, []string{"u123@x", "Complete"}},
		{"step=import&find=nobody&page=7", 0, []string{"No users match"}},
		{"step=import&show=complete&page=99", 45, []string{"page=19", "951–995 of 995"}},
		{"step=dry-run&page=-1", 50, []string{"1200000", "needs 9", "2 items cannot be imported", "u999@x", "quota", "too large", "u000@x"}},
		{"step=cutover", 0, []string{"data-still", "To do", "and 2 others", "/domain/dns#change", "Start cutover"}},
		{"step=report", 50, []string{"Download CSV", "u998@x", "1200 / 1201", "30 / 31"}},
		{"step=report&address=u996@x", 1, []string{"Incomplete", "1200 / 1201", "too large", "will try again", "and 3 others", "1190"}},
	} {
		response := browser(h, "GET", oldMailPath+"?"+c.query, "", cookie)
		body, _ := io.ReadAll(response.Body)
		rest := string(body)
		if rows := strings.Count(rest, "<tr><td"); response.StatusCode != http.StatusOK || rows != c.rows || strings.Contains(rest, evil) {
			t.Errorf("%q: status %d, %d rows instead of %d, or unescaped text", c.query, response.StatusCode, rows, c.rows)
		}
		for _, text := range c.texts {
			_, after, found := strings.Cut(rest, text)
			if rest = after; !found {
				t.Errorf("%q lacks %q at its place", c.query, text)
				break
			}
		}
	}
	if m.reports != usersPerPage+1 {
		t.Errorf("two pages requested %d reports", m.reports)
	}
	m.state("u997@x").IsNightly = false
	page, _ := io.ReadAll(browser(h, "GET", oldMailPath+"?show=attention", "", cookie).Body)
	if strings.Contains(string(page), "u997@x") || !strings.Contains(string(page), "3 users need attention") {
		t.Error("a user who was skipped still needs attention")
	}
	m.imports.Unreachable = []string{"brno"}
	response := browser(h, "GET", oldMailExportPath, "", cookie)
	file, _ := io.ReadAll(response.Body)
	name := response.Header.Get("Content-Disposition")
	if n := strings.Count(string(file), ",'=1+1,"); n != 1000 || !strings.HasSuffix(name, "import-report-without-brno.csv") {
		t.Errorf("%s has %d guarded subjects", name, n)
	}
}

func TestEachUntrustedCertificateNeedsItsOwnConfirmation(t *testing.T) {
	s, m := newMigration(t, 6)
	h := s.PublicHandler()
	cookie := login(t, h)
	for form, want := range map[string]string{"": "aaaa", "&fingerprint=cccc&confirm=yes": "aaaa", "&fingerprint=aaaa&confirm=yes": "bbbb"} {
		response := browser(h, "POST", "/act/old-server", "host=old.example&kind=imaps"+form, cookie, "Sec-Fetch-Site", "same-origin")
		if page, _ := io.ReadAll(response.Body); !strings.Contains(string(page), "Fingerprint: "+want) || m.saved.From != "" {
			t.Errorf("%q: saved %+v, or did not ask about %s", form, m.saved, want)
		}
	}
}

func TestChoiceOfSystemSaysWhereExchangeCalendarsComeFrom(t *testing.T) {
	s, _ := newMigration(t, 6)
	checkPage(t, s, "/people/old-mail?step=server", "or for Exchange from PST files")
}

func TestProviderCredentialsReachTheOperation(t *testing.T) {
	s, m := newMigration(t, 6)
	h := s.PublicHandler()
	cookie := login(t, h)
	form := url.Values{"provider": {"microsoft"}, "tenant": {" t "}, "client": {"c"}, "password": {"s"}}
	browser(h, "POST", "/act/old-server", form.Encode(), cookie)
	if c := m.saved; c.Provider != apitypes.ProviderMicrosoft || c.TenantID != "t" || c.ClientID != "c" || c.ClientSecret != "s" {
		t.Errorf("saved %+v", c)
	}
	var body bytes.Buffer
	upload := multipart.NewWriter(&body)
	upload.WriteField("provider", "google")
	file, _ := upload.CreateFormFile("key", "key.json")
	io.WriteString(file, "{}")
	upload.Close()
	browser(h, "POST", "/act/old-server", body.String(), cookie, "Content-Type", upload.FormDataContentType())
	if c := m.saved; c.Provider != apitypes.ProviderGoogle || c.GoogleKey != "{}" {
		t.Errorf("saved %+v", c)
	}
}

func TestPartMigrationIsClickedThroughFromServerToReport(t *testing.T) {
	s, m := newMigration(t, 6)
	node := httptest.NewTLSServer(s.PublicHandler())
	t.Cleanup(node.Close)
	b := browsertest.Start(t)
	audit := func() {
		t.Helper()
		b.Phone()
		b.Audit()
		b.Desktop()
		b.Audit()
	}
	b.Open(node.URL + oldMailPath)
	b.Fill("[name=name]", "anna")
	b.Fill("[name=password]", "right")
	b.Click("main button")
	b.Click("[href$=microsoft]")
	b.WaitText(".provider-steps", "IMAP.AccessAsApp")
	audit()
	b.Click("[href$=imap]")
	b.Fill("[name=host]", "old.example")
	b.Fill("[name=password]", "master password")
	audit()
	b.ClickText("button", "Test and save")
	for _, fingerprint := range []string{"aaaa", "bbbb"} {
		b.WaitText("main", fingerprint)
		b.Click("[name=confirm]")
	}
	b.ClickText("button", "Start dry run")
	b.Click("#users summary")
	b.WaitText(".left-out", "too large")
	audit()
	b.ClickText("a", "Next: import")
	b.ClickText("button", "Start import")
	b.ClickText("button", "Pause nightly imports")
	b.WaitText("#schedule", "paused")
	audit()

	m.mu.Lock()
	*m.state("u001@x") = apitypes.ImportState{User: "u001@x", Messages: 1}
	m.mu.Unlock()
	b.WaitText("#total", "2 of 6") // without a reload, although the audit has left the focus in the page
	b.WaitText("[id='status-u001@x']", "Complete")
	b.Click("[value=apply]")
	b.Click("[name=confirm]")
	b.WaitText("#progress", "3 of 6")
	b.ClickText("a", "Next: cutover")
	b.WaitVisible("#checklist")
	b.ClickText("button", "Mark as done")
	b.WaitText("#checklist", "Mark as not done")
	audit()
	b.ClickText("button", "Start cutover…")
	b.Click("[name=confirm]")
	b.WaitText("#cutover", "is not finished")
	b.Click("[name=force]")
	b.Click("[name=confirm]")
	b.ClickText("a", "Next: report")
	if file := b.Download("#export"); !strings.Contains(file, "u005@x,total,message,,,1201,1200,") {
		t.Errorf("the report starts with %.300s", file)
	}
	audit()
	b.ClickText("#users a", "u002@x")
	b.WaitText("#left-out", "too large")
	audit()
}
