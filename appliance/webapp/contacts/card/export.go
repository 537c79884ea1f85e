package card

import (
	"encoding/csv"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/mailstore/access"
)

// A spreadsheet runs a cell that begins with one of these characters as a formula.
const formulaStarts = "=+-@\t\r＝＋－＠"

// escapeFormula returns a cell that a spreadsheet treats as text.
func escapeFormula(s string) string {
	if s != "" && strings.ContainsRune(formulaStarts, []rune(s)[0]) {
		return "'" + s
	}
	return s
}

func unescapeFormula(s string) string {
	rest, isEscaped := strings.CutPrefix(s, "'")
	if r, _ := utf8.DecodeRuneInString(rest); isEscaped && strings.ContainsRune(formulaStarts, r) {
		return rest
	}
	return s
}

var (
	phoneNumber     = regexp.MustCompile(`^\+?[\d(][\d \x{a0}\-/().]*$`)
	phoneSeparators = regexp.MustCompile(`[ \x{a0}\-/.]+`)
	// keptNumber matches a phoneNumber that is no valid formula, or so short that a spreadsheet shows all of it.
	keptNumber = regexp.MustCompile(`[\d)] \d|^[1-9]\d{0,10}$`)
)

// phoneCell returns a phone number as it is, unless a spreadsheet would calculate or shorten it. Such a number is grouped with
// spaces, which do not change what is dialed (ITU-T E.123). Other programs would import an apostrophe, so it is the last resort.
func phoneCell(s string) string {
	if !phoneNumber.MatchString(s) {
		return escapeFormula(s)
	}
	if keptNumber.MatchString(s) {
		return s
	}

	spaced := strings.TrimSpace(phoneSeparators.ReplaceAllString(strings.ReplaceAll(s, ")", ") "), " "))
	isOneGroup := !strings.Contains(spaced, " ")
	for end := len(spaced) - 3; isOneGroup && end > len("+1"); end -= 3 {
		spaced = spaced[:end] + " " + spaced[end:]
	}
	if !keptNumber.MatchString(spaced) {
		return "'" + s
	}
	return spaced
}

// WriteTable writes an address book as CSV with the headings of Outlook, which Google also reads.
func WriteTable(w io.Writer, cards []Card) error {
	cs := exportedContacts(cards)
	phones := []struct{ kind, name string }{{Mobile, "Mobile Phone"}, {Work, "Business Phone"}, {Home, "Home Phone"}, {Fax, "Business Fax"},
		{"", "Other Phone"}}
	phonesOf := func(c *exportedContact, kind string) (out []string) {
		for _, l := range c.Phones {
			other := !slices.Contains([]string{Mobile, Work, Home, Fax}, l.Kind)
			if l.Kind == kind || kind == "" && other {
				out = append(out, phoneCell(l.Value))
			}
		}
		return out
	}
	most, addresses, websites := make([]int, len(phones)), 1, 1
	for i := range cs {
		addresses, websites = max(addresses, len(cs[i].Addresses)), max(websites, len(cs[i].Websites))
		for n, p := range phones {
			most[n] = max(most[n], len(phonesOf(&cs[i], p.kind)), 1)
		}
	}
	head := []string{"First Name", "Last Name", "Company", "Job Title", "E-mail Address"}
	for i := 2; i <= addresses; i++ {
		head = append(head, fmt.Sprintf("E-mail %d Address", i))
	}
	for n, p := range phones {
		head = append(head, p.name)
		for i := 2; i <= most[n]; i++ {
			head = append(head, fmt.Sprintf("%s %d", p.name, i))
		}
	}
	if _, err := io.WriteString(w, "\ufeff"); err != nil { // Excel recognizes UTF-8 only by this mark
		return err
	}
	out := csv.NewWriter(w)
	out.UseCRLF = true
	// New columns go after Notes, because users' spreadsheets and scripts rely on the positions up to there.
	head = append(head, "Birthday", "Notes", "Categories", "Title", "Middle Name", "Suffix", "Nickname", "Department", "Web Page")
	for i := 2; i <= websites; i++ {
		head = append(head, fmt.Sprintf("Web Page %d", i))
	}
	slots := postalSlots(cs)
	for _, slot := range slots {
		head = append(head, slot.headings()...)
	}
	out.Write(head)
	for i := range cs {
		c := &cs[i]
		if c.Given == "" && c.Family == "" && c.Company == "" {
			c.Given = c.Name
		}
		row := []string{escapeFormula(c.Given), escapeFormula(c.Family), escapeFormula(c.Company), escapeFormula(c.Title)}
		row = appendPadded(row, escapeFormulas(values(c.Addresses)), addresses)
		for n, p := range phones {
			row = appendPadded(row, phonesOf(c, p.kind), most[n])
		}
		birthday := ""
		if d := c.Birthday; d.Year > 0 {
			birthday = fmt.Sprintf("%04d-%02d-%02d", d.Year, d.Month, d.Day)
		} else if d.Day > 0 {
			birthday = escapeFormula(fmt.Sprintf("--%02d-%02d", d.Month, d.Day))
		}
		row = append(row, birthday, escapeFormula(c.Note), escapeFormula(joinCategories(c.groups)))
		row = append(row, escapeFormulas([]string{c.prefix, c.middle, c.suffix, c.nickname, c.department})...)
		row = appendPadded(row, escapeFormulas(c.Websites), websites)
		for _, slot := range slots {
			row = append(row, escapeFormulas(slot.cells(c))...)
		}
		out.Write(row)
	}
	out.Flush()
	return out.Error()
}

