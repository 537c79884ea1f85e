package filetransfer

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/filetransfer/archive"
	"posthouse/appliance/data/filetransfer/mailfile"
	"posthouse/mailstore"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/mime"
)

const (
	// looseFolder takes messages that are in no directory.
	looseFolder = "Imported"
	// maxCopies limits the plan, in which each message takes about 100 bytes for each of its folders.
	maxCopies = 1_000_000
	// deletedBit stands for \Deleted, which is the first of targetFolder.flags.
	deletedBit = 1
)

var errManyMessages = newError(apitypes.Usage, "messages", "The file contains more than a million messages. "+
	"Split the file into smaller files.")

// mailImporter adds messages to folders, unless the mailbox has them. It first reads the whole upload into a plan, which changes nothing
// and is all that a preview does. Meanwhile it copies the missing messages to the spool, from which it can store them in any order.
type mailImporter struct {
	*importer
	known *knownMessages
	in    *bufio.Reader // of the current message
	// isProtected is whether the current message needs Microsoft's rights management.
	isProtected bool
	// ownFolders has the names of the folders that the mailbox had before.
	ownFolders map[string]bool

	folders map[string]*targetFolder // by the name in the upload; nil if the folder cannot be created
	targets map[string]*targetFolder // by the name in the mailbox
	newUses map[mailstore.SpecialUse]string
	// occurrences counts the copies of each message in the current source, if that is part of an export.
	occurrences map[mailfile.Fingerprint]int32

	copyCount, newFolderCount  int
	spooledBytes, checkedBytes int64
}

// targetFolder is the plan for one folder of the mailbox.
type targetFolder struct {
	apitypes.FileImportFolder
	use mailstore.SpecialUse
	// isInUpload is false for a folder that is only created as a parent.
	isInUpload, isSubscribed bool

	missing []plannedMessage
	// positions has each copy's index in missing, or -1 if the folder has the copy.
	positions    map[copyKey]int32
	flags        []mailstore.Flag // by their bit in plannedMessage.flags
	lostKeywords map[mailstore.Flag]bool
}

// copyKey identifies a copy of a message in a folder. Only an export, which restores a folder exactly, has numbers above 0.
type copyKey struct {
	sum    mailfile.Fingerprint
	number int32
}

type plannedMessage struct {
	sum          mailfile.Fingerprint
	offset, size int64 // in the spool; for a PST file, offset is the ID of the item
	received     int64 // Unix time
	flags        uint64
}

// mailReader adds the messages of an upload to a plan.
type mailReader func(context.Context, *mailImporter) error

// planMail returns the folders that an import fills or creates, sorted by name.
func (im *importer) planMail(ctx context.Context, read mailReader) ([]*targetFolder, error) {
	known, err := listKnownMessages(ctx, im.box, im.topFolder)
	if err != nil {
		return nil, err
	}
	m := &mailImporter{importer: im, known: known, in: bufio.NewReaderSize(nil, mime.MaxHeaderSize), ownFolders: map[string]bool{},
		folders: map[string]*targetFolder{}, targets: map[string]*targetFolder{}, newUses: map[mailstore.SpecialUse]string{}}
	for _, f := range im.box.Folders() {
		if !f.NoSelect {
			m.ownFolders[f.Name] = true
		}
	}
	if err := read(ctx, m); err != nil {
		return nil, err
	}
	// A stored copy that no folder of the upload has claimed may have been moved by the user, so it stands for a missing one.
	plan := slices.SortedFunc(maps.Values(m.targets), func(a, b *targetFolder) int { return strings.Compare(a.Name, b.Name) })
	for _, to := range plan {
		all := len(to.missing)
		to.missing, to.positions = slices.DeleteFunc(to.missing, func(p plannedMessage) bool { return known.takeAny(p.sum) }), nil
		to.Elsewhere = all - len(to.missing)
		slices.SortFunc(to.missing, func(a, b plannedMessage) int {
			return cmp.Or(cmp.Compare(a.received, b.received), cmp.Compare(a.offset, b.offset))
		})
	}
	return plan, nil
}

// add plans a message for each of its folders. item is its position in the file.
func (m *mailImporter) add(ctx context.Context, source *archive.Source, f *archive.File, item string, message *mailfile.Message) error {
	planned, header, err := m.readText(message.Text)
	if err != nil {
		return err
	} else if planned.size > m.maxMessageBytes {
		m.leaveOut(f.Path, item, errLargeMessage)
		return nil
	} else if err := m.known.load(ctx, header); err != nil {
		return err
	}
	if m.isProtected {
		m.leaveOut(f.Path, item, errProtectedMessage)
	}
	if planned.received = message.Received.Unix(); message.Received.IsZero() {
		planned.received = cmp.Or(header.Envelope.Date, f.Modified, m.now).Unix()
	}
	if source.Folder == nil { // an export has the labels that the user has kept
		message.Flags = append(message.Flags, message.Categories...)
	}
	key, names := copyKey{sum: planned.sum}, [][]string{source.Levels}
	if source.Folder != nil {
		key.number = m.occurrences[key.sum]
		m.occurrences[key.sum]++
	} else if message.Folders != nil {
		names = nil
		for _, name := range message.Folders {
			names = append(names, strings.Split(name, "/"))
		}
	}
	for _, levels := range names {
		if to, err := m.folder(ctx, levels, source.Folder); err != nil {
			return err
		} else if to != nil {
			m.addCopy(to, key, planned, message.Flags)
		}
	}
	if m.copyCount > maxCopies {
		return errManyMessages
	} else if m.spooledBytes-m.checkedBytes < batchBytes {
		return nil
	}
	m.checkedBytes = m.spooledBytes
	return m.checkSpace(m.spooledBytes)
}

