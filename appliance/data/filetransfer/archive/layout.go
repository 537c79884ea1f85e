package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"posthouse/appliance/core/charset"
	"posthouse/appliance/data/filetransfer/mailfile"
	"posthouse/mailstore"
)

// Format is the format of the files of a Source.
type Format int

// The file formats that can be imported. The mail formats come first.
const (
	Maildir  Format = iota // mail in a Maildir directory
	Mbox                   // mail in an mbox file
	Messages               // mail in .eml files, one message each
	Calendar               // an iCalendar file
	Contacts               // a vCard file
)

// Source is one unit to import: a mail folder, or a file of events or contacts.
type Source struct {
	Format Format
	// Path is the path of the source's file or, for the formats Maildir and Messages, of its directory.
	Path  string
	Files []*File // one per message for Maildir and Messages; otherwise a single file
	// Levels is a mail folder's name, split into its hierarchy levels, such as {"Projects", "2024"}. It
	// is empty for loose message files, which belong to no folder.
	Levels []string
	// Keywords is the file that names a Maildir folder's keywords (see mailfile.KeywordsFile), or nil.
	Keywords *File
	// Folder is the Manifest's description of a mail folder, or nil if there is none.
	Folder *Folder
	// Collection is the Manifest's description of a calendar or address book, or nil if there is none.
	Collection *Collection
}

// Reasons why a file is not imported.
var (
	// ErrUnreadable means that the file cannot be read because it is damaged, encrypted or a link.
	ErrUnreadable = errors.New("the file is damaged, encrypted or a link")
	// ErrUnknown means that the file's format is not recognized.
	ErrUnknown = errors.New("the file has an unknown format")
	// ErrOutlook means that the file is an Outlook data file (.pst or .ost), which is not supported.
	ErrOutlook = errors.New("the file is an Outlook data file")
	// ErrPacked means that the file is a nested ZIP archive, or a tar, gzip or other unsupported archive.
	ErrPacked = errors.New("the file is another archive")
	// ErrSettings means that the file is an export's SettingsFile. Settings are exported for the user
	// to read, and cannot be imported.
	ErrSettings = errors.New("the file has settings")
	// ErrIncomplete means that the file is IncompleteFile, the marker of an export that did not finish.
	ErrIncomplete = errors.New("the export is incomplete")
)

// maxItemFiles limits the calendar and contact files of an upload.
const maxItemFiles = 100_000

// Errors of Scan.
var (
	// ErrTooManyFolders means that the upload has more mail folders than a mailbox can have.
	ErrTooManyFolders = errors.New("the archive has too many mail folders")
	// ErrTooManyItemFiles means that the upload has more than 100,000 calendar and contact files.
	ErrTooManyItemFiles = errors.New("the archive has too many calendar and contact files")
)

// Contents is the importable data that Scan has found in a set of files.
type Contents struct {
	Sources []*Source // the mail folders, calendar files and contact files
	// Collections lists the calendars and address books that manifests describe, including empty ones.
	Collections []*Collection
}

type scanner struct {
	Contents
	files       []File
	itemFiles   int                // the Sources that are not mail
	directories map[string]*Source // of the formats Maildir and Messages
	leaveOut    func(path string, reason error)
	// manifestBytes is the size of the manifests so far, which share one limit because they stay in memory.
	manifestBytes int64
}

// Scan finds the mail folders, calendars and address books among files. It calls leaveOut for each
// file that cannot be imported, except for indexes and similar metadata. The files must be sorted by path.
func Scan(ctx context.Context, files []File, leaveOut func(path string, reason error)) (Contents, error) {
	s := &scanner{files: files, directories: map[string]*Source{}, leaveOut: leaveOut}
	var others []*File
	for i := range files {
		f := &files[i]
		parent := directoryOf(f.Path)
		switch {
		case isMetadata(f.Path) && path.Ext(f.Path) != ".msf" || f.Path == "":
		case f.IsDirectory && path.Base(f.Path) == "cur":
			s.directory(parent, Maildir)
		case !f.IsDirectory && (path.Base(parent) == "cur" || path.Base(parent) == "new") && isMaildirMessage(f.Path):
			source := s.directory(directoryOf(parent), Maildir)
			source.Files = append(source.Files, f)
		default:
			others = append(others, f)
		}
		if err := s.checkLimits(); err != nil {
			return Contents{}, err
		}
	}
	var manifests []*File
	for _, f := range others {
		if path.Base(f.Path) == ManifestFile {
			manifests = append(manifests, f)
		} else if !f.IsDirectory && !isMetadata(f.Path) {
			s.addFile(f)
		}
		if err := cmp.Or(ctx.Err(), s.checkLimits()); err != nil {
			return Contents{}, err
		}
	}
	s.nameFolders()
	for i, f := range manifests {
		const maxManifests = 10
		if i >= maxManifests || !s.readManifest(f) {
			leaveOut(f.Path, ErrUnreadable)
		} else if err := s.checkLimits(); err != nil {
			return Contents{}, err
		}
	}
	return s.Contents, nil
}

