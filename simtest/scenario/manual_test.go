package scenario

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/config"
	"posthouse/docs"
)

func readManual(t *testing.T) string {
	t.Helper()
	page, err := docs.Files.ReadFile("scenarios.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// formatKeys returns the dotted keys of a table and of the tables in it.
func formatKeys(table reflect.Type, prefix string) (keys []string) {
	for f := range table.Fields() {
		t, key := f.Type, prefix+f.Tag.Get("toml")
		if t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		if t.Kind() == reflect.Struct {
			keys = append(keys, formatKeys(t, key+".")...)
		} else if f.IsExported() {
			keys = append(keys, key)
		}
	}
	return keys
}

// A second-level heading names a TOML table, and each row that starts with a code span documents one of its keys.
func TestManualDocumentsEveryKeyAndAction(t *testing.T) {
	heading, row := regexp.MustCompile("^## (?:.*`\\[+(\\w+)\\]+`)?"), regexp.MustCompile("^\\| `(\\w+)` \\|([^|]*)\\|")
	documented, table := map[string]string{}, "" // the second column, by key
	for line := range strings.Lines(readManual(t)) {
		if m := heading.FindStringSubmatch(line); m != nil {
			table = m[1]
		} else if m := row.FindStringSubmatch(line); m != nil {
			documented[strings.TrimPrefix(table+"."+m[1], ".")] = m[2]
		}
	}
	keys := formatKeys(reflect.TypeFor[Scenario](), "")
	for _, key := range keys {
		if _, ok := documented[key]; !ok {
			t.Errorf("docs/scenarios.md has no row for %s", key)
		}
	}
	for key := range documented {
		if !slices.Contains(keys, key) {
			t.Errorf("docs/scenarios.md documents %s, which does not exist", key)
		}
	}
	for name, v := range verbs {
		var want []string
		for key := range strings.FieldsSeq(v.may) {
			if slices.Contains(strings.Fields(v.must), key) {
				want = append(want, "**`"+key+"`**")
			} else {
				want = append(want, "`"+key+"`")
			}
		}
		got := strings.Fields(strings.ReplaceAll(documented["event."+name], ",", ""))
		if !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Errorf("docs/scenarios.md: the other keys of %s are %v, want %v", name, got, want)
		}
	}
}

// The first example is a whole file. Each later one is a whole file too, or can be appended to the first.
func TestManualExamplesParse(t *testing.T) {
	examples := regexp.MustCompile("(?s)```toml\n(.*?)```").FindAllStringSubmatch(readManual(t), -1)
	if len(examples) < 2 {
		t.Fatalf("found %d examples", len(examples))
	}
	for _, m := range examples {
		text := m[1]
		if !strings.HasPrefix(text, "title") {
			text = examples[0][1] + text
		}
		if _, problems := Parse(text); len(problems) > 0 {
			t.Errorf("%v in\n%s", &config.Problems{File: "example", List: problems}, m[1])
		}
	}
}

func TestUnknownEventKeyListsTheActions(t *testing.T) {
	_, problems := Parse(good + "[[event]]\npower_off = \"hq\"")
	if len(problems) != 1 {
		t.Fatalf("got %v", problems)
	}
	actions, others, _ := strings.Cut(strings.TrimPrefix(problems[0].Text, "unknown key; the actions are "), "; the other keys are ")
	if !slices.Equal(slices.Sorted(strings.SplitSeq(actions, ", ")), slices.Sorted(maps.Keys(verbs))) ||
		!strings.HasPrefix(others, "at, for") {
		t.Errorf("got %q", problems[0].Text)
	}
}
