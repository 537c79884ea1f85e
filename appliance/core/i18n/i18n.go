// Package i18n translates the web interface and generated mail into English, Czech and German.
//
// English texts appear where they are used, in templates and Go code, and are the keys of their
// translations: texts/cs.toml contains `"Reply" = "Odpovědět"`. Plural forms are separated by "|",
// as in "%d message|%d messages". A suffix that starts with § is not displayed; it distinguishes
// keys with the same English text, such as the folder "Archive§folder" and the button "Archive".
// Date layouts are keys too: the translation of "2 January" is that language's layout for a day and
// month. A test reports missing and unused translations.
//
// Errors, alerts and confirmations are created in English and translated when they are displayed,
// with the catalogs in texts/operations; see Language.Render.
package i18n

import (
	"embed"
	"fmt"
	"html/template"
	"maps"
	"strconv"
	"strings"
	"sync"
	"time"
)

//go:embed texts
var files embed.FS

// Text marks an English string that is translated later, as in Text("Not now"). The test of the
// translation catalogs searches the source for these marks.
type Text = string

// Language translates texts and formats dates and sizes for one language.
type Language struct {
	Code string // language tag, as in the HTML lang attribute
	Name string // native name, such as "Deutsch"

	form    func(n int) int          // which form a number takes
	catalog func() *catalog          // loaded on first use: most commands translate nothing
	offices func(name string) string // see WithOfficeNames
	formats Formats
}

// catalog holds the translations into one language, keyed by their English text.
type catalog struct {
	texts      map[string]string    // of pages
	operations map[string]string    // see Translate
	patterns   []pattern            // the entries of operations that have placeholders
	shapes     map[string][]pattern // patterns, keyed by shape
}

// newCatalog adds the sentences of reworded.toml to operations, so that each is displayed like the
// sentence that replaces it.
func newCatalog(texts, operations map[string]string) *catalog {
	for original, current := range read("texts/operations/reworded.toml") {
		operations[original] = operations[current]
	}
	c := &catalog{texts, operations, patterns(operations), map[string][]pattern{}}
	for _, p := range c.patterns {
		c.shapes[shape(p.parts)] = append(c.shapes[shape(p.parts)], p)
	}
	return c
}

// All lists the supported languages. The first is the default.
var All = []*Language{
	load("en", "English", oneOrMany),
	load("cs", "Čeština", func(n int) int {
		switch {
		case n == 1:
			return 0
		case n >= 2 && n <= 4:
			return 1
		}
		return 2
	}),
	load("de", "Deutsch", oneOrMany),
}

// CLIEnglish is English for text that is read outside the admin console, such as mail to
// administrators. Its wording names command-line commands instead of buttons.
var CLIEnglish = &Language{Code: "en", Name: "English", form: oneOrMany,
	catalog: sync.OnceValue(func() *catalog { return newCatalog(nil, unchanged(nil)) })}

// unchanged returns what operations say in English, but for those that are given.
func unchanged(but map[string]string) map[string]string {
	out := map[string]string{}
	for english := range read("texts/operations/cs.toml") {
		out[english] = english
	}
	maps.Copy(out, but)
	return out
}

func oneOrMany(n int) int {
	if n == 1 {
		return 0
	}
	return 1
}

func load(code, name string, form func(int) int) *Language {
	return &Language{Code: code, Name: name, form: form, catalog: sync.OnceValue(func() *catalog {
		operations := read("texts/operations/" + code + ".toml")
		if code == "en" { // the other sentences stay, but for the names of offices in them
			return newCatalog(nil, unchanged(operations))
		}
		return newCatalog(read("texts/"+code+".toml"), operations)
	})}
}

// read returns the texts of a file, by their English ones.
func read(file string) map[string]string {
	texts := map[string]string{}
	b, err := files.ReadFile(file)
	for line := range strings.Lines(string(b)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		key, with, _ := strings.Cut(line, " = ")
		if key[0] == '"' {
			key, err = strconv.Unquote(key)
		}
		if err == nil {
			texts[key], err = strconv.Unquote(with)
		}
		if err != nil {
			panic(fmt.Sprintf("%s: %s: %v", file, line, err)) // they are part of the program
		}
	}
	return texts
}