func (s *scanner) checkLimits() error {
	if len(s.Sources)-s.itemFiles > mailstore.MaxFolders {
		return ErrTooManyFolders
	} else if s.itemFiles > maxItemFiles {
		return ErrTooManyItemFiles
	}
	return nil
}

func (s *scanner) has(name string) bool {
	_, ok := slices.BinarySearchFunc(s.files, name, func(f File, name string) int { return strings.Compare(f.Path, name) })
	return ok
}

// isMaildirMessage tells a message from another file in a directory that happens to be named "new".
func isMaildirMessage(name string) bool {
	return !slices.Contains([]string{".mbox", ".ics", ".vcf", ".msf"}, path.Ext(name)) &&
		(path.Base(directoryOf(name)) == "cur" || path.Ext(name) != ".eml")
}

func directoryOf(name string) string { return name[:max(0, strings.LastIndexByte(name, '/'))] }

func isMetadata(name string) bool {
	base := path.Base(name)
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(base, prefix) }
	return strings.Contains("/"+name+"/", "/__MACOSX/") || path.Ext(base) == ".msf" ||
		slices.ContainsFunc([]string{"._", "dovecot.", "dovecot-uid", "dovecot-acl", "courierimap", ".mbsyncstate"}, hasPrefix) &&
			base != "dovecot.mbox" ||
		slices.Contains([]string{".DS_Store", "Thumbs.db", "desktop.ini", "maildirfolder", "maildirsize", "subscriptions", ".subscriptions",
			".uidvalidity", "table_of_contents", "Info.plist", "popstate.dat", "filterlog.html", "archive_browser.html"}, base)
}

func (s *scanner) directory(name string, format Format) *Source {
	key := name
	if format == Messages {
		key += "/"
	}
	if s.directories[key] == nil {
		s.directories[key] = &Source{Format: format, Path: name}
		s.Sources = append(s.Sources, s.directories[key])
	}
	return s.directories[key]
}

func (s *scanner) addFile(f *File) {
	parent, base, extension := directoryOf(f.Path), path.Base(f.Path), strings.ToLower(path.Ext(f.Path))
	switch {
	case base == mailfile.KeywordsFile:
		s.directory(parent, Maildir).Keywords = f
		return
	case base == IncompleteFile:
		s.leaveOut(f.Path, ErrIncomplete)
		return
	case base == SettingsFile:
		s.leaveOut(f.Path, ErrSettings)
		return
	case path.Base(parent) == "tmp" && s.directories[directoryOf(parent)] != nil: // an unfinished delivery
		return
	}
	format, err := Messages, error(nil)
	isThunderbirdFolder := s.has(f.Path+".msf") || s.has(f.Path+".sbd") || path.Ext(parent) == ".sbd"
	if f.Size == 0 && (extension == ".mbox" || base == "mbox" || extension == "" || isThunderbirdFolder) {
		format = Mbox
		if _, openErr := f.Read(1); openErr != nil {
			err = ErrUnreadable
		}
	} else if extension != ".eml" {
		format, err = detectFormat(f)
	}
	switch {
	case err != nil:
		s.leaveOut(f.Path, err)
	case format == Messages:
		source := s.directory(parent, Messages)
		source.Files = append(source.Files, f)
	default:
		s.Sources = append(s.Sources, &Source{Format: format, Path: f.Path, Files: []*File{f}})
		if format > Messages {
			s.itemFiles++
		}
	}
}

// RefuseByContent checks the first bytes of a file for formats that cannot be imported. It returns
// ErrOutlook for an Outlook data file, ErrPacked for an archive such as tar or gzip, and nil for
// anything else, including a ZIP archive.
func RefuseByContent(start []byte) error {
	hasPrefix := func(prefix string) bool { return bytes.HasPrefix(start, []byte(prefix)) }
	const tarMagicOffset = 257
	switch {
	case hasPrefix("!BDN"):
		return ErrOutlook
	case slices.ContainsFunc([]string{"\x1f\x8b", "7z\xbc\xaf", "Rar!\x1a", "\xfd7zXZ", "\x28\xb5\x2f\xfd"}, hasPrefix),
		bytes.HasPrefix(start[min(len(start), tarMagicOffset):], []byte("ustar")):
		return ErrPacked
	}
	return nil
}