// readText reads a message, up to one byte more than the maximum size. It writes the text to the end of the spool, where the next
// message overwrites it unless addCopy needs it.
func (m *mailImporter) readText(text io.Reader) (p plannedMessage, header *mime.Structure, err error) {
	if !m.isPreview && m.openMessage == nil {
		text = io.TeeReader(text, io.NewOffsetWriter(m.spool, m.spooledBytes))
	}
	limited := &io.LimitedReader{R: text, N: m.maxMessageBytes + 1}
	m.in.Reset(limited)
	start, err := m.in.Peek(mime.MaxHeaderSize)
	if err != nil && err != io.EOF {
		return p, nil, err
	} else if end := bytes.Index(start, []byte("\r\n\r\n")); end >= 0 {
		start = start[:end+4]
	}
	m.isProtected = imapfetch.IsRightsProtected(start)
	if header, err = mime.Parse(bytes.NewReader(start), int64(len(start))); err == nil {
		p.sum, err = mailfile.ReadFingerprint(m.in)
	}
	p.offset, p.size = m.spooledBytes, m.maxMessageBytes+1-limited.N
	return p, header, err
}

// addCopy plans one copy of a message. Copies that the upload repeats in a folder become one, with the earliest date and the flags of
// all. It is marked as deleted only if all are. The flags of a stored message never change.
func (m *mailImporter) addCopy(to *targetFolder, key copyKey, p plannedMessage, flags []string) {
	if i, isRepeated := to.positions[key]; isRepeated {
		if to.Repeated++; i >= 0 {
			first, bits := &to.missing[i], m.flagBits(to, flags)
			first.flags = (first.flags|bits)&^deletedBit | first.flags&bits
			first.received = min(first.received, p.received)
		}
		return
	}
	if m.copyCount++; m.known.take(key.sum, to.Name) {
		to.Existing++
		to.positions[key] = -1
		return
	}
	p.flags = m.flagBits(to, flags)
	to.positions[key], to.missing, m.spooledBytes = int32(len(to.missing)), append(to.missing, p), p.offset+p.size
}

// flagBits omits the keywords that are not IMAP atoms (RFC 9051 section 9), and those beyond a folder's limit.
func (m *mailImporter) flagBits(to *targetFolder, flags []string) (bits uint64) {
	const maxFlags = 64 // the system flags and mailstore.MaxKeywords
	isSpecial := func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune(`(){%*"\]`, r) }
	for _, flag := range flags {
		isValid := len(flag) <= mailstore.MaxKeyword && !strings.ContainsFunc(flag, isSpecial)
		if i := slices.IndexFunc(to.flags, func(f mailstore.Flag) bool { return strings.EqualFold(string(f), flag) }); i >= 0 {
			bits |= 1 << i
		} else if isValid && len(to.flags) < maxFlags {
			bits |= 1 << len(to.flags)
			to.flags = append(to.flags, mailstore.Flag(strings.Clone(flag)))
		} else {
			m.loseKeyword(to, mailstore.Flag(flag))
		}
	}
	return bits
}

func (im *importer) loseKeyword(to *targetFolder, keyword mailstore.Flag) {
	const maxReported = labels.MaxLabels // for one folder
	if !to.lostKeywords[keyword] && len(to.lostKeywords) < maxReported {
		to.lostKeywords[keyword] = true
		im.leaveOut(to.Name, string(keyword), errKeywords)
	}
}

// folder plans the folder for a name in the upload, or returns nil if it cannot be created. Only an export has a description.
func (m *mailImporter) folder(_ context.Context, levels []string, described *archive.Folder) (*targetFolder, error) {
	key := strings.Join(levels, "/")
	if to, isKnown := m.folders[key]; isKnown {
		return to, nil
	} else if len(m.folders) > 2*mailstore.MaxFolders {
		return nil, errNoFolder
	}
	name, use := m.folderName(levels, described)
	var to *targetFolder
	if name, err := mailstore.FolderName(cmp.Or(m.newUses[use], name)); err == nil {
		to = m.target(name)
	}
	if m.folders[key] = to; to == nil {
		m.leaveOut(key, "", errNoFolder)
	} else if !to.isInUpload {
		to.isInUpload, to.isSubscribed, to.use = true, described == nil || !described.IsUnsubscribed, use
		if to.IsNew && use != "" {
			m.newUses[use] = to.Name
		}
	}
	return to, nil
}

// target returns the plan for a folder and plans its missing parents. It returns nil if the mailbox would have too many folders.
func (m *mailImporter) target(name string) *targetFolder {
	if to := m.targets[name]; to != nil {
		return to
	}
	isNew := !m.ownFolders[name]
	if isNew {
		i := strings.LastIndexByte(name, '/')
		if i >= 0 && !m.ownFolders[name[:i]] && m.target(name[:i]) == nil || len(m.ownFolders)+m.newFolderCount >= mailstore.MaxFolders {
			return nil
		}
		m.newFolderCount++
	}
	m.targets[name] = &targetFolder{FileImportFolder: apitypes.FileImportFolder{Name: name, IsNew: isNew},
		positions: map[copyKey]int32{}, lostKeywords: map[mailstore.Flag]bool{},
		flags: []mailstore.Flag{mailstore.Deleted, mailstore.Seen, mailstore.Answered, mailstore.Flagged, mailstore.Draft}}
	return m.targets[name]
}
