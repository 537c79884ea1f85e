package items

import (
	"cmp"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/appliance/webapp/thumbnail"
	"posthouse/freebusy"
	"posthouse/freebusy/ical"
)

// maxPictureBytes is the size of an image whose base64 form has the permitted 48 KiB (MS-ASCNTC section 2.2.2.58).
const maxPictureBytes = 36 << 10

// originalPhoto is the entry of a Baseline for the stored photo from which the device's Picture was made.
const originalPhoto = noteMark + "Picture"

// contactProperties are the fields that map to one vCard property, or to a component of it.
var contactProperties = []struct {
	field, property string
	component       int
}{
	{"MiddleName", "N", 2}, {"Title", "N", 3}, {"Suffix", "N", 4}, {"Department", "ORG", 1},
	{"WebPage", "URL", card.Whole}, {"NickName", "NICKNAME", card.Whole}, {"Spouse", "X-SPOUSE", card.Whole},
	{"AssistantName", "X-ASSISTANT", card.Whole}, {"ManagerName", "X-MANAGER", card.Whole}, {"OfficeLocation", "X-OFFICE", card.Whole},
	{"YomiFirstName", "X-PHONETIC-FIRST-NAME", card.Whole}, {"YomiLastName", "X-PHONETIC-LAST-NAME", card.Whole},
	{"YomiCompanyName", "X-PHONETIC-ORG", card.Whole}, {"IMAddress", "X-MS-IMADDRESS", card.Whole},
	{"IMAddress2", "X-MS-IMADDRESS2", card.Whole}, {"IMAddress3", "X-MS-IMADDRESS3", card.Whole},
	{"Anniversary", "ANNIVERSARY", card.Whole}, {"MMS", "X-MMS", card.Whole}, {"AccountName", "X-ACCOUNT-NAME", card.Whole},
	{"CustomerId", "X-CUSTOMER-ID", card.Whole}, {"GovernmentId", "X-GOVERNMENT-ID", card.Whole},
}

// contactLists are the fields with several values.
var contactLists = []struct{ field, child, property string }{
	{"Categories", "Category", "CATEGORIES"}, {"Children", "Child", "X-CHILDREN"},
}

// secondPage lists the fields in the namespace Contacts2.
var secondPage = []string{"NickName", "ManagerName", "IMAddress", "IMAddress2", "IMAddress3", "CompanyMainPhone", "MMS", "AccountName",
	"CustomerId", "GovernmentId"}

// slot is a field for one of a card's phone numbers or addresses.
type slot struct {
	field, kind string
	isExclusive bool // it shows no line of another kind
}

var (
	emailSlots  = []slot{{field: "Email1Address"}, {field: "Email2Address"}, {field: "Email3Address"}}
	postalSlots = []slot{{"OtherAddress", "", false}, {"BusinessAddress", card.Work, false}, {"HomeAddress", card.Home, false}}
	phoneSlots  = []slot{
		{"MobilePhoneNumber", card.Mobile, false}, {"BusinessPhoneNumber", card.Work, false}, {"Business2PhoneNumber", card.Work, false},
		{"HomePhoneNumber", card.Home, false}, {"Home2PhoneNumber", card.Home, false}, {"BusinessFaxNumber", card.Fax, true},
		{"HomeFaxNumber", "Home fax", true}, {"CarPhoneNumber", "Car", false}, {"RadioPhoneNumber", "Radio", false},
		{"PagerNumber", "Pager", true}, {"AssistantPhoneNumber", "Assistant", true}, {"CompanyMainPhone", "Main", true},
	}
)

// assignSlots returns the index of the line in each slot, or -1. Each rule in turn fills free slots with free lines.
func assignSlots(slots []slot, lines int, rules ...func(s slot, line int) bool) []int {
	assigned := slices.Repeat([]int{-1}, len(slots))
	for _, fits := range rules {
		for i, s := range slots {
			for line := 0; line < lines && assigned[i] < 0; line++ {
				if !slices.Contains(assigned, line) && fits(s, line) {
					assigned[i] = line
				}
			}
		}
	}
	return assigned
}

// contact is a card in the form that a device edits.
type contact struct {
	card.Contact
	postal []card.Postal
	// values points at the text of each field. The slices have an empty line for each free slot.
	values map[string]*string
}

