package webmail

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

func testParser(language string) searchParser {
	return searchParser{time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC), i18n.ByCode(language),
		[]string{"anna@company.test", "info@company.test"}, func(string) bool { return false }}
}

func TestDateOperatorsBeginWithTheFirstDay(t *testing.T) {
	march5, march, year := [2]string{"2019-03-05", "2019-03-06"}, [2]string{"2019-03-01", "2019-04-01"}, [2]string{"2019-01-01", "2020-01-01"}
	for language, dates := range map[string]map[string][2]string{
		"en": {"2019/03/05": march5, "5 March 2019": march5, "March 5, 2019": march5, "2019/03": march, "March 2019": march, "2019": year},
		"cs": {"5. 3. 2019": march5, `"5. 3. 2019"`: march5, "5.3. 2019": march5, "5. března 2019": march5, "březen 2019": march},
		"de": {"05.03.2019": march5, "5. März 2019": march5, "März 2019": march, "3.2019": march},
	} {
		for date, period := range dates {
			from, _ := time.Parse(time.DateOnly, period[0])
			until, _ := time.Parse(time.DateOnly, period[1])
			for operator, want := range map[string]access.Query{
				"after:":  {Since: from},
				"newer:":  {Since: from},
				"before:": {Before: from},
				"until:":  {Before: until},
				"on:":     {Since: from, Before: until},
				"-on:":    {Not: []access.Query{{Since: from, Before: until}}},
			} {
				want.Text = []string{"offer"}
				if got := testParser(language).parse(operator + date + " offer"); !reflect.DeepEqual(got.Query, want) {
					t.Errorf("%s%s:\n%+v, want\n%+v", operator, date, got.Query, want)
				}
			}
		}
	}
}

func TestGmailOperators(t *testing.T) {
	d := testParser("en")
	for typed, same := range map[string]string{
		"after:2026/12/24 before:2026/12/25": "on:2026-12-24",
		"after:12/24/2026":                   "since:24.12.2026",
		"after:2026/1/5 after:2025/1/1":      "since:2026-01-05",
		"larger:5k smaller:1.5MB":            "size:5000 smaller:1500000",
		"from:*@kolb.example to:anna* ord*":  "from:@kolb.example to:anna ord",
		"from:j*@kolb.example subject:*47*":  "from:j from:@kolb.example subject:47",
		"larger:5":                           "larger:5m",
		"subject:(order 4711)":               "subject:order subject:4711",
		"subject:(order -47 from:ida":        "subject:order -subject:47 from:ida",
		"from:(a OR b) c":                    "from:a OR from:b c",
		"from:{a b} {c d OR e}":              "from:a OR from:b c OR d OR e",
		"a AND (b c) +d -in:trash -()":       "a b c d",
		"-{a b}":                             "-(a OR b)",
		"label:starred label:unread":         "is:flagged is:unread",
		"from:me":                            "from:<anna@company.test> OR from:<info@company.test>",
		"(555)123 f(x) :( +420":              `"(555)123" "f(x)" ":(" "+420"`,
		"re: Fwd:x 10:30 https://x.test/a:b": `"re:" "Fwd:x" "10:30" "https://x.test/a:b"`,
		`mailto:a@b c:\x note: "foo:bar"`:    `"mailto:a@b" "c:\x" "note:" "foo:bar"`,
	} {
		if got, want := d.parse(typed), d.parse(same); !reflect.DeepEqual(got, want) || got.Hints != nil || got.refusal != "" {
			t.Errorf("%s:\n%+v, want\n%+v", typed, got, want)
		}
	}
	for name, value := range operatorExamples {
		if q := d.parse(name + ":" + value); q.Hints != nil {
			t.Errorf("the example is invalid: %s", q.Hints)
		}
	}
	for typed, hint := range map[string]string{
		"category:social": "“category:” is not a search operator", "a AROUND 5 b": "“AROUND” is not", "-(a form:ida)": "“form:” is not",
		"after:4/5/2026": "after:2026/12/24", "larger:big": "larger:5M", "is:muted": "is:unread", "from: ida": "from:anna",
		"older_than:5": "older_than:1y",
	} {
		if q := d.parse(typed); len(q.Hints) != 1 || !strings.Contains(q.Hints[0], hint) {
			t.Errorf("%s: hints %q, want %s", typed, q.Hints, hint)
		}
	}
	for typed, isRefused := range map[string]bool{
		"in:Sent OR in:Drafts": true, "{a in:Sent}": true, "-in:Sent": true, "in:a in:b": true, "in:anywhere -in:trash": true,
		"(" + strings.Repeat("a ", maxSearchTerms) + "b)": true, "in:Sent a OR b": false, "(in:Sent a)": false,
	} {
		if q := d.parse(typed); (q.refusal != "") != isRefused {
			t.Errorf("%s: refusal %q", typed, q.refusal)
		}
	}
}

