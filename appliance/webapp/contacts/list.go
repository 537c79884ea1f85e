package contacts

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mesh"
)

// entry is a row of the list.
type entry struct {
	Kind   Kind
	Name   string
	Detail string // company, title or address
	Office string
	Ref    string // BOOK/NAME of a contact, the address of a colleague, or groups.Group.Ref

	sort    string
	text    string   // the searchable text, folded
	numbers []string // digits
	emails  []string // in lower case
	// isColleagueCopy is set for a card that only repeats a colleague, as a member of a group.
	isColleagueCopy bool
}

// Email returns the entry's first email address, or "".
func (e *entry) Email() string { return first(e.emails) }

func entryOf(kind Kind, ref, name, detail, office string, phones []string, words ...string) entry {
	e := entry{Kind: kind, Name: name, Detail: detail, Office: office, Ref: ref, sort: access.Fold(name)}
	for _, w := range words {
		if strings.Contains(w, "@") {
			e.emails = append(e.emails, strings.ToLower(w))
		}
	}
	e.text = access.Fold(name + "\n" + detail + "\n" + office + "\n" + strings.Join(words, "\n"))
	for _, p := range phones {
		if p != "" {
			e.numbers = append(e.numbers, digits(p))
		}
	}
	return e
}

func digits(s string) string {
	return strings.Map(func(r rune) rune {
		if r < '0' || r > '9' {
			return -1
		}
		return r
	}, s)
}

// finder returns a function that reports whether an entry contains all the typed words, or the
// typed phone number. Leading zeros are ignored, because a stored number may have a country code instead.
func finder(typed string) func(*entry) bool {
	words := strings.Fields(access.Fold(typed))
	number := ""
	if strings.Trim(typed, "0123456789+-/(). ") == "" {
		if number = strings.TrimLeft(digits(typed), "0"); len(number) < 3 {
			number = ""
		}
	}
	return func(e *entry) bool {
		if number != "" && slices.ContainsFunc(e.numbers, func(n string) bool { return strings.Contains(n, number) }) {
			return true
		}
		for _, w := range words {
			if !strings.Contains(e.text, w) {
				return false
			}
		}
		return true
	}
}

// entryCache holds the entries of users' address books until these change.
type entryCache struct {
	mu    sync.Mutex
	books map[bookID]book
	size  int
}

type bookID struct {
	mailbox mesh.MailboxID
	id      string
}

type book struct {
	rev     uint64
	entries []entry
}

// maxCachedEntries limits the cache to about 50 MB.
const maxCachedEntries = 100_000

func (r *entryCache) get(id bookID, rev uint64) ([]entry, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if b, ok := r.books[id]; ok && b.rev == rev {
		return b.entries, true
	}
	return nil, false
}

func (r *entryCache) put(id bookID, b book) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.size += len(b.entries) - len(r.books[id].entries)
	if r.books == nil || r.size > maxCachedEntries {
		r.books, r.size = map[bookID]book{}, len(b.entries)
	}
	r.books[id] = b
}

// books returns the user's address books. New contacts go into the first.
func (s *Contacts) books(m mesh.MailboxID) ([]calendars.Collection, error) {
	cs, err := s.h.Store.Calendars().Collections(m)
	return slices.DeleteFunc(cs, func(c calendars.Collection) bool { return c.Kind != calendars.Contacts }), err
}

// contacts returns the user's own contacts and group cards.
func (s *Contacts) contacts(m mesh.MailboxID) (out []entry, err error) {
	books, err := s.books(m)
	if err != nil {
		return nil, err
	}
	for _, c := range books {
		id := bookID{m, c.ID}
		some, ok := s.own.get(id, c.Rev)
		if !ok {
			if err := s.h.Store.Calendars().Objects(m, c.ID, func(o *calendars.Object) bool {
				some = append(some, contactEntry(c.ID, o))
				return true
			}); err != nil {
				return nil, err
			}
			s.own.put(id, book{c.Rev, some})
		}
		out = append(out, some...)
	}
	return out, nil
}

func contactEntry(book string, o *calendars.Object) entry {
	ref := book + "/" + o.Name
	x, err := card.Read(o.Data)
	if err != nil {
		return entryOf(Own, ref, strings.TrimSuffix(o.Name, ".vcf"), "", "", nil)
	}
	c := x.Contact()
	if x.IsGroup() {
		return entryOf(ContactGroup, ref, c.Name, "", "", nil)
	}
	var words, phones []string
	for _, a := range c.Addresses {
		words = append(words, a.Value)
	}
	for _, p := range c.Phones {
		phones = append(phones, p.Value)
	}
	detail := c.Company
	if detail == c.Name {
		detail = ""
	}
	detail = cmp.Or(detail, first(words), first(phones))
	e := entryOf(Own, ref, c.Name, detail, "", phones, append(words, c.Company, c.Title)...)
	e.text += "\n" + access.Fold(strings.Join(c.Places, "\n"))
	e.isColleagueCopy = x.Colleague() != "" && len(c.Addresses) == 1 && !c.Photo && c.Birthday == card.Day{} &&
		len(c.Phones)+len(c.Places)+len(c.Websites) == 0 && c.Company+c.Title+c.Note == ""
	if c.Given != "" { // without a prefix such as Dr.
		e.sort = access.Fold(c.Given + " " + c.Family)
	}
	return e
}

