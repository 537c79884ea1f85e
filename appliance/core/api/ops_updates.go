package api

import "posthouse/appliance/core/apitypes"

var (
	// Updates returns the software version and update status of every office.
	Updates = newRead[apitypes.Updates]("updates", companyAdmin)
	// OfficeUpdate returns the software version and update status of this office. Internal: used
	// between offices.
	OfficeUpdate = newRead[apitypes.OfficeUpdate]("updates/here", companyAdmin)
	// StartUpdate starts updating one office to the newest version in the package repository or the update file.
	// The request is the office name.
	StartUpdate = newOp[string, None]("updates/begin", companyAdmin, harmless) // the old version is kept until the new one runs
	// CheckForUpdates checks the package repository for a new version. The request is true to check
	// at this office only, or false to check at all offices.
	CheckForUpdates = newOp[bool, None]("updates/look", companyAdmin, harmless)
	// ChangeUpdates sets the hour of nightly automatic updates, or starts updating now. Offices are
	// updated one at a time.
	ChangeUpdates = newOp[apitypes.UpdatesChange, apitypes.Updates]("updates/change", companyAdmin, harmless)
	// UploadUpdate sends the next chunk of a signed update file. After the last chunk, it describes the
	// file, which replaces an earlier one, and the offices copy it. It installs nothing.
	UploadUpdate = newOp[apitypes.UpdateChunk, apitypes.UpdateFile]("updates/upload", companyAdmin, harmless)
	// RemoveUpdateFile removes the uploaded update file from all offices. Installed versions stay.
	RemoveUpdateFile = newOp[None, None]("updates/withdraw", companyAdmin, harmless)
	// FinalizeUpdate reports the limits on the company's settings and on each account's attributes. If the
	// master has not raised them yet, it does that first.
	FinalizeUpdate = newOp[None, apitypes.Finalization]("updates/finalize", companyAdmin, harmless)
)
