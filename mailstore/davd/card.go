package davd

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
)

// contactUID validates a contact and returns its UID. A contact without a name is valid if it has any other data, because phones
// store bare numbers.
func contactUID(data []byte) (string, error) {
	props, err := ical.CardProperties(data)
	if err != nil {
		return "", err
	}
	hasData := func(p *ical.Property) bool {
		isMetadata := slices.Contains([]string{"VERSION", "UID", "PRODID", "REV"}, p.Name)
		return !isMetadata && strings.Trim(p.Value, "; ") != ""
	}
	if !slices.ContainsFunc(props, hasData) {
		return "", errors.New("the contact has no data")
	}
	card := ical.Component{Props: props}
	return unescapeCardValue.Replace(card.Value("UID")), nil
}

// The escapes in the value of a contact's property (RFC 6350 section 3.4). Semicolons stay as they are, because they also
// separate the parts of a structured value.
var (
	escapeCardValue   = strings.NewReplacer(`\`, `\\`, "\n", `\n`, ",", `\,`)
	unescapeCardValue = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\,`, ",")
)

// asksForCard4 reports whether the version of an address-data element, or an Accept field, asks for vCard 4.0 (RFC 6350).
func asksForCard4(version string) bool {
	version = strings.ReplaceAll(version, `"`, "")
	return version == "4.0" || strings.Contains(version, "version=4.0")
}

// isContact reports whether the resource is in an address book.
func (r *resource) isContact() bool { return strings.HasPrefix(r.path, Prefix+"contacts/") }

// data returns the object's body. version is that of an address-data element; if it is "", the Accept field decides.
// A contact that is stored as vCard 4.0 is converted to 3.0 unless the client asks for 4.0, because macOS would reject it
// and with it the whole address book.
func (r *resource) data(version string) []byte {
	if !r.isContact() || asksForCard4(version) || version == "" && r.wantsCard4 {
		return r.obj.Data
	}
	return Version3(r.obj.Data)
}

// etag returns the strong ETag of the body that a GET with the request's Accept field returns. The version in an address-data
// element has no effect on it: clients compare the getetag of a multiget with that of a listing, which names no version.
//
// The default version keeps the ETag that earlier releases gave to both, so that clients do not download their contacts again.
func (r *resource) etag() string {
	if r.wantsCard4 && r.isContact() && !bytes.Equal(Version3(r.obj.Data), r.obj.Data) {
		return card4ETag(r.obj)
	}
	return r.obj.ETag()
}

// card4ETag returns the ETag of the vCard 4.0 body of a contact that is also served as 3.0.
func card4ETag(o *calendars.Object) string { return strings.TrimSuffix(o.ETag(), `"`) + `-4"` }

// Version3 returns a contact as vCard 3.0 (RFC 2426). Properties that this version lacks get the names that Apple's clients use,
// or are kept, because clients ignore unknown properties.
func Version3(data []byte) []byte {
	if !bytes.Contains(data, []byte("VERSION:4.0")) {
		return data
	}
	c, err := ical.ParseCard(data)
	if err != nil || c.Value("VERSION") != "4.0" {
		return data
	}
	c.Set("VERSION", "3.0")
	for i, p := range c.Props {
		c.Props[i] = property3(p)
	}
	// Both are required (RFC 2426 sections 3.1.1 and 3.1.2).
	for _, from := range []string{"N", "NICKNAME", "ORG", "EMAIL", "TEL"} {
		if c.Value("FN") == "" {
			c.Set("FN", strings.Trim(strings.ReplaceAll(c.Value(from), ";", " "), " "))
		}
	}
	if c.Get("N") == nil {
		c.Set("N", ";"+c.Value("FN")+";;;")
	}
	return c.Bytes()
}

// names3 are properties that vCard 3.0 does not have.
var names3 = map[string]string{"GENDER": "X-GENDER", "ANNIVERSARY": "X-ANNIVERSARY",
	"KIND": "X-ADDRESSBOOKSERVER-KIND", "MEMBER": "X-ADDRESSBOOKSERVER-MEMBER"}

