package identity

import (
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"

	"posthouse/mesh"
)

// errPeer rejects a malformed certificate chain before its key is checked.
var errPeer = errors.New("a node must present exactly one certificate with an Ed25519 key")

// Peer returns the hash of the peer's key. The handshake must be complete, or be in its VerifyConnection callback.
func (*Key) Peer(cs tls.ConnectionState) (mesh.KeyHash, error) {
	if len(cs.PeerCertificates) != 1 {
		return mesh.KeyHash{}, errPeer
	}
	cert := cs.PeerCertificates[0]
	if _, ok := cert.PublicKey.(ed25519.PublicKey); !ok {
		return mesh.KeyHash{}, errPeer
	}
	return sha256.Sum256(cert.RawSubjectPublicKeyInfo), nil
}

// ServerTLS returns the configuration for accepting nodes. It requires TLS 1.3, a client certificate and one of alpns
// (at least one, in order of preference). Resumption is disabled because a ticket would outlive a revocation. check is
// called during the handshake, from any goroutine, with the negotiated ALPN and the peer's key hash; an error rejects
// the peer. It is the only check: certificate dates and names are ignored.
func (k *Key) ServerTLS(check func(alpn string, peer mesh.KeyHash) error, alpns ...string) *tls.Config {
	c := k.baseTLS(check, alpns)
	c.ClientAuth = tls.RequireAnyClientCert
	return c
}

// ClientTLS is like ServerTLS but for dialing a node.
func (k *Key) ClientTLS(check func(peer mesh.KeyHash) error, alpns ...string) *tls.Config {
	c := k.baseTLS(func(_ string, peer mesh.KeyHash) error { return check(peer) }, alpns)
	// The chain and the name are ignored. VerifyConnection checks the key, and TLS proves possession of it (RFC 8446
	// section 4.4.3).
	c.InsecureSkipVerify = true
	c.ServerName = "node.posthouse.invalid" // RFC 6761; reveals no real host name to eavesdroppers
	return c
}

func (k *Key) baseTLS(check func(string, mesh.KeyHash) error, alpns []string) *tls.Config {
	return &tls.Config{
		Certificates:           []tls.Certificate{k.cert},
		MinVersion:             tls.VersionTLS13,
		NextProtos:             alpns,
		SessionTicketsDisabled: true,
		// VerifyConnection runs in every handshake, unlike VerifyPeerCertificate.
		VerifyConnection: func(cs tls.ConnectionState) error {
			// RFC 7301 lets a client offer no ALPN at all, and crypto/tls allows that outside QUIC.
			if !known(alpns, cs.NegotiatedProtocol) {
				return fmt.Errorf("peer speaks %.40q, want one of %q", cs.NegotiatedProtocol, alpns)
			}
			peer, err := k.Peer(cs)
			if err != nil {
				return err
			}
			return check(cs.NegotiatedProtocol, peer)
		},
	}
}

func known(alpns []string, alpn string) bool {
	for _, a := range alpns {
		if a == alpn {
			return true
		}
	}
	return false
}
