package api

import (
	"slices"

	"posthouse/appliance/core/apitypes"
)

// Operation is any API operation, whether read-only (Read) or with a request body (Op).
type Operation interface {
	// Pattern returns the operation's method and path as an http.ServeMux pattern.
	Pattern() string
}

// Pattern returns the operation's http.ServeMux pattern, which uses the GET method.
func (r Read[R]) Pattern() string { return "GET " + Prefix + string(r) }

// Pattern returns the operation's http.ServeMux pattern, which uses the POST method.
func (o Op[Q, R]) Pattern() string { return "POST " + Prefix + string(o) }

// RoleOperations lists the operations that each role may call. A company administrator may call every
// operation, so that role's list holds only the operations that no other role may call. A test checks
// that every operation is listed.
//
// An office administrator can read and change only the users of their own office and those users'
// mail. The handlers enforce this limit; see accounts.Accounts.CheckOfficeAccess. Neither an office
// nor a domain administrator can act on a higher administrator; see accounts.Accounts.CheckRank.
var RoleOperations = map[apitypes.Role][]Operation{
	apitypes.DomainAdmin: {
		Connections, Disconnect, DiskSpace, Logo, SetLogo, RemoveLogo, ManualPages,
		ChangeOwnPassword, Status, SendTestAlert, Overview, Trace, Settings, ChangeSettings,
		UserDetails, UserSessions, EndSession, SignOutEverywhere, SearchSignIns,
		AppPasswords, CreateAppPassword, RevokeAppPassword,
		TwoFactorStatus, ResetTwoFactor,
		Retention, ChangeRetention, PreviewRetention,
		StartFileImport, UploadFileChunk, FileImportStatus, StopFileImport, StartExport, ReadExport, StopExport,
		Users, DeletedUsers, CreateUser, ChangeUser, DeleteUser, RestoreUser, OffboardUser, UndoOffboarding,
		UserDefaults, ChangeUserDefaults, FindUsers, MailRules, ChangeMailRules, RuleSummary, Import, ImportStatus, MoveMailbox,
		Imports, ChangeOldServer, StartImports, StopImports,
		StartImportDryRun, ImportDryRun, ChangeImportSchedule, RunImportsNow, DecideImportDeletions, ImportReport, CutoverChecklist, StartCutover,
		PreviewUserList, ImportUserList, UserListImports, Invitations, SendInvitations,
		Replicas,
		CancelMove, Moves, References, RemoveReference, TransferReference, HandOver,
		SharedMailboxes, CreateSharedMailbox, ChangeSharedMailbox, SharedFolders, ShareFolder,
		MailingLists, ShowMailingList, CreateMailingList, ChangeMailingList, DeleteMailingList,
		ListMembers, AddListMembers, RemoveListMembers, ResumeListMembers, HeldPosts, ShowHeldPost, ApprovePost, RejectPost,
		Rooms, CreateRoom, ChangeRoom, DeleteRoom, FreeBusy, ShareCalendar,
		Devices, PutDevice, DeleteDevice,
		PreviewFooter, SetFooter, RemoveFooter,
		AccessRules, NamedNetworks, TestAccess,
		Groups, PutGroup, ChangeMembers, DeleteGroup, Aliases, CreateAlias, ChangeAlias, DeleteAlias,
		CompanyQueue, FindQueued, QueueRetry, QueueHold, QueueRelease, QueueDelete,
		CompanyQuarantine, ShowQuarantined, ReleaseQuarantined, DeleteQuarantined, SearchQuarantine, ReleaseSelection, DeleteSelection,
		Senders, ChangeSenders,
		Filter, CompanyFilter, ChangeFilter, TestFilter, Domains, CreateDomain, ChangeDomain, DeleteDomain, CACertificate, DomainDNS, DKIMKeys,
	},
	apitypes.OfficeAdmin: {
		Connections, Disconnect, ManualPages,
		ChangeOwnPassword, Status, Overview, Trace, Settings, Domains, CACertificate,
		UserDetails, UserSessions, EndSession, SignOutEverywhere, SearchSignIns,
		AppPasswords, CreateAppPassword, RevokeAppPassword,
		TwoFactorStatus, ResetTwoFactor,
		Retention, ChangeRetention, PreviewRetention,
		StartFileImport, UploadFileChunk, FileImportStatus, StopFileImport, StartExport, ReadExport, StopExport,
		Users, DeletedUsers, CreateUser, ChangeUser, DeleteUser, RestoreUser, OffboardUser, UndoOffboarding, MailRules, ChangeMailRules,
		RuleSummary, FindUsers, PreviewUserList, ImportUserList, UserListImports, Invitations, SendInvitations,
		References, RemoveReference, TransferReference, HandOver,
		CompanyQueue, FindQueued, QueueRetry, QueueHold, QueueRelease, QueueDelete,
		CompanyQuarantine, ShowQuarantined, ReleaseQuarantined, DeleteQuarantined, SearchQuarantine, ReleaseSelection, DeleteSelection,
	},
	apitypes.Auditor: {ChangeOwnPassword, Archive, SearchArchive, ShowArchived, VerifyArchive},
	apitypes.CompanyAdmin: {
		SearchLog, // the log also names administrators and their sign-ins
		ExternalForwarding,
		Init, Join, ProbeJoinAddress, Tokens, CreateToken, RevokeToken, PendingNodes, ApproveJoin, RejectJoin, ChangeNode, RemoveNode, RevokeNode,
		Merges, PreviewMerge, ApproveMerge, RejectMerge, PreviewMainAddresses, AddMainAddresses,
		BringUsers, CancelBringUsers,
		TransferMaster, DrainNode, ResumeNode, MaintenanceStatus,
		TheftReport, ReportStolen,
		Promote, Follow, DiscardedChanges, DismissDiscardedChanges, Checklist, ChangeChecklistStep,
		Administrators, CreateAdministrator, ChangeAdministrator, DeleteAdministrator,
		Directories, CreateDirectory, ChangeDirectory, SyncDirectory, DeleteDirectory, DirectoryServers, TestDirectory,
		ChangeArchive, RotateDKIMKeys, Backup, ChangeBackup, BackUpNow, PruneBackups, Restore, RestoreStatus,
		RestoreReports, OfficeRestoreReports, AcknowledgeAlerts,
		SingleSignOn, SetSingleSignOn, TestSingleSignOn, TurnOffSingleSignOn, UnlinkSingleSignOn,
		Updates, StartUpdate, CheckForUpdates, ChangeUpdates,
		Certificates, OfficeCertificate, CheckCertificate, SetCertificate, RemoveCertificate,
		ChangeReplicas, PlaceReplicas, ResetReplicas, VerifyReplicas, PlanFailover, FailOver,
		AddAccessRule, ChangeAccessRule, RemoveAccessRule, SetNamedNetwork, RemoveNamedNetwork,
		// Internal operations, which one office calls at another.
		OfficeRetentionRun, OfficeRetentionEstimate,
		SearchOfficeLog, OfficeConnections, DisconnectAtOffice, OfficeDiskSpace,
		OfficeAccessHits, OfficeListCounts,
		AssignOfficeImports, OfficeImportDryRun, OfficeImportSpace, RunOfficeImports, OfficeFinalImports,
		OfficeReplicas, VerifyOfficeReplicas, PrepareOfficeReplicas, DiscardOfficeReplicas,
		OfficeUpdate, OfficeTrace, OfficeBackup, OfficeArchive, SearchOfficeArchive, VerifyOfficeArchive, OfficeMoves, MailboxSizes, Queue,
		Quarantine, OfficeQueue, OfficeSentStatus, SearchOfficeArchivePage, OfficeImports, StartOfficeImports, StopOfficeImports, MailboxUsage,
		OfficeReferences, OfficeHandover, OfficeExternalForwarding,
	},
}

// IsAllowed reports whether a role may call an operation.
func IsAllowed(r apitypes.Role, o Operation) bool {
	return r == apitypes.CompanyAdmin || slices.Contains(RoleOperations[r], o)
}

// mayNot returns the error for an actor who may not call an operation, or nil.
func mayNot(a apitypes.Actor, o Operation) error {
	switch {
	case IsAllowed(a.Role, o):
		return nil
	case a.Role == "":
		return apitypes.Errorf(apitypes.Denied, "denied", "Sign in first.")
	}
	return &apitypes.Error{Kind: apitypes.Denied, Code: "denied", Text: "Your role (" + a.Role.DisplayName() + ") does not allow this action.",
		NextStep: "Contact a company administrator."}
}
