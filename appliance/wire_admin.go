package appliance

import (
	"context"
	"net"

	"posthouse/appliance/admin/checklist"
	"posthouse/appliance/admin/confirm"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

func newConfirmations(n *Node) *confirm.Builder {
	return confirm.New(confirm.Deps{State: n.state, NodeName: n.cfg.Name, NodeByName: n.company().NodeByName, IsOnline: n.peers.IsOnline,
		CheckCanAdminister: n.mayAdminister, ListReferences: n.listReferences,
		MailboxSizes:   func(ctx context.Context) map[string]int64 { return n.mailboxes.Sizes(ctx) },
		Administrators: n.accounts.Administrators,
		LookupMX:       func(ctx context.Context, name string) ([]*net.MX, error) { return n.env.Resolver.LookupMX(ctx, name) },
		ArchiveStatus:  func(ctx context.Context) (apitypes.Archive, error) { return api.Archive.Call(ctx, n.API()) },
		BackupStatus:   func(ctx context.Context) (apitypes.Backup, error) { return api.Backup.Call(ctx, n.API()) },
		FindQueued:     n.queueAdmin.Find, ListQuarantined: n.queueAdmin.ListQuarantined,
		Outbound:            func(id mesh.NodeID) mesh.Outbound { return n.sending.Outbound(id) },
		Replicas:            replicaChecks{n},
		DescribeAccessRules: n.security.rules.DescribeOfficeRemoval,
		PromoteToMaster:     n.elections.Promote, UnreachableVoters: n.elections.UnreachableVoters, Now: n.company().Now,
	})
}

func checklistPart(n *Node) Part {
	return checklist.New(checklist.Deps{Company: n.company(), HasFilter: n.filter.IsEnabled, BackupKey: n.backups.PublicKey,
		PendingInvitations: n.accounts.InvitedCount, HasTrustedCertificate: settings{n}.trusted, Now: n.now, Log: n.logger("firststeps"),
		CachedDNS: n.sending.CachedDNS, CheckDNS: func(ctx context.Context) error {
			_, err := n.sending.DNS(ctx, apitypes.DNSRequest{Check: true})
			return err
		}}).Part()
}

func settingsPart(n *Node) Part {
	return settings{n}.part()
}
