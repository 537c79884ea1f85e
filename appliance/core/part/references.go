package part

import (
	"context"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// References describes a feature's references: stored settings that point at users or addresses,
// such as forwarding rules and shares. Package users/references uses it to list those settings and
// to keep them current. Every function may be nil.
type References struct {
	// Kinds lists the kinds of references that the feature reports.
	Kinds []apitypes.ReferenceKind
	// InCompany returns all of the feature's references in the replicated company configuration.
	// The result is cached until the configuration changes.
	InCompany func() []Reference
	// InMailbox returns the feature's references in the mailbox of holder, a user hosted at this
	// office. The result is cached until the mailbox's stored records, the holder, the target of
	// one of its references, or the company's domains or offices change.
	InMailbox func(holder *domain.User) ([]Reference, error)
	// SearchMailbox returns the references in holder's mailbox that are too expensive for InMailbox to
	// find, such as meetings. It is called only for the user whose references were requested, or for
	// all users before a domain name is removed.
	SearchMailbox func(holder *domain.User) ([]Reference, error)
	// Remove deletes a reference that InCompany, InMailbox or SearchMailbox has just returned with
	// CanRemove set. For a reference in a mailbox, Remove is called at the office that hosts the
	// mailbox.
	Remove func(ctx context.Context, r Reference) error
	// Transfer changes the reference r so that it points at a different user (to). r must have
	// CanTransfer set. For a reference in a mailbox, Transfer is called at the office that hosts the
	// mailbox.
	Transfer func(ctx context.Context, r Reference, to *domain.User) error

	// Addresses lists the email addresses in the feature's data for a mailbox hosted at this office. It
	// covers those that are stored as text and that Rewrite can change. Duplicates and external
	// addresses are allowed. The feature must also call references.Tracker.Note whenever it stores an
	// address.
	Addresses func(mesh.MailboxID) ([]string, error)
	// Rewrite replaces addresses in a mailbox hosted at this office. It must be idempotent, because
	// it is repeated after a crash.
	Rewrite func(context.Context, mesh.MailboxID, AddressChanges) error
}

// Reference is a stored setting that points at a user or address, such as a forwarding rule. The
// feature that reports it sets Kind, ID, HolderID, either TargetID or Target, and any details that only
// the feature knows. Package users/references fills in the addresses, the names, Office, Disabled and
// External.
type Reference struct {
	apitypes.Reference
	// HolderID is the user, group or alias whose data contains the reference, or zero for a
	// company-wide setting.
	HolderID mesh.ID
	// TargetID is the user or group that the reference points to. It is zero if the feature stores the
	// target as an address (Target) instead.
	TargetID mesh.ID
	// Order is the signed order to transfer a meeting. It is set only for References.Transfer.
	Order string
}

// AddressChanges maps stored addresses, in lower case, to their replacements.
type AddressChanges struct {
	// Renamed maps each old address to its replacement, for owners who have a new primary address. The
	// old addresses still receive mail.
	Renamed map[string]string
	// Removed maps each old address to its replacement, for addresses that no longer reach their owner.
	// If the owner was deleted, the replacement is a placeholder that receives no mail; see
	// binding.IsPlaceholder.
	Removed map[string]string
}
