package backup

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"posthouse/mailstore/log"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// A backup ends with the files of the mail archives, if it needs them. In memory they are files like any other, so
// restore points, checksums and pruning cover them. In JSON they are listed apart, under "archive".

// Archives are the mail archives at this office.
type Archives interface {
	// HasKeeper reports whether another office keeps copies of them.
	HasKeeper() bool
	// Dirs returns their directories, relative to the data directory.
	Dirs() []string
	// Seal ends the file that is being written.
	Seal() error
}

// archiveName matches the name of an archive file in a backup: its path, with "_" for "/", and its size. A file that
// has grown thus gets another name.
var archiveName = regexp.MustCompile(`^(archive(?:-copies_[0-9a-f]{16})?_[0-9]+\.arc)_([0-9]+)`)

func isArchived(name string) bool { return archiveName.MatchString(name) }

// parseArchived returns the path, relative to the data directory, and the size of a file for which isArchived holds.
func parseArchived(name string) (path string, sizeBytes int64) {
	m := archiveName.FindStringSubmatch(name)
	sizeBytes, _ = strconv.ParseInt(m[2], 10, 64)
	return strings.ReplaceAll(m[1], "_", "/"), sizeBytes
}

// CanHoldArchive reports whether backups are on and have a destination.
func (b *Backups) CanHoldArchive() bool {
	_, _, isOn := b.target(link.Copy)
	return isOn && b.PublicKey() != ""
}

// includesArchive reports whether the archive has no copy at another office, or the backup can outlast all offices.
func (b *Backups) includesArchive() bool {
	isOutside := BucketURL(b.state) != "" || filepath.IsAbs(placeOf(b.state))
	return b.Archives != nil && (isOutside || !b.Archives.HasKeeper())
}

// archiveFiles returns the names in a backup of the archive's files.
func (b *Backups) archiveFiles() (names []string, err error) {
	if !b.includesArchive() {
		return nil, nil
	}
	for _, dir := range b.Archives.Dirs() {
		sizes, err := fileSizes(b.Env.Disk, filepath.Join(b.Config.DataDir, dir))
		if err != nil {
			return nil, err
		}
		for _, file := range slices.Sorted(maps.Keys(sizes)) {
			if name := fmt.Sprintf("%s_%s_%d", strings.ReplaceAll(dir, "/", "_"), file, sizes[file]); isArchived(name) {
				names = append(names, name)
			}
		}
	}
	return names, nil
}

// sealArchive returns the archive files for a backup. Call it after the log's files are fixed, so that every message is
// either in these files or still waiting in that log.
func (b *Backups) sealArchive() ([]string, error) {
	if !b.includesArchive() {
		return nil, nil
	}
	if err := b.Archives.Seal(); err != nil { // the mail is backed up anyway, and so is the unfinished file
		b.Log.Warn("cannot end the current archive file", "err", err)
	}
	return b.archiveFiles()
}

// addArchive calls add for each archive file of the source. The content is nil if the destination has it already.
func (s *Source) addArchive(isStored map[string]bool, add func(name string, content *io.SectionReader) error) error {
	for _, name := range s.ArchiveNames {
		if isStored[s.storedName(name)] {
			if err := add(name, nil); err != nil {
				return err
			}
			continue
		}

		path, size := parseArchived(name)
		if err := withFile(s.FS, filepath.Join(filepath.Dir(s.Dir), path), func(content *io.SectionReader) error {
			return add(name, io.NewSectionReader(content, 0, size))
		}); err != nil {
			return err
		}
	}
	return nil
}

// ArchiveBytes returns the part of SizeBytes that only the restore of a machine needs.
func (x *Summary) ArchiveBytes() (total int64) {
	total = x.Omitted.ArchiveBytes
	for _, file := range x.Files {
		if isArchived(file) {
			_, size := parseArchived(file)
			total += size
		}
	}
	return total
}

// FetchArchive decrypts the archive files of a node's backup into dir, laid out as in a data directory. It skips the files
// that an earlier call has completed, and calls checkRoom with the size of each other file. Like Fetch, it continues after damage.
func FetchArchive(ctx context.Context, fs log.FS, dir string, nodeID mesh.NodeID, secret string, dial Dial,
	checkRoom func(neededBytes int64) error) error {
	x, err := list(ctx, nodeID, dial)
	if err != nil {
		return err
	}
	d := download{disk: fs, of: nodeID, summary: x, secret: secret, dial: dial, markPrefix: filepath.Join(dir, "damaged-")}
	for _, file := range x.Files {
		if !isArchived(file) {
			continue
		}
		path, size := parseArchived(file)
		path = filepath.Join(dir, path)
		if f, err := fs.Stat(path); err == nil && f.Size == size && d.isComplete(file, path) {
			continue
		}
		if err := checkRoom(size); err != nil {
			return err
		}
		if err := d.fetch(ctx, file, path); err != nil {
			return err
		}
	}
	return d.result()
}

// cutArchive splits a list before its first archive file.
func cutArchive[T any](all []T, name func(T) string) (others, archived []T) {
	if i := slices.IndexFunc(all, func(f T) bool { return isArchived(name(f)) }); i >= 0 {
		return all[:i], all[i:]
	}
	return all, nil
}

// The plain types lack the JSON methods.
type (
	plainSummary  Summary
	plainManifest manifest

	storedSummary struct {
		plainSummary
		Archive         []string `json:"archive,omitempty"`
		ArchiveVersions []int    `json:"archive_versions,omitempty"`
	}
	storedManifest struct {
		plainManifest
		Archive []*pointFile `json:"archive,omitempty"`
	}
)

// MarshalJSON implements json.Marshaler.
func (x Summary) MarshalJSON() ([]byte, error) {
	s := storedSummary{plainSummary: plainSummary(x)}
	s.Files, s.Archive = cutArchive(x.Files, func(name string) string { return name })
	if n := len(s.Files); len(x.Versions) > n {
		s.Versions, s.ArchiveVersions = x.Versions[:n], x.Versions[n:]
	}
	return json.Marshal(s)
}

// UnmarshalJSON implements json.Unmarshaler.
func (x *Summary) UnmarshalJSON(b []byte) error {
	var s storedSummary
	err := json.Unmarshal(b, &s)
	s.Files, s.Versions = append(s.Files, s.Archive...), append(s.Versions, s.ArchiveVersions...)
	*x = Summary(s.plainSummary)
	return err
}

// MarshalJSON implements json.Marshaler.
func (m manifest) MarshalJSON() ([]byte, error) {
	s := storedManifest{plainManifest: plainManifest(m)}
	s.Files, s.Archive = cutArchive(m.Files, func(f *pointFile) string { return f.Name })
	return json.Marshal(s)
}

// UnmarshalJSON implements json.Unmarshaler.
func (m *manifest) UnmarshalJSON(b []byte) error {
	var s storedManifest
	err := json.Unmarshal(b, &s)
	s.Files = append(s.Files, s.Archive...)
	*m = manifest(s.plainManifest)
	return err
}
