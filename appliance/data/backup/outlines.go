package backup

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"posthouse/mailstore/log"
)

const (
	// outlinePrefix begins the name of a segment's compressed outline (see log.WriteOutline). The name
	// continues with the segment's sourceID, so that an outline is never paired with another segment of the
	// same name, and then a hyphen and that name.
	outlinePrefix = "outline-"
	// minOutlinedBytes is the size from which a segment gets an outline. Reading one message from a
	// segment costs three 64 KiB chunks, so a smaller segment is downloaded whole.
	minOutlinedBytes = 256 << 10
)

// outlinedName returns the name of the segment that a file is the outline of.
func outlinedName(name string) (segment string, ok bool) {
	rest, isOutline := strings.CutPrefix(name, outlinePrefix)
	_, segment, ok = strings.Cut(rest, "-")
	return segment, ok && isOutline
}

// outlinesAmong returns the names of the outlines among a backup's files, by segment.
func outlinesAmong(files []string) map[string]string {
	outlines := map[string]string{}
	for _, file := range files {
		if strings.HasPrefix(file, outlinePrefix) {
			name, _ := unkeyed(file)
			segment, _ := outlinedName(name)
			outlines[segment] = name
		}
	}
	return outlines
}

// addOutline calls add with the outline of a log file, if the file gets one. The content is nil if the
// destination has it already.
func (s *Source) addOutline(name string, isStored map[string]bool, add func(name string, content *io.SectionReader) error) error {
	if !log.IsSegmentName(name) {
		return nil
	}
	if outline, ok := s.outlines[name]; ok && isStored[keyed(outline, s.PublicKey)] {
		return add(outline, nil)
	}

	file, err := s.FS.OpenFile(filepath.Join(s.Dir, name))
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil || size < minOutlinedBytes {
		return err
	}
	id, err := sourceID(io.NewSectionReader(file, 0, size))
	if err != nil {
		return fmt.Errorf("back up %s: %w", name, err)
	}
	outline := outlinePrefix + id + "-" + name
	if isStored[keyed(outline, s.PublicKey)] {
		return add(outline, nil)
	}
	var content bytes.Buffer
	w := gzip.NewWriter(&content)
	if err := errors.Join(log.WriteOutline(w, file), w.Close()); err != nil {
		return fmt.Errorf("back up %s: %w", name, err)
	}
	return add(outline, io.NewSectionReader(bytes.NewReader(content.Bytes()), 0, int64(content.Len())))
}
