package simtest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// mailClient is a mail client that connects to the company's common host name. Its user, who does not trust the mesh's
// CA, has accepted one certificate, and any other stops it.
type mailClient struct {
	w         *World
	confirmed string
}

var errUnconfirmed = errors.New("the certificate has changed: do you want to accept it?")

// fetches logs in at the office to which the common name currently resolves.
func (p *mailClient) fetches(office, user string) error {
	ctx, cancel := context.WithTimeout(Ctx(), 30*time.Second)
	defer cancel()
	conn, err := p.w.dial(ctx, netip.MustParseAddrPort("192.0.2.7:50000"), netip.AddrPortFrom(p.w.Office(office).Addr, 143).String())
	if err != nil {
		return err
	}
	c, err := imapclient.NewStartTLS(conn, &imapclient.Options{TLSConfig: &tls.Config{ServerName: "mail." + Domain, InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			if string(s.PeerCertificates[0].Raw) != p.confirmed {
				return errUnconfirmed
			}
			return nil
		}}})
	if err != nil {
		conn.Close()
		return err
	}
	defer c.Close()
	return c.Login(user+"@"+Domain, testPassword).Wait()
}

// shows returns the certificate that an office presents for a name.
func (w *World) shows(t *testing.T, office, name string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(Ctx(), 30*time.Second)
	defer cancel()
	conn, err := w.dial(ctx, netip.MustParseAddrPort("192.0.2.7:50000"), netip.AddrPortFrom(w.Office(office).Addr, 143).String())
	if err != nil {
		t.Fatal(err)
	}
	leaf := ""
	c, err := imapclient.NewStartTLS(conn, &imapclient.Options{TLSConfig: &tls.Config{ServerName: name, InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			leaf = string(s.PeerCertificates[0].Raw)
			return nil
		}}})
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	return leaf
}

func TestPinnedCertificateWorksAtAnotherOffice(t *testing.T) {
	runPartlyJoined(t, []string{"hq", "plzen", "praha", "brno"}, 4, func(t *testing.T, w *World) {
		const common = "mail." + Domain
		program := &mailClient{w: w, confirmed: w.shows(t, "plzen", common)}
		for _, office := range w.Names() {
			if err := program.fetches(office, "hq"); err != nil {
				t.Errorf("at %s: %v", office, err)
			}
			if w.shows(t, office, office+"."+Domain) == program.confirmed {
				t.Errorf("%s shows the certificate of the common name for its own", office)
			}
		}
		w.Kill("plzen")
		if err := program.fetches("praha", "hq"); err != nil {
			t.Errorf("the office in use is gone, and the next one: %v", err)
		}

		// Anyone with the machine has the key, so it must be worthless once the office is revoked.
		if err := api.RevokeNode.Do(Ctx(), w.Office("hq").API(), "plzen"); err != nil {
			t.Fatal(err)
		}
		w.Until("another certificate is shown", time.Minute, func() bool { return w.shows(t, "hq", common) != program.confirmed })
		if err := program.fetches("hq", "hq"); !errors.Is(err, errUnconfirmed) {
			t.Errorf("the old certificate after the revocation: %v", err)
		}
		program.confirmed = w.shows(t, "hq", common)
		w.Until("all copies are equal", time.Minute, w.Equal)
		for _, office := range []string{"praha", "brno"} {
			if err := program.fetches(office, "hq"); err != nil {
				t.Errorf("after the revocation at %s: %v", office, err)
			}
		}
	})
}

func TestBranchOnlyOfficeCertificateHasOnlyItsOwnName(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		const common = "mail." + Domain
		has := func(office, name string) bool {
			leaf := parsed(t, w.shows(t, office, name))
			return leaf.VerifyHostname(name) == nil
		}
		if !has("praha", "praha."+Domain) || has("praha", common) {
			t.Error("praha is to have a certificate for its own name, and none for the common one")
		}
		shared := w.shows(t, "hq", common)
		if w.shows(t, "plzen", common) != shared || !has("hq", common) {
			t.Error("the candidates are to show one certificate for the common name")
		}

		// Its users can be given the office's own name, or another one.
		name := "post.praha." + Domain
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "praha", ClientName: &name}); err != nil {
			t.Fatal(err)
		}
		w.Until("praha has a certificate for the name that its people are told", time.Minute, func() bool { return has("praha", name) })

		// A demoted candidate keeps presenting its certificate until the DNS no longer points to it.
		no := false
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "plzen", Candidate: &no}); err != nil {
			t.Fatal(err)
		}
		w.Until("hq shows a new certificate", time.Minute, func() bool { return w.shows(t, "hq", common) != shared })
		w.Until("all copies are equal", time.Minute, w.Equal)
		if !has("plzen", common) || w.shows(t, "plzen", common) == w.shows(t, "hq", common) {
			t.Error("plzen is to show a certificate for the common name, and not the new one")
		}
		w.Office("plzen").Stop()
		w.Office("plzen").Start()
		w.Until("plzen serves again", time.Minute, func() bool { return w.submits("plzen", "hq", testPassword) == "" })
		if !has("plzen", common) {
			t.Error("plzen has none after a restart")
		}
	})
}

func parsed(t *testing.T, der string) *x509.Certificate {
	t.Helper()
	c, err := x509.ParseCertificate([]byte(der))
	if err != nil {
		t.Fatal(err)
	}
	return c
}
