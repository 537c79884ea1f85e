package contacts

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/webapp/contacts/groups"
	"posthouse/mesh"
)

// owner implements groups.Deps.Owner. An ID is a position in o.all.
func (o *office) owner(address string) (id mesh.ID) {
	for i, p := range o.all {
		if p.Address == address {
			id[0] = byte(i + 1)
		}
	}
	return id
}

func (o *office) follow(owner mesh.ID, _ string) string { return o.all[owner[0]-1].Address }

func (o *office) putCard(name string, lines ...string) {
	o.Helper()
	if code, body := o.dav("PUT", name, "BEGIN:VCARD\n"+strings.Join(lines, "\n")+"\nEND:VCARD\n"); code != http.StatusCreated {
		o.Fatal(code, body)
	}
}

func (o *office) storedCard(ref string) string {
	_, text := o.dav("GET", strings.TrimPrefix(ref, "contacts/"), "")
	return strings.ReplaceAll(text, "\n ", "")
}

func (o *office) undoLast(page string, code int) string {
	o.Helper()
	return o.post("/contacts/undo", url.Values{"did": {regexp.MustCompile(`name="did" value="(\w+)"`).FindStringSubmatch(page)[1]}}, code)
}

// wantMembers checks the text of the member rows on a group's page.
func (o *office) wantMembers(ref string, want ...string) {
	o.Helper()
	var got []string
	page := o.get("/contacts?group="+url.QueryEscape(ref), 200)
	for _, m := range regexp.MustCompile(`(?s)<li>.*?<div>(.*?)</div>`).FindAllStringSubmatch(page, -1) {
		got = append(got, strings.Join(strings.Fields(html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(m[1], ""))), " "))
	}
	if !slices.Equal(got, want) {
		o.Errorf("members of %s: %q, want %q", ref, got, want)
	}
}

func (o *office) wantListed(query string, want ...string) {
	o.Helper()
	if got := listed(o.get("/contacts?"+query, 200)); !slices.Equal(got, want) {
		o.Errorf("%s lists %q, want %q", query, got, want)
	}
}

func TestGroupFromCreationToDeletion(t *testing.T) {
	o := newOffice(t)
	o.dav("PUT", "1.vcf", ofPhone)
	o.putCard("2.vcf", "VERSION:3.0", "FN:Petr Bez", "TEL:1") // without a UID
	ref := form(o.post("/contacts/save", url.Values{"group": {""}, "name": {" Choir;  <b> "},
		"members": {"kralova, Petr Bez; david@x, Tom Baker <tom@example.org>, TOM@example.org"}}, 200)).Get("group")
	all := []string{"David Černý david@x", "Jana Králová jana@example.org", "Petr Bez no email address", "Tom Baker tom@example.org"}
	o.wantMembers(ref, all...)
	stored := o.storedCard(ref)
	for _, want := range []string{"\nX-ADDRESSBOOKSERVER-KIND:group\n", `FN:Choir\; <b>`, "MEMBER;X-CN=Jana Králová:urn:uuid:4711\n"} {
		if !strings.Contains(stored, want) || strings.Count(stored, ":urn:uuid:") != 4 {
			t.Errorf("no %q among four members in\n%s", want, stored)
		}
	}
	if got := o.storedCard("1.vcf"); got != ofPhone {
		t.Errorf("a member's card changed:\n%s", got)
	}
	o.wantListed("find=david", "David Černý")
	for _, person := range []string{"contact=contacts/1.vcf", "colleague=david@x"} {
		if page := o.get("/contacts?"+person, 200); !strings.Contains(page, "<span>Choir; &lt;b&gt;</span>") {
			t.Errorf("%s does not show the group", person)
		}
	}

	o.post("/contacts/delete", url.Values{"contact": {"contacts/1.vcf"}}, 200)
	o.all[1].Address = "cerny@x"
	o.wantMembers(ref, "David Černý cerny@x", "Jana Králová contact deleted", all[2], all[3])
	o.post("/contacts/deleted", url.Values{"contact": {"contacts/1.vcf"}}, 200)
	o.all[1].Address = ""
	o.wantMembers(ref, "David Černý no longer in the company", all[1], all[2], all[3])
	o.all[1].Address = "david@x"

	page := o.post("/contacts/save", url.Values{"group": {ref}, "remove-member": {"4711"}}, 200)
	o.wantMembers(ref, all[0], all[2], all[3])
	o.undoLast(page, 200)
	o.undoLast(o.post("/contacts/save", url.Values{"group": {ref}, "colleague": {"anna@x"}}, 200), 200)
	page = o.post("/contacts/save", url.Values{"group": {ref}, "name": {"Band"}}, 200)
	o.wantListed("only=contact-group", "Band")
	o.undoLast(page, 200)
	page = o.post("/contacts/delete", url.Values{"group": {ref}}, 200)
	o.get("/contacts?group="+ref, 404)
	o.wantListed("only=own", "David Černý", "Jana Králová", "Petr Bez", "Tom Baker")
	if o.undoLast(page, 200); o.storedCard(ref) != stored {
		t.Errorf("after undoing everything, the group is\n%s", o.storedCard(ref))
	}
	o.post("/contacts/delete", url.Values{"group": {ref}}, 200)
	o.post("/contacts/deleted", url.Values{"contact": {ref}}, 200)
	o.wantMembers(ref, all...)
}