// Any search is bounded, and the clauses from which the form and rules are made still have every group closed.
func FuzzSearch(f *testing.F) {
	f.Add(`-subject:(a {b "c) d}" OR from:me) AND larger:1,5k é:( ` + "\xff")
	f.Add(strings.Repeat("({", 5000))
	f.Add(strings.Repeat("-(a OR ", maxGroupDepth) + `"`)
	f.Add(`() {} - + * AND OR to:(-) ""`)
	f.Fuzz(func(t *testing.T, search string) {
		d := testParser("cs")
		q := d.parse(search)
		if len(q.Hints) > maxSearchHints || len(q.Text)+len(q.Or)+len(q.Not) > 2*maxSearchTerms {
			t.Errorf("%q became %+v", search, q)
		}
		for _, term := range slices.Concat(splitClauses(search)...) {
			if terms := splitTerms(term + " x"); len(terms) != 2 || terms[0] != term {
				t.Errorf("%q has the term %q, which splits into %q", search, term, terms)
			}
		}
	})
}

// searchFixture adds the shared mailbox Sales and a folder that Boris shares.
type searchFixture struct {
	mailPageFixture
	isSalesDown *atomic.Bool
}

const salesInbox = "Shared/sales"

func newSearchFixture(t *testing.T) searchFixture {
	f := searchFixture{isSalesDown: &atomic.Bool{}}
	mount := func(name string, number uint32, isDown *atomic.Bool) access.MountedMailbox {
		_, mail, _ := newWebmail(t)
		return access.MountedMailbox{Name: name, Number: number, IsPartial: isDown == nil,
			Folders: func(ctx context.Context) []access.Folder { folders, _ := mail.Folders(ctx); return folders },
			Open: func(context.Context) (access.Mail, error) {
				if isDown != nil && isDown.Load() {
					return nil, errors.New("no route to the office")
				}
				return mail, nil
			}}
	}
	shared := []SharedMailbox{
		{MountedMailbox: mount(salesInbox, 1, f.isSalesDown), Title: "Sales", Address: "sales@company.test",
			Members: []Person{{Name: "Boris Králíček", Address: "boris@company.test"}, {Name: "Clara Weber", Address: "clara@company.test"}}},
		{MountedMailbox: mount("Shared/boris", 2, nil), Title: "Boris"},
	}
	join := func(own access.Mail) access.Mail {
		return access.Join(own, []access.MountedMailbox{shared[0].MountedMailbox, shared[1].MountedMailbox})
	}
	base, own, _ := newWebmail(t, func(d *fakes) {
		openOwn := d.Mail
		d.Shared = func(portal.User) []SharedMailbox { return shared }
		d.Aliases = func(portal.User) []string { return []string{"info@company.test"} }
		d.OurAddress = func(address string) bool { return strings.HasSuffix(address, "@company.test") }
		d.Mail = func(ctx context.Context, who portal.User) (access.Mail, error) {
			own, err := openOwn(ctx, who)
			return join(own), err
		}
	})
	f.mailPageFixture = mailPageFixture{t: t, url: base, mail: join(own)}
	for i, m := range []struct{ folder, header, subject string }{
		{inbox, "From: nina@meridian.test\nTo: info@company.test", "own"},
		{inbox, "From: joanna@company.test\nTo: Jo <joanna@company.test>", "lookalike"},
		{`\Sent`, "From: Anna Hill <anna@company.test>\nTo: nina@meridian.test", "sent"},
		{`\Trash`, "From: Sam Okafor <sam@example.net>", "deleted"},
		{salesInbox, "From: Ruth Okonkwo-Baker <ruth@example.net>\nCc: Sam Okafor <sam@example.net>", "order"},
		{salesInbox + "/Archive", "From: Sam Okafor <sam@example.net>", "archived"},
		{salesInbox + "/Junk", "From: Sam Okafor <sam@example.net>", "spam"},
		{"Shared/boris/Archive", "From: Sam Okafor <sam@example.net>", "lent"},
	} {
		var flags []mailstore.Flag
		if m.subject == "order" {
			flags = []mailstore.Flag{sharing.AnsweredBy.Flag("boris@company.test"), sharing.AssignedTo.Flag("clara@company.test")}
		}
		f.store(m.folder, m.header+"\nSubject: "+m.subject+"\n\nAbout the oak table\n", time.Duration(i+1)*time.Hour, flags...)
	}
	return f
}

