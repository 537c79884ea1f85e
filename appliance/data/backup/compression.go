package backup

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"filippo.io/age"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/data/backup/frames"
	"posthouse/mesh/domain"
)

// compressionSetting is set if the offices compress their backups. It counts only while they go to a bucket.
var compressionSetting = setting.Key[bool]{Name: "backup.compress", Codec: setting.Flag("yes"),
	Label: setting.Label{Name: "backup compression"}}

func (b *Backups) compresses() bool {
	_, hasBucket := writerOf(b.state)
	return hasBucket && compressionSetting.Get(b.state)
}

// compressedEnding ends the name of a compressed file, and holds the size of its content in base 36.
var compressedEnding = regexp.MustCompile(`\.Z([0-9a-z]{7})\.age$`)

// maxCompressedBytes is a size that fits into compressedEnding.
const maxCompressedBytes = 64 << 30

// compressedName returns the name for a compressed copy of a keyed file.
func compressedName(file string, sizeBytes int64) string {
	return fmt.Sprintf("%s.Z%07s%s", strings.TrimSuffix(file, ending), strconv.FormatInt(sizeBytes, 36), ending)
}

// parseCompressed undoes compressedName. It returns any other name unchanged.
func parseCompressed(name string) (file string, sizeBytes int64, ok bool) {
	m := compressedEnding.FindStringSubmatch(name)
	if m == nil {
		return name, 0, false
	}
	sizeBytes, _ = strconv.ParseInt(m[1], 36, 64)
	return strings.TrimSuffix(name, m[0]) + ending, sizeBytes, true
}

func (x *Summary) isCompressed() bool {
	return slices.ContainsFunc(x.Files, compressedEnding.MatchString)
}

// describeCompression adds an office to the lists of those whose backups in the bucket are compressed.
func (ix bucketIndex) describeCompression(office *domain.Node, status *apitypes.BucketStatus) {
	older := ix.Entries
	if office.Member() && len(older) > 0 { // a removed office cannot replace its latest backup
		older = older[:len(older)-1]
		if ix.latest().IsCompressed || ix.Version == compressedIndex {
			status.CompressedLatest = append(status.CompressedLatest, office.Name)
		}
	}
	if slices.ContainsFunc(older, func(e bucketEntry) bool { return e.IsCompressed }) {
		status.CompressedOlder = append(status.CompressedOlder, office.Name)
	}
}

// chooseCompressed selects the files to compress. One that the destination knows without compression stays as it is, so that it
// is not sent again, and so that a repair also serves the older restore points.
func (s *Source) chooseCompressed(there Summary, sizes map[string]int64) {
	s.compressed = map[string]string{}
	isKnown := setOf(slices.Concat(there.Files, there.Received))
	for _, name := range slices.Concat(s.FileNames, s.ArchiveNames) {
		file := keyed(name, s.PublicKey)
		if !isKnown[file] && sizes[name] <= maxCompressedBytes {
			s.compressed[name] = compressedName(file, sizes[name])
		}
	}
}

// storedName returns the name of a file at the destination.
func (s *Source) storedName(name string) string {
	if file, ok := s.compressed[name]; ok {
		return file
	}
	return keyed(name, s.PublicKey)
}

// openContent decrypts a stored file and, if its name says so, decompresses it.
func openContent(file string, stored io.Reader, key age.Identity) (io.Reader, error) {
	plain, err := age.Decrypt(stored, key)
	_, sizeBytes, isCompressed := parseCompressed(file)
	if err != nil || !isCompressed {
		return plain, err
	}
	return frames.NewReader(plain, sizeBytes)
}

// openContentAt is openContent for reading parts. It needs the end of the file to be intact.
func openContentAt(file string, stored io.ReaderAt, storedBytes int64, key age.Identity) (_ io.ReaderAt, sizeBytes int64, _ error) {
	plain, plainBytes, err := age.DecryptReaderAt(stored, storedBytes, key)
	_, sizeBytes, isCompressed := parseCompressed(file)
	if err != nil || !isCompressed {
		return plain, plainBytes, err
	}

	content, err := frames.NewReaderAt(plain, plainBytes, sizeBytes)
	if err != nil {
		return nil, 0, err
	}
	return content, sizeBytes, nil
}
