package api

import "posthouse/appliance/core/apitypes"

var (
	// Filter returns the mail filter settings and the filter status at this office.
	Filter = newRead[apitypes.Filter]("filter", domainAdmin)
	// ChangeFilter changes the mail filter settings.
	ChangeFilter = newOp[apitypes.FilterChange, apitypes.Filter]("filter", domainAdmin, harmless)
	// CompanyFilter returns the mail filter settings and the filter status at all offices.
	CompanyFilter = newRead[apitypes.CompanyFilter]("filter/company", domainAdmin)
	// TestFilter returns the filter's verdict on a message as if it had just arrived from the
	// Internet. The message is not delivered.
	TestFilter = newOp[apitypes.FilterTest, apitypes.FilterVerdict]("filter/test", domainAdmin, readOnly)
	// Senders returns the company's allowed and blocked senders.
	Senders = newRead[apitypes.SenderLists]("filter/senders", domainAdmin)
	// ChangeSenders adds and removes allowed and blocked senders. Concurrent changes do not overwrite each other.
	ChangeSenders = newOp[apitypes.SenderChange, apitypes.SenderChangeResult]("filter/senders", domainAdmin, harmless)
	// MailSources lists the sources of external mail that uses a company address without proof.
	MailSources = newRead[apitypes.MailSources]("filter/sources", domainAdmin)
	// ChangeMailSources decides on sources, or starts or ends the learning period. Only ending it needs confirmation.
	ChangeMailSources = newOp[apitypes.MailSourceChange, None]("filter/sources", domainAdmin, disruptive)
	// OfficeSenders lists the additional senders that branch-only offices may use.
	OfficeSenders = newRead[[]apitypes.OfficeSender]("quarantine/senders", domainAdmin|officeAdmin)
	// ChangeOfficeSender allows a sender for an office, which releases its held mail within seconds, or removes it.
	ChangeOfficeSender = newOp[apitypes.OfficeSender, None]("quarantine/senders", companyAdmin, destructive)
	// Quarantine lists the messages quarantined at this office. Internal: used between offices.
	Quarantine = newRead[[]apitypes.QuarantinedMessage]("quarantine", companyAdmin)
	// CompanyQuarantine lists the messages quarantined at all offices.
	CompanyQuarantine = newRead[apitypes.CompanyQuarantine]("quarantine/company", domainAdmin|officeAdmin)
	// ShowQuarantined returns up to the first 256 KiB of a quarantined message's source, as a
	// base64 string.
	ShowQuarantined = newOp[apitypes.QueueSelector, []byte]("quarantine/show", domainAdmin|officeAdmin, readOnly)
	// ReleaseQuarantined releases a quarantined message for delivery and returns the number
	// released.
	ReleaseQuarantined = newOp[apitypes.QueueSelector, int]("quarantine/release", domainAdmin|officeAdmin, harmless)
	// DeleteQuarantined permanently deletes a quarantined message and returns the number deleted.
	// The sender and recipients are not notified.
	DeleteQuarantined = newOp[apitypes.QueueSelector, int]("quarantine/delete", domainAdmin|officeAdmin, destructive)
	// SearchQuarantine lists the matching messages quarantined at all offices, oldest first.
	SearchQuarantine = newOp[apitypes.QuarantineSearch, apitypes.CompanyQuarantine]("quarantine/search", domainAdmin|officeAdmin, readOnly)
	// ReleaseSelection releases the selected quarantined messages, which may be at different
	// offices, and reports the outcome for each.
	ReleaseSelection = newOp[apitypes.QuarantineSelection, apitypes.QuarantineResult](
		"quarantine/selection/release", domainAdmin|officeAdmin, destructive)
	// DeleteSelection permanently deletes the selected quarantined messages, which may be at
	// different offices, and reports the outcome for each.
	DeleteSelection = newOp[apitypes.QuarantineSelection, apitypes.QuarantineResult](
		"quarantine/selection/delete", domainAdmin|officeAdmin, destructive)
)
