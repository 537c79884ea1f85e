package appliance

import (
	"context"
	"net"
	"net/http"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/imapimport"
	"posthouse/appliance/webapp/portal"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// oldServerPart migrates users' mail, calendars and contacts from the company's previous server.
func oldServerPart(n *Node) (Part, error) {
	importer, err := imapimport.New(imapimport.Deps{
		Company: n.company(), Offices: offices{n}, Store: store{n},
		Checks: imapimport.Checks{Users: n.accounts.Users, Domains: n.domains.List, HasTrustedCertificate: settings{n}.trusted,
			DNS: func(ctx context.Context) ([]apitypes.DNSRecord, error) {
				return n.sending.DNS(ctx, apitypes.DNSRequest{Check: true})
			}},
		Dial: n.env.DialSearch, LookupSRV: n.env.Resolver.LookupSRV, Roots: n.env.OldServerRoots, ConserveMemory: n.env.ConserveMemory,
		DialOffice: func(ctx context.Context, office mesh.NodeID, service string) (net.Conn, error) {
			// An import may stop reading for a long time, like a mail client, and must not hold up deliveries then.
			return n.link.Dial(ctx, office, service, link.Client)
		},
		FreeBytes: func() (int64, error) { return n.journal.View().Free() },
		Now:       n.now, Log: n.logger("oldserver"),
	})
	if err != nil {
		return Part{}, err
	}
	return importer.Part(func(pages map[string]portal.Page) map[string]http.Handler { return behind(n.userData.Portal(), pages) }), nil
}
