package i18n

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
)

// typed are files whose refusals only the command line meets: in them nothing is translated.
var typed = []string{"restore_office.go", "folder.go"}

// constant returns a text that is written in the program, "" for another expression.
func constant(e ast.Expr) string {
	switch x := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(x.Value)
		return text
	case *ast.BinaryExpr:
		if a, b := constant(x.X), constant(x.Y); a != "" && b != "" {
			return a + b
		}
	}
	return ""
}

// unheard are packages whose texts no administrator's page shows as operations' texts: they have pages of
// their own, or only a command.
var unheard = []string{"api", "cli", "config", "contacts", "demo", "doctor", "feeds", "i18n", "layout", "welcome", "scheduling",
	"portal", "preferences", "push", "offline", "sendmail", "setup", "testdata", "calendar", "webmail"}

var (
	// spokenBy are the types whose fields are for people, and answers the variables and fields that hold such texts.
	spokenBy = []string{"Error", "Condition", "Confirmation", "Fault"}
	answers  = regexp.MustCompile(`^(?i:text|next|nextstep|do|actionLabel|advice|subject|why|reason|purpose|left|skipped)$`)
	// english is what is no name or number: at least two words.
	english = regexp.MustCompile(`[a-zA-Z]{2,} (?:.* )?[a-z]{2,}`)
	// precise are verbs as operations' texts do not have them.
	precise = regexp.MustCompile(`%\.\d+[a-z]`)
	// parts are of sentences that are put together: their translations have the whole, and a test cannot see it.
	parts = regexp.MustCompile(`xx|^x x|^x (?:for x; checking|to leave the company|a password that could be cracked|in the directory)|` +
		`^;|^, hosted at x$|^A public link was created for x$|of x x$|can read x$`)
	// command is what to type.
	command = regexp.MustCompile(`^(?:apt|dpkg|journalctl|posthouse|systemctl) `)
	// sealed are the files of the domain state whose refusals only a program can cause.
	sealed = []string{"sealed.go", "values.go"}
)

// nameOf returns the last word of a name such as apitypes.Error.
func nameOf(e ast.Expr) string {
	switch x := e.(type) {
	case *ast.Ident:
		return x.Name
	case *ast.SelectorExpr:
		return x.Sel.Name
	}
	return ""
}

// formatArgs has the position of the format among the arguments of each call that creates a phrase.Message.
var formatArgs = map[string]int{"Errorf": 2, "Noticef": 2, "Warningf": 2, "Criticalf": 2, "Confirmf": 0, "WithText": 0, "WithNext": 0,
	"WithLine": 0, "WithAction": 0, "WithSuccess": 0, "phrase.New": 0, "phrase.Plural": 0}

// formats returns the formats from which a call creates a phrase.Message.
func formats(call *ast.CallExpr) []string {
	name := nameOf(call.Fun)
	if s, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains([]string{"phrase", "fmt"}, nameOf(s.X)) {
		name = nameOf(s.X) + "." + name
	}
	at, ok := formatArgs[name]
	switch {
	case !ok || at >= len(call.Args):
		return nil
	case name == "phrase.Plural":
		return strings.Split(made(call.Args[at]), "|")
	}
	return []string{made(call.Args[at])}
}

