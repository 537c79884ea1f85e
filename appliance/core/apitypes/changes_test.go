package apitypes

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

	"github.com/google/go-cmp/cmp"

	"posthouse/transport/filter"
)

// storedKeys returns the keys of settings and user attributes, each with a file that uses it. It finds them as
// constants used in string map literals or index expressions, so it omits those that are used only through a setting.Key.
func storedKeys(t *testing.T, dirs ...string) map[string]string {
	t.Helper()
	constants, used := map[string]string{}, map[string]string{}
	var files []string
	parsed := map[string]*ast.File{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			files = append(files, path)
			parsed[path], err = parser.ParseFile(token.NewFileSet(), path, nil, 0)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, path := range files {
		ast.Inspect(parsed[path], func(n ast.Node) bool {
			if x, ok := n.(*ast.ValueSpec); ok {
				for i, name := range x.Names {
					if i < len(x.Values) {
						if text, ok := x.Values[i].(*ast.BasicLit); ok && text.Kind == token.STRING {
							value, _ := strconv.Unquote(text.Value)
							constants[parsed[path].Name.Name+"."+name.Name] = value
						}
					}
				}
			}
			return true
		})
	}
	for _, path := range files {
		pkg := parsed[path].Name.Name
		use := func(e ast.Expr, sure bool) {
			if x, ok := e.(*ast.BinaryExpr); ok {
				e = x.X
			}
			name := ""
			switch x := e.(type) {
			case *ast.Ident:
				name = pkg + "." + x.Name
			case *ast.SelectorExpr:
				if of, ok := x.X.(*ast.Ident); ok {
					name = of.Name + "." + x.Sel.Name
				}
			}
			key := constants[name]
			isFileName := strings.HasSuffix(key, ".json")
			if storedKeyPattern.MatchString(key) && (sure || strings.Contains(key, ".") && !isFileName) {
				used[key] = path
			}
		}
		ast.Inspect(parsed[path], func(n ast.Node) bool {
			switch x := n.(type) {
			case *ast.IndexExpr:
				of, ok := x.X.(*ast.SelectorExpr)
				use(x.Index, ok && slices.Contains([]string{"Attributes", "Values", "Secrets"}, of.Sel.Name))
			case *ast.CompositeLit:
				if m, ok := x.Type.(*ast.MapType); ok && isAttributeMap(m) {
					for _, e := range x.Elts {
						use(e.(*ast.KeyValueExpr).Key, false)
					}
				}
			}
			return true
		})
	}
	return used
}

// storedKeyPattern matches the key of a setting or attribute: the feature's name, followed by what it stores.
var storedKeyPattern = regexp.MustCompile(`^[a-z-]+(\.[a-z-]+)*\.?$`)

func TestUntypedSettingsAndAttributesHaveLabels(t *testing.T) {
	used := storedKeys(t, "../..", "../../../mesh/domain")
	for _, o := range filter.Options {
		used[o.Key()] = "transport/filter"
	}
	for _, key := range slices.Sorted(maps.Keys(used)) {
		if !slices.ContainsFunc(slices.Concat(SettingLabels, UserLabels), func(n ChangeLabel) bool { return n.Key == key }) {
			t.Errorf("%s: changes.go has no label for %q, so pages cannot describe its changes", used[key], key)
		}
	}
	if len(used) < 60 {
		t.Errorf("only %d keys were found", len(used))
	}
}

// isAttributeMap reports whether m has the type of a settings or attributes map, or of a map of changes to one.
func isAttributeMap(m *ast.MapType) bool {
	key, ok := m.Key.(*ast.Ident)
	value, text := m.Value.(*ast.Ident)
	_, secret := m.Value.(*ast.StarExpr)
	return ok && key.Name == "string" && (secret || text && value.Name == "string")
}

func TestDescribeDiscardedChange(t *testing.T) {
	for what, want := range map[string]string{"Changed list.phone of user anna@x": "Changed the phone number of anna@x",
		"Changed push.key in the settings": "Changed push.key in the settings", // never changed by an administrator
		"Deleted user anna@x":              "Deleted user anna@x"} {
		if got := (DiscardedChange{Description: what}).Describe(); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: %q", what, got)
		}
	}
}

