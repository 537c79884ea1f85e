package calendarserver

import (
	"bytes"
	"net/mail"
	"strings"

	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// FindContacts searches a user's own address books by partial name or address, and returns at most
// limit contacts.
func (p *Service) FindContacts(m mesh.MailboxID, query string, limit int) (out []mail.Address, err error) {
	words := strings.Fields(access.Fold(query))
	all, err := p.calendars.Collections(m)
	for _, c := range all {
		if c.Kind != calendars.Contacts || err != nil || len(words) == 0 {
			continue
		}
		err = p.calendars.Objects(m, c.ID, func(o *calendars.Object) bool {
			for _, x := range contact(o.Data, words) {
				if len(out) < limit {
					out = append(out, x)
				}
			}
			return len(out) < limit
		})
	}
	return out, err
}

// contact returns the addresses of a contact that match the words. It leaves out the address by which a
// colleague is a member of a contact group, because the company's address list has the current one.
func contact(data []byte, words []string) (out []mail.Address) {
	data = bytes.ReplaceAll(data, []byte("\r\n "), nil)
	if !mentions(data, words[0]) {
		return nil
	}
	x, err := card.Read(data)
	if err != nil {
		return nil
	}
	c := x.Contact()
	for _, line := range c.Addresses {
		name, address := c.Name, line.Value
		if x.Colleague() != "" && address == x.PreferredAddress() {
			continue
		}
		if strings.Contains(address, "@") && namesearch.Matches(name+" "+address, strings.Join(words, " ")) {
			out = append(out, mail.Address{Name: name, Address: address})
		}
	}
	return out
}

// mentions searches only names and addresses, because parsing each contact with its photo would take too long.
func mentions(data []byte, find string) bool {
	for line := range bytes.Lines(data) {
		name, _, _ := bytes.Cut(line[:min(len(line), 100)], []byte(":"))
		name = bytes.ToUpper(name)
		if (bytes.HasPrefix(name, []byte("FN")) || bytes.Contains(name, []byte("EMAIL"))) && strings.Contains(access.Fold(string(line)), find) {
			return true
		}
	}
	return false
}
