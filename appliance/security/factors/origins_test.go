package factors

import (
	"testing"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
)

func TestPasskeysDoNotWorkAtAnUnverifiedOffice(t *testing.T) {
	hq := parttest.NewOffice(t)
	hq.AddOffice("brno", false)
	hq.AddUnverifiedOffice("plzen")
	s, anna := &Service{h: hq.Host()}, credentials.Account{ID: hq.User("anna").ID}
	for office, want := range map[string]bool{"brno": true, "plzen": false} {
		if _, got := s.siteOf(anna, office+"."+parttest.Domain); got != want {
			t.Errorf("%s: allowed %v, want %v", office, got, want)
		}
	}
}
