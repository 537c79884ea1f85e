package webmail

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/mime"
)

func received(id, answers string, at int) access.Message {
	m := access.Message{ID: access.ID{Folder: 1, UID: mailstore.UID(at)}, Received: time.Unix(int64(at), 0)}
	m.Envelope = mime.Envelope{MessageID: id, Subject: "the same"}
	if answers != "" {
		m.Envelope.InReplyTo = []string{answers}
	}
	return m
}

func TestConversationsFollowAnswersAndNeverTheSubject(t *testing.T) {
	ms := []access.Message{received("c", "b", 4), received("x", "", 3), received("b", "a", 2), received("", "", 2), received("a", "", 1),
		received("loop", "loop", 0)}
	var got []string
	for _, thread := range groupThreads(ms) {
		ids := ""
		for _, m := range thread {
			ids += m.Envelope.MessageID + " "
		}
		got = append(got, ids)
	}
	if want := []string{"c b a ", "x ", " ", "loop "}; !slices.Equal(got, want) {
		t.Errorf("threads %q, want %q", got, want)
	}
}

func TestWhatPeopleTypeIntoTheSearch(t *testing.T) {
	now := time.Date(2026, 12, 24, 10, 0, 0, 0, time.UTC)
	day := func(y int, m time.Month, d int) time.Time { return time.Date(y, m, d, 0, 0, 0, 0, time.UTC) }
	text := func(s string) access.Query { return access.Query{Text: []string{s}} }
	dated := func(s string, from, until time.Time) access.Query {
		return access.Query{Or: [][2]access.Query{{text(s), {Since: from, Before: until}}}}
	}
	with := func(f mailstore.Flag) access.Query { return access.Query{WithFlags: []mailstore.Flag{f}} }
	from := func(s string) access.Query { return access.Query{Fields: []access.Field{{Name: "From", Value: s}}} }
	either := func(a, b access.Query) access.Query { return access.Query{Or: [][2]access.Query{{a, b}}} }
	for typed, want := range map[string]access.Query{
		"invoice OR lunch":            either(text("invoice"), text("lunch")),
		"from:petra OR from:tom OR x": either(either(from("petra"), from("tom")), text("x")),
		"offer a OR b big":            {Text: []string{"offer", "big"}, Or: either(text("a"), text("b")).Or},
		"March 2024 OR x":             either(dated("March 2024", day(2024, 3, 1), day(2024, 4, 1)), text("x")),
		`OR a or b "OR" c OR`:         {Text: []string{"OR", "a", "or", "b", "OR", "c", "OR"}},
		`from:anna "big room" offer http://x`: {Fields: []access.Field{{Name: "From", Value: "anna"}},
			Text: []string{"big room", "offer", "http://x"}},
		"has:file before:2026 after:2025-03": {HasAttachments: true, Before: day(2026, 1, 1), Since: day(2025, 3, 1)},
		"has:attachment":                     {HasAttachments: true},
		"is:unread":                          {WithoutFlags: []mailstore.Flag{mailstore.Seen}},
		"is:starred":                         with(mailstore.Flagged),
		"is:flagged":                         with(mailstore.Flagged),
		"is:read":                            with(mailstore.Seen),
		"larger:5M":                          {LargerThanBytes: 5_000_000},
		"filename:pdf":                       {HasAttachments: true, Text: []string{"pdf"}},
		"offer -from:ida": {Text: []string{"offer"},
			Not: []access.Query{{Fields: []access.Field{{Name: "From", Value: "ida"}}}}},
		"2025":                    dated("2025", day(2025, 1, 1), day(2026, 1, 1)),
		`"2025"`:                  text("2025"),
		"7420":                    text("7420"),
		"2025-03":                 dated("2025-03", day(2025, 3, 1), day(2025, 4, 1)),
		"5.3.2025":                dated("5.3.2025", day(2025, 3, 5), day(2025, 3, 6)),
		"March 2024":              dated("March 2024", day(2024, 3, 1), day(2024, 4, 1)),
		"březen 2024":             dated("březen 2024", day(2024, 3, 1), day(2024, 4, 1)),
		"5. 3. 2025":              dated("5. 3. 2025", day(2025, 3, 5), day(2025, 3, 6)),
		"5. března 2025":          dated("5. března 2025", day(2025, 3, 5), day(2025, 3, 6)),
		"5 3 2025 x":              {Text: []string{"5", "3", "x"}, Or: dated("2025", day(2025, 1, 1), day(2026, 1, 1)).Or},
		"November":                dated("November", day(2026, 11, 1), day(2026, 12, 1)),
		"may":                     text("may"),
		"older_than:1m":           {Before: now.AddDate(0, -1, 0)},
		"newer_than:2w":           {Since: now.AddDate(0, 0, -14)},
		`before:yesterday has: "`: {Text: []string{"before:yesterday", "has:"}},
	} {
		if got := testParser("cs").parse(typed); !reflect.DeepEqual(got.Query, want) {
			t.Errorf("%s:\n%+v, want\n%+v", typed, got.Query, want)
		}
	}
	if q := testParser("en").parse(`in:"Big room" plan`); q.In != "Big room" || !slices.Equal(q.Text, []string{"plan"}) {
		t.Errorf("%+v", q)
	}
}

