package outlook

import (
	"cmp"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/data/filetransfer/pst"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/mime/tnef"
)

// The fields of a contact ([MS-OXOCNTC] section 2.2.1). Their names in vCard are those that ActiveSync uses too.
var (
	contactFields = []struct {
		tag       pst.Tag
		property  string
		component int
	}{
		{0x3a44, "N", 2},
		{0x3a45, "N", 3},
		{0x3a05, "N", 4},
		{tagDisplayName, "FN", card.Whole},
		{0x3a18, "ORG", 1},
		{0x3a4f, "NICKNAME", card.Whole},
		{0x3a46, "ROLE", card.Whole},
		{0x3a48, "X-SPOUSE", card.Whole},
		{0x3a30, "X-ASSISTANT", card.Whole},
		{0x3a4e, "X-MANAGER", card.Whole},
		{0x3a19, "X-OFFICE", card.Whole},
		{0x3a43, "X-HOBBIES", card.Whole},
		{0x3a00, "X-ACCOUNT-NAME", card.Whole},
		{0x3a4a, "X-CUSTOMER-ID", card.Whole},
		{0x3a07, "X-GOVERNMENT-ID", card.Whole},
		{pst.Address | 0x802c, "X-PHONETIC-FIRST-NAME", card.Whole},
		{pst.Address | 0x802d, "X-PHONETIC-LAST-NAME", card.Whole},
		{pst.Address | 0x802e, "X-PHONETIC-ORG", card.Whole},
		{pst.Address | 0x8062, "X-MS-IMADDRESS", card.Whole},
		{pst.Address | 0x804f, "X-CUSTOM1", card.Whole},
		{pst.Address | 0x8050, "X-CUSTOM2", card.Whole},
		{pst.Address | 0x8051, "X-CUSTOM3", card.Whole},
		{pst.Address | 0x8052, "X-CUSTOM4", card.Whole},
	}

	phoneFields = []struct {
		tag  pst.Tag
		kind string
	}{
		{0x3a1c, card.Mobile}, {0x3a08, card.Work}, {0x3a1b, card.Work}, {0x3a09, card.Home}, {0x3a2f, card.Home},
		{0x3a1a, ""}, {0x3a1f, ""}, {0x3a24, card.Fax}, {0x3a23, card.Fax}, {0x3a25, "Home fax"},
		{0x3a57, "Main"}, {0x3a2e, "Assistant"}, {0x3a1e, "Car"}, {0x3a1d, "Radio"}, {0x3a21, "Pager"},
		{0x3a02, "Callback"}, {0x3a2c, "Telex"}, {0x3a2d, "ISDN"}, {0x3a4b, "TTY"},
	}

	// The last address is the mailing address, which usually repeats one of the others.
	postalFields = []struct {
		kind                                          string
		set, box, street, city, region, code, country pst.Tag
	}{
		{card.Work, pst.Address, 0x804a, 0x8045, 0x8046, 0x8047, 0x8048, 0x8049},
		{card.Home, 0, 0x3a5e, 0x3a5d, 0x3a59, 0x3a5c, 0x3a5b, 0x3a5a},
		{"", 0, 0x3a64, 0x3a63, 0x3a5f, 0x3a62, 0x3a61, 0x3a60},
		{"", 0, 0x3a2b, 0x3a29, 0x3a27, 0x3a28, 0x3a2a, 0x3a26},
	}

	websiteFields = []pst.Tag{0x3a51, pst.Address | 0x802b, 0x3a50}
)

func (c *converter) contact(item *pst.Object, uid string) (*ical.Component, error) {
	x := card.New(uid)
	x.Change(c.mainFields(item), time.Time{})
	for _, f := range contactFields {
		if text := oneLine(item.Text(f.tag)); text != "" {
			x.SetProperty(f.property, f.component, text)
		}
	}
	if x.Property("FN", card.Whole) == "" {
		x.SetProperty("FN", card.Whole, subjectOf(item))
	}
	if date := c.contactDate(item, tagLocalAnniversary, tagAnniversary); !date.IsZero() {
		x.SetProperty("ANNIVERSARY", card.Whole, date.Format(time.DateOnly))
	}
	x.SetList("X-CHILDREN", textsOf(item, tagChildren))
	x.SetPostalAddresses(postalAddresses(item))

	object, err := c.finishCard(x, item)
	if err != nil {
		return nil, err
	}
	isListed := map[string]bool{"": true}
	for _, tag := range websiteFields {
		if site := oneLine(item.Text(tag)); !isListed[site] {
			isListed[site] = true
			object.Add(&ical.Property{Name: "URL", Value: site})
		}
	}
	return object, nil
}