// values3 are the properties whose values have another format in vCard 3.0.
var values3 = []string{"TEL", "BDAY", "PHOTO", "LOGO", "SOUND", "KEY"}

// param4 reports whether only vCard 4.0 has a parameter in this form.
func param4(x ical.Param) bool {
	return x.Name == "PREF" || x.Name == "TYPE" && slices.ContainsFunc(x.Values, func(v string) bool { return strings.Contains(v, ",") })
}

// property3 converts a vCard 4.0 property to 3.0. It returns p itself if nothing changes.
func property3(p *ical.Property) *ical.Property {
	group, name := "", p.Name
	if i := strings.IndexByte(name, '.'); i >= 0 {
		group, name = p.String()[:i+1], name[i+1:] // keeps the case, which the label's group must match
	}
	if names3[name] == "" && !slices.Contains(values3, name) && !slices.ContainsFunc(p.Params, param4) {
		return p
	}
	n := &ical.Property{Name: name, Value: p.Value}
	if to := names3[name]; to != "" {
		n.Name = to
	}
	var types []string
	for _, x := range p.Params {
		switch {
		case x.Name == "TYPE": // 4.0 also has lists in quotes
			types = append(types, strings.Split(strings.Join(x.Values, ","), ",")...)
		case x.Name == "PREF":
			if slices.Equal(x.Values, []string{"1"}) {
				types = append(types, "PREF")
			}
		case x.Name != "VALUE" || name != "TEL" && name != "BDAY":
			n.Params = append(n.Params, x)
		}
	}
	switch name {
	case "TEL":
		if len(n.Value) > 4 && strings.EqualFold(n.Value[:4], "tel:") {
			n.Value = strings.Replace(n.Value[4:], ";ext=", " ext. ", 1)
		}
	case "BDAY":
		birthday3(n, p.Param("VALUE"))
	case "PHOTO", "LOGO", "SOUND", "KEY":
		kind, picture, inside := strings.Cut(n.Value, ";base64,")
		if !inside {
			kind, picture, inside = strings.Cut(n.Value, `;base64\,`)
		}
		if kind, data := strings.CutPrefix(kind, "data:"); data && inside {
			n.Params = slices.DeleteFunc(n.Params, func(x ical.Param) bool { return x.Name == "VALUE" || x.Name == "MEDIATYPE" })
			n.Params = append(n.Params, ical.Param{Name: "ENCODING", Values: []string{"b"}})
			n.Value, types = picture, []string{strings.ToUpper(kind[strings.IndexByte(kind, '/')+1:])}
		} else if p.Param("VALUE") == "" { // 3.0 would otherwise read it as the image itself
			n.Params = append(n.Params, ical.Param{Name: "VALUE", Values: []string{"uri"}})
		}
	}
	if len(types) > 0 {
		n.Params = append(n.Params, ical.Param{Name: "TYPE", Values: types})
	}
	n.Name = group + n.Name
	return n
}

// birthday3 writes a date of RFC 6350 section 4.3.1 with dashes. A date without a year uses Apple's convention, and any other
// incomplete date is kept under another name.
func birthday3(p *ical.Property, kind string) {
	v, _, _ := strings.Cut(p.Value, "T")
	if t, err := time.Parse("20060102", v); err == nil {
		p.Value = t.Format(time.DateOnly)
	} else if t, err := time.Parse("20060102", strings.Replace(v, "--", "1604", 1)); err == nil && strings.HasPrefix(v, "--") {
		p.Value = t.Format(time.DateOnly)
		p.Params = append(p.Params, ical.Param{Name: "X-APPLE-OMIT-YEAR", Values: []string{"1604"}})
	} else if _, err := time.Parse(time.DateOnly, v); err != nil || strings.EqualFold(kind, "text") {
		p.Name = "X-BDAY"
	}
}
