package api

import "posthouse/appliance/core/apitypes"

var (
	// MailboxSizes returns the size in bytes of each mailbox at this office, by mailbox ID.
	// Internal: used between offices.
	MailboxSizes = newRead[map[string]int64]("mailboxes/here", companyAdmin)
	// MailboxUsage returns the size of one mailbox at this office. The request is the user's email
	// address. Internal: used between offices.
	MailboxUsage = newOp[string, apitypes.MailboxUsage]("mailboxes/usage/here", companyAdmin, readOnly)
	// MoveMailbox starts moving a user's mailbox to another office.
	MoveMailbox = newOp[apitypes.MoveRequest, apitypes.Move]("moves/begin", domainAdmin, harmless)
	// CancelMove cancels a mailbox move. The request is the user's email address.
	CancelMove = newOp[string, None]("moves/cancel", domainAdmin, harmless)
	// Moves lists the mailbox moves at all offices and their progress.
	Moves = newRead[[]apitypes.Move]("moves", domainAdmin)
	// OfficeMoves lists the mailbox moves at this office. Internal: used between offices.
	OfficeMoves = newRead[[]apitypes.Move]("moves/here", companyAdmin)
	// MailRules returns a user's mail settings, such as forwarding and the automatic reply. The
	// request is the user's email address.
	MailRules = newOp[string, apitypes.MailRules]("users/rules", domainAdmin|officeAdmin, readOnly)
	// ChangeMailRules changes a user's forwarding, automatic reply or signature. Omitted fields
	// keep their values.
	ChangeMailRules = newOp[apitypes.MailRulesChange, apitypes.MailRules]("users/rules/change", domainAdmin|officeAdmin, harmless)
	// RuleSummary returns the number of mail rules that a user has created, where the rules forward
	// mail, and whether the rules are paused. The request is the user's email address.
	RuleSummary = newOp[string, apitypes.RuleSummary]("users/rules/summary", domainAdmin|officeAdmin, readOnly)
	// Retention lists the rules that delete old messages from Trash and Junk, and the result of
	// each office's last nightly deletion.
	Retention = newRead[apitypes.Retention]("retention", domainAdmin|officeAdmin)
	// ChangeRetention changes how long Trash and Junk are kept for the company, a domain or a user.
	// To remove a rule, set both the Trash and Junk periods to inherit.
	ChangeRetention = newOp[apitypes.RetentionChange, apitypes.RetentionRule]("retention", domainAdmin|officeAdmin, destructive)
	// PreviewRetention reports how much mail a change to a retention rule would delete. If the
	// request sets no periods, it reports how much the current rules will delete. It changes
	// nothing.
	PreviewRetention = newOp[apitypes.RetentionChange, apitypes.RetentionPreview]("retention/preview", domainAdmin|officeAdmin, readOnly)
	// OfficeRetentionRun returns the result of this office's last deletion of old messages from
	// Trash and Junk. Internal: used between offices.
	OfficeRetentionRun = newRead[apitypes.RetentionRun]("retention/here", companyAdmin)
	// OfficeRetentionEstimate reports how much mail a change to a retention rule would delete at
	// this office. Internal: used between offices.
	OfficeRetentionEstimate = newOp[apitypes.RetentionChange, apitypes.RetentionEstimate]("retention/preview/here", companyAdmin, readOnly)
	// ExternalForwarding lists the forwarding settings and mail rules at all offices that send mail
	// outside the company, and reports whether they are blocked.
	ExternalForwarding = newRead[apitypes.ExternalForwarding]("security/forwarding", companyAdmin)
	// OfficeExternalForwarding lists the external forwarding of this office's mailboxes. Internal:
	// used between offices.
	OfficeExternalForwarding = newRead[[]apitypes.ExternalForward]("security/forwarding/here", companyAdmin)
)
