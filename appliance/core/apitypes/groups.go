package apitypes

// Group is an email address that delivers to several members.
type Group struct {
	// Address is the group's email address.
	Address string `json:"address"`
	// Name is the group's display name.
	Name    string   `json:"name"`
	Members []string `json:"members"` // email addresses of the members
	// Owner is the address that receives bounces for mail sent to the group. If it is empty,
	// bounces go to the sender.
	Owner          string `json:"owner,omitempty"`
	AllowsExternal bool   `json:"outside"` // whether external senders may send mail to the group
	// DynamicScope defines the members of a dynamic group: "everybody" for all users in the
	// company, or an office name for all users at that office. It is omitted if the members are
	// managed manually.
	DynamicScope string `json:"everybody,omitempty"`
}

// AllUsers is the Group.DynamicScope of a group that contains all users in the company.
const AllUsers = "everybody"

// GroupChange creates a group or replaces its definition.
type GroupChange struct {
	Group
	// NewDynamicScope makes the group dynamic: "everybody" for all users in the company, or an
	// office name for all users at that office. A dynamic group needs no member list. An empty
	// string switches to manual membership, and omitting the field keeps the current setting.
	NewDynamicScope *string `json:"fill_with,omitempty"`
	// New makes the request fail if the group already exists.
	New bool `json:"new,omitempty"`
	// BaseMembers protects against overwriting concurrent edits. Set it to the member list as you last
	// read it. Any additions and removals that others have made since then are preserved.
	BaseMembers        []string `json:"seen,omitzero"`
	KeepName           bool     `json:"keep_name,omitempty"`    // whether to ignore Name and keep the current value
	KeepOwner          bool     `json:"keep_owner,omitempty"`   // whether to ignore Owner and keep the current value
	KeepAllowsExternal bool     `json:"keep_outside,omitempty"` // whether to ignore AllowsExternal and keep the current value
}

// MembersChange adds members to a group and removes members from it.
type MembersChange struct {
	// Group is the group's email address.
	Group string   `json:"group"`
	Add   []string `json:"add,omitempty"` // addresses of the members to add
	// Remove lists the addresses of the members to remove.
	Remove []string `json:"remove,omitempty"`
}
