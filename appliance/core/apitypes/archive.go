package apitypes

import (
	"time"

	"posthouse/appliance/core/i18n/phrase"
)

// Archive holds the archive settings and the archive status of each office.
type Archive struct {
	// On is true if new mail is archived.
	On bool `json:"on"`
	// ExternalOnly is true if only mail to or from external addresses is archived.
	ExternalOnly bool `json:"outside_only,omitempty"`
	Days         int  `json:"days,omitempty"` // retention period in days; 0 or omitted to keep records indefinitely
	// IsExpiryPaused is true while a legal hold exists. Nothing expires then, whatever Days is.
	IsExpiryPaused bool `json:"expiry_paused,omitempty"`
	// Since is the date of the oldest record at the offices that responded. Earlier mail is not archived.
	Since time.Time `json:"since,omitzero"`
	// Offices holds the status of each office that responded.
	Offices []OfficeArchive `json:"offices"`
	// Unreachable lists the names of the offices that did not respond.
	Unreachable []string `json:"silent,omitempty"`
}

// DescribePolicy returns a sentence that states which mail is archived and for how long.
func (a Archive) DescribePolicy() string {
	what, long := "All mail", "indefinitely"
	if a.ExternalOnly {
		what += " to or from external addresses"
	}
	switch {
	case !a.On:
		return "New mail is not archived."
	case a.IsExpiryPaused:
		return "All mail is archived. Nothing expires while a legal hold exists."
	case a.Days > 0:
		long = "for " + FormatRetention(a.Days)
	}
	return what + " is archived and kept " + long + "."
}

// DescribeMissingCopies returns a warning about the archives that have no second copy, or "" if there are none.
func (a Archive) DescribeMissingCopies() string {
	var offices []string
	for _, o := range a.Offices {
		if o.HasNoCopy {
			offices = append(offices, o.Office)
		}
	}
	if len(offices) == 0 {
		return ""
	}
	return phrase.New("The archive of %s has no second copy, so a disk failure would destroy it. "+
		"Turn on backups, or add another master candidate.", FormatList(offices)).String()
}

// FormatRetention formats a retention period: in years if days is a multiple of 366, and in days
// otherwise.
func FormatRetention(days int) string {
	if days%366 == 0 { // as the command and the page count years
		return Pluralize(days/366, "year", "years")
	}
	return Pluralize(days, "day", "days")
}

// OfficeArchive is the archive status of one office.
type OfficeArchive struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Records is the number of records ever written to the archive, including expired ones.
	Records uint64 `json:"records"`
	// Since is when the oldest record was written, in the archive or in the office's copies of others.
	Since time.Time `json:"since,omitzero"`
	// IsByMailbox is true if the archive and those copies are known to begin with mail that version 1.6 or later has archived.
	IsByMailbox bool `json:"by_mailbox,omitempty"`
	// Until is how far the archive extends: the time of its newest record.
	Until   time.Time `json:"until,omitzero"`
	Waiting int       `json:"waiting"` // number of messages that have not been written to the archive yet
	// CopyOf lists the offices whose archives this office stores copies of.
	CopyOf []string `json:"copy_of,omitempty"`
	// HasNoCopy is true if neither another office nor a backup stores this office's archive.
	HasNoCopy bool `json:"no_copy,omitempty"`
	// IsRetrieving is true while an office that was restored may still lack records that its copies have.
	// Searches include the copies meanwhile.
	IsRetrieving bool `json:"retrieving,omitempty"`
}

// ArchiveChange replaces the archive settings.
type ArchiveChange struct {
	// On turns archiving of new mail on or off.
	On bool `json:"on"`
	// ExternalOnly archives only mail to or from external addresses.
	ExternalOnly bool `json:"outside_only,omitempty"`
	Days         int  `json:"days,omitempty"` // retention period in days; 0 or omitted to keep records indefinitely
}

// ArchiveSearch searches the archive.
type ArchiveSearch struct {
	// Text holds the words to find in the addresses, names, subject or body, ignoring case and accents.
	// A whole address matches only that address.
	Text string `json:"text"`
	// User selects what one user or shared mailbox sent or received under any address, and what a legal hold has copied from that
	// mailbox. It is an address, also of a deleted user, or the ID of a mailbox.
	User string `json:"user,omitempty"`
	// Addresses select User's records from before version 1.6, which name no mailbox. The default is the user's current addresses
	// since the account was created.
	Addresses []ArchiveAddress `json:"addresses,omitempty"`
	// From is the start of the period to search.
	From time.Time `json:"from,omitzero"`
	// To is the end of the period to search.
	To time.Time `json:"to,omitzero"`
	// Copies makes the receiving office search its copies of other offices' archives instead of its own
	// archive. It lists the node IDs of those offices, which cannot be queried directly. This field is
	// used only between offices.
	Copies []string `json:"copies,omitempty"`
	// NewestFirst returns the newest message first. By default, the oldest is first.
	NewestFirst bool `json:"newest,omitempty"`
	// Limit is the maximum number of results on a page, at most 1,000. If it is 0, there is no overall
	// limit, but each office contributes at most 1,000 results.
	Limit int `json:"most,omitempty"`
	// Page is the "next" value of the previous response. Omit it for the first page.
	Page string `json:"page,omitempty"`
}

// ArchiveSearchResult is one page of archive search results.
type ArchiveSearchResult struct {
	// Messages lists the matching messages.
	Messages    []ArchivedMessage `json:"messages"`
	Unreachable []string          `json:"silent,omitempty"` // offices that did not respond and for which no archive copy was available
	NextPage    string            `json:"next,omitempty"`   // set if there are more results; repeat the search with this value as "page"
	// FromCopies lists the offices that were searched only through a copy, which may lack their latest records.
	FromCopies []string `json:"from_copies,omitempty"`
	// Outdated lists the offices that run version 1.6, whose results for words or a period may be incomplete.
	Outdated []string `json:"outdated,omitempty"`
	// Person is the user whom the search has selected, if any.
	Person *ArchivePerson `json:"person,omitempty"`
}

