package apitypes

import "time"

// MailingList is an address whose mail is distributed to its members.
type MailingList struct {
	// Address is the email address to which posts are sent.
	Address string `json:"address"`
	// Name is the list's display name.
	Name         string `json:"name,omitempty"`
	Home         string `json:"home"`         // office that stores the members and sends the posts
	Policy       string `json:"policy"`       // who may post without approval: anyone, members or moderated (only moderators)
	Subscription string `json:"subscription"` // who may subscribe: "anyone", "colleagues" or "closed" (only administrators add members)
	// SubjectPrefix is added to the subject of each post, such as "[news]". It is empty if subjects
	// are left unchanged.
	SubjectPrefix string `json:"subject_prefix,omitempty"`
	// HasUnsubscribeFooter is true if posts to external members end with a personal unsubscribe link.
	HasUnsubscribeFooter bool `json:"unsubscribe_footer,omitempty"`
	// Moderators lists the addresses of the users and groups that approve or reject held posts.
	Moderators []string `json:"moderators"`
	// SubscribeURL is the public subscription page. It is omitted for a closed list.
	SubscribeURL string `json:"subscribe_url,omitempty"`
	// Counts holds the numbers of members and held posts. It is omitted if the list's home office
	// is unreachable, and in the response to a change.
	Counts *ListCounts `json:"counts,omitempty"`
}

// ListCounts holds the numbers of a mailing list's members and held posts. Only the office that
// hosts the list knows them.
type ListCounts struct {
	// Members is the number of members, including suspended ones. A group counts as one member.
	Members int `json:"members"`
	// Suspended is the number of members who receive no posts because mail to them bounced.
	Suspended int `json:"suspended"`
	// Held is the number of posts that await a moderator's decision.
	Held int `json:"held"`
}

// MailingListChange creates or changes a mailing list. Omitted fields keep their values or defaults.
type MailingListChange struct {
	// Address is the email address of the list to create or change.
	Address string `json:"address"`
	// Name is the list's display name.
	Name *string `json:"name,omitempty"`
	// Home is the name of the office that stores the members and sends the posts. It can be set
	// only at creation and defaults to the office that receives the request.
	Home *string `json:"home,omitempty"`
	// Policy sets who may post without approval: "anyone", "members" or "moderated" (only
	// moderators). The default is "moderated" for a list with moderators, and "members" otherwise.
	Policy *string `json:"policy,omitempty"`
	// Subscription sets who may subscribe: "anyone", "colleagues" or "closed" (only administrators
	// add members). The default is "closed".
	Subscription *string `json:"subscription,omitempty"`
	// SubjectPrefix is added to the subject of each post, such as "[news]". An empty string removes
	// it.
	SubjectPrefix *string `json:"subject_prefix,omitempty"`
	// HasUnsubscribeFooter is true if posts to external members end with a personal unsubscribe link.
	HasUnsubscribeFooter *bool `json:"unsubscribe_footer,omitempty"`
	// Moderators replaces the list of users and groups that approve or reject held posts.
	Moderators *[]string `json:"moderators,omitempty"`
	// BaseModerators is Moderators as you last read it. If it is set, concurrent additions and removals are preserved.
	BaseModerators []string `json:"seen_moderators,omitzero"`
}

// ListMember is a recipient of a mailing list.
type ListMember struct {
	// Address is the member's email address.
	Address string `json:"address"`
	// Name is the display name of a member who is one of the company's users or groups.
	Name string `json:"name,omitempty"`
	// IsGroup is true if the member is one of the company's groups.
	IsGroup bool `json:"group,omitempty"`
	// State is "active", "suspended" (mail to the member keeps bouncing) or "offboarded" (the user
	// has left the company), and "unsubscribed" in a search for those who have. Only active members receive posts.
	State string `json:"state"`
	// Since is when the member was added to the list, or unsubscribed.
	Since     time.Time `json:"since"`
	LastError string    `json:"last_error,omitempty"` // the latest delivery failure, as the remote server worded it
}

// ListMemberSearch selects members of a mailing list. The results are sorted by address.
type ListMemberSearch struct {
	// List is the address of the mailing list.
	List string `json:"list"`
	// Text selects the members whose address or name contains this text.
	Text string `json:"text,omitempty"`
	// SuspendedOnly selects only the members who are suspended because mail to them bounced.
	SuspendedOnly bool `json:"suspended,omitempty"`
	// Unsubscribed selects those who have unsubscribed, instead of the members.
	Unsubscribed bool `json:"unsubscribed,omitempty"`
	Offset       int  `json:"offset,omitempty"` // number of matches to skip
	// Limit is the maximum number of members to return. By default, all matches are returned.
	Limit int `json:"limit,omitempty"`
}

