package sieve_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/rogpeppe/go-internal/txtar"

	"posthouse/mailstore"
	"posthouse/mailstore/rules"
	"posthouse/mailstore/rules/sieve"
)

const (
	user         = "petr@company.example"
	commonScript = `require "fileinto"; if header :is "X-Spam-Flag" "YES" { fileinto "Junk"; stop; }`
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func options() sieve.Options {
	return sieve.Options{
		Addresses: []string{user},
		Folder: func(name string) string {
			if mapped, ok := map[string]string{"Trash": string(mailstore.Trash), "Shared": "", "INBOX.A": "A"}[name]; ok {
				return mapped
			}
			return name
		},
		Include: func(name string) ([]byte, error) {
			if script, ok := map[string]string{"common": commonScript, "loop": `include "loop";`}[name]; ok {
				return []byte(script), nil
			}
			return nil, fs.ErrNotExist
		},
	}
}

func readScripts(t testing.TB) []txtar.File {
	archive, err := txtar.ParseFile("testdata/scripts.txtar")
	must(t, err)
	for i, f := range archive.Files {
		if !strings.HasPrefix(f.Name, "thunderbird") {
			archive.Files[i].Data = bytes.ReplaceAll(f.Data, []byte("\n"), []byte("\r\n"))
		}
	}
	return archive.Files
}

func TestConvert(t *testing.T) {
	const script = `require ["fileinto", "vacation"];
# rule:[Away]
if allof (currentdate :value "ge" "date" "2027-07-01", currentdate :value "le" "date" "2027-07-14") { vacation text:
Away.
..
.
; }
redirect :copy "Petr <petr@home.example>";
# rule:[Shop [old]]
if false # true
{ discard; }
if address :domain "from" "shop.example" { addflag "\\seen"; fileinto "INBOX.A"; stop; }`
	want := sieve.Result{
		Rules: []rules.Rule{{
			If:   []rules.Condition{{What: rules.FromIs, Text: "*@shop.example"}},
			Then: rules.Action{Folder: "A", Read: true, Stop: true},
		}},
		ForwardTo: "petr@home.example",
		KeepCopy:  true,
		Reply:     rules.AutoReply{Text: "Away.\n.", From: "2027-07-01", Until: "2027-07-14"},
		Converted: 3,
		Left:      []sieve.Leftover{{Name: "Shop [old]", Text: "if false # true\n{ discard; }", Reason: sieve.ReasonDisabled}},
	}
	for _, saved := range []string{script, "\ufeff" + strings.ReplaceAll(script, "\n", "\r\n") + "\r\n# the end"} {
		got, err := sieve.Convert([]byte(saved), options())
		must(t, err)
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	}
}

func TestWhatIsLeft(t *testing.T) {
	const a, b = `if header :contains "subject" "a" `, `if header :contains "subject" "b" `
	const condition, action, dependent = sieve.ReasonCondition, sieve.ReasonAction, sieve.ReasonDependent
	for script, want := range map[string][]string{
		a + `{ fileinto "A"; } ` + b + `{ fileinto "B"; }`:                   {sieve.ReasonOverlap},
		a + `{ fileinto "A"; } els` + b + `{ fileinto "B"; }`:                nil,
		a + `{ discard; } ` + b + `{ fileinto "B"; }`:                        {sieve.ReasonOrder},
		a + `{ keep; } ` + b + `{ discard; }`:                                {sieve.ReasonOrder},
		a + `{ fileinto "A"; } ` + b + `{ addflag "x"; }`:                    {sieve.ReasonOrder},
		a + `{ fileinto "Shared"; } ` + b + `{ discard; }`:                   {action, dependent},
		a + `{ reject "No"; stop; } redirect "x@y.example";`:                 {action, dependent},
		a + `{ fileinto "A"; keep; }`:                                        {sieve.ReasonCopies},
		a + `{ fileinto "${1}"; }`:                                           {action},
		a + `{ vacation "Away"; }`:                                           {sieve.ReasonReply},
		a + `{ stop; } vacation "Away";`:                                     {sieve.ReasonReply},
		`vacation "Away"; discard;`:                                          {sieve.ReasonReply},
		`vacation :subject "Away" "Away";`:                                   nil,
		`redirect "PETR@company.example";`:                                   {action},
		`include "missing"; ` + a + `{ discard; }`:                           {action, dependent},
		`include "loop";`:                                                    {action},
		`if body :contains "a" { keep; } else { discard; }`:                  {condition, condition},
		`if header :is "subject" "a*" { discard; }`:                          {condition},
		`if header :matches "subject" "a?" { discard; }`:                     {condition},
		`if header :contains "delivered-to" "a" { discard; }`:                {condition},
		`if currentdate :value "ge" "date" "2027-01-01" { redirect "x@y"; }`: {condition},
	} {
		result, err := sieve.Convert([]byte(script), options())
		must(t, err)
		var got []string
		for _, l := range result.Left {
			got = append(got, l.Reason)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s\nleft %q, want %q", script, got, want)
		}
	}
}

func TestRoundcubeVacation(t *testing.T) {
	const form = `if allof (currentdate :zone "+0100" :value "ge" "iso8601" "2027-01-05T%s+01:00",
		currentdate :zone "+0100" :value "le" "iso8601" "2027-01-20T%s+01:00") { vacation :subject "Away" "Gone"; %s } %s`
	const redirect = `redirect "x@y.example";`
	reply := rules.AutoReply{Text: "Gone", From: "2027-01-05", Until: "2027-01-20"}
	for _, tc := range []struct {
		from, until, inside, after string
		isConverted                bool
		left                       []string
	}{
		{"00:00:00", "23:59:59", "", "", true, nil},
		{"00:00:00", "23:59:00", "", "", true, nil},
		{"08:00:00", "23:59:59", "", "", false, []string{sieve.ReasonCondition}},
		{"00:00:00", "00:00:00", redirect, "", false, []string{sieve.ReasonCondition}},
		{"00:00:00", "23:59:59", redirect, "", true, []string{sieve.ReasonReplyOnly}},
		{"00:00:00", "23:59:59", redirect, `vacation "Other";`, true, []string{sieve.ReasonReplyOnly, sieve.ReasonReply}},
		{"00:00:00", "23:59:59", "stop;", redirect, true, []string{sieve.ReasonReplyOnly, sieve.ReasonDependent}},
	} {
		got, err := sieve.Convert(fmt.Appendf(nil, form, tc.from, tc.until, tc.inside, tc.after), options())
		must(t, err)

		var want sieve.Result
		if tc.isConverted {
			want = sieve.Result{Reply: reply, Converted: 1, Changed: []sieve.Leftover{{Reason: sieve.ReasonReplyDetails}}}
		}
		for _, reason := range tc.left {
			want.Left = append(want.Left, sieve.Leftover{Reason: reason})
		}
		for i := range got.Left {
			got.Left[i].Text = ""
		}
		for i := range got.Changed {
			got.Changed[i].Text = ""
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%+v: %s", tc, diff)
		}
	}
}

func TestRulesBeyondTheLimitAreLeft(t *testing.T) {
	var script []byte
	for i := range rules.MaxRules + 1 {
		script = fmt.Appendf(script, `if header :is "subject" "%d" { discard; stop; }`, i)
	}
	result, err := sieve.Convert(script, options())
	if err != nil || len(result.Rules) != rules.MaxRules || len(result.Left) != 1 || result.Left[0].Reason != sieve.ReasonSize {
		t.Errorf("%d rules, left %v, %v", len(result.Rules), result.Left, err)
	}
}

func TestErrorNamesTheCause(t *testing.T) {
	for script, want := range map[string]string{
		"keep;\nstop":                  "line 2: expected ; or {",
		"if true {\nkeep;":             "line 2: expected a command",
		`fileinto "A;`:                 "line 1: expected ; or {",
		`require ["a" "b"];`:           "expected ]",
		"keep; }":                      "expected a command",
		"\xff\xfek\x00":                "UTF-8",
		strings.Repeat("not ", 20_000): "more than 10000 commands",
	} {
		if _, err := sieve.Convert([]byte(script), options()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", script, err, want)
		}
	}
}

func FuzzConvert(f *testing.F) {
	for _, script := range readScripts(f) {
		f.Add(script.Data)
	}
	f.Fuzz(func(t *testing.T, script []byte) {
		result, err := sieve.Convert(script, options())
		if err != nil {
			return
		}
		must(t, rules.CheckLimits(result.Rules))
		kinds := []rules.What{rules.Subject, rules.Larger, rules.FromIs, rules.SubjectIs, rules.Field, rules.FieldIs, rules.AddressIs}
		for _, r := range result.Rules {
			isInvalid := func(c rules.Condition) bool {
				return !slices.Contains(kinds, c.What) || len(c.Text) > rules.MaxText || c.Text != strings.TrimSpace(c.Text)
			}
			if len(r.If) == 0 || r.Then == (rules.Action{}) || slices.ContainsFunc(r.If, isInvalid) {
				t.Errorf("the form cannot save %+v", r)
			}
		}
		for _, l := range result.Left {
			if l.Text == "" || l.Reason == "" {
				t.Errorf("incomplete leftover %+v", l)
			}
		}
	})
}

// Each of the 2,000 inner rules would otherwise hold its own copy of the 2,000 outer conditions.
func TestNestedListsAreBounded(t *testing.T) {
	script := `if header :is "x" [` + strings.Repeat(`"a", `, 1999) + `"a"] {` + strings.Repeat(`if exists "y" { discard; }`, 2000) + "}"
	result, err := sieve.Convert([]byte(script), options())
	if err != nil || len(result.Rules) > 0 || len(result.Left) != 1 || result.Left[0].Reason != sieve.ReasonSize {
		t.Errorf("%d rules, %d left, %v", len(result.Rules), len(result.Left), err)
	}
}
