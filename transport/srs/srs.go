// Package srs implements the Sender Rewriting Scheme. Forwarded mail gets a sender address in the
// company's domain, because SPF allows only a domain's own hosts to send under its name. The
// address encodes the original sender, so any node with the company's secret can route a bounce
// back without keeping state:
//
//	SRS0=hash=day=example.net=joe@company.com
//
// The hash prevents others from relaying to arbitrary addresses through the mesh.
package srs

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base32"
	"strings"
	"time"

	"posthouse/mesh"
)

const (
	prefix = "SRS0="
	// hashLen characters hold 30 bits. Each guess costs an attacker a RCPT command, which smtpd limits.
	hashLen = 6
	// Lifetime is how long an address accepts bounces. Mail servers retry for 5 days, and some for longer.
	Lifetime = 21 * 24 * time.Hour

	digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567"
	// days is the period of the two-digit timestamp, which is far longer than Lifetime.
	days = 32 * 32
)

// Forward returns the rewritten sender address in domain. It returns "", the null sender, if the result would be
// invalid. That mostly affects newsletters, whose sender addresses encode the recipient.
func Forward(secret []byte, now time.Time, sender mesh.Address, domain string) string {
	day := int(now.Unix()/86400) % days
	stamp := string([]byte{digits[day/32], digits[day%32]})
	rest := stamp + "=" + sender.Domain + "=" + sender.Local
	a, err := mesh.ParseAddress(prefix + hash(secret, rest) + "=" + rest + "@" + domain)
	if err != nil { // too long, or with a quoted local part
		return ""
	}
	return a.String()
}

// Is reports whether an address has the form that Forward returns.
func Is(a mesh.Address) bool {
	return len(a.Local) > len(prefix) && strings.EqualFold(a.Local[:len(prefix)], prefix)
}

// Reverse returns the original sender, or false if the address was not made with this secret or has expired.
func Reverse(secret []byte, now time.Time, a mesh.Address) (mesh.Address, bool) {
	if !Is(a) {
		return mesh.Address{}, false
	}
	sum, rest, _ := strings.Cut(a.Local[len(prefix):], "=")
	if !hmac.Equal([]byte(strings.ToUpper(sum)), []byte(hash(secret, rest))) {
		return mesh.Address{}, false
	}
	stamp, address, _ := strings.Cut(rest, "=") // the hash proves that Forward produced this
	domain, local, ok := strings.Cut(address, "=")
	if !ok || len(stamp) != 2 {
		return mesh.Address{}, false
	}
	stamp = strings.ToUpper(stamp)
	day := strings.IndexByte(digits, stamp[0])*32 + strings.IndexByte(digits, stamp[1])
	// Another node's clock may be a day ahead.
	if age := (int(now.Unix()/86400)%days - day + 1 + days) % days; age > int(Lifetime.Hours()/24)+1 {
		return mesh.Address{}, false
	}
	sender, err := mesh.ParseAddress(local + "@" + domain)
	return sender, err == nil
}

// hash ignores case, because some mail systems change it.
func hash(secret []byte, s string) string {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte(strings.ToLower(s)))
	return base32.StdEncoding.EncodeToString(h.Sum(nil))[:hashLen]
}
