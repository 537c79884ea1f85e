package davd

import (
	"strings"
	"testing"
)

func TestEachVCardVersionHasItsOwnETag(t *testing.T) {
	s := newServer(t)
	const at, accept4 = book + "contacts/7.vcf", "text/vcard;version=4.0"
	etag := func(path, accept string) string {
		t.Helper()
		_, header := s.expect(200, eva, "GET", path, "", "Accept", accept)
		if header.Get("Vary") != "Accept" {
			t.Errorf("Vary is %q", header.Get("Vary"))
		}
		return header.Get("ETag")
	}
	_, written := s.expect(201, eva, "PUT", at, phone)
	tag3, tag4 := etag(at, ""), etag(at, accept4)
	if tag3 == tag4 || !strings.HasPrefix(tag4, `"`) || written.Get("ETag") != tag4 {
		t.Errorf("3.0 has %s, 4.0 has %s, and PUT returned %s", tag3, tag4, written.Get("ETag"))
	}
	if o, err := s.store.Object(eva.Mailbox, "contacts", "7.vcf"); err != nil || o.ETag() != tag3 {
		t.Errorf("the ETag that clients of earlier releases have cached has changed to %s: %v", tag3, err)
	}

	multiget := "<a:addressbook-multiget" + ns + `><d:prop><d:getetag/><a:address-data version="4.0"/></d:prop>` + href(at) +
		"</a:addressbook-multiget>"
	for accept, want := range map[string]string{"": tag3, "text/xml, " + accept4: tag4} {
		for _, request := range [][2]string{{"PROPFIND", props("d:getetag")}, {"REPORT", syncRequest("")}, {"REPORT", multiget}} {
			body, _ := s.expect(207, eva, request[0], book+"contacts/", request[1], "Accept", accept, "Depth", "1")
			if !strings.Contains(body, escape(want)) {
				t.Errorf("Accept %q: want ETag %s:\n%s", accept, want, body)
			}
		}
	}

	for _, tag := range []string{tag3, tag4} {
		s.expect(204, eva, "PUT", at, strings.Replace(phone, "Petra", "Pavla", 1), "If-Match", tag)
		s.expect(412, eva, "PUT", at, phone, "If-Match", tag)
		s.expect(412, eva, "DELETE", at, "", "If-Match", tag)
		s.expect(204, eva, "PUT", at, phone)
		s.expect(204, eva, "DELETE", at, "", "If-Match", tag)
		s.expect(201, eva, "PUT", at, phone)
	}

	const only3 = book + "contacts/c1.vcf"
	_, written = s.expect(201, eva, "PUT", only3, contact)
	if tag := written.Get("ETag"); etag(only3, "") != tag || etag(only3, accept4) != tag {
		t.Error("a contact with one body has several ETags")
	}
}
