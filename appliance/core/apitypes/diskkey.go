package apitypes

// DiskKey is the recovery key of an encrypted office.
type DiskKey struct {
	Office string `json:"office"`        // the office's name
	Key    string `json:"key,omitempty"` // eight groups of four characters
}

// UnlockApproval approves the request of a locked office.
type UnlockApproval struct {
	Office  string `json:"office"`  // the office's name
	Address string `json:"address"` // the IP address that the alert names
}