func first(all []string) string {
	if len(all) == 0 {
		return ""
	}
	return all[0]
}

// kindOf returns the kind of an entry in the company's address list.
func kindOf(p *davd.Principal) Kind {
	switch p.Type {
	case "GROUP":
		return Group
	case "ROOM", "RESOURCE":
		return Room
	}
	return Person
}

// company returns the company's users, groups and rooms.
func company(all []davd.Principal) []entry {
	out := make([]entry, len(all))
	for i := range all {
		c := &all[i]
		out[i] = entryOf(kindOf(c), c.Address, c.Name, cmp.Or(c.Title, c.Address), c.Office, []string{c.Phone, c.Mobile},
			append([]string{c.Address, c.Place}, c.Emails...)...)
	}
	return out
}

// pageSize is the number of entries on a page.
const pageSize = 100

type listPage struct {
	Rows              []row
	All               int
	Find, Only        string // the search text, and a Kind or ""
	Office            string
	Filters           []filter
	Offices           []filter
	Before            string // URLs of the previous and the next page
	After             string
	List              string // URL of the page without the details
	Contact           *shownContact
	Colleague         *colleague
	Group             *shownGroup
	Memberships       []membership // of Contact or Colleague
	EditURL, Birthday string       // of Contact
	Heading           string       // title of the current filter
	DismissURL        string       // this page without Done
	Kept              map[string]string
	Done              *done
	Undone            bool
}

// colleague is a user, group or room of the company.
type colleague struct {
	davd.Principal
	Kind Kind
}

// IsInGroups reports whether the person shown is in any contact group.
func (p *listPage) IsInGroups() bool {
	return slices.ContainsFunc(p.Memberships, func(m membership) bool { return m.IsMember })
}

// CanJoinGroup reports whether there is a contact group that the person shown is not in.
func (p *listPage) CanJoinGroup() bool {
	return slices.ContainsFunc(p.Memberships, func(m membership) bool { return !m.IsMember })
}

// Open reports whether the page shows the details of an entry.
func (p *listPage) Open() bool { return p.Contact != nil || p.Colleague != nil || p.Group != nil }

type row struct {
	*entry
	Address string
	Open    bool
}

type filter struct {
	Title, Address string
	N              int
	IsCurrent      bool
	Kind           Kind
}

// kept lists the query fields that are preserved while the user moves around the list.
var kept = []string{"find", "only", "office", "from"}

// keep returns the kept fields of a query or a form.
func keep(q url.Values) map[string]string {
	out := map[string]string{}
	for _, k := range kept {
		if q.Get(k) != "" {
			out[k] = q.Get(k)
		}
	}
	return out
}

// at returns the URL of the list with some fields changed. An empty value removes a field.
func at(q url.Values, change ...string) string {
	n := url.Values{}
	for k, v := range keep(q) {
		n.Set(k, v)
	}
	for i := 0; i < len(change); i += 2 {
		if n.Del(change[i]); change[i+1] != "" {
			n.Set(change[i], change[i+1])
		}
	}
	if len(n) == 0 {
		return "/contacts"
	}
	return "/contacts?" + n.Encode()
}

// editURL returns the URL of the form for a contact or a group.
func editURL(q url.Values, field, ref string) string {
	return "/contacts/edit" + strings.TrimPrefix(at(q, field, ref), "/contacts")
}

// queryField returns the query field that opens an entry of a kind.
func queryField(kind Kind) string {
	switch kind {
	case Own:
		return "contact"
	case ContactGroup:
		return "group"
	}
	return "colleague"
}

func (s *Contacts) list(v *visit) error {
	return s.drawList(v, http.StatusOK, v.URL.Query(), memberForm{})
}

