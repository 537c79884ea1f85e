package davd

import (
	"encoding/xml"
	"io"
	"net/http"
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// wellFormedText returns the text of a document. It also checks the rules for namespaces that encoding/xml ignores.
func wellFormedText(t *testing.T, document string) string {
	t.Helper()
	var text strings.Builder
	decoder := xml.NewDecoder(strings.NewReader(document))
	for {
		token, err := decoder.Token()
		if err == io.EOF {
			return text.String()
		}
		if err != nil {
			t.Fatalf("%v in %q", err, document)
		}

		switch token := token.(type) {
		case xml.CharData:
			text.Write(token)
		case xml.StartElement:
			if strings.Contains(token.Name.Local, ":") || strings.ContainsAny(token.Name.Local[:1], "0123456789.-") {
				t.Fatalf("invalid name in %q", document)
			}
			for _, a := range token.Attr {
				isReserved := a.Value == "http://www.w3.org/XML/1998/namespace" || a.Value == "http://www.w3.org/2000/xmlns/"
				if a.Name.Space == "xmlns" && (a.Value == "" || isReserved) {
					t.Fatalf("invalid namespace in %q", document)
				}
			}
		}
	}
}

func (s *server) expectXMLText(want string, who Principal, method, path, request string) {
	s.Helper()
	body, _ := s.expect(207, who, method, path, request)
	if text := wellFormedText(s.T, body); !strings.Contains(text, want) {
		s.Errorf("%s %s lacks %q: %q", method, path, want, text)
	}
}

func TestReportsHaveTheTextOfObjectsWithControlCharacters(t *testing.T) {
	s := newServer(t)
	for stored, want := range map[string]string{"4471\vSecond": "4471 Second", "a\x10b\x00": "ab", "a\ufffe]]>": "a\ufffd]]>"} {
		s.do(eva, "PUT", cal+"calendar/1.ics", strings.Replace(meeting, "Planning", stored, 1)+"\x1a")
		s.expectXMLText("SUMMARY:"+want+"\r\n", eva, "REPORT", cal+"calendar/", calendarQuery("", "", ""))

		s.do(eva, "PUT", book+"contacts/c1.vcf", strings.Replace(contact, "Petr Malý", stored, 1))
		s.expectXMLText("FN:"+want+"\r\n", eva, "REPORT", book+"contacts/",
			"<a:addressbook-multiget"+ns+"><d:prop><a:address-data/></d:prop>"+href(book+"contacts/c1.vcf")+"</a:addressbook-multiget>")
	}
}

func TestCollectionWhoseNameIsNotUTF8StaysReadable(t *testing.T) {
	s := newServer(t)
	err := s.d.Store.Make(t.Context(), eva.Mailbox, calendars.Collection{ID: "cafe", Kind: calendars.Calendar, Name: "Caf\xe9"})
	if err != nil {
		t.Fatal(err)
	}
	s.expectXMLText("Caf\ufffd", eva, "PROPFIND", cal, props("d:displayname"))
}

func TestMalformedResponseOfAnOlderOfficeIsRepaired(t *testing.T) {
	s := newServer(t)
	s.d.Elsewhere = func(m mesh.MailboxID) http.Handler {
		if m != eva.Mailbox {
			return nil
		}
		return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			m := multistatus{http: w}
			m.add("<d:response>" + propstat("<d:displayname>Our\vteam</d:displayname>", "200 OK") + "</d:response>")
			m.end()
		})
	}
	s.expectXMLText("Our team", jan, "PROPFIND", "/dav/calendars/jan@x/", props("d:displayname"))
}

// The input is tried as every kind of stored value, and as the properties of a request.
func FuzzResponsesAreWellFormed(f *testing.F) {
	for _, seed := range []string{
		"a\vb\x00", "\xff\xed\xa0\x80", "\ufffe\uffff", "a & <b ]]>", "&#11;", "<plain/>", `<x:a xmlns:x="">b</x:a>`, "<xml:a/>", "<d:1/>",
		"<a:/>", `<d:a><d:b d:1="c"/></d:a>`, `<a xmlns="http://www.w3.org/2000/xmlns/"/>`, "</d:prop><d:prop>",
	} {
		f.Add(seed)
	}

	s := New(Deps{By: func(mesh.MailboxID) (Principal, bool) { return eva, true }})
	const names = "d:displayname d:getcontenttype i:calendar-color c:calendar-data s:email-address-set c:calendar-user-address-set " +
		"c:supported-calendar-component-set c:calendar-home-set"
	request, _ := parseXML(strings.NewReader(props(names)))

	f.Fuzz(func(t *testing.T, input string) {
		who := Principal{Name: input, Address: input, Emails: []string{input}, Mailbox: eva.Mailbox}
		col := &calendars.Collection{Name: input, Components: []string{input}, Props: map[string]string{nsICal + " calendar-color": input}}
		out := description("%s", input)
		for _, r := range []*resource{
			{path: input, kind: principal, who: who},
			{path: input, kind: collection, col: col},
			{path: input, kind: collection, col: col, obj: &calendars.Object{Data: []byte(input)}},
		} {
			out += s.withData(who, r, request.kids[0])
		}

		if sent, err := parseXML(strings.NewReader("<d:prop" + ns + ">" + input + "</d:prop>")); err == nil {
			out += tagOr(sent)
		}
		wellFormedText(t, "<d:multistatus"+namespaces+">"+out+"</d:multistatus>")
	})
}
