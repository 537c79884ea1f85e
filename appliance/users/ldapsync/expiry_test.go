package ldapsync

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/part/parttest"
)

func TestAnExpiringCAHasAWarning(t *testing.T) {
	now := time.Date(2027, 1, 15, 12, 0, 0, 0, time.UTC)
	validFor := func(days int) string {
		public, private, _ := ed25519.GenerateKey(rand.Reader)
		template := &x509.Certificate{NotAfter: now.AddDate(0, 0, days)}
		der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}

	hq := parttest.NewOffice(t)
	hq.Declare(Declared)
	hq.Apply(sourceKey.For("company").Command(`{"url":"ldaps://dc.company.test"}`))
	d := New(hq.Host(), Deps{})

	for _, c := range []struct{ ca, want string }{
		{validFor(31), ""},
		{validFor(30), "The CA certificate of the directory company has the expiry date 14 February 2027."},
		{validFor(-1), "The CA certificate of the directory company has the expiry date 14 January 2027."},
		{validFor(400) + validFor(-1), ""},
		{"", ""},
	} {
		hq.Apply(sourceKey.For("company.ca").Command(c.ca))
		got := ""
		d.Part().Conditions(now, func(alert alerts.Condition) { got += alert.Text })
		if got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
