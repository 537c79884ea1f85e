package backup

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// If the destination's latest backup is the one that this process has made, it is the *base* of the next one, and the two
// offices exchange only the differences. Log files never change while the process runs, so the base's files need no comparison.

// basePrefix begins the word of a list request that has the digest of a base.
const basePrefix = "base="

// Base remembers the last backup that Push has completed. The zero value is ready to use. It must not outlive the
// process, because the log can be replaced between two starts.
type Base struct {
	digest      string
	files       []byte // in pages
	wasCompared bool   // the destination's files are known to have the log's content
}

// remember does nothing if b is nil.
func (b *Base) remember(x *Summary, wasCompared bool) error {
	if b == nil {
		return nil
	}
	files, err := encodePages(x.Files)
	if err == nil {
		*b = Base{digest: x.digest(), files: files, wasCompared: wasCompared}
	}
	return err
}

// digest identifies a backup by its time and its files.
func (x *Summary) digest() string {
	hash := sha256.New()
	fmt.Fprintln(hash, x.At.UnixNano())
	for _, file := range x.Files {
		io.WriteString(hash, file+"\n")
	}
	return hex.EncodeToString(hash.Sum(nil))
}

// listStored is List for the sender. unconfirmed are the received files whose content may differ from the log's. If the
// result has a Base, its Files are those of the base.
func (s *Source) listStored(ctx context.Context, dial Dial) (there Summary, unconfirmed []string, err error) {
	form := "pages"
	hasBase := s.Base != nil && s.Base.digest != ""
	if hasBase {
		form += " " + basePrefix + s.Base.digest
	}
	if there, err = askSummary(ctx, s.Node, form, dial); err != nil {
		return there, nil, err
	}

	if !hasBase || there.Base != s.Base.digest {
		there.Base = ""
		return there, there.Received, nil
	}

	isInDoubt := setOf(there.Files)
	unconfirmed = there.Received
	if there.Files, err = decodePages[string](s.Base.files); err != nil {
		return there, nil, err
	}
	intact := slices.DeleteFunc(slices.Clone(there.Files), func(file string) bool { return isInDoubt[file] })
	there.Received = append(intact, unconfirmed...)
	if !s.Base.wasCompared {
		unconfirmed = there.Received
	}
	return there, unconfirmed, nil
}

// listChanges answers a list request that names the latest backup in a NODE directory as its base. In the result, Files has
// the base's files that are missing, damaged or replaced, and Received lacks its other files. For any other request, it
// returns the zero Summary.
func (s *Store) listChanges(dir string, args []string) (Summary, error) {
	i := slices.IndexFunc(args, func(arg string) bool { return strings.HasPrefix(arg, basePrefix) })
	if i < 0 {
		return Summary{}, nil
	}

	defer s.lock()()
	h, err := s.load(dir)
	digest := strings.TrimPrefix(args[i], basePrefix)
	if err != nil || h.latest.digest() != digest {
		return Summary{}, err
	}
	delete(s.pinned, dir) // a new backup begins

	x := Summary{At: h.latest.At, Point: h.latest.Point, Base: digest}
	pinned := h.pinned()
	for i, name := range h.latest.Files {
		_, exists := h.current[name]
		isIntact := exists && !h.isMarked(name)
		if isIntact && i < len(h.latest.Versions) {
			f := pinned[name]
			isIntact = f != nil && f.Version == h.latest.Versions[i] && !h.isDamaged(f)
		}
		if isIntact {
			delete(h.current, name)
		} else {
			x.Files = append(x.Files, name)
		}
	}
	x.Received = h.received()
	return x, nil
}

// abbreviate replaces each run of files that also follow each other in base with "START+COUNT".
func abbreviate(files, base []string) (items []string) {
	positions := make(map[string]int, len(base))
	for i, file := range base {
		positions[file] = i
	}

	for len(files) > 0 {
		start, isInBase := positions[files[0]]
		item, count := files[0], 1
		if isInBase {
			for count < min(len(files), len(base)-start) && files[count] == base[start+count] {
				count++
			}
			item = fmt.Sprintf("%d+%d", start, count)
		}
		items = append(items, item)
		files = files[count:]
	}
	return items
}

// expandRuns undoes abbreviate.
func expandRuns(items, base []string) ([]string, error) {
	files := make([]string, 0, len(base)+len(items))
	for _, item := range items {
		if strings.HasSuffix(item, ending) {
			files = append(files, item)
			continue
		}

		startText, countText, _ := strings.Cut(item, "+")
		start, errStart := strconv.ParseUint(startText, 10, 30)
		count, errCount := strconv.ParseUint(countText, 10, 30)
		isInBase := errStart == nil && errCount == nil && int(start+count) <= len(base)
		if !isInBase || len(files)+int(count) > len(base)+len(items) {
			return nil, errors.New("invalid run in the list of files")
		}
		files = append(files, base[start:start+count]...)
	}
	return files, nil
}

// sentFiles returns the files of the summary of a keep request.
func (h *history) sentFiles(sent Summary) ([]string, error) {
	if sent.Base == "" {
		return sent.Files, nil
	}
	if sent.Base != h.latest.digest() {
		return nil, errors.New("the latest backup has changed meanwhile")
	}
	return expandRuns(sent.Files, h.latest.Files)
}