func (f searchFixture) subjects(query string) string {
	f.t.Helper()
	var found []string
	for _, subject := range f.get("/webmail?"+query, "en").all(".subject") {
		found = append(found, subject.text())
	}
	return strings.Join(found, " ")
}

func TestSearchInAFolderIncludesItsSubfolders(t *testing.T) {
	f := newSearchFixture(t)
	for i, folder := range []string{"Projects", "Projects/Hall", "Projects 2"} {
		if err := f.mail.CreateFolder(t.Context(), folder); err != nil {
			t.Fatal(err)
		}
		f.store(folder, "Subject: plan"+strconv.Itoa(i)+"\n\nAbout the oak table\n", time.Duration(i+1)*time.Minute)
	}

	for query, want := range map[string]string{
		"find=oak+in:projects": "plan0 plan1",
		"find=oak+in:hall":     "plan1",
		"find=oak&in=Projects": "plan0",
	} {
		if got := f.subjects(query); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
	if got := f.get("/webmail?find=in:projects", "en").find("#scope").text(); !strings.Contains(got, "Projects and subfolders") {
		t.Errorf("the scope is %q", got)
	}
}

func TestSearchScopes(t *testing.T) {
	f := newSearchFixture(t)
	for query, want := range map[string]string{
		"find=oak":                               "own lookalike sent",
		"find=from:me":                           "sent",
		"find=to:me":                             "own",
		"find=okafor&scope=Shared/sales/Archive": "order archived",
		"find=okafor&scope=Shared/boris":         "lent",
		"find=in:spam&scope=Shared/sales":        "spam",
		"find=in:inbox&scope=Shared/sales":       "order",
		"find=label:bin":                         "deleted",
		"find=okafor+in:anywhere":                "deleted order archived spam lent",
		"find=okafor&scope=*&sort=oldest":        "lent spam archived order deleted",
		"find=&scope=Shared/sales":               "order",
	} {
		if got := f.subjects(query); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
	for query, want := range map[string]string{"in:nowhere": "There is no folder “nowhere”", "-in:sent": "only one folder"} {
		if got := f.get("/webmail?find="+query, "en").find("#scope").text(); !strings.Contains(got, want) {
			t.Errorf("%s: %s", query, got)
		}
	}
	client := newFormClient(t, f.url)
	client.press("/webmail/act", "do", "archive", "all", strconv.FormatInt(time.Now().Unix(), 10), "back", "/webmail?find=okafor&scope=*")
	client.wantText("Sales / Junk")

	f.isSalesDown.Store(true)
	for query, want := range map[string]string{"find=okafor&scope=*": "deleted lent", "find=okafor&scope=Shared/sales": ""} {
		text := f.get("/webmail?"+query, "en").find("#list").text()
		if got := f.subjects(query); got != want || strings.Count(text, "“Sales” is unreachable") != 1 || strings.Contains(text, "No messages") {
			t.Errorf("%s: got %q in %s", query, got, text)
		}
	}
}

func TestSearchEverywhereListsEachMessageOnce(t *testing.T) {
	f := newSearchFixture(t)
	var want []string
	for i := range pageSize + 5 {
		want = append(want, fmt.Sprint("m", i))
		text := fmt.Sprintf("Subject: m%d\nMessage-ID: <%d@x>\n\nbirch\n", i, i/2) // each is in both mailboxes
		f.store([]string{inbox, salesInbox}[i%2], text, time.Duration(i)*time.Minute)
	}
	next, err := url.Parse(f.get("/webmail?find=birch&scope=*", "en").find(".pages", "@rel").attr("href"))
	if err != nil {
		t.Fatal(err)
	}
	if got := f.subjects("find=birch&scope=*") + " " + f.subjects(next.RawQuery); got != strings.Join(want, " ") {
		t.Errorf("got %s", got)
	}
}

func TestTimesFollowTheUsersFormats(t *testing.T) {
	sunday := time.Date(2026, 3, 22, 14, 30, 0, 0, time.UTC)
	lang := i18n.ByCode("en").WithFormats(i18n.Formats{Hour12: true, DaysBeforeMonday: 1})
	v, presets := &request{Lang: lang, Now: sunday}, newTimePicker(lang, sunday, "at", "").Presets
	for _, text := range []string{fullDate(v, sunday), formatDateTime(v, sunday), formatPickedTime(lang, sunday, sunday),
		rowTime(v, sortNewest, sunday.AddDate(0, 0, -1))} {
		if !strings.HasSuffix(text, "2:30\u00a0PM") {
			t.Errorf("%q is not on a 12-hour clock", text)
		}
	}
	if got, want := presets[len(presets)-1], (timePreset{"Next week", "Mon 8:00\u00a0AM", "2026-03-30T08:00"}); got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}
