package ui

import (
	"io"
	"strings"
	"testing"
)

type fixedLogo string

func (l fixedLogo) URL() string { return string(l) }

func TestPagesNameTheProductOnceUnlessThereIsALogo(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	for logo, want := range map[fixedLogo]int{"": 1, "/logo.png": 0} {
		s.d.Logo = logo
		for _, path := range []string{"/login", groupsPath} {
			page, _ := io.ReadAll(browser(h, "GET", path, "", cookie).Body)
			_, body, _ := strings.Cut(string(page), "<body")
			if got := strings.Count(body, ">Posthouse"); got != want {
				t.Errorf("%s with the logo %q names the product %d times, want %d", path, logo, got, want)
			}
		}
	}
}