func (c *converter) mainFields(item *pst.Object) card.Contact {
	const unknownYear = 1604
	fields := card.Contact{
		Given:   oneLine(item.Text(tagGivenName)),
		Family:  oneLine(item.Text(tagSurname)),
		Company: oneLine(item.Text(tagCompany)),
		Title:   oneLine(item.Text(tagJobTitle)),
	}
	for _, tags := range contactTags {
		if p := c.person(item, tags); p.address != "" {
			fields.Addresses = append(fields.Addresses, card.Line{Value: p.address})
		} else if stored := oneLine(item.Text(tags.address)); stored != "" {
			c.lose(stored, ErrNoAddress)
		}
	}
	for _, f := range phoneFields {
		for _, number := range textsOf(item, f.tag) {
			fields.Phones = append(fields.Phones, card.Line{Value: number, Kind: f.kind})
		}
	}
	if limit := 5 * len(phoneFields); len(fields.Phones) > limit {
		fields.Phones = fields.Phones[:limit]
		c.lose("", ErrPartial)
	}

	if date := c.contactDate(item, tagLocalBirthday, tagBirthday); !date.IsZero() {
		fields.Birthday = card.Day{Year: date.Year(), Month: int(date.Month()), Day: date.Day()}
		if date.Year() == unknownYear {
			fields.Birthday.Year = 0
		}
	}
	return fields
}

func (c *converter) contactDate(item *pst.Object, local, universal pst.Tag) time.Time {
	if t := item.Time(local); !t.IsZero() || item.Time(universal).IsZero() {
		return t
	}
	return dateOf(item.Time(universal), c.options.Zone)
}

func postalAddresses(item *pst.Object) (all []card.Postal) {
	isListed := map[card.Postal]bool{{}: true}
	for _, f := range postalFields {
		text := func(tag pst.Tag) string { return ical.CleanText(item.Text(f.set | tag)) }
		address := card.Postal{
			Box:     text(f.box),
			Street:  text(f.street),
			City:    text(f.city),
			Region:  text(f.region),
			Code:    text(f.code),
			Country: text(f.country),
		}
		if !isListed[address] {
			isListed[address] = true
			address.Kind = f.kind
			all = append(all, address)
		}
	}
	return all
}

// finishCard adds what contacts and groups have in common.
func (c *converter) finishCard(x card.Card, item *pst.Object) (*ical.Component, error) {
	x.SetProperty("NOTE", card.Whole, c.description(item))
	x.SetProperty("REV", card.Whole, modifiedAt(item).UTC().Format(time.RFC3339))
	x.SetList("CATEGORIES", textsOf(item, pst.Keywords))
	for _, a := range item.Attachments() {
		if !a.Bool(tagIsContactPhoto) {
			c.lose(nameOf(a), ErrEntryFile)
		} else if name, _, data := c.readFile(a); data != nil && !x.SetPhoto(data) {
			c.lose(name, ErrEntryFile)
		}
	}

	object, err := ical.ParseCard(x.Bytes())
	if err != nil {
		return nil, pst.ErrTooLarge
	}
	return object, nil
}

// group converts a personal distribution list. It finds contacts by their address, because an export does not keep entry IDs.
func (c *converter) group(item *pst.Object, uid string, uids map[string]string) (*ical.Component, error) {
	x := card.NewGroup(uid, cmp.Or(oneLine(item.Text(tagDisplayName)), subjectOf(item)))
	members := memberIDs(item)
	if len(members) > card.MaxCards {
		return nil, pst.ErrTooLarge
	}

	for _, id := range members {
		p := c.parseEntryID(id, item.CodePage)
		switch contact := uids[strings.ToLower(p.address)]; {
		case p.address == "":
			c.lose(p.name, ErrNoAddress)
		case contact != "":
			x.AddMember(contact, p.name)
		default:
			x.AddMemberURI("mailto:"+url.PathEscape(p.address), p.name)
		}
	}
	return c.finishCard(x, item)
}

// memberIDs returns the entry ID of each member, preferably the one that has the name and address (section 2.2.2.2).
func memberIDs(item *pst.Object) (ids [][]byte) {
	r := tnef.Reader{Rest: item.Bytes(tagMemberStream)} // of a long list
	r.Bytes(12)                                         // versions and flags
	count := r.Uint32()
	r.Bytes(12) // sizes
	for ; count > 0 && !r.HasFailed && len(ids) <= card.MaxCards; count-- {
		id := r.Bytes(r.Uint32())
		if oneOff := r.Bytes(r.Uint32()); len(oneOff) > 0 {
			id = oneOff
		}
		r.Bytes(r.Uint32()) // reserved
		ids = append(ids, id)
	}
	if len(ids) > 0 {
		return ids
	}

	list := item.List(tagOneOffMembers)
	members := item.List(tagMembers)
	for _, p := range append(list, members[min(len(list), len(members)):]...) {
		ids = append(ids, p.Value)
	}
	return ids
}
