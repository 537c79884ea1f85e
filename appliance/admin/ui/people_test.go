package ui

import (
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func TestADeletedPersonsAddressIsForTheSamePersonOrSomebodyNew(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	form := url.Values{"address": {"deleted@x"}, "title": {"Eva " + evil}, "home": {"hq"}}
	body, _ := io.ReadAll(browser(h, "POST", "/act/user-add", form.Encode(), cookie).Body)
	for _, want := range []string{"She was deleted.", `action="/act/user-restore"><input type="hidden" name="name" value="deleted@x">`,
		`name="title" value="Eva &lt;script`, `name="new" value="yes"`} {
		if !strings.Contains(string(body), want) {
			t.Errorf("no %q in\n%s", want, body)
		}
	}
	form.Set("new", "yes")
	browser(h, "POST", "/act/user-add", form.Encode(), cookie)
	if !slices.Equal(ops.made, []string{"deleted@x"}) {
		t.Errorf("made: %v", ops.made)
	}
}

func TestNewUsersConfirmationHasTheWebmailAddress(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	page, _ := io.ReadAll(browser(h, "POST", "/act/user-add", "address=eva@x&home=hq", login(t, h)).Body)
	checkTexts(t, string(page), "Webmail: https://"+evil+"/webmail")
}

func TestARefusedNewAddressLeadsBackToTheSamePerson(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	if body, _ := io.ReadAll(browser(h, "POST", "/act/user-set", "address=eva@x&do=rename&to=taken@x",
		cookie).Body); !strings.Contains(string(body), `href="/people/edit?address=eva%40x"`) {
		t.Errorf("%s", body)
	}
	if got := browser(h, "POST", "/act/user-set", "address=eva@x&do=rename&to=new@x",
		cookie).Header.Get("Location"); got != "/people/edit?address=new%40x" {
		t.Errorf("renamed: %s", got)
	}
}

func TestCompletedMovesAreListedBelowUsers(t *testing.T) {
	s, ops := newServer(t)
	ops.moves = []apitypes.Move{
		{User: "copying@x", From: "hq", To: "plzen", State: apitypes.MoveCopying, StartedAt: time.Now()},
		{User: "failed@x", From: "hq", To: "plzen", State: apitypes.MoveFailed, StartedAt: time.Now()},
		{User: "done@x", From: "hq", To: "plzen", State: apitypes.MoveDone, StartedAt: time.Now()},
	}
	h := s.PublicHandler()
	body, _ := io.ReadAll(browser(h, "GET", "/people", "", login(t, h)).Body)
	above, below, _ := strings.Cut(string(body), "</table>")
	for user, wantBelow := range map[string]bool{"copying@x": false, "failed@x": false, "done@x": true} {
		if isAbove, isBelow := strings.Contains(above, user), strings.Contains(below, user); isAbove == wantBelow || isBelow != wantBelow {
			t.Errorf("%s is above the table: %v, below: %v; want %v, %v", user, isAbove, isBelow, !wantBelow, wantBelow)
		}
	}
	if want := "Completed mailbox moves (1)"; !strings.Contains(below, want) {
		t.Errorf("no %q below the table:\n%s", want, below)
	}
}
