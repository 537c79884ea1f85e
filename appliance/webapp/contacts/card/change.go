package card

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// Change applies an edit. It writes only the fields that differ from Contact, and ignores Name,
// Places, Websites and Photo. now is for the card's REV.
func (x Card) Change(to Contact, now time.Time) {
	was := x.Contact()
	to.Given, to.Family = keepLineBreaks(was.Given, to.Given), keepLineBreaks(was.Family, to.Family)
	to.Company, to.Title = keepLineBreaks(was.Company, to.Company), keepLineBreaks(was.Title, to.Title)
	name, derived := x.text("FN"), x.derivedName(was)
	if to.Company != was.Company {
		all := parts(x.first("ORG"))
		if len(all) == 0 {
			all = []string{""}
		}
		all[0] = escape.Replace(to.Company)
		x.set("ORG", strings.Join(all, ";"))
	}
	x.lines("EMAIL", was.Addresses, to.Addresses)
	x.lines("TEL", was.Phones, to.Phones)
	renamed := to.Given != was.Given || to.Family != was.Family
	if renamed || x.c.Get("N") == nil && !x.version4() { // RFC 2426 section 3.1.2: it is required
		n := parts(x.first("N"))
		for len(n) < 5 {
			n = append(n, "")
		}
		for i, s := range []string{to.Family, to.Given} {
			if plain(n[i]) != s {
				n[i] = escape.Replace(s)
			}
		}
		x.set("N", strings.Join(n, ";"))
	}
	if now := x.derivedName(to); now != name && (renamed || name == "" || name == derived) {
		x.set("FN", escape.Replace(now))
	}
	for _, s := range []struct{ name, was, to string }{{"TITLE", was.Title, to.Title}, {"NOTE", was.Note, to.Note}} {
		if s.was != s.to {
			x.set(s.name, escape.Replace(s.to))
		}
	}
	if to.Birthday != was.Birthday {
		x.setBirthday(to.Birthday)
	}
	x.Touch(now)
}

// Touch updates the card's REV, if it has one.
func (x Card) Touch(now time.Time) {
	if x.c.Get("REV") == nil {
		return
	}
	layout := "2006-01-02T15:04:05Z"
	if x.version4() {
		layout = "20060102T150405Z"
	}
	x.set("REV", now.UTC().Format(layout))
}

// keepLineBreaks returns was if typed is what a browser makes of it in a single-line field, and otherwise typed.
func keepLineBreaks(was, typed string) string {
	if strings.ReplaceAll(was, "\n", "") == typed {
		return was
	}
	return typed
}

func (x Card) version4() bool { return x.c.Value("VERSION") == "4.0" }

// set gives the first property of a name another value, and keeps its parameters; "" removes it.
func (x Card) set(name, value string) {
	if p := x.first(name); p != nil {
		x.replace(p, value)
	} else if value != "" {
		x.c.Set(name, value)
	}
}

// replace replaces a property with one that has another value, and returns that. An empty value
// removes the property, together with the extensions in its group if nothing else is left there.
func (x Card) replace(p *ical.Property, value string) *ical.Property {
	i := slices.Index(x.c.Props, p)
	if value != "" {
		n := &ical.Property{Name: group(p) + base(p), Value: value}
		for _, a := range p.Params {
			if a.Name != "ENCODING" && a.Name != "CHARSET" && a.Name != "VALUE" && a.Name != "SORT-AS" {
				n.Params = append(n.Params, a)
			}
		}
		x.c.Props[i] = n
		return n
	}
	x.c.Props = slices.Delete(x.c.Props, i, i+1)
	own := strings.ToUpper(group(p))
	others := func(q *ical.Property) bool { return strings.HasPrefix(strings.ToUpper(q.Name), own) }
	if own != "" && !slices.ContainsFunc(x.c.Props, func(q *ical.Property) bool { return others(q) && !strings.HasPrefix(base(q), "X-") }) {
		x.c.Props = slices.DeleteFunc(x.c.Props, others)
	}
	return nil
}