func TestGroupsOfOtherClients(t *testing.T) {
	o := newOffice(t)
	o.putCard("a.vcf", "VERSION:4.0", "UID:urn:uuid:AA", "FN:Alena", "EMAIL:old@example.org", "EMAIL;PREF=1:alena@example.org")
	o.putCard("b.vcf", "VERSION:3.0", "UID:bb", "FN:Bob", "EMAIL:bob@example.org", `CATEGORIES:myContacts,Golf\, tennis,family`)
	o.putCard("c.vcf", "VERSION:3.0", "UID:cc", "FN:Cyril", "EMAIL:cyril@example.org")
	o.putCard("family.vcf", "VERSION:4.0", "UID:f", "KIND:group", "FN:Family", "MEMBER:urn:uuid:aa", "MEMBER:urn:uuid:cc",
		"MEMBER:mailto:z%2Bx@example.org", "MEMBER:urn:uuid:never-synced", "X-KEPT:1")
	o.dav("DELETE", "c.vcf", "")
	o.wantListed("only=contact-group", "Family", "Golf, tennis")
	o.wantMembers("contacts/family.vcf", "Unknown contact contact deleted", "Alena alena@example.org", "Bob bob@example.org",
		"Cyril contact deleted", "z+x@example.org")

	o.post("/contacts/save", url.Values{"group": {"/Golf, tennis"}, "contact": {"contacts/a.vcf"}}, 200)
	o.post("/contacts/save", url.Values{"group": {"/Golf, tennis"}, "name": {"Sport"}}, 200)
	o.post("/contacts/save", url.Values{"group": {"contacts/family.vcf"}, "name": {"Kin"}}, 200)
	for name, want := range map[string]string{"a.vcf": "\nCATEGORIES:Sport\n", "b.vcf": "\nCATEGORIES:myContacts,Sport,Kin\n",
		"family.vcf": "never-synced\nX-KEPT:1\n"} {
		if got := o.storedCard(name); !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}

	// Undo changes nothing if a client has changed one of the cards since.
	page := o.post("/contacts/delete", url.Values{"group": {"/Sport"}}, 200)
	o.post("/contacts/save", url.Values{"group": {"contacts/family.vcf"}, "remove-member": {"bb"}}, 200)
	o.undoLast(page, 409)
	o.wantListed("only=contact-group", "Kin")
	if got := o.storedCard("b.vcf"); !strings.Contains(got, "\nCATEGORIES:myContacts\n") {
		t.Error(got)
	}
}

func TestGroupFormsKeepTheInputOfAnError(t *testing.T) {
	o := newOffice(t)
	ref := form(o.post("/contacts/save", url.Values{"group": {""}, "name": {"Team"}, "members": {"david@x"}}, 200)).Get("group")
	var many strings.Builder
	for i := range groups.MaxMembers {
		fmt.Fprintf(&many, "p%d@example.org, ", i)
	}
	for want, f := range map[string]url.Values{
		"already have a group":    {"group": {""}, "name": {"team"}, "members": {"new@example.org"}},
		"at most 200 characters":  {"group": {ref}, "name": {strings.Repeat("x", 201)}},
		"No one matches “nobody”": {"group": {ref}, "members": {"new@example.org; nobody"}},
		"already in this group":   {"group": {ref}, "members": {"David"}},
		"at most 1000 members":    {"group": {ref}, "members": {many.String()}},
	} {
		page := o.post("/contacts/save", f, 422)
		if got := form(page); !strings.Contains(page, want) || got.Get("members") != f.Get("members") || got.Get("name") != f.Get("name") {
			t.Errorf("no %q, or the input is lost: %v", want, got)
		}
	}
	o.post("/contacts/save", url.Values{"group": {ref}, "contact": {"calendar/x.ics"}}, 404)
	o.post("/contacts/save", url.Values{"group": {""}, "remove-member": {"x"}}, 404)
	o.wantListed("only=own", "David Černý")
}