func detectFormat(f *File) (Format, error) {
	const sniffBytes = 16 << 10
	start, err := f.Read(sniffBytes)
	if err != nil {
		return 0, ErrUnreadable
	} else if err := RefuseByContent(start); err != nil {
		return 0, err
	}
	text := string(start)
	if encoding := charset.DetectUTF16(start); encoding != "" {
		text, _ = charset.Convert(start, encoding, 3*sniffBytes)
	}
	switch text = strings.ToUpper(text); {
	case strings.EqualFold(path.Ext(f.Path), ".zip"):
		return 0, ErrPacked
	case mailfile.IsMbox(start):
		return Mbox, nil
	case mailfile.HasHeader(start) && !strings.HasPrefix(strings.TrimLeft(text, "\ufeff \t\r\n"), "BEGIN:"):
		return Messages, nil
	case strings.EqualFold(path.Ext(f.Path), ".emlx"): // a message with a length before it, which may contain a calendar
	case strings.Contains(text, "BEGIN:VCALENDAR"):
		return Calendar, nil
	case strings.Contains(text, "BEGIN:VCARD"):
		return Contacts, nil
	}
	return 0, ErrUnknown
}

// nameFolders sets Levels. Directories that only wrap all of the mail, such as "Takeout/Mail", are not part of the names.
func (s *scanner) nameFolders() {
	roots := map[string]bool{} // the top directories of Maildir++
	for _, source := range s.Sources {
		if source.Format == Maildir && strings.HasPrefix(path.Base(source.Path), ".") {
			roots[directoryOf(source.Path)] = true
		}
	}
	var mail []*Source
	var wrapper []string
	for _, source := range s.Sources {
		if source.Format > Messages {
			continue
		}
		outer, inner := source.splitPath(roots)
		if mail == nil {
			wrapper = outer
		}
		n := 0
		for n < min(len(wrapper), len(outer)) && wrapper[n] == outer[n] {
			n++
		}
		source.Levels, wrapper, mail = slices.Concat(outer, inner), wrapper[:n], append(mail, source)
	}
	for _, source := range mail {
		source.Levels = source.Levels[len(wrapper):]
		for i, level := range source.Levels {
			source.Levels[i] = mailfile.DecodeFolderName(level)
		}
	}
}

// splitPath returns the directories that may be mere wrappers, and the levels that certainly belong to the folder's name.
func (s *Source) splitPath(roots map[string]bool) (outer, inner []string) {
	if strings.Count(s.Path, "/")+strings.Count(s.Path, ".") > maxPathBytes/8 { // too long for a folder's name, and costly to split
		return nil, []string{s.Path}
	}
	levels := strings.FieldsFunc(s.Path, func(r rune) bool { return r == '/' })
	last := len(levels) - 1
	switch {
	case s.Format == Maildir && (last < 0 || roots[s.Path] || strings.EqualFold(strings.TrimPrefix(levels[last], "."), "Maildir")):
		return levels, []string{"INBOX"}
	case last < 0:
		return nil, nil
	case s.Format == Maildir && levels[last][0] == '.':
		return levels[:last], strings.FieldsFunc(levels[last], func(r rune) bool { return r == '.' })
	case s.Format == Mbox && last > 0 && levels[last] == "mbox" && path.Ext(levels[last-1]) == ".mbox": // Apple Mail
		levels, last = levels[:last], last-1
	}
	for i, level := range levels {
		if extension := path.Ext(level); slices.Contains([]string{".sbd", ".mbox", ".mbx"}, strings.ToLower(extension)) {
			levels[i], last = cmp.Or(strings.TrimSuffix(level, extension), level), min(last, i)
		}
	}
	return levels[:last], levels[last:]
}

// readManifest attaches the descriptions in a manifest to their sources, and reports whether it could be read.
func (s *scanner) readManifest(f *File) bool {
	const maxFolders, maxCollections, maxLevels = 10_000, 1000, 128
	var m Manifest
	data, err := f.Read(maxManifestBytes - s.manifestBytes)
	s.manifestBytes += int64(len(data))
	if err != nil || bytes.Count(data, []byte("{")) > 10*maxFolders || bytes.Count(data, []byte(",")) > 20*maxFolders ||
		json.Unmarshal(bytes.TrimPrefix(data, []byte("\ufeff")), &m) != nil ||
		m.Version != ManifestVersion || len(m.Folders) > maxFolders || len(m.Collections) > maxCollections {
		return false
	}
	sources := map[string]*Source{}
	for _, source := range s.Sources {
		sources[source.Path] = source
	}
	resolve := func(name string) string { return cleanPath(directoryOf(f.Path) + "/" + name) }
	for i := range m.Folders {
		folder := &m.Folders[i]
		source := sources[resolve(folder.Path)]
		if source == nil && folder.Messages == 0 { // some tools do not pack empty directories
			source = s.directory(resolve(folder.Path), Maildir)
		}
		if source != nil && source.Format <= Messages {
			source.Folder, source.Levels = folder, strings.SplitN(folder.Name, "/", maxLevels)
		}
	}
	for i := range m.Collections {
		c := &m.Collections[i]
		s.Collections = append(s.Collections, c)
		for _, name := range c.Paths {
			if source := sources[resolve(name)]; source != nil && c.IsAddressBook == (source.Format == Contacts) {
				source.Collection = c
			}
		}
	}
	return true
}
