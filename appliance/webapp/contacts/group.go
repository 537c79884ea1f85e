package contacts

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/mailstore/davd"
)

// The group pages use the paths of contacts, with the field "group".

// maxSuggestions limits the people that the member field suggests. It accepts the others too.
const maxSuggestions = 5000

// shownGroup is the contact group that the list page shows.
type shownGroup struct {
	Ref, Name   string
	Members     []memberRow
	Size        int // without deleted contacts
	Suggestions []string
	EditURL     string
	memberForm
}

// memberForm is the field that adds members, after a failed attempt.
type memberForm struct{ Typed, Error string }

type memberRow struct {
	groups.Member
	Label, URL string
}

// membership is a contact group as seen from the page of a person.
type membership struct {
	Ref, Name, URL string
	IsMember       bool
}

// groupPage is the data of group.html, which creates or renames a group.
type groupPage struct {
	Ref, Name   string
	Suggestions []string
	Kept        map[string]string
	Back        string
	memberForm
}

func findGroup(v *visit, book *groups.Book, ref string) (*groups.Group, error) {
	if g := book.Group(ref); g != nil {
		return g, nil
	}
	return nil, v.refuse(http.StatusNotFound, i18n.Text("This group no longer exists."))
}

func (s *Contacts) showGroup(v *visit, q url.Values, book *groups.Book, g *groups.Group) (*shownGroup, error) {
	members, err := book.Members(g)
	if err != nil {
		return nil, err
	}
	company := s.d.Company()
	isListed := map[string]bool{}
	for _, c := range company {
		isListed[c.Address] = true
	}
	shown := &shownGroup{Ref: g.Ref, Name: g.Name, Size: book.Size(g), Suggestions: suggestions(book, company),
		EditURL: editURL(q, "group", g.Ref)}
	for _, m := range members {
		row := memberRow{Member: m, Label: m.Label(v.Lang)}
		switch {
		case m.IsColleague && isListed[strings.ToLower(m.Address)]:
			row.URL = at(q, "colleague", strings.ToLower(m.Address))
		case m.Ref != "":
			row.URL = at(q, "contact", m.Ref)
		case m.Problem == groups.Deleted:
			row.URL = "/contacts/deleted"
		}
		shown.Members = append(shown.Members, row)
	}
	return shown, nil
}

func memberships(q url.Values, book *groups.Book, p groups.Person) (all []membership) {
	for _, g := range book.Groups {
		all = append(all, membership{g.Ref, g.Name, at(q, "group", g.Ref), book.Has(g, p)})
	}
	return all
}

// candidates returns the contacts and colleagues that can be added to a group.
func candidates(book *groups.Book, company []davd.Principal) (all []groups.Person) {
	hasCard := map[string]bool{}
	for _, m := range book.Contacts() {
		if m.Problem != groups.Departed {
			all, hasCard[strings.ToLower(m.Address)] = append(all, groups.Person{Ref: m.Ref, Name: m.Name, Address: m.Address}), true
		}
	}
	for _, c := range company {
		if !hasCard[c.Address] {
			all = append(all, groups.Person{Name: c.Name, Address: c.Address})
		}
	}
	return all
}

func suggestions(book *groups.Book, company []davd.Principal) (texts []string) {
	all := candidates(book, company)
	for _, p := range all[:min(len(all), maxSuggestions)] {
		if p.Name == p.Address {
			p.Name = ""
		}
		texts = append(texts, compose.Recipient{Name: p.Name, Address: p.Address}.String())
	}
	return texts
}

// readPeople returns the people in the member field, which holds names and addresses.
func (s *Contacts) readPeople(v *visit, book *groups.Book) (people []groups.Person, err error) {
	if ref := v.PostForm.Get("contact"); ref != "" {
		return []groups.Person{{Ref: ref}}, nil
	}
	company := s.d.Company()
	all := candidates(book, company)
	nameAndAddress := func(p groups.Person) (string, string) { return p.Name, p.Address }
	for _, r := range compose.ParseRecipients(cmp.Or(v.PostForm.Get("colleague"), v.PostForm.Get("members"))) {
		var names []string
		if r.IsValid() {
			if i := slices.IndexFunc(company, func(c davd.Principal) bool { return strings.EqualFold(c.Address, r.Address) }); i >= 0 {
				r.Name = cmp.Or(r.Name, company[i].Name)
			}
			people = append(people, groups.Person{Name: r.Name, Address: r.Address})
		} else if found := groups.Match(all, nameAndAddress, r.Name); len(found) == 1 { // a name can contain a comma
			people = append(people, found[0])
		} else {
			names = namesearch.Split(r.Name)
		}
		if len(people)+len(names) > groups.MaxMembers {
			return nil, groups.ErrTooManyMembers
		}
		for _, name := range names {
			switch found := groups.Match(all, nameAndAddress, name); len(found) {
			case 0:
				return nil, v.refuse(http.StatusUnprocessableEntity, i18n.Text("No one matches “%s”. Enter an email address."), name)
			case 1:
				people = append(people, found[0])
			default:
				return nil, &refusal{http.StatusUnprocessableEntity, groups.Ambiguous(v.Lang, found, nameAndAddress, name)}
			}
		}
	}
	return people, nil
}

