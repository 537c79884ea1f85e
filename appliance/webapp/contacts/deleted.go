package contacts

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/mailstore/calendars"
)

// deletedRow is a contact or group that the user has deleted in any client.
type deletedRow struct {
	Ref, Name, Detail string
	DeletedAt         string
}

func (s *Contacts) deletedContacts(v *visit) error {
	all, err := s.h.Store.Calendars().Deleted(v.Who.Mailbox, calendars.Contacts)
	if err != nil {
		return err
	}
	var list []deletedRow
	for _, x := range all {
		it, err := card.Read(x.Object.Data)
		if err != nil {
			continue
		}
		c := it.Contact()
		r := deletedRow{Ref: x.Collection + "/" + x.Object.Name, Name: c.Name, DeletedAt: v.Lang.ShortDate(x.At, s.h.Now())}
		if r.Detail = it.PreferredAddress(); it.IsGroup() {
			r.Detail = v.Lang.T("Contact group")
		}
		list = append(list, r)
	}
	return s.draw(v, http.StatusOK, "deleted.html", v.Lang.T("Deleted contacts"), list)
}

// restore returns a deleted contact or group to its address book, or to the default one.
func (s *Contacts) restore(v *visit) error {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxForm)
	m := v.Who.Mailbox
	all, err := s.h.Store.Calendars().Deleted(m, calendars.Contacts)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(x calendars.Deleted) bool { return x.Collection+"/"+x.Object.Name == v.PostFormValue("contact") })
	if i < 0 {
		return v.refuse(http.StatusGone, i18n.Text("This item is no longer in the list of deleted items. It may already have been restored."))
	}
	book, o := all[i].Collection, &all[i].Object
	if _, err := s.h.Store.Calendars().Collection(m, book); errors.Is(err, calendars.ErrNoCollection) {
		book = calendars.DefaultContacts
	}
	it, err := card.Read(o.Data)
	if err == nil {
		err = s.write(v.Context(), m, book, o, "")
	}
	if err != nil {
		return err
	}
	d := s.remember(&done{mailbox: m, Text: i18n.Text("Contact “%s” restored."), Name: it.Contact().Name, size: len(o.Data),
		lead: "/contacts", back: func(ctx context.Context) error { return s.write(ctx, m, book, &calendars.Object{Name: o.Name}, tag(o)) }})
	if it.IsGroup() {
		d.Text = i18n.Text("Group “%s” restored.")
	}
	http.Redirect(v.ResponseWriter, v.Request, at(v.PostForm, "contact", book+"/"+o.Name, "did", d.Token), http.StatusSeeOther)
	return nil
}