// DescribeOutdated returns a warning about the outdated offices, or "" if there are none.
func (r ArchiveSearchResult) DescribeOutdated() string {
	if len(r.Outdated) == 0 {
		return ""
	}
	return phrase.New("The results may be incomplete, because version 1.6 misses some words, names and calendar entries. "+
		"Update %s, and search again.", FormatList(r.Outdated)).String()
}

// OfficeArchiveSearch asks one office for its next archive search results. The caller merges the
// results of all offices into one page. It is used only between offices.
type OfficeArchiveSearch struct {
	ArchiveSearch
	// Seen tells the office where to resume the search. The key is the node ID of the office that an
	// archive belongs to, and the value is the number of the last record already returned from it.
	Seen map[string]uint64 `json:"seen,omitempty"`
	// Person replaces User and Addresses.
	Person *ArchivePerson `json:"person,omitempty"`
}

// ArchivedMessage describes an archived message. A message is archived at the office that first
// received it.
type ArchivedMessage struct {
	// Office is the name of the office that archived the message.
	Office string `json:"office"`
	// Number is the record number in that office's archive.
	Number uint64 `json:"number"`
	// Copy is set if the message was found in a copy of the archive because its own office cannot be
	// queried. It is OFFICE/ID: the office that stores the copy, and the original office's node ID.
	Copy string `json:"copy,omitempty"`
	// At is the date and time recorded for the message in the archive.
	At time.Time `json:"at"`
	// ID is the ID that Posthouse assigned to the message, as shown in a trace.
	ID string `json:"id"`
	// From is the envelope sender.
	From string `json:"from"`
	// To lists the envelope recipients.
	To []string `json:"to"`
	// Subject is the message's Subject header.
	Subject string `json:"subject"`
	// Size is the size of the message in bytes.
	Size int64 `json:"size"`
	// Login is the address of the signed-in user who sent the message.
	Login string `json:"login,omitempty"`
	// IsSent is true if the user whom the search selects has sent the message.
	IsSent bool `json:"sent,omitempty"`
	// IsReceived is true if that user was a recipient, also in Bcc or through a group.
	IsReceived bool `json:"received,omitempty"`
	// Held is set for an item that a legal hold has copied from a mailbox. At is then the item's own date, ID is empty, and From
	// and To are those of its header.
	Held *HeldItem `json:"held,omitempty"`
}

// Ref returns the reference needed to fetch the content of the message.
func (m *ArchivedMessage) Ref() ArchivedRef {
	return ArchivedRef{Office: m.Office, Number: m.Number, Copy: m.Copy}
}

// ArchivedRef identifies an archived message.
type ArchivedRef struct {
	// Office is the name of the office that archived the message.
	Office string `json:"office"`
	// Number is the record number in that office's archive.
	Number uint64 `json:"number"`
	// Copy selects another office's copy of the archive to read the message from. Use the value given in
	// the search result. If it is empty, the message is read from the original archive.
	Copy string `json:"copy,omitempty"`
}

// ArchivedContent is the full content of an archived message.
type ArchivedContent struct {
	// Text is the raw message, including its header. It is base64-encoded in JSON.
	Text []byte `json:"text"`
}

// ArchiveCheck is the result of verifying all archives and their copies.
type ArchiveCheck struct {
	// Archives holds one result for each archive and each copy.
	Archives []VerifiedArchive `json:"archives"`
	// Unreachable lists the names of the offices that did not respond.
	Unreachable []string `json:"silent,omitempty"`
	// Running lists the offices that have not finished yet.
	Running []ArchiveProgress `json:"running,omitempty"`
	// Outdated is never set. It remains for programs that read it.
	Outdated []string `json:"outdated,omitempty"`
}

// ArchiveCheckRequest asks for the state of the verification of the archives.
type ArchiveCheckRequest struct {
	// Start starts a verification at each office where none is running.
	Start bool `json:"start,omitempty"`
}

// ArchiveProgress is the progress of one office's verification of the archives.
type ArchiveProgress struct {
	// Office is the name of the office.
	Office string `json:"office"`
	// Percent is the part that has been read, from 0 to 99.
	Percent int `json:"percent"`
}

// OfficeArchiveCheck is the state of one office's running or last verification. It is used only between offices.
type OfficeArchiveCheck struct {
	// StartedAt is when the verification began. It is omitted if there was none.
	StartedAt time.Time `json:"started_at,omitzero"`
	// IsRunning is true until it has finished.
	IsRunning bool `json:"running,omitempty"`
	// Percent is the part that has been read, from 0 to 100.
	Percent int `json:"percent"`
	// Archives holds the results so far.
	Archives []VerifiedArchive `json:"archives,omitempty"`
}

// VerifiedArchive is the result of verifying an office's archive, or a copy of it at another
// office.
type VerifiedArchive struct {
	// Office is the name of the office that the archive belongs to.
	Office string `json:"office"`
	// StoredAt is the name of the office that stores the archive or copy that was verified.
	StoredAt string `json:"at"`
	// Copy is true if a copy was verified instead of the original.
	Copy bool `json:"copy,omitempty"`
	// Records is the number of records that were verified.
	Records uint64 `json:"records"`
	// VerifiedAt is when the verification ended. Versions before 1.6 omit it.
	VerifiedAt time.Time `json:"verified_at,omitzero"`
	// Problems describes the first 1,000 damaged or inconsistent records. It is omitted if the archive is
	// intact.
	Problems []string `json:"flaws,omitempty"`
}
