package api

import "posthouse/appliance/core/apitypes"

var (
	// Archive returns the archive settings and the status of every office's archive.
	Archive = newRead[apitypes.Archive]("archive", auditor)
	// OfficeArchive returns the status of this office's archive. Internal: used between offices.
	OfficeArchive = newRead[apitypes.OfficeArchive]("archive/here", companyAdmin)
	// ChangeArchive turns archiving on or off and sets its scope and retention period.
	ChangeArchive = newOp[apitypes.ArchiveChange, apitypes.Archive]("archive/change", companyAdmin, partlyDestructive)
	// SearchArchive searches the archives of all offices and returns one page of results. The audit log records it.
	SearchArchive = newOp[apitypes.ArchiveSearch, apitypes.ArchiveSearchResult]("archive/search", auditor, readOnly)
	// SearchOfficeArchive searches this office's archive without paging. Internal: used by the demo and the simulator.
	SearchOfficeArchive = newOp[apitypes.ArchiveSearch, []apitypes.ArchivedMessage]("archive/search/here", companyAdmin, readOnly)
	// SearchOfficeArchiveExactly returns this office's contribution to one page of archive search results.
	// Internal: used between offices.
	SearchOfficeArchiveExactly = newOp[apitypes.OfficeArchiveSearch, []apitypes.ArchivedMessage]("archive/match/here", companyAdmin, readOnly)
	// ShowArchived returns the full source of an archived message. The audit log records it.
	ShowArchived = newOp[apitypes.ArchivedRef, apitypes.ArchivedContent]("archive/text", auditor, readOnly)
	// ShowOfficeArchived is ShowArchived for a request that the calling office has audited. Internal: used between offices.
	ShowOfficeArchived = newOp[apitypes.ArchivedRef, apitypes.ArchivedContent]("archive/text/here", companyAdmin, readOnly)
	// StartArchiveExport begins an export of all results of a search, oldest first. The audit log records it.
	StartArchiveExport = newOp[apitypes.ArchiveSearch, apitypes.ArchiveExport]("archive/export", auditor, disruptive)
	// ReadArchiveExport returns the next items of an export that the caller has begun at this office.
	ReadArchiveExport = newOp[apitypes.ArchiveExportPosition, apitypes.ArchiveExportChunk]("archive/export/read", auditor, readOnly)
	// OfficeArchiveExpiry returns how much of this office's archive is older than a number of days. Internal: used between offices.
	OfficeArchiveExpiry = newOp[int, apitypes.ArchiveExpiry]("archive/expiry/here", companyAdmin, readOnly)
	// VerifyArchive verifies the integrity of the archives at all offices. It responds when they have finished, which can take days.
	VerifyArchive = newRead[apitypes.ArchiveCheck]("archive/verify", auditor)
	// ArchiveVerification returns the progress or the last result of each office's verification of the archives, and can start them.
	ArchiveVerification = newOp[apitypes.ArchiveCheckRequest, apitypes.ArchiveCheck]("archive/verification", auditor, readOnly)
	// OfficeArchiveVerification is like ArchiveVerification for this office. Internal: used between offices.
	OfficeArchiveVerification = newOp[apitypes.ArchiveCheckRequest, apitypes.OfficeArchiveCheck](
		"archive/verification/here", companyAdmin, readOnly)
)
