package twofactor

import (
	"testing"

	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

// Browsers keep this format for 30 days, in the trust cookie.
const storedTicket = "qAECAlABAAAAAAAAAAAAAAAAAAAAA_UEBAUFBgYHY3Nzbwj1.c2lnbmVk"

func TestTicketFormat(t *testing.T) {
	want := statement{Issuer: 2, Account: mesh.ID{1}, IsAdmin: true, PasswordVersion: 4, NotBefore: 5, Expires: 6,
		Method: signin.SingleSignOn, WasEnrolled: true}
	if got := parseTicket(trustTicket, storedTicket); got.statement != want || string(got.signature) != "signed" {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func FuzzParseTicket(f *testing.F) {
	for _, seed := range []string{storedTicket, storedTicket[:20], "", ".", "v78.", "oQJZ__8.AA"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if got := parseTicket(verifyTicket, text); !got.Account.IsZero() && (got.text != text || len(text) > maxTicketBytes) {
			t.Errorf("%q is read as %+v", text, got)
		}
	})
}