// formError returns the message for an error that the user can correct in the form, or "".
func formError(v *visit, err error) string {
	var refused *refusal
	switch {
	case errors.As(err, &refused):
		return refused.text
	case errors.Is(err, groups.ErrName):
		return v.Lang.T("Enter a group name of at most %d characters.", groups.MaxNameLength)
	case errors.Is(err, groups.ErrNameTaken):
		return v.Lang.T("You already have a group with this name. Choose another name.")
	case errors.Is(err, groups.ErrTooManyMembers):
		return v.Lang.T("A group can have at most %d members.", groups.MaxMembers)
	}
	return ""
}

// editGroup shows the form that renames a group or, if the group is "", creates one.
func (s *Contacts) editGroup(v *visit) error {
	q := v.URL.Query()
	book, err := s.d.Groups.Load(v.Who.Mailbox)
	if err != nil {
		return err
	}
	p := groupPage{Ref: q.Get("group")}
	if p.Ref != "" {
		g, err := findGroup(v, book, p.Ref)
		if err != nil {
			return err
		}
		p.Name = g.Name
	}
	return s.drawGroupForm(v, http.StatusOK, q, book, p)
}

func (s *Contacts) drawGroupForm(v *visit, code int, q url.Values, book *groups.Book, p groupPage) error {
	p.Kept, p.Back = keep(q), at(q, "group", p.Ref)
	if p.Ref != "" {
		return s.draw(v, code, "group.html", v.Lang.T("Rename group"), &p)
	}
	p.Suggestions = suggestions(book, s.d.Company())
	return s.draw(v, code, "group.html", v.Lang.T("New group"), &p)
}

// saveGroup creates or renames a group, or adds or removes members.
func (s *Contacts) saveGroup(v *visit) error {
	f := v.PostForm
	book, err := s.d.Groups.Load(v.Who.Mailbox)
	if err != nil {
		return err
	}
	var g *groups.Group
	if f.Get("group") != "" || !f.Has("name") {
		if g, err = findGroup(v, book, f.Get("group")); err != nil {
			return err
		}
	}
	switch {
	case f.Has("name"):
		return s.saveGroupForm(v, book, g)
	case f.Has("remove-member"):
		change, err := book.Remove(v.Context(), g, f.Get("remove-member"))
		if err != nil {
			return err
		}
		return s.finishGroupChange(v, change, g.Ref, &done{Text: i18n.Text("Member removed from “%s”."), Name: g.Name})
	}
	return s.addMembers(v, book, g)
}

func (s *Contacts) saveGroupForm(v *visit, book *groups.Book, g *groups.Group) error {
	f := v.PostForm
	var change *groups.Change
	people, err := s.readPeople(v, book)
	if err == nil && g == nil {
		change, err = book.Create(v.Context(), f.Get("name"), people)
	} else if err == nil {
		change, err = book.Rename(v.Context(), g, f.Get("name"))
	}
	if text := formError(v, err); text != "" {
		return s.drawGroupForm(v, http.StatusUnprocessableEntity, f, book,
			groupPage{Ref: f.Get("group"), Name: f.Get("name"), memberForm: memberForm{f.Get("members"), text}})
	} else if err != nil {
		return err
	}
	return s.finishGroupChange(v, change, f.Get("group"), &done{Text: i18n.Text("Group “%s” saved."), Name: change.Name})
}

func (s *Contacts) addMembers(v *visit, book *groups.Book, g *groups.Group) error {
	var change *groups.Change
	people, err := s.readPeople(v, book)
	if err == nil {
		change, err = book.Add(v.Context(), g, people)
	}
	text := formError(v, err)
	switch {
	case text != "":
	case err != nil:
		return err
	case len(people) == 0:
		text = v.Lang.T("Enter a name or email address.")
	case change.Added == 0:
		text = v.Lang.T("Everyone you entered is already in this group.")
	default:
		return s.finishGroupChange(v, change, g.Ref, &done{Text: i18n.Text("%d member added.|%d members added."), N: change.Added})
	}
	q := url.Values{"group": {g.Ref}}
	for name, value := range keep(v.PostForm) {
		q.Set(name, value)
	}
	return s.drawList(v, http.StatusUnprocessableEntity, q, memberForm{v.PostForm.Get("members"), text})
}

func (s *Contacts) deleteGroup(v *visit, ref string) error {
	book, err := s.d.Groups.Load(v.Who.Mailbox)
	if err != nil {
		return err
	}
	g, err := findGroup(v, book, ref)
	if err != nil {
		return err
	}
	change, err := book.Delete(v.Context(), g)
	if err != nil {
		return err
	}
	return s.finishGroupChange(v, change, g.Ref, &done{Text: i18n.Text("Group “%s” deleted. Its contacts were kept."), Name: g.Name})
}

// finishGroupChange offers to undo a change, and redirects to the person or the group that the
// form was about. formerRef is the group's Ref before the change.
func (s *Contacts) finishGroupChange(v *visit, change *groups.Change, formerRef string, d *done) error {
	field, before, after := "group", formerRef, change.Ref
	for _, person := range []string{"contact", "colleague"} {
		if ref := v.PostForm.Get(person); ref != "" {
			field, before, after = person, ref, ref
		}
	}
	d.mailbox, d.size, d.back, d.lead = v.Who.Mailbox, change.SizeBytes(), change.Undo, at(v.PostForm, field, before)
	http.Redirect(v.ResponseWriter, v.Request, at(v.PostForm, field, after, "did", s.remember(d).Token), http.StatusSeeOther)
	return nil
}