func escapeFormulas(all []string) (out []string) {
	for _, s := range all {
		out = append(out, escapeFormula(s))
	}
	return out
}

// appendPadded appends cells to a row and pads them to n.
func appendPadded(row, cells []string, n int) []string {
	return append(append(row, cells...), make([]string, n-len(cells))...)
}

type exportedContact struct {
	Contact
	prefix, middle, suffix, nickname, department string

	groups []string
	postal map[string][]Postal // by the first word of the heading
}

// exportedContacts returns the contacts sorted by name. A table has no rows for groups, so each
// group becomes a category of its members.
func exportedContacts(cards []Card) (contacts []exportedContact) {
	groupsOf := map[string][]string{}
	for _, x := range cards {
		if x.IsGroup() {
			for _, member := range x.Members() {
				groupsOf[member.Key] = append(groupsOf[member.Key], x.text("FN"))
			}
		}
	}
	for _, x := range cards {
		if x.IsGroup() {
			continue
		}
		c := exportedContact{Contact: x.Contact(), groups: slices.Concat(x.Categories(), groupsOf[MemberKey(x.UID())]),
			postal: map[string][]Postal{}}
		name := x.first("N")
		c.middle, c.prefix, c.suffix = part(name, 2), part(name, 3), part(name, 4)
		c.nickname, c.department = x.text("NICKNAME"), x.department()
		for _, address := range c.Addresses {
			c.groups = append(c.groups, groupsOf[MemberKey("mailto:"+address.Value)]...)
		}
		slices.Sort(c.groups)
		c.groups = slices.Compact(c.groups)
		for _, address := range x.PostalAddresses() {
			prefix := "Other"
			if address.Kind == Work {
				prefix = "Business"
			} else if address.Kind == Home {
				prefix = "Home"
			}
			c.postal[prefix] = append(c.postal[prefix], address)
		}
		contacts = append(contacts, c)
	}
	slices.SortStableFunc(contacts, func(a, b exportedContact) int { return strings.Compare(access.Fold(a.Name), access.Fold(b.Name)) })
	return contacts
}

// department returns the organizational units of a card, from the highest.
func (x Card) department() string {
	var units []string
	for i, unit := range parts(x.first("ORG")) {
		if i > 0 && plain(unit) != "" {
			units = append(units, plain(unit))
		}
	}
	return strings.Join(units, ", ")
}

// joinCategories separates names as Outlook does, or as Google does if a name contains a semicolon.
func joinCategories(names []string) string {
	if slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, ";") }) {
		return strings.Join(append(names, googleAllContacts), googleSeparator)
	}
	return strings.Join(names, ";")
}

// postalSlot is the set of columns for a contact's nth postal address of one kind.
type postalSlot struct {
	prefix string
	index  int
}

// postalSlots returns the slots that at least one contact needs.
func postalSlots(contacts []exportedContact) (slots []postalSlot) {
	for _, prefix := range []string{"Business", "Home", "Other"} {
		count := 0
		for _, c := range contacts {
			count = max(count, len(c.postal[prefix]))
		}
		for i := range count {
			slots = append(slots, postalSlot{prefix, i})
		}
	}
	return slots
}

func (s postalSlot) headings() (headings []string) {
	prefix := s.prefix
	if s.index > 0 {
		prefix = fmt.Sprintf("%s Address %d", prefix, s.index+1)
	}
	for _, name := range []string{"Street", "Street 2", "City", "State", "Postal Code", "Country/Region", "PO Box"} {
		headings = append(headings, prefix+" "+name)
	}
	return headings
}

func (s postalSlot) cells(c *exportedContact) []string {
	var a Postal
	if all := c.postal[s.prefix]; s.index < len(all) {
		a = all[s.index]
	}
	return []string{a.Street, a.Extended, a.City, a.Region, a.Code, a.Country, a.Box}
}
