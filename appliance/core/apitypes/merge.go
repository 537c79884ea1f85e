package apitypes

import "time"

// Merge is the request of a separate Posthouse server, which already has its own users, to join the
// company as an office.
type Merge struct {
	// ID identifies the request.
	ID string `json:"id"`
	// Name is the office name of the joining server.
	Name string `json:"name"`
	// Host is the host name of the joining server.
	Host string `json:"host"`
	// Stage is "pending" (awaiting approval), "approved", "committed" (the server is joining) or
	// "done".
	Stage string `json:"stage"`
	// Since is when the current stage began.
	Since time.Time `json:"since"`
	From  string    `json:"from,omitempty"` // network address that a pending request came from
	Code  string    `json:"code,omitempty"` // verification code of a pending request; the server shows the same one
	// Domains lists the names of the joining server's mail domains. It is set once the request has
	// been approved.
	Domains []string `json:"domains,omitempty"`
}

// MergePreview lists the domains, users and other records that a joining Posthouse server would
// bring into the company.
type MergePreview struct {
	// Request is the server's request to join.
	Request Merge `json:"request"`
	// Digest is a hash that identifies this preview. Pass it in the MergeApproval to approve
	// exactly what was previewed. It covers the listed records and the joining server's identity
	// and role.
	Digest string `json:"digest"`
	// IsCandidate is true if the joining server would become a master candidate: an office that can
	// become master.
	IsCandidate bool `json:"candidate"`
	// Items lists the domains, users and other records that would be added to the company.
	Items []MergeItem `json:"items"`
	// Conflicts describes in English each problem that blocks the merge. A request with conflicts
	// cannot be approved.
	Conflicts []string `json:"conflicts"`
	// NotCarriedOver describes in English what the merge would not transfer from the joining
	// server. Its users and administrators would lose these things.
	NotCarriedOver []string `json:"not_carried_over"`
	// Notes describes other effects of the merge in English, such as policies that will apply to
	// the joining users.
	Notes []string `json:"notes"`
}

// MergeItem is a domain, user or other record that a joining Posthouse server would bring into the
// company.
type MergeItem struct {
	// Kind is "domain", "user", "room", "shared mailbox", "mailing list", "deleted user", "group", "alias" or "device".
	Kind string `json:"kind"`
	// Address is the item's primary email address. For a domain it is the domain name, and for a
	// device it is the device's network.
	Address string `json:"address"`
	// Name is the display name.
	Name string `json:"name,omitempty"`
	// Aliases lists the item's additional email addresses. For a domain it lists the other domain
	// names, and for a device the addresses that it may send from.
	Aliases []string `json:"aliases,omitempty"`
	// Recipients lists the addresses that a group or alias delivers to. For a domain, it lists the
	// catch-all recipients.
	Recipients []string `json:"recipients,omitempty"`
}

// MergeApproval approves the request of a Posthouse server to join the company with its existing
// users.
type MergeApproval struct {
	// ID selects the request to approve. Give the joining server's name, its verification code, or
	// a unique prefix of the request's ID.
	ID string `json:"id"`
	// Digest is the digest from the MergePreview. The approval fails if the preview has changed
	// since then.
	Digest string `json:"digest"`
	// BranchOnly makes the joining server a branch-only office, which can never become master.
	BranchOnly bool `json:"branch_only,omitempty"`
}

// MainAddressRequest adds addresses in the company's main domain. Each user, group and alias in the
// given secondary domain gets one that matches its existing address.
type MainAddressRequest struct {
	// Domain is the secondary domain. Its users, groups and aliases get addresses in the main domain.
	Domain string `json:"domain"`
	// AsAliases adds the new addresses as aliases and leaves the primary addresses unchanged.
	// Otherwise the new addresses become primary.
	AsAliases bool `json:"as_aliases,omitempty"`
}

// MainAddress is one address assignment of a MainAddressRequest: an existing address and its new
// counterpart in the company's main domain.
type MainAddress struct {
	// Old is the existing address, which keeps working.
	Old string `json:"old"`
	// New is the address in the main domain.
	New string `json:"new"`
	// Conflict explains in English why the new address cannot be assigned. It is empty if there is
	// no conflict.
	Conflict string `json:"conflict,omitempty"`
}
