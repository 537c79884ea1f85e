package api

import "posthouse/appliance/core/apitypes"

var (
	// ShowDiskKey returns the recovery key of an encrypted office, and records that in the audit log. The request needs only the office.
	ShowDiskKey = newOp[apitypes.DiskKey, apitypes.DiskKey]("disk-key/show", companyAdmin, harmless)
	// ConfirmDiskKey fails unless the key is the office's recovery key. Success ends the alert that asks for the key to be stored.
	ConfirmDiskKey = newOp[apitypes.DiskKey, None]("disk-key/confirm", companyAdmin, harmless)
	// ApproveUnlock lets the master unlock an office once, at the unknown address from which it has asked.
	ApproveUnlock = newOp[apitypes.UnlockApproval, None]("disk-key/approve", companyAdmin, destructive)
)