func TestWordsThatWereFoundAreMarked(t *testing.T) {
	found := highlighter{access.Fold("králova"), "ss", "&"}
	for text, want := range map[string]string{
		"Jana KRÁLOVÁ & <b>": "Jana <mark>KRÁLOVÁ</mark> <mark>&amp;</mark> &lt;b&gt;", "Straße": "Stra<mark>ß</mark>e", "none": "none",
	} {
		if got := string(found.html(text)); got != want {
			t.Errorf("%q: %s", text, got)
		}
	}
	long := strings.Repeat("word ", 100) + "Králová agrees. " + strings.Repeat("word ", 100)
	if got := found.excerpt(long, 60); !strings.Contains(got, "Králová agrees.") || !strings.HasPrefix(got, "…word") ||
		len([]rune(got)) > 62 {
		t.Errorf("%q", got)
	}
	if got := highlighter(nil).excerpt(long, 60); got != long[:60]+"…" {
		t.Errorf("%q", got)
	}
}

func TestATextStaysText(t *testing.T) {
	const page = "<head><title>t</title><style>a{}</style></head><body><p>Hi&nbsp;<b>Anna</b></p><script>x()</script><div>&lt;b&gt;"
	if got := compose.PlainText(page, true); strings.Join(strings.Fields(got), " ") != "Hi Anna <b>" {
		t.Errorf("%q", got)
	}
}

func TestWhoHasWrittenAMessageForCertain(t *testing.T) {
	ours := func(host string) bool { return host == "hq.company.test" }
	field := func(value string) access.Field { return access.Field{Name: "Received", Value: value} }
	relayed := field("from plzen by hq with QUIC id 1; Thu")
	forged := field("from pc by hq.company.test with ESMTPSA id 1")
	for name, c := range map[string]struct {
		header []access.Field
		want   string
	}{
		"an office made it": {[]access.Field{relayed}, "proven"},
		"logged in": {[]access.Field{relayed, field("from pc ([10.0.0.1])\r\n\tby hq.company.test with UTF8SMTPSA id 1")},
			"proven"},
		"from outside":            {[]access.Field{relayed, field("from mx by hq.company.test with ESMTPS id 1"), forged}, "outside"},
		"from an old server":      {[]access.Field{field("from pc by old.company.test with ESMTPSA id 1")}, "unknown"},
		"of no form that we know": {[]access.Field{field("by hq.company.test; Thu"), forged}, "unknown"},
	} {
		if access.IsSystemGenerated(c.header) != (name == "an office made it") {
			t.Errorf("%s: whether an office has written it is judged wrongly", name)
		}
		got := "unknown"
		if proven, known := access.Provenance(c.header, ours); proven {
			got = "proven"
		} else if known {
			got = "outside"
		}
		if got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

func TestAnAlarmIsTheCompanysAndNobodyElseWritesOne(t *testing.T) {
	s := fakes{
		OurHost:    func(host string) bool { return host == "hq.company.test" },
		OurAddress: func(address string) bool { return strings.HasSuffix(address, "@company.test") },
		Colleague: func(address string) (name, office string, ok bool) {
			return "Anna", "hq", address == "anna@company.test"
		},
		Named: func(name string) bool { return name == "Anna" },
	}.withoutPages()
	relayed := access.Field{Name: "Received", Value: "from plzen by hq with QUIC id 1; Thu"}
	with := func(how string) []access.Field {
		return []access.Field{relayed, {Name: "Received", Value: "from x by hq.company.test with " + how + " id 1"}, relayed}
	}
	for name, c := range map[string]struct {
		from   string
		header []access.Field
		want   sender
	}{
		"an alarm of another office":      {"postmaster@company.test", []access.Field{relayed}, sender{IsSystem: true}},
		"the same, from outside":          {"postmaster@company.test", with("ESMTPS"), sender{IsExternal: true}},
		"somebody who may write for it":   {"postmaster@company.test", with("ESMTPSA"), sender{}},
		"copied from another server":      {"postmaster@company.test", []access.Field{{Name: "Received", Value: "by old.test"}}, sender{}},
		"made here with a foreign sender": {"postmaster@elsewhere.test", nil, sender{IsExternal: true}},
	} {
		local, host, _ := strings.Cut(c.from, "@")
		m := &access.Message{Header: c.header}
		m.Envelope.From = []mime.Address{{Mailbox: local, Host: host}}
		c.want.Address = c.from
		if got := s.sender(m); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
