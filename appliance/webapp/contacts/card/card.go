// Package card converts between the contact that a user views and edits and the vCard 3.0 (RFC
// 2426) or 4.0 (RFC 6350) that clients store. An edit changes only the properties concerned and
// leaves the rest of the card as the client wrote it.
//
// It also reads and writes the files used to import and export contacts (file.go and
// export.go). It does no I/O of its own.
package card

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/freebusy/ical"
)

// Contact holds the fields that a user views and edits.
type Contact struct {
	Name             string // display name; derived from the other fields if the card has none
	Given, Family    string
	Company, Title   string
	Addresses        []Line // email addresses
	Phones           []Line
	Birthday         Day
	Note             string
	Places, Websites []string // read-only; see also Card.PostalAddresses
	Photo            bool
}

// Line is one of several email addresses or phone numbers.
type Line struct {
	Value string
	// Kind is one of the constants below, "" for none, or a custom label from another client.
	Kind string
	// Was is the position of its property among those of the same name, from 1. It is 0 for a new line.
	Was int
}

// Kinds of a Line. An email address is never Mobile or Fax.
const (
	Work   = "work"
	Home   = "home"
	Mobile = "mobile"
	Fax    = "fax"
)

// Day is a birthday. Year is 0 if it is unknown.
type Day struct{ Year, Month, Day int }

// Valid reports whether the date exists.
func (d Day) Valid() bool {
	year := d.Year
	if year == 0 {
		year = 2000 // has 29 February
	}
	t := time.Date(year, time.Month(d.Month), d.Day, 0, 0, 0, 0, time.UTC)
	return d.Day > 0 && year > 0 && year < 10_000 && t.Month() == time.Month(d.Month) && t.Day() == d.Day
}

// Card is a contact as it is stored.
type Card struct{ c *ical.Component }

// Read parses a stored card.
func Read(data []byte) (Card, error) {
	c, err := ical.ParseCard(data)
	if err == nil && c.Value("VERSION") != "2.1" {
		return Card{c}, nil
	}
	return readLeniently(data)
}

// New returns an empty card in version 3.0, which all clients read.
func New(uid string) Card {
	c := &ical.Component{Name: "VCARD"}
	c.Set("VERSION", "3.0")
	c.Set("PRODID", "-//Posthouse//Posthouse//EN")
	c.Set("UID", uid)
	return Card{c}
}

// Bytes returns the card as it is to be stored.
func (x Card) Bytes() []byte { return x.c.Bytes() }

// UID returns the card's unique identifier, or "".
func (x Card) UID() string { return x.text("UID") }

// base returns a property's name without its group: "TEL" of "ITEM1.TEL".
func base(p *ical.Property) string { return p.Name[strings.IndexByte(p.Name, '.')+1:] }

// group returns the group of a property with its dot, in the original case: "item1.", or "".
func group(p *ical.Property) string {
	return p.String()[:strings.IndexByte(p.Name, '.')+1]
}

// all returns the properties of a name, in any group, that are not empty.
func (x Card) all(name string) (out []*ical.Property) {
	for _, p := range x.c.Props {
		if base(p) == name && strings.Trim(p.Value, "; ") != "" {
			out = append(out, p)
		}
	}
	return out
}

func (x Card) first(name string) *ical.Property {
	if all := x.all(name); len(all) > 0 {
		return all[0]
	}
	return nil
}

func (x Card) text(name string) string { return strings.TrimSpace(x.first(name).Text()) }

// parts returns the parts of a structured value, such as N and ADR.
func parts(p *ical.Property) []string {
	if p == nil {
		return nil
	}
	return splitValue(p.Value, ';')
}

// splitValue splits a value at each separator that is not escaped. The pieces stay escaped.
func splitValue(value string, separator byte) (pieces []string) {
	from := 0
	for i := 0; i < len(value); i++ {
		switch value[i] {
		case '\\':
			i++
		case separator:
			pieces, from = append(pieces, value[from:i]), i+1
		}
	}
	return append(pieces, value[from:])
}

// plain returns a part unescaped.
func plain(part string) string {
	return strings.TrimSpace((&ical.Property{Value: part}).Text())
}

// part returns a part of a structured value unescaped, or "".
func part(p *ical.Property, i int) string {
	if all := parts(p); i < len(all) {
		return plain(all[i])
	}
	return ""
}

