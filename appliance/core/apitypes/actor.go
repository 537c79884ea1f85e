package apitypes

import (
	"context"
	"net/netip"

	"posthouse/mesh"
)

// Role determines what an administrator may do: "mesh" (company administrator), "domain" (domain
// administrator), "office" (office administrator) or "auditor". Package api defines the operations
// that each role allows.
type Role string

// The administrator roles. Ordinary users have no role.
const (
	CompanyAdmin Role = "mesh"    // may do everything
	DomainAdmin  Role = "domain"  // manages users and mail at all offices
	OfficeAdmin  Role = "office"  // manages users and mail at one office
	Auditor      Role = "auditor" // may only read the archive, the audit log and the sign-in history
)

// The reasons why an administrator must change their password. See Actor.PasswordChangeReason.
const (
	PasswordAssigned = "given" // another administrator chose the password
	// PasswordReused means that the administrator password is the same as the mailbox password. That is
	// unsafe because mail clients store the mailbox password and every office sees it.
	PasswordReused = "same"
)

// DisplayName returns the name of the role for use in a sentence.
func (r Role) DisplayName() string {
	switch r {
	case CompanyAdmin:
		return "company administrator"
	case DomainAdmin:
		return "domain administrator"
	case OfficeAdmin:
		return "office administrator"
	case Auditor:
		return "auditor"
	}
	return "user without a role"
}

// Actor is the caller of an operation.
type Actor struct {
	Name string // name or address of the caller, or LocalActor; see also WithToken
	// Role is the caller's administrator role. It is empty if the caller is not an administrator.
	Role   Role
	Office mesh.NodeID // office whose users an OfficeAdmin manages
	// Account identifies the administrator's account as "ID/VERSION", where VERSION changes whenever the
	// password does. It is empty for other callers.
	Account string
	// PasswordChangeReason says why the administrator must change their password before doing anything
	// else. It is PasswordAssigned (chosen by another administrator), PasswordReused (same as the mailbox
	// password), or empty if no change is required.
	PasswordChangeReason string
	// From is the client's IP address if the request came to the HTTPS port, and the zero Addr
	// otherwise.
	From netip.Addr
	// HasSecondFactor reports whether the administrator used a second factor to sign in to this session.
	HasSecondFactor bool
	// Valid reports whether the actor's sign-in is still valid. Long-running requests, such as the
	// status stream, call this function. If Valid is nil, the sign-in is always considered valid.
	Valid func() bool
}

// CanManageOffice reports whether the actor may manage the users of the office home. Only an
// OfficeAdmin is restricted to one office. It does not check whether the actor's role allows a
// particular operation.
func (a Actor) CanManageOffice(home mesh.NodeID) bool {
	return a.Role != OfficeAdmin || a.Office == home
}

// LocalActor is the Actor.Name of a caller that uses this machine's control socket.
const LocalActor = "local"

type actorKey struct{}

// WithActor returns a copy of ctx in which the caller is set to actor.
func WithActor(ctx context.Context, actor Actor) context.Context {
	return context.WithValue(WithClient(ctx, actor.From), actorKey{}, actor)
}

// ActorFromContext returns the caller stored in ctx. If there is none, it returns the zero Actor,
// which has no permissions.
func ActorFromContext(ctx context.Context) Actor {
	a, _ := ctx.Value(actorKey{}).(Actor)
	return a
}
