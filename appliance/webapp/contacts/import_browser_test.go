package contacts

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"posthouse/appliance/users/layout"
	"posthouse/appliance/webapp/browsertest"
)

// serve makes the pages available to a browser and returns their origin.
func (o *office) serve(b *browsertest.Browser) string {
	mux := http.NewServeMux()
	mux.Handle("/", o.pages)
	mux.Handle(staticPath, new(Contacts).Static())
	mux.Handle(layout.Prefix, layout.Static())
	mux.Handle("/static/", http.FileServer(http.Dir("../../admin/ui")))
	mux.Handle("/webmail/static/", http.FileServer(http.Dir("..")))
	b.AllowErrors("manifest.json") // served by the node
	server := httptest.NewServer(mux)
	o.Cleanup(server.Close)
	return server.URL
}

func TestPartImportPreview(t *testing.T) {
	b := browsertest.Start(t)
	o := newOffice(t)
	o.dav("PUT", "1.vcf", ofPhone)
	origin := o.serve(b)
	path := filepath.Join(t.TempDir(), "customers.csv")
	if err := os.WriteFile(path, []byte(ambiguousFile+"Jana Kr\xe1lov\xe1;jk@example.org;;;+420 555 123\n;;1/1/2000\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Open(origin + "/contacts/import")
	b.ChooseFiles("[name=file]", path)
	b.Click("button.main")
	b.WaitText(".import-samples", "Jan Mañák")
	b.Audit()
	b.Click("button.main") // the browser refuses, because no date format is selected
	b.Wait(`document.activeElement.name === "dates"`)
	b.Click("[name=dates][value=dmy]")
	b.WaitText(".import-list", "2 January 1990")
	b.Press("Shift+Tab")
	b.Press("ArrowUp")
	b.WaitText(".import-samples", "Jan Mańák")
	b.WaitText(".import-list", "2 January 1990")
	b.Click("button.main")
	b.WaitText("body", "1 contact imported.")
	wantInPage(t, o.get("/contacts/contacts.vcf", 200), "FN:Jan Mańák\r\n", "BDAY:1990-01-02\r\n")

	if err := os.WriteFile(path, []byte("Name,Email\nJana,jana@example.org\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Open(origin + "/contacts/import")
	b.ChooseFiles("[name=file]", path)
	b.Click("button.main")
	b.WaitVisible("button.main:disabled") // the only contact is a duplicate
	b.Click("[name=also]")
	b.WaitVisible("button.main:enabled")
}

func TestPartImportOfANewerContact(t *testing.T) {
	b := browsertest.Start(t)
	o := newOffice(t)
	eva := cardOf("UID:2", "FN:Eva")
	o.confirmImport(eva + cardOf("UID:1", "FN:Jan", "REV:20200101T000000Z"))
	path := filepath.Join(t.TempDir(), "phone.vcf")
	if err := os.WriteFile(path, []byte(eva+cardOf("UID:1", "FN:Jan", "TEL:123", "REV:20210101T000000Z")), 0o600); err != nil {
		t.Fatal(err)
	}
	b.Open(o.serve(b) + "/contacts/import")
	b.ChooseFiles("[name=file]", path)
	b.Click("button.main")
	b.WaitText("#import-preview", "1 contact will be replaced by a newer version")
	b.Audit()
	b.Click("button.main")
	b.WaitText("body", "1 contact imported.")
	wantInPage(t, o.get("/contacts/contacts.vcf", 200), "TEL:123")
}