// openContact lays a card out in fields. A line stays in the slot in which the device has it according to b, which may be nil.
func openContact(stored card.Card, b Baseline) *contact {
	c := &contact{Contact: stored.Contact(), postal: stored.PostalAddresses()}
	c.values = map[string]*string{"FirstName": &c.Given, "LastName": &c.Family, "CompanyName": &c.Company, "JobTitle": &c.Title}
	c.Addresses = c.bindLines(emailSlots, c.Addresses, b)
	c.Phones = c.bindLines(phoneSlots, c.Phones, b)
	isOnDevice := func(s slot, i int) bool {
		sum := b[s.field+"Street"]
		return sum != 0 && sum == checksum(c.postal[i].Street)
	}
	hasKind := func(s slot, i int) bool { return c.postal[i].Kind == s.kind }
	isShown := func(s slot, _ int) bool { return b == nil || b[s.field+"Street"]|b[s.field+"City"] != 0 }
	c.postal = slices.Grow(c.postal, len(postalSlots))
	for i, line := range assignSlots(postalSlots, len(c.postal), isOnDevice, hasKind, isShown) {
		if line < 0 {
			line = len(c.postal)
			c.postal = append(c.postal, card.Postal{Kind: postalSlots[i].kind})
		}
		a := &c.postal[line]
		parts := map[string]*string{"Street": &a.Street, "City": &a.City, "State": &a.Region, "PostalCode": &a.Code, "Country": &a.Country}
		for name, value := range parts {
			c.values[postalSlots[i].field+name] = value
		}
	}
	return c
}

func (c *contact) bindLines(slots []slot, lines []card.Line, b Baseline) []card.Line {
	isOnDevice := func(s slot, i int) bool { return b[s.field] == checksum(lines[i].Value) }
	isShown := func(s slot) bool { return b == nil || b[s.field] != 0 }
	hasKind := func(s slot, i int) bool { return isShown(s) && (s.kind == "" || lines[i].Kind == s.kind) }
	takesAny := func(s slot, _ int) bool { return isShown(s) && !s.isExclusive }
	lines = slices.Grow(lines, len(slots)) // so that the pointers stay valid
	for i, line := range assignSlots(slots, len(lines), isOnDevice, hasKind, takesAny) {
		if line < 0 {
			line = len(lines)
			lines = append(lines, card.Line{Kind: slots[i].kind})
		}
		c.values[slots[i].field] = &lines[line].Value
	}
	return lines
}

// unknownYear is the year that Apple's devices give a birthday without one.
const unknownYear = 1604

// renderDate returns a date at 11:59 UTC, which is the same day in nearly all zones.
func renderDate(date time.Time) string {
	if date.IsZero() {
		return ""
	}
	return FormatTime(date.Truncate(day).Add(day/2 - time.Minute))
}

// readDate returns the date of a birthday or an anniversary, which devices send at varying hours.
func (c *Converter) readDate(text string) string {
	t := ParseTime(text)
	if t.IsZero() {
		return ""
	}
	isAboutNoon := t.Hour() >= 10 && t.Hour() <= 12 && !isMidnight(freebusy.Wall(t, c.Zone))
	if !isAboutNoon {
		t = nearestDate(t, c.Zone)
	}
	return t.Format(compactDate)
}

// RenderContact returns the item for a card.
func (c *Converter) RenderContact(stored card.Card) (*wbxml.Node, Baseline) {
	contact := openContact(stored, nil)
	f := fields{"FileAs": contact.Name}
	for name, value := range contact.values {
		f[name] = *value
	}
	for _, p := range contactProperties {
		f[p.field] = stored.Property(p.property, p.component)
	}
	f["Anniversary"] = renderDate(ParseTime(f["Anniversary"]))
	if d := contact.Birthday; d.Valid() {
		f["Birthday"] = renderDate(time.Date(cmp.Or(d.Year, unknownYear), time.Month(d.Month), d.Day, 0, 0, 0, 0, time.UTC))
	}

	original, _ := stored.Photo()
	photo := original
	if len(photo) > maxPictureBytes {
		photo = thumbnail.JPEG(photo, maxPictureBytes)
	}
	f["Picture"] = base64.StdEncoding.EncodeToString(photo)

	n := wbxml.New("Contacts:", c.renderNote(contact.Note))
	for _, name := range slices.Sorted(maps.Keys(f)) {
		if slices.Contains(secondPage, name) {
			n.Add(wbxml.Optional("Contacts2:"+name, f[name]))
		} else {
			n.Add(wbxml.Optional(name, f[name]))
		}
	}
	for _, list := range contactLists {
		n.Add(renderList(list.field, list.child, stored.List(list.property)))
	}
	b := Baseline{}
	b.update("", c.readContact(n))
	b.update("", fields{originalPhoto: string(original)})
	return n, b
}

