package ldapdir

import (
	"bufio"
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"testing"
	"time"
)

// issued is a certificate with its private key.
type issued struct {
	template *x509.Certificate
	der      []byte
	key      ed25519.PrivateKey
}

func (c *issued) pem() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.der})
}

// issue creates a certificate that names its subject only in the common name, as Samba does. Without a parent it is a CA.
// x509.CreateCertificate refuses negative serial numbers, so the sign bit is set afterward and the certificate is signed again.
func issue(t *testing.T, name string, parent *issued, negativeSerial bool) *issued {
	t.Helper()
	public, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &issued{key: key, template: &x509.Certificate{SerialNumber: big.NewInt(0x12345678), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: parent == nil, BasicConstraintsValid: true}}
	if parent == nil {
		parent = c
	}
	if c.der, err = x509.CreateCertificate(rand.Reader, c.template, parent.template, public, parent.key); err != nil {
		t.Fatal(err)
	}
	if negativeSerial {
		parsed, err := x509.ParseCertificate(c.der)
		if err != nil {
			t.Fatal(err)
		}
		signed := bytes.Replace(parsed.RawTBSCertificate, []byte("\x02\x04\x12\x34\x56\x78"), []byte("\x02\x04\x92\x34\x56\x78"), 1)
		if bytes.Equal(signed, parsed.RawTBSCertificate) {
			t.Fatal("serial number not found")
		}
		c.der = bytes.Replace(c.der, parsed.RawTBSCertificate, signed, 1)
		c.der = bytes.Replace(c.der, parsed.Signature, ed25519.Sign(parent.key, signed), 1)
	}
	return c
}

// serveLDAPS accepts one connection on loopback and answers every bind with success. It returns the server's URL.
func serveLDAPS(t *testing.T, c *issued) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		raw, err := l.Accept()
		if err != nil {
			return
		}
		conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{c.der}, PrivateKey: c.key}}})
		defer conn.Close()
		for r := bufio.NewReader(conn); ; {
			id, _, err := request(r)
			if err != nil {
				return
			}
			io.WriteString(conn, message(id, result(0x61, 0, "")))
		}
	}()
	return "ldaps://" + l.Addr().String()
}

// Half of the certificates that Samba generates have a negative serial number. The godebug line in go.mod accepts them.
func TestNegativeSerialNumbersAreAccepted(t *testing.T) {
	for _, c := range []struct {
		name                       string
		negativeCA, negativeServer bool
	}{{"neither", false, false}, {"server", false, true}, {"CA", true, false}, {"both", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			ca := issue(t, "Samba CA", nil, c.negativeCA)
			leaf := issue(t, "127.0.0.1", ca, c.negativeServer)
			if err := CheckAuthority(ca.pem()); err != nil {
				t.Errorf("the CA file is refused: %v", err)
			}
			bind := func(trusted *issued) (Answer, error) {
				return client.CheckPassword(t.Context(), Server{serveLDAPS(t, leaf), trusted.pem()}, Account{DN: "cn=anna"}, "secret")
			}
			for name, trusted := range map[string]*issued{"its CA": ca, "the server certificate": leaf} {
				if got, err := bind(trusted); got != Right || err != nil {
					t.Errorf("trusting %s: %v, %v", name, got, err)
				}
			}
			_, err := bind(issue(t, "Samba CA", nil, c.negativeCA))
			if f, ok := errors.AsType[*Fault](err); !ok || f.Code != Certificate {
				t.Errorf("trusting another CA: %v, want a certificate fault", err)
			}
		})
	}
}