var escape = strings.NewReplacer("\r\n", `\n`, "\n", `\n`, "\r", "", ",", `\,`, ";", `\;`, `\`, `\\`)

// Contact returns the fields of a card.
func (x Card) Contact() Contact {
	n := x.first("N")
	c := Contact{Name: x.text("FN"), Family: part(n, 0), Given: part(n, 1), Company: part(x.first("ORG"), 0), Title: x.text("TITLE"),
		Note: x.text("NOTE")}
	for i, p := range x.all("EMAIL") {
		c.Addresses = append(c.Addresses, Line{Value: strings.TrimSpace(p.Text()), Kind: x.kind(p), Was: i + 1})
	}
	for i, p := range x.all("TEL") {
		c.Phones = append(c.Phones, Line{Value: number(p), Kind: x.kind(p), Was: i + 1})
	}
	if c.Name == "" {
		c.Name = x.derivedName(c)
	}
	if c.Given == "" && c.Family == "" && !x.company() && !slices.Contains(x.substitutes(c), c.Name) {
		c.Given, c.Family = SplitName(c.Name)
	}
	c.Birthday = day(x.first("BDAY"))
	for _, a := range x.PostalAddresses() {
		c.Places = append(c.Places, strings.Join(a.Lines(), ", "))
	}
	for _, p := range x.all("URL") {
		c.Websites = append(c.Websites, strings.TrimSpace(p.Text()))
	}
	c.Photo = x.first("PHOTO") != nil
	return c
}

// SplitName splits a full name before its last word.
func SplitName(name string) (given, family string) {
	if i := strings.LastIndexByte(name, ' '); i > 0 {
		return name[:i], name[i+1:]
	}
	return name, ""
}

// company reports whether clients show the card as a company.
func (x Card) company() bool {
	return strings.EqualFold(x.text("X-ABSHOWAS"), "COMPANY") || strings.EqualFold(x.text("KIND"), "org")
}

// derivedName builds a display name from the other fields.
func (x Card) derivedName(c Contact) string {
	n := x.first("N")
	var words []string
	for _, w := range []string{part(n, 3), c.Given, part(n, 2), c.Family, part(n, 4)} {
		if w != "" {
			words = append(words, w)
		}
	}
	if len(words) > 0 {
		return strings.Join(words, " ")
	}
	for _, s := range x.substitutes(c) {
		if s != "" {
			return s
		}
	}
	return ""
}

// substitutes returns the values that can replace a missing name, the best first.
func (x Card) substitutes(c Contact) []string {
	return slices.Concat([]string{c.Company, x.text("NICKNAME")}, values(c.Addresses), values(c.Phones))
}

func values(ls []Line) (out []string) {
	for _, l := range ls {
		out = append(out, l.Value)
	}
	return out
}

// number returns a phone number as it is dialed. vCard 4.0 may have tel:+420-…;ext=12
// (RFC 3966).
func number(p *ical.Property) string {
	s := strings.TrimSpace(p.Text())
	if len(s) > 4 && strings.EqualFold(s[:4], "tel:") {
		s = strings.Replace(s[4:], ";ext=", " ext. ", 1)
		s, _, _ = strings.Cut(s, ";")
	}
	return s
}

// kindNames maps TYPE values to kinds, in order of precedence: a fax at work is a fax.
var kindNames = []struct{ word, kind string }{
	{"fax", Fax}, {"cell", Mobile}, {"mobile", Mobile}, {"iphone", Mobile}, {"work", Work}, {"home", Home},
}

// appleLabels maps the built-in labels of Apple's clients to kinds.
var appleLabels = map[string]string{"_$!<work>!$_": Work, "_$!<home>!$_": Home, "_$!<mobile>!$_": Mobile, "_$!<other>!$_": ""}

func types(p *ical.Property) (out []string) {
	for _, x := range p.Params {
		if x.Name == "TYPE" {
			out = append(out, strings.Split(strings.ToLower(strings.Join(x.Values, ",")), ",")...)
		}
	}
	return out
}

// label returns the property with the custom label of p, or nil.
func (x Card) label(p *ical.Property) *ical.Property {
	if i := strings.IndexByte(p.Name, '.'); i > 0 {
		for _, q := range x.c.Props {
			if strings.EqualFold(q.Name, p.Name[:i]+".X-ABLABEL") {
				return q
			}
		}
	}
	return nil
}

// kind returns the Kind of a property.
func (x Card) kind(p *ical.Property) string {
	if l := x.label(p).Text(); l != "" {
		if k, ok := appleLabels[strings.ToLower(l)]; ok {
			return k
		}
		return l
	}
	have := types(p)
	for _, k := range kindNames {
		if slices.Contains(have, k.word) {
			return k.kind
		}
	}
	return ""
}

// day parses a birthday such as 1985-04-12, 19850412 or --0412, with an optional time. Apple's
// clients write a placeholder year, whose parameter other clients may have dropped.
func day(p *ical.Property) (d Day) {
	if p == nil {
		return d
	}
	s, _, _ := strings.Cut(strings.TrimSpace(p.Value), "T")
	year, rest := 0, strings.ReplaceAll(s, "-", "")
	if !strings.HasPrefix(s, "--") {
		if len(rest) != 8 {
			return d
		}
		year, _ = strconv.Atoi(rest[:4])
		rest = rest[4:]
	}
	if len(rest) != 4 {
		return d
	}
	if no := p.Param("X-APPLE-OMIT-YEAR"); no == strconv.Itoa(year) || year == placeholderYear {
		year = 0
	}
	month, _ := strconv.Atoi(rest[:2])
	n, _ := strconv.Atoi(rest[2:])
	if x := (Day{year, month, n}); x.Valid() {
		return x
	}
	return d
}

// placeholderYear stands for an unknown year in vCard 3.0.
const placeholderYear = 1604

// photoTypes are the media types that are shown. None of them can contain scripts.
var photoTypes = []string{"image/jpeg", "image/png", "image/gif", "image/webp"}

// Photo returns the embedded photo and its media type, or nil. A photo that is given by URL is not fetched.
func (x Card) Photo() (data []byte, kind string) {
	p := x.first("PHOTO")
	if p == nil || strings.EqualFold(p.Param("VALUE"), "uri") && !strings.HasPrefix(strings.ToLower(p.Value), "data:") {
		return nil, ""
	}
	s := p.Value
	if strings.HasPrefix(strings.ToLower(s), "data:") {
		_, s, _ = strings.Cut(strings.ReplaceAll(s, `\,`, ","), ",")
	}
	data, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(s), ""))
	if kind = http.DetectContentType(data); err != nil || !slices.Contains(photoTypes, kind) {
		return nil, ""
	}
	return data, kind
}
