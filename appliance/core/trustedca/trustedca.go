// Package trustedca checks the dates of the CA certificates that an administrator has stored for another server.
package trustedca

import (
	"crypto/x509"
	"encoding/pem"
	"time"
)

const warningPeriod = 30 * 24 * time.Hour

// Expiry returns the date on which the last certificate of a PEM text expires, and whether that is near or past.
func Expiry(text string, now time.Time) (date string, isDue bool) {
	var last time.Time
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err == nil && cert.NotAfter.After(last) {
			last = cert.NotAfter
		}
	}

	if last.IsZero() {
		return "", false
	}
	return last.In(now.Location()).Format("2 January 2006"), last.Sub(now) <= warningPeriod
}
