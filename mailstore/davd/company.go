package davd

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"posthouse/mailstore/calendars"
)

// CompanyID is the ID of the address book of all colleagues, which is generated from the domain state.
const CompanyID = "company"

func (s *Server) listed() (out []Principal) {
	for _, p := range s.d.All() {
		if !p.Hidden {
			out = append(out, p)
		}
	}
	return out
}

// card encodes a colleague, a group or a room as vCard 3.0, which all clients read. The ETag derives from these bytes, so
// another order or folding of the lines would make every client download the address book again.
func (s *Server) card(p Principal) []byte {
	var b bytes.Buffer
	add := func(property, value string) {
		if value != "" {
			b.WriteString(property + ":" + escapeCardValue.Replace(value) + "\r\n")
		}
	}
	name := cmp.Or(p.Name, p.Address)
	given := name
	family := ""
	if p.Type == "INDIVIDUAL" && strings.Contains(name, " ") && s.d.SplitName != nil {
		given, family = s.d.SplitName(name)
	}
	isBookable := p.Type == "ROOM" || p.Type == "RESOURCE"

	add("BEGIN", "VCARD")
	add("VERSION", "3.0")
	if isBookable {
		add("CATEGORIES", "Room")
	} else if p.Type == "GROUP" {
		add("CATEGORIES", "Group")
	}
	for _, address := range append([]string{p.Address}, p.Emails...) {
		add("EMAIL;TYPE=WORK", address)
	}
	add("FN", name)
	add("N", family+";"+given+";;;")
	if isBookable {
		add("NOTE", p.Location)
	}
	if p.Office != "" { // as a department, which clients display
		add("ORG", semicolons.Replace(p.Company)+";"+semicolons.Replace(p.Office))
	}
	add("TEL;TYPE=WORK", p.Phone)
	add("TEL;TYPE=CELL", p.Mobile)
	add("TITLE", p.Title)
	add("UID", "posthouse-"+p.Address)
	add("END", "VCARD")
	return b.Bytes()
}

// semicolons replaces semicolons, which separate the parts of a structured value.
var semicolons = strings.NewReplacer(";", ",")

func (s *Server) colleagues(r *resource) (out []*resource) {
	for _, p := range s.listed() {
		out = append(out, r.child(s.colleague(p)))
	}
	return out
}

func (s *Server) colleague(p Principal) *calendars.Object {
	return &calendars.Object{Name: p.Address + ".vcf", UID: "posthouse-" + p.Address, Data: s.card(p)}
}

// findColleague sets the object that a path in the company's address book names.
func (s *Server) findColleague(r *resource) error {
	if r.name == "" {
		return nil
	}
	for _, p := range s.listed() {
		if p.Address+".vcf" == strings.ToLower(r.name) {
			r.obj = s.colleague(p)
			return nil
		}
	}
	return nil
}

// companyNumber returns a tag that changes whenever an entry of the company's address book does.
func (s *Server) companyNumber() string {
	h := sha256.New()
	for _, p := range s.listed() {
		h.Write(s.card(p))
	}
	return hex.EncodeToString(h.Sum(nil)[:8]) + "-1"
}
