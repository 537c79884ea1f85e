// Package renewal decides when a client-facing certificate is renewed, when a failed attempt is
// retried, and when administrators are warned that a certificate is about to expire.
//
// It does no I/O and reads no clock. Its callers carry out the decisions:
//
//   - package manager renews an office's own certificate from the mesh's CA;
//   - package sharedcert renews the certificates for the shared host name;
//   - package acme renews an office's public certificates through certmagic, which is configured
//     with PublicRemainingFraction but has its own retry schedule;
//   - package uploaded cannot renew a certificate, so it only warns and falls back.
package renewal

import (
	"crypto/x509"
	"time"
)

const day = 24 * time.Hour

const (
	// privateMargin is how long before its expiration a certificate from the mesh's CA is renewed.
	privateMargin = 60 * day
	// publicDivisor divides the lifetime of a public certificate; it is renewed in the last part.
	// Let's Encrypt recommends the last third.
	publicDivisor = 3
	// PublicRemainingFraction sets the default renewal time of a certificate from a public CA: it is
	// renewed when this fraction of its lifetime remains (see PublicTime).
	PublicRemainingFraction = 1.0 / publicDivisor
	// UploadedMargin is how long before an uploaded certificate expires the office starts to obtain
	// automatic certificates for the same names, as a fallback.
	UploadedMargin = 7 * day
)

const (
	// OfficeCheckInterval is how often an office checks whether its own certificate is due for renewal.
	OfficeCheckInterval = time.Hour
	// MaxWait is the longest wait between two checks of whether a certificate is due for renewal.
	// The limit is needed because timers stop while a machine sleeps.
	MaxWait = day
)

// PrivateTime returns when a certificate from the mesh's CA is due for renewal.
func PrivateTime(cert *x509.Certificate) time.Time { return cert.NotAfter.Add(-privateMargin) }

// PublicTime returns when a certificate from a public CA is due for renewal if the CA suggests no
// time (see PublicSchedule): after two thirds of its lifetime.
func PublicTime(cert *x509.Certificate) time.Time {
	return cert.NotAfter.Add(-cert.NotAfter.Sub(cert.NotBefore) / publicDivisor)
}

// Wait returns how long to wait, at most MaxWait, before checking cert again, or 0 if it must be
// renewed now. due is the certificate's renewal time. If cert's validity starts in the future, a
// clock was wrong when it was issued, so Wait returns 0.
func Wait(cert *x509.Certificate, due, now time.Time) time.Duration {
	if now.Before(cert.NotBefore) {
		return 0
	}
	return max(0, min(MaxWait, due.Sub(now)))
}

// IsOfficeDue reports whether an office's own certificate must be replaced with a new one from the
// mesh's CA. That is the case if cert is self-signed, is not valid yet, is past its renewal time
// (PrivateTime), or does not cover all of hosts.
func IsOfficeDue(cert *x509.Certificate, hosts []string, now time.Time) bool {
	if cert.Issuer.String() == cert.Subject.String() || now.Before(cert.NotBefore) || now.After(PrivateTime(cert)) {
		return true
	}
	for _, host := range hosts {
		if cert.VerifyHostname(host) != nil {
			return true
		}
	}
	return false
}
