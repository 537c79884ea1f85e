package apitypes

import "time"

// MaxFileChunkBytes is the maximum amount of file data in one upload request or one export
// response.
const MaxFileChunkBytes = 1 << 20

// MaxImportMemoryBytes limits what the import of one upload holds in memory. Together with the entry
// that is being parsed and with uncollected garbage, that is less than 400 MiB.
const MaxImportMemoryBytes = 220 << 20

// FileImportRequest starts the upload of a file to import into a user's account. The file is a
// PST, mbox, .eml, .ics or .vcf file, or a ZIP archive of such files and of Maildir folders.
type FileImportRequest struct {
	// User is the email address of the user who receives the imported data.
	User string `json:"user"`
	// Name is the file's name. The destination folder or calendar is named after it, unless the
	// file's content provides a name.
	Name string `json:"name"`
	// Size is the file's size in bytes, or 0 if it is unknown. If the size is known, a file that is
	// too large for the mailbox or the disk is refused before the upload.
	Size int64 `json:"size,omitempty"`
	// Folder is the parent folder for all imported mail. If it is omitted, the imported folders are
	// merged with the user's existing folders.
	Folder string `json:"folder,omitempty"`
	// IsPreview reports what the import would do, and changes nothing. The state then becomes
	// "previewed", and the uploaded file is kept for an hour.
	IsPreview bool `json:"preview,omitempty"`
	// PreviewID is the ID of a preview whose file is to be imported now, without another upload.
	// The name, size and folder are those of the preview.
	PreviewID string `json:"preview_id,omitempty"`
	// SkipsMail imports only events, tasks, notes and contacts.
	SkipsMail bool `json:"no_mail,omitempty"`
	// Key is any text that identifies this import. If an import with the same key has finished for
	// the user, the response is its report, and nothing is uploaded.
	Key string `json:"key,omitempty"`
	// Handoff lets the office read a PST file that the command line has opened on the same machine.
	// If that works, the state is "running" and nothing is uploaded. It is ignored for other callers.
	Handoff string `json:"handoff,omitempty"`
}

// FileChunk is the next piece of a file whose upload was started with a FileImportRequest.
type FileChunk struct {
	// User is the email address of the user who receives the imported data.
	User string `json:"user"`
	// ID identifies the import. It is the ID that was returned when the upload was started.
	ID string `json:"id"`
	// Offset is the position of Data in the file: the number of bytes already sent.
	Offset int64 `json:"offset"`
	// Data is the content of the chunk, at most 1 MiB. It is base64-encoded in JSON.
	Data []byte `json:"data"`
	// IsLast marks the file's last chunk, which ends the upload and starts the import.
	IsLast bool `json:"last,omitempty"`
}

// The states of a FileImport.
const (
	// FileImportUploading means that the file is still being uploaded.
	FileImportUploading = "uploading"
	// FileImportRunning means that the upload is complete and the file is being imported.
	FileImportRunning = "running"
	// FileImportPreviewed means that a preview is complete and waits to be confirmed or canceled.
	FileImportPreviewed = "previewed"
	// FileImportDone means that the import has finished.
	FileImportDone = "done"
	// FileImportFailed means that the import ended early; see FileImport.Error.
	FileImportFailed = "failed"
)

// FileImport is the progress or result of a user's latest import from a file.
type FileImport struct {
	// ID identifies the import in the requests that upload the file's chunks.
	ID string `json:"id,omitempty"`
	// Name is the name of the imported file.
	Name string `json:"name,omitempty"`
	// State is "uploading", "running", "previewed", "done" or "failed". It is empty if there was no
	// recent import, or if a preview was canceled.
	State string `json:"state"`
	// IsPreview marks a preview, which adds nothing. Folders and Files describe what an import would add.
	IsPreview bool `json:"preview,omitempty"`
	// ExceedsQuota reports in a preview that the new mail does not fit in the mailbox quota.
	ExceedsQuota bool `json:"exceeds_quota,omitempty"`
	// NeededBytes is, in a preview, the size of the data that the import would add at the user's office.
	NeededBytes int64 `json:"needed_bytes,omitempty"`
	// ExceedsDisk reports in a preview that the user's office lacks that space.
	ExceedsDisk bool `json:"exceeds_disk,omitempty"`
	// IsEarlier marks the report of an earlier import with the request's key.
	IsEarlier bool `json:"earlier,omitempty"`
	// Folders lists the mail folders that the file fills or creates, once the preview or import has ended.
	Folders []FileImportFolder `json:"folders,omitempty"`
	// Files lists the first 1,000 calendar and contact files of a preview.
	Files []FileImportFile `json:"files,omitempty"`
	// FileCount is the total number of calendar and contact files of a preview.
	FileCount int `json:"file_count,omitempty"`
	// Error explains why the import failed and what to do. Items imported before the failure are
	// kept.
	Error string `json:"error,omitempty"`
	// Percent is how much of the uploaded file has been processed, from 0 to 100.
	Percent int `json:"percent"`
	// Messages is the number of messages added.
	Messages int `json:"messages"`
	// Events is the number of events, tasks and notes added or replaced.
	Events int `json:"events"`
	// Contacts is the number of contacts added or replaced.
	Contacts int `json:"contacts"`
	// Existing is the number of items that were skipped because the user already had them, or
	// because the file repeats them.
	Existing int `json:"existing"`
	// Replaced has the titles of the first 1,000 events, tasks and contacts that replaced an earlier
	// version. The user can restore those versions from the deleted items for 30 days.
	Replaced []string `json:"replaced,omitempty"`
	// ReplacedCount is the total number of events, tasks and contacts that replaced an earlier version.
	ReplacedCount int `json:"replaced_count,omitempty"`
	// LeftOut lists the first 1,000 items that were not imported or were imported only in part.
	LeftOut []LeftOutItem `json:"left_out,omitempty"`
	// LeftOutCount is the total number of items that were not imported or were imported only in
	// part, including those that LeftOut does not list.
	LeftOutCount int `json:"left_out_count"`
}