// answered calls say with each text in a file that an operation answers, a condition says, or an office
// writes in a letter or in the list of what happened.
func answered(t *testing.T, file string, say func(string)) {
	f, err := parser.ParseFile(token.NewFileSet(), file, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	formatted := func(format ast.Expr) string {
		return made(&ast.CallExpr{Fun: &ast.SelectorExpr{X: ast.NewIdent("fmt"), Sel: ast.NewIdent("Sprintf")}, Args: []ast.Expr{format}})
	}
	ast.Inspect(f, func(n ast.Node) bool {
		switch x := n.(type) {
		case *ast.KeyValueExpr:
			return !answers.MatchString(nameOf(x.Key)) // those of the types that count are looked at there
		case *ast.CompositeLit:
			for _, e := range x.Elts {
				if kv, ok := e.(*ast.KeyValueExpr); ok && slices.Contains(spokenBy, nameOf(x.Type)) && answers.MatchString(nameOf(kv.Key)) {
					say(made(kv.Value))
				}
			}
		case *ast.AssignStmt:
			for i, to := range x.Lhs {
				if len(x.Lhs) == len(x.Rhs) && answers.MatchString(nameOf(to)) {
					say(made(x.Rhs[i]))
				}
			}
		case *ast.CallExpr:
			for _, format := range formats(x) {
				say(formatted(&ast.BasicLit{Value: strconv.Quote(format)}))
			}
			switch name := nameOf(x.Fun); {
			case name == "Faultf" && len(x.Args) > 2: // of transport
				say(formatted(x.Args[2]))
			case name == "no" && len(x.Args) > 1: // of the domain state
				say(apitypes.FormatSentence(formatted(x.Args[1])))
			case name == "wrong" && len(x.Args) > 1: // with a line of a list of people
				say(formatted(x.Args[1]))
			case name == "append" && nameOf(x.Args[0]) == "Notes":
				say(made(x.Args[1]))
			case slices.Contains([]string{"Notify", "NotifyPostmaster", "Send", "Record", "RecordAudit", "RecordAuditAs"}, name):
				for _, a := range x.Args {
					say(made(a))
				}
			}
		}
		return true
	})
}

func TestWhatOperationsAnswerIsTranslated(t *testing.T) {
	found := 0
	look := func(file string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() && slices.Contains(unheard, d.Name()) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") || slices.Contains(slices.Concat(typed, sealed), d.Name()) {
			return nil
		}
		answered(t, file, func(text string) {
			for line := range strings.SplitSeq(text, "\n") {
				// A part that is not written here may be a value, or another sentence.
				line = precise.ReplaceAllString(strings.ReplaceAll(strings.TrimSpace(line), "%%", "%"), "x")
				if !english.MatchString(line) || parts.MatchString(line) {
					continue
				}
				found++
				for _, l := range All[1:] {
					left := stays(l, line)
					if without, ok := strings.CutPrefix(line, "x "); ok && left != "" {
						left = stays(l, without)
					}
					if without, ok := strings.CutSuffix(line, ".x"); ok && left != "" {
						left = stays(l, without+".")
					}
					if left != "" {
						t.Errorf("%s: %s: %q has no translation, in %q", l.Name, file, left, line)
					}
				}
			}
		})
		return nil
	}
	for _, dir := range []string{"../..", "../../../mesh/domain", "../../../transport/filter", "../../../transport/intake",
		"../../../transport/route",
		"../../../transport/smtpout", "../../../transport/fault.go"} {
		if err := filepath.WalkDir(dir, look); err != nil {
			t.Fatal(err)
		}
	}
	if found < 300 {
		t.Errorf("only %d texts were found", found)
	}
}

// stays returns the English that a translation leaves in a text, or "".
func stays(l *Language, text string) string {
	_, all := l.translate(text)
	for _, x := range all {
		if english.MatchString(x) && !command.MatchString(x) {
			return x
		}
	}
	return ""
}

func TestWhatBecomesOfWhoLeavesIsTranslated(t *testing.T) {
	one := []string{"anna@company.test"}
	for _, x := range []apitypes.OffboardingResult{{}, {Members: one}, {ForwardTo: one[0], ForwardOnly: true},
		{ForwardTo: one[0], Groups: one, AutoReply: "x", DeleteOn: "2027-01-31"}} {
		for _, line := range x.Describe() {
			for _, l := range All[1:] {
				if left := stays(l, line); left != "" {
					t.Errorf("%s: %q has no translation, in %q", l.Name, left, line)
				}
			}
		}
	}
}

// The test of pages compares verbs; here a verb may stand for a text that is translated too.
func TestTranslationsHaveTheGapsOfTheirText(t *testing.T) {
	for _, l := range All[1:] {
		for text, with := range l.catalog().operations {
			want := gap.FindAllString(strings.Split(text, "|")[0], -1)
			for form := range strings.SplitSeq(with, "|") {
				got, i := make([]string, len(gap.FindAllString(form, -1))), -1
				for _, verb := range gap.FindAllString(form, -1) {
					if i = argIndex(verb, i); i < len(got) {
						got[i] = "%" + verb[len(verb)-1:]
					}
				}
				if !slices.Equal(got, want) {
					t.Errorf("%s: %q has %v, the English text %v", l.Name, form, got, want)
				}
			}
		}
	}
}

func TestChangesOfAllThatIsKeptAreTranslated(t *testing.T) {
	for _, l := range All[1:] {
		for _, n := range slices.Concat(apitypes.SettingLabels, apitypes.UserLabels) {
			for _, text := range append(slices.Collect(maps.Values(n.Sentences)), n.Name) {
				if text == "" {
					continue
				}
				if _, _, ok := l.sentence(text); !ok {
					t.Errorf("%s: %s: %q has no translation", l.Name, n.Key, text)
				}
			}
			if _, left := l.translate("Changed the " + n.Name + ", time zone and " + n.Name); left != nil && n.Name != "" {
				t.Errorf("%s: %s: %q cannot stand in a list: %q", l.Name, n.Key, n.Name, left)
			}
		}
		if said, left := l.translate("Changed the phone number, job title and mailbox quota of anna@x"); len(left) != 1 || left[0] != "anna@x" {
			t.Errorf("%s: %q, and %q stay English", l.Name, said, left)
		}
	}
}
