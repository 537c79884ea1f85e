package config

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/BurntSushi/toml"

	"posthouse/appliance/core/spelling"
)

// Problem is one error in a configuration file.
type Problem struct {
	// Key is the dotted name of the invalid setting, such as "listen.smtp".
	Key string
	// Line is the line number of the setting, or 0 if the setting is not in the file.
	Line int
	// Text describes the error and the expected value.
	Text string
}

// Problems is an error that lists all problems in a file.
type Problems struct {
	// File is the path of the configuration file.
	File string
	// List holds one entry for each error in the file.
	List []Problem
}

// Error returns one problem per line, as "file:line: key: text".
func (p *Problems) Error() string {
	var b strings.Builder
	for i, x := range p.List {
		if i > 0 {
			b.WriteByte('\n')
		}
		b.WriteString(p.File)
		if x.Line > 0 {
			fmt.Fprintf(&b, ":%d", x.Line)
		}
		if x.Key != "" {
			b.WriteString(": " + x.Key)
		}
		b.WriteString(": " + x.Text)
	}
	return b.String()
}

// Decode decodes handwritten TOML into the struct that dest points to. Each unknown key is reported
// as a problem, with its line number and the valid keys of its table. A table's type can word that list
// itself, with a method ValidKeys() string. ok is false if the text cannot be decoded at all.
func Decode(text string, dest any) (problems []Problem, ok bool) {
	md, err := toml.Decode(text, dest)
	if err != nil {
		return []Problem{problemOf(err)}, false
	}
	root, seen := reflect.TypeOf(dest).Elem(), map[string]int{}
	for _, k := range md.Undecoded() {
		table, depth := root, 0
		for ; depth < len(k)-1 && subtable(table, k[depth]) != nil; depth++ {
			table = subtable(table, k[depth])
		}
		if depth < len(k)-1 && seen[k[:depth+1].String()] > 0 {
			continue // its table is unknown, and has been reported
		}
		key := k.String()
		problems = append(problems, Problem{key, nthLine(text, key, seen[key]), describeUnknown(root, table, k[:depth+1])})
		seen[key]++
	}
	return problems, true
}

// nested is how a type error inside a table prints: the library wraps its own
// error once more and keeps the position only in the text.
var nested = regexp.MustCompile(`(?s)^toml: line (\d+) \(last key "([^"]*)"\): (.*)$`)

// problemOf turns the library's error into a Problem.
func problemOf(err error) Problem {
	var pe toml.ParseError
	if errors.As(err, &pe) && pe.Position.Line > 0 {
		return Problem{Key: pe.LastKey, Line: pe.Position.Line, Text: plain(pe.Message)}
	}
	if m := nested.FindStringSubmatch(err.Error()); m != nil {
		line, _ := strconv.Atoi(m[1])
		return Problem{Key: m[2], Line: line, Text: plain(m[3])}
	}
	return Problem{Text: plain(err.Error())}
}

// plain says what the library found in words for people who do not program.
func plain(text string) string {
	if _, to, ok := strings.Cut(text, "destination has type "); ok {
		switch to {
		case "string":
			return "expected text in quotes, such as \"plzen\""
		case "int", "integer", "int64":
			return "expected a number without quotes"
		case "[]string", "slice":
			return "expected a list, such as [\"10.0.0.0/8\"]"
		case "Duration", "config.Duration":
			return "expected a duration in quotes, such as \"60s\""
		}
	}
	if strings.HasPrefix(text, "type mismatch") && strings.Contains(text, "expected table") {
		return "expected a table: a name in brackets, such as [listen], followed by its keys"
	}
	if text == "strings cannot contain newlines" {
		return "the closing quote is missing"
	}
	return strings.TrimPrefix(text, "toml: ")
}

// keys lists the TOML keys of a struct type.
func keys(table reflect.Type) (names []string) {
	for f := range table.Fields() {
		if f.IsExported() {
			names = append(names, f.Tag.Get("toml"))
		}
	}
	return names
}

// subtable returns the type of the table or array of tables with the given name, or nil if there is none.
func subtable(table reflect.Type, name string) reflect.Type {
	for f := range table.Fields() {
		t := f.Type
		if t.Kind() == reflect.Slice {
			t = t.Elem()
		}
		if t.Kind() == reflect.Struct && strings.EqualFold(f.Tag.Get("toml"), name) { // the decoder ignores case too
			return t
		}
	}
	return nil
}

// describeUnknown returns the text of the problem that table does not have the last element of key.
func describeUnknown(root, table reflect.Type, key toml.Key) string {
	valid := "valid keys are " + strings.Join(keys(table), ", ")
	if t, ok := reflect.Zero(table).Interface().(interface{ ValidKeys() string }); ok {
		valid = t.ValidKeys()
	}
	if hint := suggest(root, table, key); hint != "" {
		return "unknown key; " + hint + " The " + valid
	}
	return "unknown key; the " + valid
}

// suggest returns a sentence about an unknown key if it is a typing error or belongs in another table, and otherwise "".
func suggest(root, table reflect.Type, key toml.Key) string {
	parent, name := key[:len(key)-1], key[len(key)-1]
	for limit := 1; limit <= min((len(name)+1)/4, 2); limit++ {
		for _, k := range keys(table) {
			if spelling.Distance(name, k, limit) <= limit {
				return fmt.Sprintf("did you mean %q?", append(slices.Clone(parent), k).String())
			}
		}
	}
	for _, k := range keys(root) {
		switch t := subtable(root, k); {
		case t == nil && k == name:
			return "it belongs at the top of the file, before the first table."
		case t != nil && slices.Contains(keys(t), name):
			return fmt.Sprintf("did you mean %q?", k+"."+name)
		}
	}
	return ""
}

// LineOf returns the line number of a dotted key in text, or 0 if the key is absent. In an array of
// tables ([[event]]), it searches the table with the given index.
func LineOf(text, key string, index int) int {
	line := 0
	find(text, key, func(at, table int) bool {
		if table == index || table < 0 {
			line = at
		}
		return line == 0
	})
	return line
}

// nthLine finds the line where a dotted key stands for the n-th time.
func nthLine(text, key string, n int) int {
	line := 0
	find(text, key, func(at, _ int) bool { line = at; n--; return n >= 0 })
	return line
}

// find calls f with each line where a dotted key stands, and with the index of
// the table in its list, -1 outside of lists, until f returns false.
func find(text, key string, f func(line, table int) bool) {
	section, index := "", -1
	count := map[string]int{}
	table, name := "", key
	if i := strings.LastIndexByte(key, '.'); i >= 0 {
		table, name = key[:i], key[i+1:]
	}
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "[") {
			head, _, _ := strings.Cut(line, "#")
			section, index = strings.Trim(head, "[] \t"), -1
			if strings.HasPrefix(line, "[[") {
				index = count[section]
				count[section]++
			}
			if section == key && !f(i+1, index) {
				return
			}
			continue
		}
		k, _, ok := strings.Cut(line, "=")
		k = strings.TrimSpace(k)
		if ok && (section == table && k == name || table != "" && section == "" && k == key) && !f(i+1, index) {
			return
		}
	}
}
