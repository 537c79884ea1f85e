package contacts

import (
	"io"
	"strings"

	"posthouse/appliance/webapp/contacts/card"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
)

// each calls f with each card in the address books of a mailbox.
func (s *Contacts) each(m mesh.MailboxID, f func(*calendars.Object)) error {
	books, err := s.books(m)
	for _, b := range books {
		if err == nil {
			err = s.h.Store.Calendars().Objects(m, b.ID, func(o *calendars.Object) bool { f(o); return true })
		}
	}
	return err
}

func download(v *visit, kind, name string) {
	v.Header().Set("Content-Type", kind)
	v.Header().Set("Content-Disposition", `attachment; filename="`+name+`"`)
	v.Header().Set("Cache-Control", "no-store")
}

// exportCards sends all contacts as vCard 3.0, which all programs read.
func (s *Contacts) exportCards(v *visit) error {
	download(v, "text/vcard; charset=utf-8", "contacts.vcf")
	return s.each(v.Who.Mailbox, func(o *calendars.Object) {
		text := strings.TrimRight(strings.ReplaceAll(string(davd.Version3(o.Data)), "\r\n", "\n"), "\n")
		io.WriteString(v.ResponseWriter, strings.ReplaceAll(text+"\n", "\n", "\r\n"))
	})
}

func (s *Contacts) exportTable(v *visit) error {
	var all []card.Card
	if err := s.each(v.Who.Mailbox, func(o *calendars.Object) {
		if x, err := card.Read(o.Data); err == nil {
			all = append(all, x)
		}
	}); err != nil {
		return err
	}
	download(v, "text/csv; charset=utf-8", "contacts.csv")
	return card.WriteTable(v.ResponseWriter, all)
}
