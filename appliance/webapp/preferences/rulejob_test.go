package preferences

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/rulejob"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

func (s *site) startJobs(table *rows.Store) {
	s.jobs = rulejob.New(rulejob.Deps{
		Rows: func() *rows.Store { return table }, RuleStore: func() *rules.Store { return s.kept },
		Open: func(ctx context.Context, _ mesh.MailboxID) (access.Mail, error) {
			gate := s.gate.Load()
			if gate == nil {
				return s.mail, nil
			}
			select {
			case err := <-*gate:
				return s.mail, err
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		},
		IsOfficeHost: func(host string) bool { return host == "hq.company.test" }, Now: time.Now, Log: slog.New(slog.DiscardHandler),
	})
	done := make(chan error)
	go func() { done <- s.jobs.Run(s.t.Context()) }()
	s.t.Cleanup(func() {
		if err := <-done; err != nil {
			s.t.Error(err)
		}
	})
}

// holdJobs makes each batch of a job wait for a value from the returned channel, until it is closed.
func (s *site) holdJobs() chan<- error {
	gate := make(chan error)
	s.gate.Store(&gate)
	return gate
}

// press submits the form of a page, waits for the job, and returns the job's page.
func (s *site) press(page, do string, more ...string) string {
	s.t.Helper()
	form := fields(page)
	form.Set("do", do)
	for i := 0; i < len(more); i += 2 {
		form.Set(more[i], more[i+1])
	}
	s.get(200, "/me/rules/change", form)
	s.jobs.Wait(s.t.Context(), anna.Mailbox)
	return s.get(200, jobURL, nil)
}

// addListMail adds two messages from a list and one other, and returns the URL of "Create rule" for the last two.
func (s *site) addListMail() (listURL, otherURL string) {
	const list = "List-Id: Talk <talk.example.net>\r\n"
	var urls []string
	for _, header := range []string{list, list, ""} {
		content := header + "From: joe@example.net\r\nSubject: Topic " + strings.Repeat("I", len(urls)+1) + "\r\n\r\nZvláštní nabídka\r\n"
		id, err := s.mail.Add(s.t.Context(), inbox, access.NewMessage{Content: strings.NewReader(content)})
		if err != nil {
			s.t.Fatal(err)
		}
		urls = append(urls, "/me/rules/edit?from=joe@example.net&message="+id.String())
	}
	return urls[1], urls[2]
}

func TestNewRuleIsPrefilledWithTheListOrTheSender(t *testing.T) {
	s := openSite(t)
	listURL, otherURL := s.addListMail()
	s.has(s.get(200, listURL, nil), `value="list" selected`, `value="&lt;talk.example.net&gt;"`)
	for _, address := range []string{otherURL, listURL + "0", listURL + "-7", listURL + "x"} { // no list, gone, shared, invalid
		s.has(s.get(200, address, nil), `value="from" selected`, `value="joe@example.net"`)
	}
}

func TestRuleOfANewerVersionIsNeitherEditedNorApplied(t *testing.T) {
	s := openSite(t)
	rule := rules.Rule{If: []rules.Condition{{What: rules.From, Text: "joe"}, {What: "moon"}}, Then: rules.Action{Trash: true}}
	if err := s.kept.SetList(t.Context(), anna.Mailbox, []rules.Rule{rule}); err != nil {
		t.Fatal(err)
	}
	if page := s.get(409, "/me/rules/edit?n=0", nil); strings.Contains(page, "edit?n=0") || strings.Contains(page, "apply=0") {
		t.Errorf("the page offers to change the rule:\n%s", page)
	}
}

func TestInterruptedJobSaysSoAndContinues(t *testing.T) {
	s := openSite(t)
	s.addListMail()
	form := fields(s.get(200, "/me/rules/edit", nil))
	for name, values := range (url.Values{"what": {"body", "!anylist"}, "text": {"ZVLASTNI", ""}, "folder": {`\Trash`}, "do": {"try"}}) {
		form[name] = values
	}
	s.has(s.get(200, "/me/rules/edit", form), "This rule matches 1 of your last 3 messages")
	form.Set("do", "existing")
	choice := s.get(200, "/me/rules/edit", form)
	s.has(choice, "body contains “ZVLASTNI” and message is not from a mailing list")
	form = fields(choice)
	form.Set("do", "count")
	form.Set("folder", "Drafts")
	s.has(s.get(422, "/me/rules/change", form), "This folder is no longer available.")
	page := s.press(choice, "count", "folder", inbox)
	s.has(page, "Matching messages: 1 of 3", "Deleted messages are moved to Trash.")
	s.has(s.get(200, "/me/rules", nil), "is waiting for your confirmation")

	failing := make(chan error, 1)
	failing <- errors.New("the mailbox has moved")
	s.gate.Store(&failing)
	page = s.press(page, "confirm")
	s.has(page, "Interrupted by a server restart, a mailbox move or a server error.", "0 of 1 done")
	s.has(s.get(200, "/me/rules", nil), "A rule stopped")
	s.gate.Store(nil)
	page = s.press(page, "confirm")
	if s.has(page, "The rule was applied.", "1 message deleted"); s.count("Trash") != 1 {
		t.Error("the message is not in Trash")
	}
	s.has(s.get(200, "/me/rules?apply=0", nil), "no longer be able to undo")
	s.has(s.press(page, "close"), "New rule")
}

func TestPartRuleIsAppliedToExistingMail(t *testing.T) {
	s := openSite(t)
	listURL, _ := s.addListMail()
	s.mux.Handle("GET "+layout.Prefix, layout.Static())
	for path, dir := range map[string]string{"/static/": "../../admin/ui/static", "/plan/": "../scheduling/pages", "/me/": "pages"} {
		s.mux.Handle("GET "+path, http.StripPrefix(path, http.FileServer(http.Dir(dir))))
	}
	server := httptest.NewServer(s.mux)
	t.Cleanup(server.Close)
	b := browsertest.Start(t)
	picture := func(name string) {
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, "rule-"+name+".png"))
		}
	}

	b.Open(server.URL + listURL)
	b.Click(".condition + .condition select")
	b.Type("b\n")
	b.Fill(".condition + .condition input", "zvlastni NABIDKA")
	b.Click("[name=read]")
	b.Click("[value=try]")
	b.WaitText("#tried", "matches 2 of your last 3 messages")
	picture("editor")
	b.Click("[value=existing]")
	b.WaitText(".rule-job", "mailing list contains “<talk.example.net>” and body contains")
	for i := range 400 { // three batches in all
		content := "List-Id: <talk.example.net>\r\nSubject: " + strconv.Itoa(i) + "\r\n\r\nzvlastni nabidka\r\n"
		if _, err := s.mail.Add(t.Context(), inbox, access.NewMessage{Content: strings.NewReader(content)}); err != nil {
			t.Fatal(err)
		}
	}
	b.Click("[value=count]")
	b.WaitText(".rule-job h2", "Matching messages: 402 of 403")
	picture("confirmation")

	gate := s.holdJobs()
	b.Click("[value=confirm]")
	b.WaitVisible("progress")
	b.Audit()
	browsertest.Eval[bool](b, "window.isFirstPage = true")
	gate <- nil
	b.Wait(`window.isFirstPage && document.querySelector("progress").value === 49`)
	picture("progress")
	b.Click("[value=stop]")
	b.Wait("!window.isFirstPage")
	close(gate)
	b.WaitText(".rule-job", "Stopped at your request.")
	picture("stopped")
	b.Click("[value=confirm]")
	b.WaitText(".rule-job", "402 messages marked as read")

	b.Phone()
	b.Dark(true)
	picture("result")
	b.DisableScripts()
	gate = s.holdJobs()
	b.Click("[value=undo]")
	b.WaitVisible("progress")
	close(gate)
	b.WaitText(".rule-job", "The changes to 402 messages were undone.")
	if folders, err := s.mail.Folders(t.Context()); err != nil || folders[0].Unread != 403 {
		t.Errorf("after undo: %+v, %v", folders, err)
	}
}