// ListMemberPage is a page of a mailing list's members.
type ListMemberPage struct {
	// Members lists the matching members on this page, sorted by address.
	Members []ListMember `json:"members"`
	// Matches is the total number of matching members on all pages.
	Matches int `json:"matches"`
	// Unsubscribed is the number of addresses that have unsubscribed from the list, whatever the search.
	Unsubscribed int `json:"unsubscribed,omitempty"`
}

// ListAddresses names the members to add to a mailing list, remove from it, or resume after a
// suspension. The operation succeeds for all of them or for none.
type ListAddresses struct {
	// List is the address of the mailing list.
	List string `json:"list"`
	// Addresses holds email addresses, or the names of the company's users and groups.
	Addresses []string `json:"addresses"`
	// Unsubscribed, only when adding members, holds email addresses that have unsubscribed in another system. The list
	// remembers them, and removes them unless they have subscribed to this list themselves.
	Unsubscribed []string `json:"unsubscribed,omitempty"`
}

// ListMemberResult reports a change to a mailing list's members.
type ListMemberResult struct {
	// Changed is the number of members who were added, removed, or resumed after a suspension.
	Changed int `json:"changed"`
	// Existing is the number of addresses that were not added because they were already members.
	Existing int `json:"existing,omitempty"`
	// Unsubscribed lists the addresses that were not added because they have unsubscribed.
	Unsubscribed []string `json:"unsubscribed,omitempty"`
	// Recorded is the number of addresses in the request's "unsubscribed" that are newly remembered.
	Recorded int `json:"recorded,omitempty"`
	// Removed lists those of the newly remembered addresses that were members.
	Removed []string `json:"removed,omitempty"`
	// Kept lists the addresses in the request's "unsubscribed" that remain members, because they subscribed to this list themselves.
	Kept []string `json:"kept,omitempty"`
}

// HeldPost is a message to a mailing list that waits for a moderator.
type HeldPost struct {
	// ID identifies the post, for example to approve or reject it.
	ID string `json:"id"`
	// From is the author's address. It is empty unless the post has exactly one author.
	From string `json:"from"`
	// FromName is the author's display name.
	FromName string `json:"from_name,omitempty"`
	// Subject is the post's Subject header.
	Subject string `json:"subject"`
	// Reason is why the post is held: "moderated" (the list is moderated), "not-member" (only
	// members may post), "unverified" (the author's address may be forged), "forwarded"
	// (someone other than the author may have passed it on), "junk" (spam),
	// "forwarding-ban" (a mailbox's forwarding would reach external members although that is forbidden),
	// "automatic" (sent by a program or another list) or "failover" (the list's former home office
	// may have sent it already).
	Reason string `json:"reason"`
	// Received is when the list received the post.
	Received time.Time `json:"received"`
	// Size is the size of the post in bytes.
	Size             int64 `json:"size"`
	IsAuthorVerified bool  `json:"verified"` // the author's address is verified
	// CanNotify is true if the author can be told by email why the post was rejected. It is false
	// if the author's address is unverified or the post is spam.
	CanNotify bool `json:"can_notify"`
	// MayBeSent is true if members may already have received the post, because of a failover or an
	// interrupted approval.
	MayBeSent bool `json:"may_be_sent,omitempty"`
}

// HeldPostPreview is a mailing list post that awaits moderation, with its content as plain text.
type HeldPostPreview struct {
	HeldPost
	// Text is the body of the post as plain text.
	Text        string   `json:"text"`
	IsTruncated bool     `json:"truncated,omitempty"`   // the post has more text or attachments than are shown
	Attachments []string `json:"attachments,omitempty"` // file names, including those of embedded images
	// Recipients is the number of active members who would receive the post. A group counts as one
	// member.
	Recipients int `json:"recipients"`
}

// HeldPostRef identifies a mailing list post that awaits moderation.
type HeldPostRef struct {
	// List is the address of the mailing list.
	List string `json:"list"`
	// ID is the post's ID, as given in the list of held posts.
	ID string `json:"id"`
}

// PostRejection rejects a mailing list post that awaits moderation.
type PostRejection struct {
	HeldPostRef
	// Reason explains the rejection in at most 1,000 characters. It is mailed to the author if the
	// held post's "can_notify" field is true.
	Reason string `json:"reason,omitempty"`
}