// lines changes the properties of a name from was to to. An existing line keeps its property even
// if its position has changed.
func (x Card) lines(name string, was, to []Line) {
	props := x.all(name)
	of := make([]*ical.Property, len(to)) // the property of each line
	taken := map[*ical.Property]bool{}
	for _, same := range []bool{true, false} {
		for i, l := range to {
			if of[i] != nil || l.Was < 1 || l.Was > len(props) {
				continue
			}
			if p := props[l.Was-1]; !taken[p] && (!same || was[l.Was-1].Value == l.Value) {
				of[i], taken[p] = p, true
			}
		}
		for i, l := range to {
			at := slices.IndexFunc(was, func(w Line) bool { return w.Value == l.Value && !taken[props[w.Was-1]] })
			if of[i] == nil && at >= 0 {
				of[i], taken[props[at]] = props[at], true
			}
		}
	}
	for i, p := range props {
		if !taken[p] || to[slices.Index(of, p)].Value == "" {
			x.replace(p, "")
			continue
		}
		l := to[slices.Index(of, p)]
		if keepLineBreaks(was[i].Value, l.Value) != was[i].Value {
			p = x.replace(p, escape.Replace(l.Value))
		}
		if l.Kind != was[i].Kind {
			x.setKind(p, l.Kind)
		}
	}
	for i, l := range to {
		if of[i] == nil {
			x.setKind(x.c.Add(&ical.Property{Name: name, Value: escape.Replace(l.Value)}), l.Kind)
		}
	}
}

// setKind replaces a property with one of another Kind.
func (x Card) setKind(p *ical.Property, kind string) {
	if l := x.label(p); l != nil {
		x.c.Props = slices.DeleteFunc(x.c.Props, func(q *ical.Property) bool { return q == l })
	}
	n := &ical.Property{Name: group(p) + base(p), Value: p.Value}
	var words []string
	for _, a := range p.Params {
		if a.Name != "TYPE" {
			n.Params = append(n.Params, a)
			continue
		}
		for _, w := range strings.Split(strings.Join(a.Values, ","), ",") {
			if !slices.ContainsFunc(kindNames, func(k struct{ word, kind string }) bool { return strings.EqualFold(k.word, w) }) {
				words = append(words, w)
			}
		}
	}
	switch kind {
	case Mobile:
		words = append(words, "CELL")
	case Work, Home, Fax:
		words = append(words, strings.ToUpper(kind))
	case "":
	default:
		if group(n) == "" {
			n.Name = x.unusedGroup() + n.Name
		}
		x.c.Add(&ical.Property{Name: group(n) + "X-ABLabel", Value: escape.Replace(kind)})
	}
	if len(words) > 0 {
		n.Params = append(n.Params, ical.Param{Name: "TYPE", Values: words})
	}
	x.c.Props[slices.Index(x.c.Props, p)] = n
}

// unusedGroup returns a property group, with its dot, that the card does not have yet.
func (x Card) unusedGroup() string {
	used := map[string]bool{}
	for _, p := range x.c.Props {
		used[strings.ToLower(group(p))] = true
	}
	for i := 1; ; i++ {
		if name := fmt.Sprintf("item%d.", i); !used[name] {
			return name
		}
	}
}

// setBirthday writes a birthday in the form of the card's version. Version 3.0 requires a year, so
// an unknown one is written as Apple's clients do.
func (x Card) setBirthday(d Day) {
	value, omittedYear := "", ""
	switch {
	case d == Day{}:
	case x.version4() && d.Year == 0:
		value = fmt.Sprintf("--%02d%02d", d.Month, d.Day)
	case x.version4():
		value = fmt.Sprintf("%04d%02d%02d", d.Year, d.Month, d.Day)
	case d.Year == 0:
		value, omittedYear = fmt.Sprintf("%d-%02d-%02d", placeholderYear, d.Month, d.Day), strconv.Itoa(placeholderYear)
	default:
		value = fmt.Sprintf("%04d-%02d-%02d", d.Year, d.Month, d.Day)
	}
	if p := x.first("BDAY"); p != nil && p.Param("ALTID") != "" { // other forms of the same date (RFC 6350 section 5.4)
		x.c.Props = slices.DeleteFunc(x.c.Props, func(q *ical.Property) bool {
			return q != p && base(q) == "BDAY" && q.Param("ALTID") == p.Param("ALTID")
		})
	}
	if x.set("BDAY", value); value != "" {
		x.first("BDAY").SetParam("X-APPLE-OMIT-YEAR", omittedYear)
	}
}
