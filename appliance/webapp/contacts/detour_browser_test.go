package contacts

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

func TestPartContactFormKeepsItsInput(t *testing.T) {
	b := browsertest.Start(t)
	o := newOffice(t)
	var isSignedOut atomic.Bool
	pages := o.pages
	o.pages = http.NewServeMux()
	o.pages.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		if isSignedOut.Load() {
			http.Redirect(w, r, "/me/login", http.StatusSeeOther)
			return
		}
		pages.ServeHTTP(w, r)
	})
	b.Open(o.serve(b) + "/contacts/new")
	b.Click(".new-address > summary")
	b.Wait(`document.activeElement.name === "postal-street"`)
	texts := [][2]string{{"given", "Ida"}, {"family", "Berg"}, {"company", "Oak"}, {"title", "CEO"}, {"address", "ida"}, {"phone", "555"},
		{"postal-street", "Elm 1"}, {"postal-extended", "2b"}, {"postal-box", "77"}, {"postal-code", "602"}, {"postal-city", "Brno"},
		{"postal-region", "JM"}, {"postal-country", "CZ"}, {"day", "9"}, {"year", "1980"}, {"note", "A\nB"}}
	for _, field := range texts {
		b.Fill("[name="+field[0]+"]", field[1])
	}
	choices := [][2]string{{"address-kind", "Home"}, {"phone-kind", "Fax"}, {"postal-kind", "Home"}, {"month", "May"}}
	for _, field := range choices {
		b.Click("[name=" + field[0] + "]")
		b.Type(field[1] + "\n")
	}
	wantInput := func() {
		t.Helper()
		for _, field := range slices.Concat(texts, choices) {
			script := `((x) => x.selectedOptions?.[0].text ?? x.value)(document.querySelector("[name=` + field[0] + `]"))`
			if got := browsertest.Eval[string](b, script); got != field[1] {
				t.Errorf("%s = %q, want %q", field[0], got, field[1])
			}
		}
		const filledLines = `[...document.querySelectorAll(".one > input:first-child")].map((x) => x.value).filter(Boolean)`
		if got := browsertest.Eval[[]string](b, filledLines); len(got) != 2 {
			t.Fatalf("addresses and phone numbers = %q", got)
		}
	}
	b.Click("button.main")
	b.WaitText(".sentence.bad", "not a valid email address")
	wantInput()

	b.Phone()
	texts[4][1] = "ida@oak.test"
	b.Fill("[name=address]", texts[4][1])
	isSignedOut.Store(true)
	b.Click("button.main")
	b.WaitText("[data-session-check]", "You are signed out.")
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "contact-signed-out-390.png"))
	}
	wantInput()

	isSignedOut.Store(false)
	b.Click("button.main")
	wantInPage(t, b.WaitText("#shown", "Ida Berg"), "Oak", "CEO", "ida@oak.test", "555", "Elm 1", "Brno", "9 May 1980")
}
