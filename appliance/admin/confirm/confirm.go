// Package confirm builds the confirmations shown before destructive operations on offices, domains
// and mail. Each one describes the effect of a request, including how much is affected. The package
// changes nothing. Confirmations for operations on users are in package accounts.
package confirm

import (
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Replicas describes how revoking or removing an office affects mailbox replicas; see failover.Service.
type Replicas interface {
	// DescribeRevocation returns sentences that explain how revoking an office affects mailbox replicas.
	DescribeRevocation(context.Context, *domain.Node) ([]string, error)
	// DescribeReplicaLoss explains the effect of losing an office as a place to store replicas, which
	// happens when it is removed or may no longer become the master. It returns sentences, or nil if
	// the office stores no replicas.
	DescribeReplicaLoss(*domain.Node) []string
	// CheckRehome checks a plan to give the users of a revoked office (old) a new home office (to).
	// It returns an error if a mailbox would start empty although it has a replica elsewhere.
	// Otherwise it returns the number of users who have a replica at the new office.
	CheckRehome(ctx context.Context, users []*domain.User, old *domain.Node, to mesh.NodeID) (replicated int, err error)
}

// Deps holds the dependencies of a Builder.
type Deps struct {
	// CheckNewHost returns the complete form of a host name that an office may take.
	CheckNewHost func(office *domain.Node, host string) (string, error)
	// RecordsForHost returns the DNS records that are new if an office takes a host name.
	RecordsForHost func(ctx context.Context, office *domain.Node, host string) []apitypes.DNSRecord
	// Outbound returns the route for external mail from an office's users: through the master,
	// directly, or none.
	Outbound func(mesh.NodeID) mesh.Outbound
	// Administrators lists the administrator accounts (see api.Administrators).
	Administrators func(context.Context) ([]apitypes.Administrator, error)
	// MailboxSizes returns the size in bytes of each mailbox, by mailbox ID. Mailboxes at
	// unreachable offices are omitted.
	MailboxSizes func(context.Context) map[string]int64
	// ListReferences returns the settings at all offices that point at a user, address or domain.
	ListReferences func(context.Context, apitypes.ReferenceQuery) (apitypes.ReferenceList, error)
	// ArchiveStatus returns the archive settings and the status of every office's archive (see
	// api.Archive).
	ArchiveStatus func(context.Context) (apitypes.Archive, error)
	// BackupStatus returns the backup settings and the backup status of every office (see api.Backup).
	BackupStatus func(context.Context) (apitypes.Backup, error)
	// FindQueued lists the queued messages that match the selector (see api.FindQueued).
	FindQueued func(context.Context, apitypes.QueueSelector) (apitypes.CompanyQueue, error)
	// ListQuarantined lists the messages quarantined at all offices (see api.CompanyQuarantine).
	ListQuarantined func(context.Context) (apitypes.CompanyQuarantine, error)
	// Replicas describes the effect of a change on mailbox replicas.
	Replicas Replicas
	// DescribeAccessRules returns sentences about the client access rules that refer to an office,
	// for the confirmation of the office's removal.
	DescribeAccessRules func(mesh.NodeID) []string
	// PromoteToMaster promotes this office to master or, for an unconfirmed request, only reports what may
	// be lost (see api.Promote).
	PromoteToMaster func(context.Context, apitypes.PromoteRequest) (apitypes.PromoteResult, error)
	// PromotionAdvice returns the sentences that say whether this office's restored backup is the one to promote.
	PromotionAdvice func() []*phrase.Message
	// UnreachableVoters returns the offices that vote in master elections but are currently
	// unreachable.
	UnreachableVoters func() []mesh.Member
}

// Builder builds confirmations, which describe the effect of a destructive request before it is
// performed. Each method handles the operation of the same name in package api and returns the zero
// value if the request needs no confirmation. A Builder is safe for concurrent use.
type Builder struct {
	h part.Host
	d Deps
}

// New returns a Builder that reads the current state of the company.
func New(h part.Host, d Deps) *Builder { return &Builder{h, d} }
