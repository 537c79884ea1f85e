package autoconfig

import (
	"crypto/tls"
	"encoding/xml"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestSetupFilesContainAnAppPasswordOrPointToOne(t *testing.T) {
	s := Servers{Domain: "company.com", Host: "mail.company.com", HTTPSPort: 443, Certificate: new(tls.Certificate), NeedsAppPassword: true}
	const link, password = "https://mail.company.com/me/app-passwords", "abcd-efgh"
	w := httptest.NewRecorder()
	WriteProfile(w, s, "anna@company.com", password)
	for _, key := range []string{"IncomingPassword", "OutgoingPassword", "CalDAVPassword", "CardDAVPassword"} {
		if !strings.Contains(w.Body.String(), "<key>"+key+"</key><string>"+password+"</string>") {
			t.Errorf("the profile has no %s", key)
		}
	}
	if strings.Contains(w.Body.String(), link) || w.Header().Get("Cache-Control") != "no-store" {
		t.Errorf("a profile with a password asks for one, or may be cached: %v\n%s", w.Header(), w.Body)
	}
	for _, path := range []string{ProfilePath("anna@company.com"), "/mail/config-v1.1.xml"} {
		w := httptest.NewRecorder()
		Handler(func(string) (Servers, bool) { return s, true }).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		err := xml.Unmarshal(w.Body.Bytes(), new(struct{}))
		if text := w.Body.String(); err != nil || !strings.Contains(text, "create one at "+link) || !strings.Contains(text, "heslo aplikace") {
			t.Errorf("%s does not point to app passwords (%v):\n%s", path, err, text)
		}
	}
}
