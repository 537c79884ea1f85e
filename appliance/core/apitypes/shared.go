package apitypes

// SharedMailbox is a mailbox, such as info@, that several users access with their own accounts.
type SharedMailbox struct {
	// Address is the email address of the shared mailbox.
	Address string `json:"address"`
	// Name is the display name of the shared mailbox.
	Name string `json:"name,omitempty"`
	Home string `json:"home"` // name of the office that hosts the mailbox
	// Members lists the addresses of the users and groups that can read and change the mailbox and
	// send from its address.
	Members []string `json:"members"`
	// Readers lists the addresses of the users and groups that have read-only access.
	Readers []string `json:"readers,omitempty"`
	// ReadableByAll is true if all users in the company can read the mailbox.
	ReadableByAll bool `json:"everybody_reads,omitempty"`
}

// SharedFolder is a mail folder that a user shares with colleagues, including its subfolders.
type SharedFolder struct {
	Folder string `json:"folder"` // current name of the folder
	// Writers lists the addresses of the users and groups that can read and change the folder.
	Writers []string `json:"writers"`
	// Readers lists the addresses of the users and groups that have read-only access.
	Readers []string `json:"readers"`
	// Outdated is never set. It remains for programs that read it.
	Outdated []string `json:"outdated,omitempty"`
}

// FolderShare sets the access of a user or group to another user's mail folder.
type FolderShare struct {
	// Owner is the email address of the user who owns the folder.
	Owner string `json:"owner"`
	// Folder is the name of the folder.
	Folder string `json:"folder"`
	// With is the email address of the user or group to share the folder with.
	With   string `json:"with"`
	Access string `json:"access"` // "read", "write" (read and change) or "none" (stop sharing)
}

// SharedMailboxChange creates or updates a shared mailbox. Omitted (nil) fields are left unchanged.
type SharedMailboxChange struct {
	// Address is the email address of the shared mailbox.
	Address string `json:"address"`
	// Name is the display name of the shared mailbox.
	Name *string `json:"name,omitempty"`
	// Home is the name of the office that hosts the mailbox. It can be set only at creation and defaults to the
	// office that receives the request.
	Home *string `json:"home,omitempty"`
	// Members replaces the list of users and groups that can read and change the mailbox and send
	// from its address.
	Members *[]string `json:"members,omitempty"`
	// Readers replaces the list of users and groups that have read-only access.
	Readers *[]string `json:"readers,omitempty"`
	// BaseMembers protects Members against overwriting concurrent edits. Set it to the member list as you last
	// read it. Any additions and removals that others have made since then are preserved.
	BaseMembers []string `json:"seen_members,omitzero"`
	// BaseReaders does for Readers what BaseMembers does for Members.
	BaseReaders []string `json:"seen_readers,omitzero"`
	// ReadableByAll lets all users in the company read the mailbox.
	ReadableByAll *bool `json:"everybody_reads,omitempty"`
	// Add lists users and groups to add to the members.
	Add []string `json:"add,omitempty"`
	// Remove lists users and groups to remove from the members and readers.
	Remove []string `json:"remove,omitempty"`
}