func (c *Converter) readContact(item *wbxml.Node) fields {
	f := fields{}
	for _, n := range item.Elements() {
		switch n.Name {
		case "FileAs": // each device derives it in its own way
		case "Body":
			f.readBody(n)
		case "Categories", "Children":
			f[n.Name] = readList(n)
		case "Birthday", "Anniversary":
			f[n.Name] = c.readDate(n.Value)
		case "Email1Address", "Email2Address", "Email3Address":
			f[n.Name] = bareAddress(n.Value)
		case "Picture":
			if n.Value != "" { // iOS sends an empty one with other edits
				f[n.Name] = strings.Join(strings.Fields(n.Value), "")
			}
		default:
			f[n.Name] = ical.CleanText(n.Value)
		}
	}
	return f
}

// ApplyContact patches a card with the fields in which an item differs from b. It updates b.
func (c *Converter) ApplyContact(stored card.Card, item *wbxml.Node, b Baseline) error {
	f := c.readContact(item)
	for _, name := range []string{"Birthday", "Anniversary"} {
		text := ical.CleanText(item.Text(name))
		if f[name] == "" && text != "" && !strings.HasPrefix(text, "0001-01-01") {
			return ErrInvalid // an unreadable date must not clear the stored one
		}
	}
	for name := range b {
		if name != "Body" && name != "Picture" && name != originalPhoto { // MS-ASCMD section 2.2.3.24
			c.clearOmitted(f, name)
		}
	}

	if c.isLossy() {
		dropContactLosses(f, item, b)
	}
	for _, names := range numberedFields {
		c.restoreNumbering(f, b, names)
	}
	recognizeRepeatedEdits(stored, f, b)

	contact := openContact(stored, b)
	seenNote := b["Body"]
	changed := b.update("", f)
	c.keepUnseen(changed, contact.Note, seenNote)
	if len(changed) == 0 && contact.Name != "" {
		return nil
	}
	contact.values["Body"] = &contact.Note
	for name, value := range changed {
		if field := contact.values[name]; field != nil {
			*field = value
		}
	}
	if changed.has("Birthday") {
		contact.Birthday = birthdayOf(ParseTime(changed["Birthday"]))
	}
	isEmpty := func(line card.Line) bool { return line.Value == "" }
	contact.Addresses = slices.DeleteFunc(contact.Addresses, isEmpty)
	contact.Phones = slices.DeleteFunc(contact.Phones, isEmpty)
	stored.Change(contact.Contact, c.Now)
	stored.SetPostalAddresses(contact.postal)
	for _, p := range contactProperties {
		if changed.has(p.field) {
			stored.SetProperty(p.property, p.component, changed[p.field])
		}
	}
	for _, list := range contactLists {
		if changed.has(list.field) {
			stored.SetList(list.property, strings.Split(changed[list.field], "\n"))
		}
	}
	if stored.Property("FN", card.Whole) == "" {
		stored.SetProperty("FN", card.Whole, ical.CleanText(item.Text("FileAs")))
	}
	if changed.has("Picture") {
		return applyPicture(stored, changed["Picture"], b)
	}
	return nil
}

// recognizeRepeatedEdits enters in b the lines that a command has already written or removed before its
// response was lost. Their slots would otherwise go to lines that the device has never seen.
func recognizeRepeatedEdits(stored card.Card, f fields, b Baseline) {
	for _, p := range contactProperties {
		if b[p.field] == unknown && f[p.field] == "" && p.component == card.Whole { // the card may have a second one
			delete(b, p.field)
		}
	}

	contact := stored.Contact()
	isStored := map[string]bool{"": true}
	for _, line := range slices.Concat(contact.Addresses, contact.Phones) {
		isStored[line.Value] = true
	}
	for _, address := range stored.PostalAddresses() {
		isStored[address.Street] = true
	}

	for _, s := range slices.Concat(emailSlots, phoneSlots, postalSlots) {
		for name, value := range f {
			if strings.HasPrefix(name, s.field) && b[name] == unknown && isStored[value] {
				b.update("", fields{name: value})
			}
		}
	}
}

// applyPicture stores a device's photo, unless it may be the reduced copy that Android returns with every edit.
func applyPicture(stored card.Card, picture string, b Baseline) error {
	photo, err := base64.StdEncoding.DecodeString(picture)
	if err != nil {
		return ErrInvalid
	}

	original, _ := stored.Photo()
	isReplacedMeanwhile := b[originalPhoto] > unknown && b[originalPhoto] != checksum(string(original))
	if isReplacedMeanwhile || thumbnail.IsCopy(photo, original) {
		return nil
	}

	if !stored.SetPhoto(photo) {
		return ErrInvalid
	}
	b[originalPhoto] = checksum(string(photo))
	return nil
}

func birthdayOf(date time.Time) card.Day {
	if date.IsZero() {
		return card.Day{}
	}
	d := card.Day{Year: date.Year(), Month: int(date.Month()), Day: date.Day()}
	if d.Year == unknownYear {
		d.Year = 0
	}
	return d
}
