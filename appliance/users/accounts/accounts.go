// Package accounts implements the administrative operations on users, groups, aliases, rooms,
// shared mailboxes, devices and administrators. It reads the replicated company configuration and
// proposes changes to it, but does not decide what users may do with their own accounts. The node
// serves these operations through the API, and packages ldapsync and onboarding use them to set up
// new users.
package accounts

import (
	"context"
	"net/netip"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/scheduler"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/core/task"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(roles, AdministratorAttribute, PushDevices, decisionAttribute, defaultsKey, RSAKeyExchange, GroupScope,
	CatchAll, lastDayAttribute, chosenAttribute, answerAttribute, SetupLinkAttribute, ListAttribute, DeleteDateAttribute, FailoverAttribute,
	SecuredAttribute, releasedKey, publishedDeviceUse,
	deletedOfficesKey, ownedGroupsAttribute, roomType, roomCapacity, roomHorizon, roomGroup, HiddenAttribute, ShowEventTitlesAttribute,
	JobTitleAttribute, PhoneAttribute, MobileAttribute, LocationAttribute, ConvertingAddressKey, StolenPasswordAttribute)

// Deps holds what Accounts needs from other features.
type Deps struct {
	// APIClient returns a client for all of the node's operations.
	APIClient func() *api.Client
	// CheckRehome checks whether the users of a revoked office (old) can be given a new home office
	// (to). It returns how many of them have a mailbox replica at the new office. It fails if a user
	// would get an empty mailbox there although another office has a replica.
	CheckRehome func(ctx context.Context, users []*domain.User, old *domain.Node, to mesh.NodeID) (replicated int, err error)
	// HasReplicas reports whether the company keeps mailbox replicas.
	HasReplicas func(*domain.Machine) bool
	// AwaitRestore records that users of a lost machine are about to get empty mailboxes, so that newer backups lack their mail.
	AwaitRestore func(ctx context.Context, state *domain.Machine, lost mesh.NodeID, propose proposeFunc) error
	// RestoreOf returns when the backup of a lost machine was restored, or that this is still pending. Both results are zero
	// for a machine that needed no restore.
	RestoreOf func(state *domain.Machine, lost mesh.NodeID) (at time.Time, isPending bool)
	// SourceOf returns the LDAP directory, if any, that a user or group comes from.
	SourceOf func(mesh.ID) Source
	// IsOverQuota reports whether a mailbox exceeds its quota.
	IsOverQuota func(home mesh.NodeID, m mesh.MailboxID) bool
	// HasMailbox reports whether a user's home office stores the user's mailbox. It returns an error
	// if that office cannot be asked.
	HasMailbox func(context.Context, *domain.User) (bool, error)
	// MailboxSizes returns the size in bytes of every mailbox in the company, keyed by mailbox ID.
	// Mailboxes whose home office does not respond are omitted.
	MailboxSizes func(context.Context) map[string]int64
	// MailboxUsage returns the size of one user's mailbox, or false if its home office does not
	// respond.
	MailboxUsage func(context.Context, *domain.User) (apitypes.MailboxUsage, bool)
	// MailboxEpoch returns at least the UIDVALIDITY epoch of a user's mailbox. If it is nil, former addresses are not recorded.
	MailboxEpoch func(context.Context, *domain.User) uint32
	// AuthenticateAdmin checks an administrator's password.
	AuthenticateAdmin func(ctx context.Context, name, password string, from netip.Addr) (apitypes.Actor, error)
	// IsMailboxPassword reports whether password is the user's mailbox password.
	IsMailboxPassword func(ctx context.Context, u *domain.User, password string) (bool, error)
	// ListReferences returns the settings at all offices that point at a user, address or domain.
	ListReferences func(context.Context, apitypes.ReferenceQuery) (apitypes.ReferenceList, error)
	// EditCredentials changes an account's app passwords and second factors. The master office
	// applies the change.
	EditCredentials func(context.Context, credentials.Account, credentials.Change) error
	// StillActive, if not nil, returns the forwarding, shares and the like that a new password does not stop.
	StillActive func(context.Context, *domain.User) []apitypes.AccountItem
	// IsForwardingBlocked reports whether the company forbids forwarding to an address.
	IsForwardingBlocked func(address string) bool
	// IsHeld, if not nil, reports whether a mailbox is on legal hold.
	IsHeld func(mesh.MailboxID) bool
	// IsClockDisputed reports whether more offices contradict this office's clock than confirm it.
	IsClockDisputed func(context.Context) bool
}

// Accounts creates, changes and deletes users, groups, aliases, rooms, shared mailboxes, devices
// and administrators. It is safe for concurrent use.
type Accounts struct {
	h       part.Host
	d       Deps
	state   *domain.Machine
	dueWork dueWork
	unread  unreadMailboxes
	details detailsCache
}

// New returns the implementation of the account operations for a node. Its background tasks run
// once Part is registered with the node.
func New(h part.Host, d Deps) *Accounts {
	return &Accounts{h: h, d: d, state: h.Company.State()}
}

// Part returns the operations, health conditions and scheduled tasks to register with the node.
func (acc *Accounts) Part() part.Part {
	return part.Part{Name: "accounts",
		Securing: part.NothingToSecure("LockOut removes the credentials and phone numbers, and only administrators grant the rest"),
		Ops:      acc.ops(), OnChange: acc.onChange, References: acc.references(),
		Calls:      []peer.Endpoint{numbersCall.Handle(acc.h.Offices, acc.storeNumbers)},
		Conditions: acc.alertUnread,
		Tasks:      []task.Task{{Name: "scheduled account changes", Wake: &acc.dueWork.changed, Step: scheduler.Step(acc.h, acc.due)}}}
}

func (acc *Accounts) ops() []api.Route {
	return []api.Route{
		api.Users.Handle(acc.Users), api.DeletedUsers.Handle(acc.DeletedUsers), api.CreateUser.Handle(acc.CreateUser),
		api.ChangeUser.HandleWithConfirmation(acc.changingUser, acc.changeUserAndReview),
		api.DeleteUser.HandleWithConfirmation(acc.deletingUser, api.NoResult(acc.DeleteUser)), api.RestoreUser.Handle(acc.RestoreUser),
		api.OffboardUser.HandleWithConfirmation(acc.confirmOffboarding, acc.OffboardUser), api.UndoOffboarding.Handle(acc.UndoOffboarding),
		api.UserDefaults.Handle(acc.NewUserDefaults), api.ChangeUserDefaults.Handle(acc.ChangeNewUserDefaults),
		api.FindUsers.Handle(acc.FindUsers), api.UserDetails.Handle(acc.UserDetails),
		api.SharedMailboxes.Handle(acc.SharedMailboxes), api.CreateSharedMailbox.HandleWithConfirmation(acc.creatingShared,
			acc.CreateSharedMailbox),
		api.ChangeSharedMailbox.Handle(acc.ChangeSharedMailbox),
		api.Rooms.Handle(acc.Rooms), api.CreateRoom.Handle(acc.CreateRoom), api.ChangeRoom.Handle(acc.ChangeRoom),
		api.DeleteRoom.HandleWithConfirmation(acc.deletingRoom, api.NoResult(acc.DeleteRoom)),
		api.Devices.Handle(acc.Devices), api.PutDevice.Handle(acc.PutDevice), api.DeleteDevice.HandleWithConfirmation(acc.deletingDevice,
			api.NoResult(acc.DeleteDevice)),
		api.Groups.Handle(acc.Groups), api.PutGroup.Handle(acc.PutGroup), api.ChangeMembers.Handle(acc.ChangeMembers),
		api.DeleteGroup.HandleWithConfirmation(acc.deletingGroup, api.NoResult(acc.DeleteGroup)),
		api.Aliases.Handle(acc.Aliases), api.CreateAlias.Handle(acc.CreateAlias), api.ChangeAlias.Handle(acc.ChangeAlias),
		api.DeleteAlias.HandleWithConfirmation(acc.deletingAlias, api.NoResult(acc.DeleteAlias)),
		api.Administrators.Handle(acc.Administrators), api.CreateAdministrator.Handle(api.NoResult(acc.CreateAdministrator)),
		api.ChangeAdministrator.Handle(api.NoResult(acc.ChangeAdministrator)), api.ChangeOwnPassword.Handle(api.NoResult(acc.ChangeOwnPassword)),
		api.DeleteAdministrator.HandleWithConfirmation(acc.deletingAdministrator, api.NoResult(acc.DeleteAdministrator)),
	}
}