func TestPostalAddressesInTheForm(t *testing.T) {
	o := newOffice(t)
	lines := []string{"VERSION:3.0", "UID:1", "N:B;A;;;", "FN:A B", `ADR;TYPE=HOME:;;Dlouhá 5\nvzadu;Brno;;602 00;`}
	for i := range maxLines + 5 {
		lines = append(lines, fmt.Sprint("TEL:", i+100))
	}
	o.putCard("1.vcf", lines...)
	before := o.storedCard("1.vcf")
	open := func() url.Values {
		f := form(o.get("/contacts/edit?contact=contacts/1.vcf", 200))
		f["postal-street"] = []string{"Dlouhá 5\r\nvzadu", "", "", ""}
		return f
	}
	o.post("/contacts/save", open(), 200)
	if o.storedCard("1.vcf") != before {
		t.Errorf("saving without a change stored\n%s", o.storedCard("1.vcf"))
	}
	f := open()
	f["postal-city"][0], f["postal-city"][1], f["postal-country"][1] = "Zlín", "Wien", "Austria"
	o.post("/contacts/save", f, 200)
	want := strings.NewReplacer("Brno", "Zlín", "END:", "ADR;TYPE=WORK:;;;Wien;;;Austria\nEND:").Replace(before)
	if got := o.storedCard("1.vcf"); got != want {
		t.Error(got)
	}
	o.wantListed("find=zlin", "A B")
	f = open()
	f["phone"][maxLines+5] = "999"
	o.post("/contacts/save", f, 422)
}

func TestExportedGroupKeepsItsMembersWhenImported(t *testing.T) {
	from, to := newOffice(t), newOffice(t)
	from.dav("PUT", "1.vcf", ofPhone)
	from.post("/contacts/save", url.Values{"group": {""}, "name": {"Team"}, "members": {"jana; david@x; tom@example.org"}}, 200)
	to.dav("PUT", "1.vcf", strings.Replace(ofPhone, "UID:4711", "UID:other", 1)) // Jana is skipped as a duplicate
	preview := to.send(from.get("/contacts/contacts.vcf", 200), 200)
	to.post("/contacts/import/add", url.Values{"file": {form(preview).Get("file")}}, 200)
	to.wantMembers("/Team", "David Černý david@x", "Jana Králová jana@example.org", "tom@example.org")
}

func TestAmbiguousMemberIsRefusedWithTheCandidates(t *testing.T) {
	o := newOffice(t)
	o.putCard("1.vcf", "VERSION:3.0", "UID:1", "FN:David Malý", "EMAIL:maly@example.org")
	o.putCard("2.vcf", "VERSION:3.0", "UID:2", "FN:Tom Baker", "EMAIL:a@example.org")
	o.putCard("3.vcf", "VERSION:3.0", "UID:3", "FN:Tom Baker", "EMAIL:b@example.org")
	for typed, want := range map[string][]string{
		"David":     {"David Černý (david@x)", "David Malý (maly@example.org)"},
		"baker tom": {"Tom Baker (a@example.org)", "Tom Baker (b@example.org)"},
	} {
		page := o.post("/contacts/save", url.Values{"group": {""}, "name": {"Team"}, "members": {typed}}, 422)
		wantInPage(t, page, append(want, "has more than one match")...)
	}
	ref := form(o.post("/contacts/save", url.Values{"group": {""}, "name": {"Team"},
		"members": {"David Malý, david@x, b@example.org"}}, 200)).Get("group")
	o.wantMembers(ref, "David Černý david@x", "David Malý maly@example.org", "Tom Baker b@example.org")

	o.post("/contacts/delete", url.Values{"contact": {"contacts/1.vcf"}}, 200)
	wantInPage(t, o.get("/contacts?only=contact-group&group="+ref, 200), "Contact group, 2 members", `"detail">2 members`)
}
