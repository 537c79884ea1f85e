package apitypes

// UserDetails describes one user in more detail than the list of users does.
type UserDetails struct {
	User
	// MessageCount is the number of messages in the mailbox. It is omitted if the home office does
	// not respond.
	MessageCount *int64 `json:"messages,omitempty"`
	// EffectiveQuota is the quota that applies, in bytes: the user's own or else the company's
	// default. It is omitted if there is no limit.
	EffectiveQuota int64 `json:"effective_quota,omitempty"`
	// JoinableGroups lists the addresses of the groups that the caller can add the user to.
	JoinableGroups []string `json:"joinable_groups,omitempty"`
}

// MailboxUsage is the size of one mailbox.
type MailboxUsage struct {
	// Bytes is the total size of the messages.
	Bytes int64 `json:"bytes"`
	// Messages is the number of messages. It is omitted if the number is unknown.
	Messages *int64 `json:"messages,omitempty"`
	// Epoch is the epoch of the mailbox's UIDVALIDITYs. It is omitted if it is unknown.
	Epoch *uint32 `json:"epoch,omitempty"`
}