func (s *Contacts) drawList(v *visit, code int, q url.Values, form memberForm) error {
	own, err := s.contacts(v.Who.Mailbox)
	if err != nil {
		return err
	}
	book, err := s.d.Groups.Load(v.Who.Mailbox)
	if err != nil {
		return err
	}
	colleagues := s.d.Company()
	all := slices.DeleteFunc(slices.Concat(own, company(colleagues)), func(e entry) bool { return e.Kind == ContactGroup })
	for _, g := range book.Groups {
		e := entryOf(ContactGroup, g.Ref, g.Name, "", "", nil)
		e.Detail = v.Lang.Count(book.Size(g), "%d member|%d members")
		all = append(all, e)
	}
	p := listPage{Find: q.Get("find"), Only: q.Get("only"), Office: q.Get("office"), List: at(q), Kept: keep(q),
		Done: s.undo.Get(q.Get("did"), v.Who.Mailbox), Undone: q.Has("undone"),
		DismissURL: at(q, "contact", q.Get("contact"), "colleague", q.Get("colleague"), "group", q.Get("group"))}
	p.addFilters(v, q, all)
	found := finder(p.Find)
	all = slices.DeleteFunc(all, func(e entry) bool {
		return p.Only == "" && e.isColleagueCopy || p.Only != "" && string(e.Kind) != p.Only ||
			p.Office != "" && e.Office != p.Office || !found(&e)
	})
	slices.SortStableFunc(all, func(a, b entry) int { return strings.Compare(a.sort, b.sort) })
	p.All = len(all)
	from, _ := strconv.Atoi(q.Get("from"))
	from = max(0, min(from, len(all)-1)/pageSize*pageSize)
	if from > 0 {
		p.Before = at(q, "from", strconv.Itoa(from-pageSize))
	}
	if from+pageSize < len(all) {
		p.After = at(q, "from", strconv.Itoa(from+pageSize))
	}
	for i := range all[from:min(from+pageSize, len(all))] {
		e := &all[from+i]
		p.Rows = append(p.Rows, row{e, at(q, queryField(e.Kind), e.Ref), e.Ref == q.Get(queryField(e.Kind))})
	}
	if err := s.addDetails(v, q, &p, book, colleagues); err != nil {
		return err
	}
	if p.Group != nil {
		p.Group.memberForm = form
	}
	return s.draw(v, code, "people.html", v.Lang.T("Contacts"), &p)
}

// addDetails adds the group, contact or colleague that the query names.
func (s *Contacts) addDetails(v *visit, q url.Values, p *listPage, book *groups.Book, colleagues []davd.Principal) (err error) {
	contact, address := q.Get("contact"), q.Get("colleague")
	switch {
	case q.Get("group") != "", book.Group(contact) != nil: // a group card can be addressed like any other card
		g, err := findGroup(v, book, cmp.Or(q.Get("group"), contact))
		if err == nil {
			p.Group, err = s.showGroup(v, q, book, g)
		}
		return err
	case contact != "":
		if p.Contact, err = s.shown(v, contact); err != nil {
			return err
		}
		p.EditURL, p.Birthday = editURL(q, "contact", contact), p.Contact.formatBirthday(v.Lang)
		p.Memberships = memberships(q, book, groups.Person{Ref: contact})
	case address != "":
		i := slices.IndexFunc(colleagues, func(c davd.Principal) bool { return strings.EqualFold(c.Address, address) })
		if i < 0 {
			return v.refuse(http.StatusNotFound, i18n.Text("No contact found for %s."), address)
		}
		p.Colleague = &colleague{colleagues[i], kindOf(&colleagues[i])}
		p.Memberships = memberships(q, book, groups.Person{Address: address})
	}
	return nil
}

// addFilters adds the kinds and the offices to which the list can be narrowed.
func (p *listPage) addFilters(v *visit, q url.Values, all []entry) {
	kinds, offices := map[Kind]int{}, map[string]int{}
	for i := range all {
		if kinds[all[i].Kind]++; !all[i].isColleagueCopy {
			kinds[""]++
		}
		if all[i].Office != "" {
			offices[all[i].Office]++
		}
	}
	p.Heading = p.Office
	add := func(title string, kind Kind) {
		f := filter{title, at(q, "only", string(kind), "office", "", "from", ""), kinds[kind], p.Office == "" && p.Only == string(kind), kind}
		if p.Filters = append(p.Filters, f); f.IsCurrent {
			p.Heading = title
		}
	}
	add(v.Lang.T("All contacts"), "")
	add(v.Lang.T("My contacts"), Own)
	add(v.Lang.T("My groups"), ContactGroup)
	add(v.Lang.T("Colleagues"), Person)
	if kinds[Group] > 0 {
		add(v.Lang.T("Company groups"), Group)
	}
	if kinds[Room] > 0 {
		add(v.Lang.T("Rooms"), Room)
	}
	for name, n := range offices {
		p.Offices = append(p.Offices, filter{name, at(q, "only", "", "office", name, "from", ""), n, p.Office == name, "office"})
	}
	slices.SortFunc(p.Offices, func(a, b filter) int { return strings.Compare(access.Fold(a.Title), access.Fold(b.Title)) })
}
