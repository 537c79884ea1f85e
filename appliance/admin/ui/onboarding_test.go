package ui

import (
	"bytes"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
)

func TestAListOfPeopleIsShownBeforeItIsMade(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	list := url.Values{"csv": {"address;name;office\nanna@x;Anna;hq\n" + evil + ";" + evil + ";hq\npetr@x;Petr;nowhere\nida@x"}}
	body, _ := io.ReadAll(browser(h, "POST", "/act/import", list.Encode(), cookie).Body)
	if len(ops.made) != 0 || !strings.Contains(string(body), "anna@x") || !strings.Contains(string(body), "unknown office nowhere") ||
		strings.Contains(string(body), "<script>alert") {
		t.Fatalf("%v\n%s", ops.made, body)
	}
	list.Set("sure", "yes")
	browser(h, "POST", "/act/import", list.Encode(), cookie)
	if strings.Join(ops.made, " ") != "anna@x ida@x" {
		t.Error(ops.made)
	}
}

// upload sends a file as the page People from a list does, and returns the page of the list.
func upload(t *testing.T, h http.Handler, cookie, file string) string {
	t.Helper()
	var b bytes.Buffer
	form := multipart.NewWriter(&b)
	part, err := form.CreateFormFile("file", "people.csv")
	if err != nil {
		t.Fatal(err)
	}
	io.WriteString(part, file)
	form.Close()
	resp := browser(h, "POST", "/act/list-read", b.String(), cookie, "Content-Type", form.FormDataContentType())
	return resp.Header.Get("Location")
}

func TestAListIsMadeAsItWasShown(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	page := upload(t, h, cookie, "Name;Office\nEva Malá;Bory\nJan Novák;hq\nJan Novák;plzeň\n"+evil+";hq\n")
	show := func() string {
		body, _ := io.ReadAll(browser(h, "GET", page, "", cookie).Body)
		return string(body)
	}
	if text := show(); !strings.Contains(text, "office Bory does not exist") || !strings.Contains(text, "Create 2 users") ||
		!strings.Contains(text, `value="jan.novak2@x"`) || strings.Contains(text, "<script>alert") {
		t.Fatalf("%s: %s", page, text)
	}
	form := url.Values{"list": {strings.TrimPrefix(page, "/people/import?list=")}, "new": {"2"}, "do": {"create"}, "office.Bory": {"plzen"},
		"address.4": {"jan.plzen@x"}, "line": {"3", "4"}, "take": {"4"}}
	press := func() string {
		return browser(h, "POST", "/act/list-change", form.Encode(), cookie).Header.Get("Location")
	}
	if to := press(); !strings.HasPrefix(to, page) || len(ops.made) != 0 {
		t.Fatalf("what was changed is not shown again: %s, %v", to, ops.made)
	}
	if text := show(); strings.Contains(text, "office Bory does not exist") || !strings.Contains(text, "Create 2 users") {
		t.Fatal(text)
	}
	if to := press(); !strings.HasPrefix(to, "/people/added?list=7") || strings.Join(ops.made, " ") != "eva.mala@x jan.plzen@x" {
		t.Errorf("%s, %v", to, ops.made)
	}
	if to := press(); to != "" || len(ops.made) != 2 {
		t.Errorf("pressed twice: %s, %v", to, ops.made)
	}
	if resp := browser(h, "GET", page, "", cookie); resp.StatusCode != 404 {
		t.Errorf("the list of before: %s", resp.Status)
	}
}

func TestTheTableOfLinksHasNoFormulas(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	resp := browser(h, "GET", "/people/letters.csv?list=7&in=cs", "", login(t, h))
	body, _ := io.ReadAll(resp.Body)
	if !strings.Contains(string(body), "\r\n'=cmd|' /C calc'!A0;") || !strings.Contains(resp.Header.Get("Content-Disposition"), "people.csv") {
		t.Errorf("%q", body)
	}
}

func TestTwoPeopleOfAListNeverShareAPassword(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	rows := func(sure, list string) (out []string) {
		body, _ := io.ReadAll(browser(h, "POST", "/act/import", url.Values{"csv": {list}, "sure": {sure}}.Encode(), cookie).Body)
		return strings.SplitAfter(string(body), "</tr>")
	}
	row := func(rows []string, name string) string {
		return rows[slices.IndexFunc(rows, func(r string) bool { return strings.Contains(r, "<td>"+name+"</td>") })]
	}
	const list, twice = "jan.dva@x;Jan Dva, stores;hq\nida@x;Ida;hq\nJan.Dva@x;Jan Dva, accounts;hq", "line 1 has the same address"
	if second := row(rows("", list), "Jan Dva, accounts"); !strings.Contains(second, twice) {
		t.Errorf("before they are made: %s", second)
	}
	made := rows("yes", list)
	first, second := row(made, "Jan Dva, stores"), row(made, "Jan Dva, accounts")
	if !strings.Contains(first, "<code>") || strings.Contains(second, "<code>") || !strings.Contains(second, twice) {
		t.Errorf("made:\n%s\n%s", first, second)
	}
	if again := row(rows("yes", list), "Jan Dva, stores"); again != first {
		t.Errorf("pressed twice: %s, then %s", first, again)
	}
	if other := row(rows("yes", "jan.dva@x;Jan Dva, accounts;hq"), "Jan Dva, accounts"); strings.Contains(other, "<code>") ||
		!strings.Contains(other, "already exists") {
		t.Errorf("a later list: %s", other)
	}
}

func TestPartThePreviewShowsColumnsAndAliases(t *testing.T) {
	s, _ := newServer(t)
	b, node := signedInBrowser(t, s)
	b.Open(node.URL + "/people/import")
	b.Fill("[name=cells]", "Name,Email,Manager Email,Aliases,Password\nJan Kos,jan@x,olga@x,kos@x,{SHA}hvfkN/qlp/zhXR3cuerq6jd2Z7g=")
	b.Click("[action='/act/list-read'] button.main")

	row := b.WaitText("table.people tbody", "has a password (SHA)")
	if !strings.Contains(row, "kos@x") || strings.Contains(row, "olga@x") {
		t.Errorf("the row is %q", row)
	}
	b.Wait(`document.querySelector("[name='column.2']").value == "unused"`)
	b.Wait(`document.querySelector("[name='column.3']").value == "other-addresses"`)
}
