package websignin

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"posthouse/appliance/core/part/parttest"
)

type noLogo struct{}

func (noLogo) URL() string { return "" }

type noLogins struct{ Logins }

func TestUnavailablePageGivesTheReasonAndALinkToRetry(t *testing.T) {
	s, err := New(parttest.NewOffice(t).Host(), Deps{Logins: noLogins{}, Logo: noLogo{}})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	s.RenderUnavailable(w, httptest.NewRequest("GET", "/me", nil), "The office <praha> is unreachable.", "/me?tab=mail")
	if w.Code != http.StatusServiceUnavailable {
		t.Errorf("status %d", w.Code)
	}
	for _, want := range []string{"<title>Temporarily unavailable", "The office &lt;praha&gt; is unreachable.", `href="/me?tab=mail"`} {
		if !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s is missing in\n%s", want, w.Body)
		}
	}
}