func TestChangesAreDescribedInPlainLanguage(t *testing.T) {
	for _, c := range []struct {
		text           string
		details        []string
		lines, remains []string
	}{
		{"Changed certificates acme in the settings", []string{"certificates acme: none → letsencrypt"},
			[]string{"Certificates are now issued by Let's Encrypt"}, nil},
		{"Changed filter check and filter when-down in the settings", []string{"filter check: none → yes", "filter when-down: none → pass"},
			[]string{"Turned on spam and virus filtering",
				"Incoming mail is now accepted unchecked while the filter is not responding"}, nil},
		{"Changed filter check and filter when-down in the settings", nil, // an office that was unreachable does not know the values
			[]string{"Changed the filter and action for filter outages"}, nil},
		{"Changed recall in the settings", []string{"recall: none → off"}, []string{"Turned off message recall"}, nil},
		{"Changed recall in the settings", []string{"recall: off → none"}, []string{"Turned on message recall"}, nil},
		{"Changed firststeps offices in the settings", []string{"firststeps offices: none → hq praha"}, nil, nil},
		{"Changed outbound of praha in the settings", []string{"outbound of praha: direct → none"},
			[]string{"Users at praha can no longer send external mail"}, nil},
		{"Changed domain catch-all of company.com in the settings", []string{"domain catch-all of company.com: none → anna@company.com"},
			[]string{"Mail for unknown addresses at company.com is now delivered to anna@company.com"}, nil},
		{"Changed backup place and backup to in the settings",
			[]string{"backup place: none → 8c1f0a6be2d94c57", "backup to: none → 8c1f0a6be2d94c57"},
			[]string{"Changed the backup destination"}, nil},
		{"Changed dkim ph1 and the secret dkim ph1 in the settings", []string{"dkim ph1: set", "secret dkim ph1: replaced"},
			[]string{"Changed the DKIM keys"}, nil},
		{"Changed admin role in the settings", []string{"admin role: none → auditor"}, nil, nil}, // for the administrator who is created next
		{"Changed admin role of karel in the settings", []string{"admin role of karel: domain → auditor"},
			[]string{"karel is now an auditor"}, nil},
		{"Changed list.phone, list.title and quota of user anna@x",
			[]string{"quota: none → 5.0 GB", "list phone: none → 123", "list title: Clerk → Boss"},
			[]string{"The mailbox quota for anna@x is now 5.0 GB", "Changed the phone number and job title of anna@x"},
			[]string{"phone number: none → 123", "job title: Clerk → Boss"}},
		{"Changed log-in (now off) and left of user anna@x", []string{"log-in: on → off", "left: set"},
			[]string{"anna@x can no longer sign in", "anna@x has left the company"}, nil},
		{"Changed leave.chosen and leave.on of user anna@x", []string{"leave chosen: set", "leave on: none → 2027-01-31"},
			[]string{"anna@x leaves the company on 31 January 2027"}, nil},
		{"Changed log-in (now off), leave.on and left of user anna@x", []string{"log-in: on → off", "leave on: 2027-01-31 → none", "left: set"},
			[]string{"anna@x can no longer sign in", "anna@x has left the company"}, nil}, // the scheduled date was reached
		{"Changed log-in (now on) of user anna@x", nil, []string{"anna@x can sign in again"}, nil},
		{"Changed the name of plzen", []string{"office name plzen: none → Plzeň"}, []string{"Changed the name of plzen"},
			[]string{"name: none → Plzeň"}},
		{"Changed group all@x, 3 members", []string{"members added: anna@x"}, []string{"Changed group all@x, 3 members"},
			[]string{"members added: anna@x"}},
		{"Changed something of a newer version in the settings", []string{"new thing: a → b"}, []string{"Changed the setting “new thing”"},
			[]string{"new thing: a → b"}},
		{"Changed census of praha, census on and pop3 in the settings",
			[]string{"census of praha: set", "census on: none → on", "pop3: none → on"},
			[]string{"Changed the setting “census of praha”", "Changed the setting “census on”", "Turned on POP3"},
			[]string{"census on: none → on"}},
		{"Changed census key and the secret census key in the settings", nil, []string{"Changed the setting “census key”"}, nil},
		{"Changed badge of user anna@x", []string{"badge: a → b"}, []string{"Changed the badge of anna@x"}, []string{"badge: a → b"}},
	} {
		lines, remains := Event{Text: c.text, Details: c.details}.Describe()
		if d := cmp.Diff(c.lines, lines) + cmp.Diff(c.remains, remains); d != "" {
			t.Errorf("%s\n%s", c.text, d)
		}
	}
}
