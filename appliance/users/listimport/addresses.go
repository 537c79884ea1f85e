package listimport

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// given validates an address that the list or the administrator has provided.
func (p *plan) given(x *apitypes.ListedUser) {
	a, err := mesh.ParseAddress(x.Address)
	if err == nil && strings.ContainsFunc(a.Local, func(r rune) bool { return r > unicode.MaxASCII }) {
		local := ""
		for _, part := range strings.Split(a.Local, ".") {
			local += "." + plain(part, p.german)
		}
		x.Notes = append(x.Notes, "accents removed because other servers cannot send to "+x.Address)
		a.Local = local[1:]
		x.Address = a.Local + "@" + a.Domain
		a, err = mesh.ParseAddress(x.Address)
	}
	switch {
	case err != nil || strings.ContainsFunc(a.Local, func(r rune) bool { return !isLocal(r) && r != '\'' }):
		p.wrong(x, "%s is not a valid email address", x.Address)
		return
	case !p.company.ours(x.Address):
		p.wrong(x, "%s is not one of the company's domains", a.Domain)
		return
	}
	key := strings.ToLower(x.Address)
	if u := p.index.byAddress[key]; u != nil {
		if x.Name == "" || u.Name == "" || same(x.Name, u.Name) {
			x.Name = cmp.Or(x.Name, u.Name)
			p.exists(x, u)
		} else {
			p.wrong(x, "%s is in use by %s: enter a different address", x.Address, u.Name)
		}
		return
	}
	first := p.lines[key]
	if first < 0 {
		p.wrong(x, "%s is reserved for a new group", x.Address)
		return
	}
	if first > 0 {
		if i := slices.IndexFunc(p.Users, func(y apitypes.ListedUser) bool { return y.Line == first }); x.State == apitypes.ListedUserNew &&
			same(p.Users[i].Name, x.Name) && p.Users[i].Office == x.Office {
			x.State, x.Reason = apitypes.ListedUserSkipped, fmt.Sprintf("duplicate of line %d", first)
			return
		}
		p.wrong(x, "line %d has the same address: change the address in one of the lines", first)
		return
	}
	if whose := p.company.AddressConflict(x.Address); whose != "" {
		p.wrong(x, "%s", whose)
	}
	if x.State == apitypes.ListedUserNew {
		p.lines[key] = x.Line
	}
}

// made generates an address for a user who has none.
func (p *plan) made(x *apitypes.ListedUser) {
	if x.State != apitypes.ListedUserNew {
		return
	}
	if x.Name == "" {
		p.wrong(x, "a name or a company email address is required")
		return
	}
	if u := p.known(x); u != nil { // also when a list is read again
		p.exists(x, u)
		x.Reason += "; for a different person with the same name, enter an address"
		return
	}
	for _, address := range p.names[nameKey(x.Name)] {
		if first := p.had[address]; first > 0 && double(p.raw[first], p.raw[x.Line]) {
			x.Address, x.State, x.Reason = address, apitypes.ListedUserSkipped, fmt.Sprintf("duplicate of line %d", first)
			return
		}
	}
	local := parts(x.Name, false).local(p.AddressPattern, p.german)
	if local == "" {
		p.wrong(x, "an address cannot be generated from this name: enter an address manually")
		return
	}
	for n := 1; n < 100; n++ {
		address := local + "@" + p.company.domain()
		if n > 1 {
			address = fmt.Sprintf("%s%d@%s", local, n, p.company.domain())
		}
		first := p.lines[address]
		if first > 0 {
			if double(p.raw[first], p.raw[x.Line]) {
				x.Address, x.State, x.Reason = address, apitypes.ListedUserSkipped, fmt.Sprintf("duplicate of line %d", first)
				return
			}
			x.Notes = append(x.Notes, fmt.Sprintf("line %d already uses %s", first, address))
		} else if whose := p.company.AddressConflict(address); whose != "" {
			x.Notes = append(x.Notes, whose)
		} else if first == 0 {
			x.Address, p.lines[address] = address, x.Line
			return
		}
	}
	p.wrong(x, "enter an address")
}

// number is that of a line or of an employee.
var number = regexp.MustCompile(`^\d{1,6}$`)

// double reports whether two rows describe the same user: they are equal, or differ only in a number and share a value
// that two users never do, such as a phone number.
func double(a, b row) bool {
	same, own := true, false
	for i := range max(len(a.cells), len(b.cells)) {
		x, y := a.cell(i), b.cell(i)
		switch {
		case x != y && number.MatchString(x) && number.MatchString(y):
			same = false
		case x != y:
			return false
		case len(x) > 6 && (hasAt(x) || strings.ContainsAny(x, "0123456789")):
			own = true
		}
	}
	return same || own
}

// same reports whether two names are equal, in any word order.
func same(a, b string) bool { return nameKey(a) == nameKey(b) }

// nameKey is equal for names that are the same.
func nameKey(name string) string {
	words := wordsOf(fold(strings.Join(bare(name), " ")))
	slices.Sort(words)
	return strings.Join(words, " ")
}
