package ui

import (
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/apitypes"
)

func TestRecallSetting(t *testing.T) {
	s, ops := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	for form, want := range map[string]*bool{
		"recall=off": new(false), "recall=on": new(true), "recall=maybe": nil,
		"time_zone=UTC": nil, // another card's form
	} {
		ops.settings = apitypes.SettingsChange{}
		browser(h, "POST", "/act/settings", form, cookie)
		if diff := cmp.Diff(want, ops.settings.Recall); diff != "" {
			t.Errorf("%s:\n%s", form, diff)
		}
	}
	page, _ := io.ReadAll(browser(h, "GET", mailSettingsPath, "", cookie).Body)
	if !strings.Contains(string(page), `value="off" selected`) {
		t.Errorf("the page does not show that recall is off:\n%s", page)
	}
}
