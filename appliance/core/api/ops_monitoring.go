package api

import "posthouse/appliance/core/apitypes"

var (
	// Status returns the state of this office, a list of the company's offices, and the current
	// alerts and notices.
	Status = newRead[apitypes.Status]("status", domainAdmin|officeAdmin)
	// SendTestAlert sends a test alert to the alert recipients and reports whether it was
	// delivered.
	SendTestAlert = newOp[None, apitypes.TestAlertResult]("alarm/try", domainAdmin, harmless)
	// MeshHealth returns the connections between all offices. It is cached, so it can be polled.
	MeshHealth = newRead[apitypes.MeshHealth]("mesh/health", domainAdmin|officeAdmin)
	// OfficeHealth returns the condition of one office. The request is the office name. It is cached like MeshHealth.
	// A branch-only office knows only its own. An empty name describes this office without contacting the others.
	OfficeHealth = newOp[string, apitypes.OfficeHealth]("mesh/health/office", domainAdmin|officeAdmin, readOnly)
	// Activity returns the last hour of an office's CPU and memory use and, with a peer, of its line to that office.
	Activity = newOp[apitypes.LineRequest, apitypes.Activity]("mesh/activity", domainAdmin|officeAdmin, readOnly)
	// TestLine has an office test another one's UDP port, as "posthouse doctor" does.
	TestLine = newOp[apitypes.LineRequest, apitypes.Finding]("mesh/line/test", companyAdmin, harmless)
	// Scenario returns the company as a scenario file for the simulator. The file names offices, but no users, groups, rooms,
	// domains or addresses. A branch-only office refuses, because it has no measurements of the other offices.
	Scenario = newRead[apitypes.ScenarioFile]("mesh/scenario", companyAdmin)
	// SupportReport returns versions, status, checks and recent log entries, with addresses but no mail, subject or secret.
	// For a company administrator at a master candidate, it covers all offices and is audited. Otherwise it covers this
	// office, and for a lower role it omits the checks and the log. It can take 30 seconds.
	SupportReport = newOp[None, apitypes.SupportReport]("support/report", domainAdmin|officeAdmin, harmless)
	// Overview returns mail statistics and events for the last 24 hours, as known to this office.
	Overview = newRead[apitypes.Overview]("overview", domainAdmin|officeAdmin)
	// Trace searches all offices for messages by sender, recipient, subject, ID or status and returns their
	// delivery history.
	Trace = newOp[apitypes.TraceRequest, apitypes.Trace]("trace", domainAdmin|officeAdmin, readOnly)
	// OfficeTrace searches this office's delivery history on behalf of a company-wide message
	// trace. Internal: used between offices.
	OfficeTrace = newOp[apitypes.TraceRequest, []apitypes.TracedMessage]("trace/here", companyAdmin, readOnly)
	// OfficeTraceMatches returns the IDs of the newest messages in this office's delivery history that match, up to one
	// more than a trace shows. Internal: used between offices.
	OfficeTraceMatches = newOp[apitypes.TraceRequest, []string]("trace/matches-here", companyAdmin, readOnly)
	// OfficeTraceSteps returns what this office has recorded about the given messages. Internal: used between offices.
	OfficeTraceSteps = newOp[apitypes.TraceSelection, []apitypes.TracedMessage]("trace/steps-here", companyAdmin, readOnly)
	// OfficeSentStatus returns the delivery status of messages that a user sent at this office, for
	// the webmail. Internal: used between offices.
	OfficeSentStatus = newOp[apitypes.DeliveryReportRequest, apitypes.DeliveryReport]("sent/here", companyAdmin, readOnly)
	// AcknowledgeAlerts clears an office's alerts about past events, such as a restore or a
	// repaired file, and returns the number cleared. It deletes the reports and the copies of damaged mail that were kept for them.
	AcknowledgeAlerts = newOp[apitypes.AlertAcknowledgment, int]("status/acknowledge", companyAdmin, partlyDestructive)
	// SearchLog searches the recent log entries of all offices, or of one.
	SearchLog = newOp[apitypes.LogSearch, apitypes.Log]("log/search", companyAdmin, readOnly)
	// SearchOfficeLog searches the recent log entries of this office. Internal: used between offices.
	SearchOfficeLog = newOp[apitypes.LogSearch, apitypes.Log]("log/search-here", companyAdmin, readOnly)
	// Connections lists the open client connections at all offices. An office administrator sees
	// only the connections of that office's users.
	Connections = newOp[apitypes.ConnectionFilter, apitypes.ConnectionList]("connections/list", domainAdmin|officeAdmin, readOnly)
	// OfficeConnections lists the open client connections at this office. Internal: used between offices.
	OfficeConnections = newOp[apitypes.OfficeConnectionFilter, apitypes.ConnectionList]("connections/list-here", companyAdmin, readOnly)
	// Disconnect closes one client connection, or all of a user's connections at all offices.
	Disconnect = newOp[apitypes.DisconnectRequest, apitypes.DisconnectResult]("connections/disconnect", domainAdmin|officeAdmin, disruptive)
	// DisconnectAtOffice closes the matching client connections at this office and returns the
	// number closed. Internal: used between offices.
	DisconnectAtOffice = newOp[apitypes.OfficeConnectionFilter, int]("connections/disconnect-here", companyAdmin, confirmedByCaller)
	// DiskSpace returns the free disk space of all offices, and a forecast of when each disk will be full.
	DiskSpace = newRead[apitypes.DiskSpace]("disks", domainAdmin)
	// OfficeDiskSpace returns this office's free disk space and a forecast of when the disk will be
	// full. Internal: used between offices.
	OfficeDiskSpace = newRead[apitypes.Disk]("disks/here", companyAdmin)
	// DiskUsage returns what fills an office's disk, and the state of its last reclaim. A large office returns an earlier
	// measurement while it takes a new one.
	DiskUsage = newOp[apitypes.DiskUsageRequest, apitypes.DiskUsage]("disks/usage", domainAdmin, readOnly)
	// OfficeDiskUsage is DiskUsage for this office. Internal: used between offices.
	OfficeDiskUsage = newRead[apitypes.DiskUsage]("disks/usage-here", companyAdmin)
	// ReclaimDisk starts to erase deleted data from the message log and the indexes. DiskUsage reports the progress.
	// Backups and the archive do not change.
	ReclaimDisk = newOp[apitypes.ReclaimRequest, apitypes.ReclaimResult]("disks/reclaim", companyAdmin, destructive)
	// ReclaimOfficeDisk is ReclaimDisk for this office. Internal: used between offices.
	ReclaimOfficeDisk = newOp[apitypes.OfficeReclaimRequest, None]("disks/reclaim-here", companyAdmin, confirmedByCaller)
)
