package backup

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"slices"
	"strings"
)

// A Summary has three forms. Normally it is one line of JSON. If that line would be too long, it is *paged*: a stub, followed by
// Files, Versions and Received in pages. A *brief* summary describes a backup of any size without listing all of its files.

const (
	// stubFile is the only file in the stub of a paged summary. Its name is invalid, so a stub never passes for a backup.
	stubFile = "/update Posthouse to read this backup"
	// maxBriefFiles is the longest list that a brief summary has in full. A slow line carries it within a second.
	maxBriefFiles = 1000
)

// isLarge reports whether the backup's list of files is too long for one line.
func (x *Summary) isLarge() bool {
	const versionBytes, otherBytes = 10, 1024 // what the store adds for each file, and in all
	sent := Summary{Office: x.Office, At: x.At, Files: x.Files, LogBytes: x.LogBytes}
	return !sent.fitsIn(maxLine - versionBytes*len(x.Files) - otherBytes)
}

// fitsIn reports whether the summary's JSON has at most the given size.
func (x *Summary) fitsIn(limitBytes int) bool {
	nameBytes := 0
	for _, name := range x.Files {
		nameBytes += len(name)
	}
	if nameBytes > limitBytes {
		return false
	}

	b, err := x.MarshalJSON()
	return err == nil && len(b) <= limitBytes
}

// brief returns a summary that lists only the files that CheckKey, HasOfficeState and FetchOffice need.
func (x Summary) brief() Summary {
	x.Received = nil
	if len(x.Files) <= maxBriefFiles {
		return x
	}
	return x.short()
}

// short is brief for a backup of any size.
func (x Summary) short() Summary {
	if len(x.Files) == 0 {
		return x
	}

	var needed []int
	var marks []string
	officeFile := 0
	for i, file := range x.Files {
		_, mark := unkeyed(file)
		if len(marks) < 3 && !slices.Contains(marks, mark) { // one may be empty, and no key matches two
			marks = append(marks, mark)
			needed = append(needed, i)
		}
		if strings.HasPrefix(file, officePrefix) {
			officeFile = i
		}
	}
	needed = append(needed, officeFile)
	slices.Sort(needed)

	out := x
	out.Files, out.Versions, out.Omitted = nil, nil, Omitted{}
	for _, i := range slices.Compact(needed) {
		out.Files = append(out.Files, x.Files[i])
		if i < len(x.Versions) {
			out.Versions = append(out.Versions, x.Versions[i])
		}
	}
	out.Omitted = Omitted{Files: x.Omitted.Files + len(x.Files) - len(out.Files), ArchiveBytes: x.ArchiveBytes() - out.ArchiveBytes()}
	return out
}

// Omitted describes the files that a brief Summary does not list.
type Omitted struct {
	Files        int   `json:"files"`
	ArchiveBytes int64 `json:"archive_bytes,omitempty"`
}

// stub returns the first line of a paged summary.
func (x *Summary) stub() Summary {
	brief := x.brief()
	return Summary{Office: x.Office, At: x.At, SizeBytes: x.SizeBytes, Files: []string{stubFile}, Paged: &brief}
}

func (x *Summary) writePaged(w io.Writer) error {
	if err := json.NewEncoder(w).Encode(x.stub()); err != nil {
		return err
	}
	if err := writePages(w, x.Files); err != nil {
		return err
	}
	if err := writePages(w, x.Versions); err != nil {
		return err
	}
	return writePages(w, x.Received)
}

// encode returns the stored form of the summary.
func (x *Summary) encode() ([]byte, error) {
	if !x.isLarge() {
		return json.Marshal(x)
	}
	var b bytes.Buffer
	err := x.writePaged(&b)
	return b.Bytes(), err
}

// writeReply writes the summary in one line if it fits, and otherwise paged.
func (x *Summary) writeReply(w io.Writer) error {
	if x.fitsIn(maxLine - 1) {
		return json.NewEncoder(w).Encode(x)
	}
	return x.writePaged(w)
}

// readPaged reads the pages that follow a stub, and returns the complete summary.
func readPaged(stub Summary, r *bufio.Reader, maxFiles int) (_ Summary, err error) {
	x := *stub.Paged
	x.Omitted = Omitted{}
	if x.Files, err = readPages[string](r, maxFiles); err != nil {
		return Summary{}, err
	}
	if x.Versions, err = readPages[int](r, len(x.Files)); err != nil {
		return Summary{}, err
	}
	if x.Received, err = readPages[string](r, maxFiles); err != nil {
		return Summary{}, err
	}
	return x, nil
}
