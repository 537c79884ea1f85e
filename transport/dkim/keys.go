package dkim

import (
	"crypto"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
)

// Keys is a pair of private keys that both sign each message: RSA-2048, which every verifier supports, and Ed25519 (RFC
// 8463).
type Keys struct {
	Name    string // prefix of the selectors, such as "ph1"
	rsa     *rsa.PrivateKey
	ed25519 ed25519.PrivateKey
}

// rsaBits is a size that every verifier accepts (RFC 8301 section 3.2). The record of a longer key may not fit in a UDP
// response.
const rsaBits = 2048

// NewKeys generates keys. name must be a DNS label that is unique among the company's keys.
func NewKeys(random io.Reader, name string) (*Keys, error) {
	r, err := rsa.GenerateKey(random, rsaBits)
	if err != nil {
		return nil, fmt.Errorf("make rsa key: %w", err)
	}
	_, e, err := ed25519.GenerateKey(random)
	if err != nil {
		return nil, fmt.Errorf("make ed25519 key: %w", err)
	}
	return &Keys{Name: name, rsa: r, ed25519: e}, nil
}

const pemType = "PRIVATE KEY" // PKCS #8

// Text returns the private keys as PEM, for ParseKeys.
func (k *Keys) Text() (string, error) {
	var out []byte
	for _, key := range k.signers() {
		b, err := x509.MarshalPKCS8PrivateKey(key)
		if err != nil {
			return "", fmt.Errorf("write signing key: %w", err)
		}
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: pemType, Bytes: b})...)
	}
	return string(out), nil
}

// ParseKeys parses the result of Keys.Text.
func ParseKeys(name, text string) (*Keys, error) {
	k := &Keys{Name: name}
	for rest := []byte(text); ; {
		var b *pem.Block
		if b, rest = pem.Decode(rest); b == nil {
			break
		}
		key, err := x509.ParsePKCS8PrivateKey(b.Bytes)
		if err != nil {
			return nil, fmt.Errorf("read signing key %s: %w", name, err)
		}
		switch key := key.(type) {
		case *rsa.PrivateKey:
			k.rsa = key
		case ed25519.PrivateKey:
			k.ed25519 = key
		}
	}
	if k.rsa == nil || k.ed25519 == nil {
		return nil, errors.New("read signing keys " + name + ": one is missing")
	}
	return k, nil
}

func (k *Keys) signers() []crypto.Signer { return []crypto.Signer{k.rsa, k.ed25519} }

// selector returns the DKIM selector of one of the two keys.
func (k *Keys) selector(s crypto.Signer) string {
	if s == crypto.Signer(k.rsa) {
		return k.Name + "-rsa"
	}
	return k.Name + "-ed25519"
}

// Record is the DNS record of a public key: a TXT record with Text at Selector._domainkey.DOMAIN.
type Record struct {
	Selector string `json:"selector"`
	Text     string `json:"text"`
}

// Records returns the DNS records of both keys (RFC 6376 section 3.6.1, RFC 8463 section 4).
func (k *Keys) Records() ([]Record, error) {
	public, err := x509.MarshalPKIXPublicKey(&k.rsa.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("write public key: %w", err)
	}
	b64 := base64.StdEncoding.EncodeToString
	return []Record{
		{k.selector(k.rsa), "v=DKIM1; k=rsa; p=" + b64(public)},
		{k.selector(k.ed25519), "v=DKIM1; k=ed25519; p=" + b64(k.ed25519.Public().(ed25519.PublicKey))},
	}, nil
}
