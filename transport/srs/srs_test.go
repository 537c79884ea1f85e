package srs

import (
	"strings"
	"testing"
	"time"

	"posthouse/mesh"
)

var (
	secret = []byte("a secret of the company")
	now    = time.Date(2026, 12, 17, 12, 0, 0, 0, time.UTC)
)

func address(t testing.TB, s string) mesh.Address {
	t.Helper()
	a, err := mesh.ParseAddress(s)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestBackReversesForward(t *testing.T) {
	for _, now := range []time.Time{now, time.Unix(1024*86400*20+3600, 0)} { // the timestamp wraps around
		bounces(t, now)
	}
}

func bounces(t *testing.T, now time.Time) {
	for _, sender := range []string{"joe@example.net", "Joe.Q=x+tag@Example.net", "SRS0=ABCDEF=GH=a.test=b@example.net"} {
		f := Forward(secret, now, address(t, sender), "company.com")
		for _, as := range []string{f, strings.ToLower(f)} {
			got, ok := Reverse(secret, now.Add(20*24*time.Hour), address(t, as))
			if !ok || !strings.EqualFold(got.String(), sender) {
				t.Errorf("%s became %s, which leads to %s, %v", sender, as, got, ok)
			}
		}
		if _, ok := Reverse(secret, now.Add(-13*time.Hour), address(t, f)); !ok {
			t.Errorf("%s is not taken by a clock that is behind", f)
		}
		if _, ok := Reverse(secret, now.Add(23*24*time.Hour), address(t, f)); ok {
			t.Errorf("%s is good for too long", f)
		}
		if _, ok := Reverse([]byte("another"), now, address(t, f)); ok {
			t.Errorf("%s is good for another company", f)
		}
	}
}

func TestForgedAddressesAreRejected(t *testing.T) {
	f := Forward(secret, now, address(t, "joe@example.net"), "company.com")
	for _, as := range []string{strings.Replace(f, "joe", "jim", 1), strings.Replace(f, "example.net", "example.org", 1), "SRS0=@company.com",
		"SRS0===@company.com", "SRS0=ABCDEF=GH=example.net=joe@company.com", "joe@company.com"} {
		if got, ok := Reverse(secret, now, address(t, as)); ok {
			t.Errorf("%s leads to %s", as, got)
		}
	}
}

func TestSenderThatDoesNotFitBecomesNull(t *testing.T) {
	for _, sender := range []string{"bounce+8f2a-anna=company.com@mail.newsletters.example.net", `"joe q"@example.net`} {
		if f := Forward(secret, now, address(t, sender), "company.com"); f != "" {
			t.Errorf("%s became %s", sender, f)
		}
	}
}

// FuzzBack passes arbitrary RCPT addresses to Back.
func FuzzBack(f *testing.F) {
	f.Add(Forward(secret, now, address(f, "joe@example.net"), "company.com"))
	f.Add("SRS0=a=b=c=d@company.com")
	f.Fuzz(func(t *testing.T, s string) {
		a, err := mesh.ParseAddress(s)
		if err != nil {
			return
		}
		if sender, ok := Reverse(secret, now, a); ok {
			if _, err := mesh.ParseAddress(sender.String()); err != nil {
				t.Errorf("%s leads to %s: %v", s, sender, err)
			}
		}
	})
}
