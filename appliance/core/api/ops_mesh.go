package api

import "posthouse/appliance/core/apitypes"

var (
	// ChangeNode changes the settings of an office, or makes it the replacement for a revoked
	// office. Omitted fields keep their values.
	ChangeNode = newOp[apitypes.NodeChange, None]("mesh/node", companyAdmin, partlyDestructive)
	// DrainNode puts an office in maintenance, so that it can be switched off, and returns its
	// progress in handing its work over to other offices. The request is the office name. Use
	// MaintenanceStatus to follow the progress.
	DrainNode = newOp[string, apitypes.Maintenance]("mesh/drain", companyAdmin, disruptive)
	// ResumeNode ends an office's maintenance, even if the office is off. The request is the office name.
	ResumeNode = newOp[string, apitypes.Maintenance]("mesh/resume", companyAdmin, harmless)
	// MaintenanceStatus reports whether an office is in maintenance and is safe to switch off. The
	// request is the office name.
	MaintenanceStatus = newOp[string, apitypes.Maintenance]("mesh/maintenance", companyAdmin, readOnly)
	// OfficeHandover reports the work, such as queued mail, that must be finished before an office in
	// maintenance can be switched off. The request is that office's name. The response covers only
	// the work at the responding office. Internal: used between offices.
	OfficeHandover = newOp[string, apitypes.OfficeHandover]("mesh/maintenance/here", companyAdmin, readOnly)
	// OfficesBehind names the offices that have not applied the latest change within a few seconds. Call it after
	// withdrawing someone's access, which still works at those offices.
	OfficesBehind = newRead[[]string]("mesh/behind", domainAdmin|officeAdmin|auditor)
	// RemoveNode permanently decommissions an office that hosts no mailboxes, after the office has
	// handed over its remaining data. The request is the office name.
	RemoveNode = newOp[string, None]("mesh/leave", companyAdmin, destructive)
	// RemoveNodeWithoutBackups is like RemoveNode, but gives up the backups and restore points that the office
	// stores, instead of copying them to other offices. The request is the office name.
	RemoveNodeWithoutBackups = newOp[string, None]("mesh/leave/without-backups", companyAdmin, destructive)
	// RevokeNode revokes an office's key, which excludes the office from the mesh immediately. The
	// request is the office name.
	RevokeNode = newOp[string, None]("mesh/revoke", companyAdmin, destructive)
	// TheftReport reports which data and secrets would be exposed if an office's machine were
	// stolen, and which recovery steps remain. The request is the office name.
	TheftReport = newOp[string, apitypes.TheftReport]("mesh/theft", companyAdmin, readOnly)
	// ReportStolen revokes the access of an office whose machine was stolen and starts the recovery
	// steps that can be automated. The request is the office name.
	ReportStolen = newOp[string, apitypes.TheftReport]("mesh/stolen", companyAdmin, destructive)
	// ChooseTwin chooses one of two machines that run as the same office, and returns when that machine has joined with
	// a new key. The other one is locked out and keeps its mail for Recover. Repeat the request if it is interrupted.
	ChooseTwin = newOp[apitypes.TwinChoice, apitypes.ChosenTwin]("mesh/choose", companyAdmin, destructive)
	// DeclineTwin gives up the mail on the machine that ChooseTwin has locked out. The request is the office name.
	DeclineTwin = newOp[string, None]("mesh/decline-twin", companyAdmin, destructive)
	// TransferMaster transfers the master role to another office that is eligible for it. The
	// request is the name of that office.
	TransferMaster = newOp[string, None]("mesh/transfer", companyAdmin, harmless)
	// Promote manually makes this office the master. Use it when the majority of voting offices is
	// permanently lost. If the request does not confirm the promotion, Promote only reports what may
	// be lost.
	Promote = newOp[apitypes.PromoteRequest, apitypes.PromoteResult]("mesh/promote", companyAdmin, destructive)
	// Follow makes this office accept a manually promoted branch-only office as its master. A
	// branch-only office is normally not allowed to become the master. The request is the name of the
	// promoted office.
	Follow = newOp[string, None]("mesh/follow", companyAdmin, harmless)
	// DiscardedChanges lists the configuration changes, such as added users, that were lost in a
	// manual promotion to master. They had been saved, but the promoted office had not received them.
	DiscardedChanges = newRead[[]apitypes.DiscardedChange]("mesh/forked", companyAdmin)
	// DismissDiscardedChanges clears the list of configuration changes that were lost in a manual
	// promotion. Call it after reviewing the list.
	DismissDiscardedChanges = newOp[None, None]("mesh/forked", companyAdmin, destructive)
	// BranchReports lists, at a master candidate, the branch-only offices whose changes a manual promotion has discarded
	// or may have discarded.
	BranchReports = newRead[[]apitypes.BranchReport]("mesh/branch-reports", companyAdmin)
	// KeepUsers creates the new users in a branch-only office's report again, with their mail. The request is the office's name.
	KeepUsers = newOp[string, None]("mesh/keep-users", companyAdmin, disruptive)
)
