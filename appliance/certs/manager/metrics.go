package manager

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"math"

	"posthouse/appliance/core/metrics"
)

// Metrics returns the earliest expiry of the certificates for this office's host name and the shared one.
func (c *Manager) Metrics() []metrics.Metric {
	if c.h.Lifecycle.CheckReady() != nil {
		return nil
	}
	expiry := math.Inf(1)
	for _, name := range []string{c.h.Config.Host, cmp.Or(c.sharedHost(), c.h.Config.Host)} {
		shown, _ := c.Show(&tls.ClientHelloInfo{ServerName: name})
		if leaf, err := x509.ParseCertificate(shown.Certificate[0]); err == nil {
			expiry = min(expiry, float64(leaf.NotAfter.Unix()))
		}
	}
	return []metrics.Metric{{Name: "certificate_expiry_timestamp_seconds", Help: "When the first certificate for clients expires.",
		IsGauge: true, Value: expiry}}
}