// ByCode returns the language with the given code, or nil.
func ByCode(code string) *Language {
	for _, l := range All {
		if l.Code == code {
			return l
		}
	}
	return nil
}

// FromAcceptLanguage returns the first supported language in an Accept-Language header (RFC 9110
// section 12.5.4), or the default language. It ignores quality values because browsers list
// languages in order of preference.
func FromAcceptLanguage(accept string) *Language {
	for one := range strings.SplitSeq(accept, ",") {
		tag, _, _ := strings.Cut(strings.TrimSpace(one), ";")
		code, _, _ := strings.Cut(strings.ToLower(tag), "-")
		if l := ByCode(code); l != nil {
			return l
		}
	}
	return All[0]
}

func (l *Language) text(key string) string {
	if t, ok := l.catalog().texts[key]; ok {
		return t
	}
	key, _, _ = strings.Cut(key, "§")
	return key
}

// T translates text and formats it with args as fmt.Sprintf does.
func (l *Language) T(text string, args ...any) string {
	if text = l.text(text); len(args) == 0 {
		return text
	}
	return fmt.Sprintf(text, args...)
}

// Count translates text, selects the plural form for n, and formats it with n followed by args.
func (l *Language) Count(n int, text string, args ...any) string {
	forms := strings.Split(l.text(text), "|")
	return fmt.Sprintf(forms[min(l.form(n), len(forms)-1)], append([]any{n}, args...)...)
}

// Names that dates are written with. The year's months stand as they do after a day.
var (
	months = []string{"January", "February", "March", "April", "May", "June", "July", "August", "September", "October", "November", "December"}
	days   = []string{"Sunday", "Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday"}
)

// Date formats t in the language's own date format. layout is an English layout for package time,
// such as "2 January" or "Monday, 2 January", and must be a key in the translation catalog.
func (l *Language) Date(t time.Time, layout string) string {
	if layout != "Mon" { // which is the name of a day too
		layout = l.text(layout)
	}
	month, day := months[t.Month()-1], days[t.Weekday()]
	return strings.NewReplacer(month, l.text(month), day, l.text(day), day[:3], l.text(day[:3])).Replace(t.Format(l.withClock(layout)))
}

// ShortDate formats t for a list: as the time of day if it is today, as the weekday if it is within
// the last six days, and otherwise as the date.
func (l *Language) ShortDate(t, now time.Time) string {
	t = t.In(now.Location())
	switch ago := daysBetween(t, now); {
	case ago == 0:
		return l.Time(t)
	case ago > 0 && ago < 7:
		return l.text(days[t.Weekday()][:3])
	case t.Year() == now.Year():
		return l.Date(t, "2 January")
	}
	return l.Date(t, "2 January 2006")
}

// DateGroup returns the group heading for t in a list sorted by date, such as "Today" or "Last
// week". Weeks are calendar weeks.
func (l *Language) DateGroup(t, now time.Time) string {
	t = t.In(now.Location())
	switch days := daysBetween(t, now); {
	case days <= 0:
		return l.T("Today")
	case days == 1:
		return l.T("Yesterday")
	case days <= l.DaysIntoWeek(now):
		return l.T("This week")
	case days <= l.DaysIntoWeek(now)+7:
		return l.T("Last week")
	}
	return l.T("Earlier")
}

// daysBetween counts the midnights between two times of one zone.
func daysBetween(t, now time.Time) int {
	day := func(t time.Time) time.Time { return time.Date(t.Year(), t.Month(), t.Day(), 12, 0, 0, 0, time.UTC) }
	return int(day(now).Sub(day(t)).Hours() / 24)
}

// Funcs returns the functions with which templates translate and format text in l. Examples:
//
//	{{say "Reply"}}
//	{{count .N "%d message|%d messages"}}
//	{{render .Error.TextPhrase}}
//	{{translate .StoredText}}
//	{{office .Home}}
func (l *Language) Funcs() template.FuncMap {
	return template.FuncMap{"say": l.T, "count": l.Count, "date": l.Date, "timeOfDay": l.Time, "size": l.Size, "number": l.Number,
		"render": l.Render, "translate": l.Translate, "lang": func() string { return l.Code }, "office": l.Office}
}
