package listimport

import (
	"slices"
	"strings"
	"unicode"

	"posthouse/appliance/core/apitypes"
)

// known returns the existing user for a line without an address. Among namesakes, it picks the one with the most in common
// with the line, and skips those that another line has matched.
func (p *plan) known(x *apitypes.ListedUser) (best *apitypes.User) {
	most := -1
	for _, address := range p.names[nameKey(x.Name)] {
		u, common := p.index.byAddress[strings.ToLower(address)], 0
		if p.had[address] != 0 {
			continue
		}
		for _, same := range []bool{x.Office == u.Home, x.Title != "" && fold(x.Title) == fold(u.Title), sameNumber(x.Phone, u.Phone),
			sameNumber(x.Mobile, u.Mobile)} {
			if same {
				common++
			}
		}
		if common > most {
			best, most = u, common
		}
	}
	if best != nil {
		return best
	}
	for _, i := range p.index.unnamedAccounts(x.Name) {
		if u := &p.company.Users[i]; p.had[u.Address] == 0 {
			return u
		}
	}
	return nil
}

// exists marks a line as an existing user, and records the details that the list adds.
func (p *plan) exists(x *apitypes.ListedUser, u *apitypes.User) {
	if x.State != apitypes.ListedUserNew && x.State != apitypes.ListedUserInvalid || p.longColumn(x) > 0 {
		return
	}
	x.State, x.Reason, x.Address, x.Office = apitypes.ListedUserExists, "already exists and will not be changed", u.Address, u.Home
	if p.had[u.Address] != 0 {
		return
	}
	p.had[u.Address] = x.Line
	change := func(what apitypes.ColumnType, was, is string, same bool) {
		if is != "" && !same {
			x.Changes = append(x.Changes, apitypes.ListedChange{Field: what, Old: was, New: is, Kept: was != "" && !p.choices.Replace})
		}
	}
	if u.Directory == "" { // otherwise the directory manages these fields
		change(apitypes.ColumnName, u.Name, x.Name, u.Name != "")
		change(apitypes.ColumnTitle, u.Title, x.Title, fold(u.Title) == fold(x.Title))
		change(apitypes.ColumnPhone, u.Phone, x.Phone, sameNumber(u.Phone, x.Phone))
		change(apitypes.ColumnMobile, u.Mobile, x.Mobile, sameNumber(u.Mobile, x.Mobile))
	}
	for _, address := range x.Groups {
		change(apitypes.ColumnGroups, "", address, p.index.isMember(address, u.Address))
	}
	if slices.ContainsFunc(x.Changes, func(c apitypes.ListedChange) bool { return !c.Kept }) {
		x.Reason = "already exists and will be updated"
	}
}

// sameNumber reports whether two phone numbers are equal, with or without a country code.
func sameNumber(a, b string) bool {
	digits := func(number string) string {
		return strings.Map(func(r rune) rune {
			if unicode.IsDigit(r) {
				return r
			}
			return -1
		}, number)
	}
	a, b = digits(a), digits(b)
	return min(len(a), len(b)) >= 6 && (strings.HasSuffix(a, b) || strings.HasSuffix(b, a)) || a == b && a != ""
}