// FileImportFolder is a mail folder of a FileImport. Each message that the file has for the folder is in one of the counts.
type FileImportFolder struct {
	// Name is the folder's name in the mailbox, with "/" between levels.
	Name string `json:"name"`
	// IsNew reports that the import creates the folder. Otherwise, it merges the mail into an existing folder.
	IsNew bool `json:"new"`
	// Messages is the number of messages that were added or, in a preview, would be added.
	Messages int `json:"messages"`
	// Existing is the number of messages that the folder already had.
	Existing int `json:"existing"`
	// Elsewhere is the number of messages that are skipped because the user has them in another folder.
	Elsewhere int `json:"elsewhere"`
	// Repeated is the number of further copies that the file has of the folder's messages.
	Repeated int `json:"repeated"`
}

// FileImportFile is a calendar or contact file in the preview of an import.
type FileImportFile struct {
	// Path is the name of the uploaded file, the file's path within a ZIP archive, or a folder of a PST file.
	Path string `json:"path"`
	// HasContacts reports that the entries are contacts. Otherwise, they are events and tasks.
	HasContacts bool `json:"contacts"`
	// Entries is the number of entries in the file, including those that the user already has.
	Entries int `json:"entries"`
}

// IsActive reports whether the file is being uploaded or read.
func (f FileImport) IsActive() bool {
	return f.State == FileImportUploading || f.State == FileImportRunning
}

// LeftOutItem is a file, or a message, event or contact in a file, that was not imported.
type LeftOutItem struct {
	// File is the name of the uploaded file, the file's path within a ZIP archive, or a folder of a PST file.
	File string `json:"file"`
	// Item is the position or title of the item in the file. It is empty if the entry is about the
	// whole file.
	Item string `json:"item,omitempty"`
	// Reason explains in English why the item was not imported.
	Reason string `json:"reason"`
}

// The formats of the mail in an export.
const (
	// ExportMaildir writes each mail folder as a Maildir directory, with one file per message.
	ExportMaildir = "maildir"
	// ExportMbox writes each mail folder as one mbox file.
	ExportMbox = "mbox"
)

// ExportRequest starts an export of all of a user's mail, calendars and contacts.
type ExportRequest struct {
	// User is the email address of the user whose data is exported.
	User string `json:"user"`
	// Format is the format of the exported mail: "maildir" (the default) or "mbox". The mbox format
	// changes the messages' line endings.
	Format string `json:"format,omitempty"`
}

// ExportPosition identifies a running export of a user's data and the next chunk to read from it.
type ExportPosition struct {
	// User is the email address of the user whose data is exported.
	User string `json:"user"`
	// ID identifies the export. It is assigned when the export starts.
	ID string `json:"id"`
	// Chunk is the number of chunks already read. Each chunk can be read only once.
	Chunk int `json:"chunk"`
}

// ExportChunk is one response in the sequence that delivers the export of a user's data.
type ExportChunk struct {
	// Pieces holds the next directories and file contents of the export, in the order in which to
	// write them.
	Pieces []FilePiece `json:"pieces"`
	// Progress counts what has been exported so far.
	Progress ExportSummary `json:"progress"`
	// IsLast is true for the last chunk, which completes the export.
	IsLast bool `json:"last,omitempty"`
}

// FilePiece is one element of an export: a directory, the start of a file, or the continuation of
// the previous file.
type FilePiece struct {
	// Path is the path of the file or directory relative to the export's root, with "/" as the
	// separator. It is empty if Data continues the previous file.
	Path string `json:"path,omitempty"`
	// IsDirectory is true if Path is a directory to create. The piece then has no data.
	IsDirectory bool `json:"directory,omitempty"`
	// Modified is the file's modification time. It is set only in the first piece of a file.
	Modified time.Time `json:"modified,omitzero"`
	// Data holds the next bytes of the file. It is base64-encoded in JSON.
	Data []byte `json:"data,omitempty"`
}

// ExportSummary counts what an export has written.
type ExportSummary struct {
	// Folders is the number of mail folders exported.
	Folders int `json:"folders"`
	// Messages is the number of messages exported.
	Messages int `json:"messages"`
	// TotalMessages is the number of messages that the mailbox had when the export began.
	TotalMessages int `json:"total_messages"`
	// Events is the number of events, tasks and notes exported.
	Events int `json:"events"`
	// Contacts is the number of contacts exported.
	Contacts int `json:"contacts"`
	// LeftOut describes the items that could not be exported. It is set only when the export is
	// complete.
	LeftOut []string `json:"left_out,omitempty"`
}
