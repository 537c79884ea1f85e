package contacts

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/webapp/contacts/card"
)

// blankPostalAddresses is how many postal addresses can be added in one edit.
const blankPostalAddresses = 3

// postalFields is one postal address in the form.
type postalFields struct {
	card.Postal
	Kinds []string
}

// PostalFields returns the contact's postal addresses, followed by blank ones.
func (p *editPage) PostalFields() (all []postalFields) {
	for _, a := range slices.Concat(p.Postal, slices.Repeat([]card.Postal{{Kind: card.Work}}, blankPostalAddresses)) {
		all = append(all, postalFields{a, p.KindsOf(card.Line{Kind: a.Kind}, false)})
	}
	return all
}

// readPostal returns the postal addresses in a form.
func readPostal(f url.Values) (all []card.Postal) {
	for i := range f["postal-was"] {
		field := func(name string) string {
			if values := f["postal-"+name]; i < len(values) {
				return strings.TrimSpace(strings.ReplaceAll(values[i], "\r\n", "\n"))
			}
			return ""
		}
		a := card.Postal{Box: field("box"), Extended: field("extended"), Street: field("street"), City: field("city"),
			Region: field("region"), Code: field("code"), Country: field("country"), Kind: field("kind")}
		if a.Was, _ = strconv.Atoi(field("was")); !a.IsEmpty() {
			all = append(all, a)
		}
	}
	return all
}
