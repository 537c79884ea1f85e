// Package backup makes incremental, encrypted backups of an office's message log, stores them at
// another office or in a folder, and restores them.
//
// Log files never change once they are complete, so a backup sends only the files that the
// destination lacks. Each file is encrypted to a public key. No node has the private key, which is
// shown to an administrator once, so the office that stores a backup cannot read it. The schedule
// and the choice of destination are in backups.go. The office that stores a backup also keeps its
// restore points (history.go), prunes them (retention.go) and checks their files (verify.go). It can
// also copy the backups to an S3 bucket (offsite.go). An office without a replica also sends its changes
// between two nights (continuous.go).
package backup

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/backup/tail"
)

// Service is the name of the backup stream service. Each stream carries one request: a command
// line, followed by its data.
//
//	put NAME SOURCE          followed by the file in chunks; SOURCE identifies its content
//	compare                  followed by a JSON line that maps names to SOURCEs; returns the names with other content
//	keep                     followed by a Summary as one line of JSON; completes the backup
//	list NODE                returns the Summary of the latest backup
//	at ID list NODE          returns the Summary of a restore point
//	points NODE              returns the restore points
//	get NODE NAME [VERSION]  returns the file in chunks
//	read NODE NAME VERSION OFFSET LENGTH
//	                         returns the file's size (8 bytes) and that part of it
//	append BASE [BASE...]    returns an appendOffer; a frame for the tail of the first BASE may follow (tailstore.go)
//	tail NODE BASE N KIND    returns in chunks the frames of a KIND, log or office, among the first N of a tail
//
// Each chunk is preceded by its length (4 bytes). An empty chunk ends the file. A missing file is empty. The reply to put, keep
// and a frame is "ok" or "full". No request deletes or changes a restore point.
//
// A line has at most 8 MiB. "list NODE pages" and keep use a paged Summary if necessary, and "list NODE brief" asks for a brief
// one (summary.go), which "short" reduces further. With "tail-BASE", its Tail is that of another backup. "compare pages" takes
// pairs of a name and a SOURCE, and replies, in pages.
//
// "list NODE pages base=DIGEST" asks only for the differences from a backup. If the reply has Summary.Base, keep also takes
// the differences (changes.go).
const Service = "backup/1"

const (
	pieceSize = 64 << 10
	ending    = ".age"
	summary   = "backup.json"
	maxLine   = 8 << 20
	protocol  = 2
)

// Summary describes a complete backup.
type Summary struct {
	Office string `json:"office"` // name of the office that was backed up
	// At is the time of the backup.
	At    time.Time `json:"at"`
	Files []string  `json:"files"` // names of the backup's files, including their extensions
	// SizeBytes is the total size of the stored files.
	SizeBytes int64 `json:"bytes"`
	// LogBytes is the size of the message log before compression. It is 0 unless compression is on.
	LogBytes int64 `json:"log_bytes,omitempty"`
	// Received lists all complete files that the destination has for the office, including those of
	// an unfinished backup. It is set only when the office lists its own backup.
	Received []string `json:"received,omitzero"`
	// Point is the ID of the backup's restore point, or 0 if the destination keeps only the latest backup.
	Point int `json:"point,omitempty"`
	// Versions[i] is the version of Files[i]: the ID of the first restore point that contains that
	// file. Versions is empty if the destination keeps only the latest backup.
	Versions []int `json:"versions,omitempty"`
	// Turnover measures how fast files drop out of successive backups. The destination computes it and
	// uses it to estimate the space that restore points need.
	Turnover Turnover `json:"turnover,omitzero"`
	// Start is where the backup's tail begins. It is nil if a release before 1.7 has made or stored the backup.
	Start *tail.Position `json:"start,omitempty"`

	// Omitted is set if this is a brief summary that lists only some of the files; see Describe.
	Omitted Omitted `json:"omitted,omitzero"`
	// Paged is set only in the stub of a paged summary, and holds the brief summary.
	Paged *Summary `json:"paged,omitempty"`

	// Base is set if this summary has only the differences from the backup with that digest. It is never stored.
	Base string `json:"base,omitempty"`

	versionByFile map[string]int // nil until indexVersions is called

	// The remaining fields describe the destination. They are set in replies and never stored.

	KeepsPoints bool `json:"keeps_points,omitempty"` // the destination keeps restore points, so the next backup will become one
	IsFull      bool `json:"full,omitempty"`         // the destination is full: it has no space for more files

	// IsDamaged is set in a short reply if the latest backup has missing or damaged files.
	IsDamaged bool `json:"damaged,omitempty"`
	// Tail describes the changes that are stored beside the latest backup.
	Tail tail.State `json:"tail,omitzero"`

	// 1.6 takes a destination without these for one of an earlier release.
	Protocol     int  `json:"protocol,omitempty"` // always 2
	KeepsArchive bool `json:"keeps_archive,omitempty"`
	TakesPages   bool `json:"takes_pages,omitempty"`

	// DamagedManifest is set if this backup is used instead of a newer one in a bucket, and names that one's list of files.
	DamagedManifest string `json:"damaged_manifest,omitempty"`
}

// NewKey generates a company's backup key pair. The secret key must be shown only to an
// administrator and must never be stored.
func NewKey() (secret, public string, err error) {
	//lint:ignore SA1019 Released versions and their backups use X25519 keys.
	k, err := age.GenerateX25519Identity()
	if err != nil {
		return "", "", err
	}
	return k.String(), k.Recipient().String(), nil
}

const keyPrefix = "AGE-SECRET-KEY-"

// parseKey accepts a key as it is typed from paper: in any case, with spaces, and with O for 0.
func parseKey(secret string) (*age.X25519Identity, error) {
	key, err := age.ParseX25519Identity(normalizeKey(secret))
	if err != nil {
		return nil, ErrWrongKey
	}
	return key, nil
}

func normalizeKey(secret string) string {
	compact := strings.Join(strings.Fields(secret), "")
	return strings.ReplaceAll(strings.ToUpper(compact), "O", "0")
}

// IsKey reports whether secret has the form of a backup key.
func IsKey(secret string) bool {
	_, err := parseKey(secret)
	return err == nil
}

// ExplainWrongKey returns the user-facing error for a key that was refused. The key's checksum reveals a typing error.
func ExplainWrongKey(secret string) error {
	if !IsKey(secret) && strings.HasPrefix(normalizeKey(secret), keyPrefix) {
		return apitypes.Errorf(apitypes.Usage, "backup.key", "The backup key contains a typing error.").
			WithNext("Compare it with your copy. It has 74 characters.")
	}
	return apitypes.Errorf(apitypes.Usage, "backup.key",
		"The key does not match this backup. The backup key starts with AGE-SECRET-KEY and was shown when backups were turned on.").
		WithNext("If the key was replaced after this backup, enter the previous one.")
}

// CheckKey returns ErrWrongKey if secret is malformed or does not match the key fingerprints in the
// backup's file names. It does not decrypt anything.
func (x *Summary) CheckKey(secret string) error {
	k, err := parseKey(secret)
	if err != nil {
		return err
	}
	for _, f := range x.Files {
		if _, mark := unkeyed(f); mark != "" && mark != markOf(k.Recipient().String()) {
			return ErrWrongKey
		}
	}
	return nil
}

// HasOfficeState reports whether the backup includes the office's identity and its copy of the
// company configuration (see Office). Early versions backed up only mail.
func (x *Summary) HasOfficeState() bool {
	return slices.ContainsFunc(x.Files, func(f string) bool { return strings.HasPrefix(f, officePrefix) })
}

// keyed returns the name of a file's copy for a public key, so that a new key causes everything to be copied again.
func keyed(name, public string) string { return name + "." + markOf(public) + ending }

func markOf(public string) string { return public[len(public)-markLength:] }

const markLength = 8

// unkeyed undoes keyed and compressedName. Release 0.9 did not mark names with the key, so only reading such a file shows
// whether a key opens it.
func unkeyed(file string) (name, mark string) {
	file, _, _ = parseCompressed(file)
	name = strings.TrimSuffix(file, ending)
	if i := len(name) - markLength - 1; i > 0 && name[i] == '.' {
		return name[:i], name[i+1:]
	}
	return name, ""
}

// pieces writes a stream as length-prefixed chunks, so that the reader can detect truncation.
type pieces struct {
	w *bufio.Writer
}

func newPieces(w io.Writer) *pieces { return &pieces{bufio.NewWriterSize(w, pieceSize+4)} }

// Write implements io.Writer: it writes b as length-prefixed chunks.
func (p *pieces) Write(b []byte) (n int, err error) {
	for part := range slices.Chunk(b, pieceSize) {
		var size [4]byte
		binary.BigEndian.PutUint32(size[:], uint32(len(part)))
		if _, err := p.w.Write(size[:]); err != nil {
			return n, err
		}
		k, err := p.w.Write(part)
		if n += k; err != nil {
			return n, err
		}
	}
	return n, nil
}

// Close writes the empty chunk that ends the stream, and flushes. It does not close the underlying writer.
func (p *pieces) Close() error {
	_, err := p.w.Write(make([]byte, 4))
	return errors.Join(err, p.w.Flush())
}

// unpieces reads what pieces has written. A truncated stream returns io.ErrUnexpectedEOF.
type unpieces struct {
	r    io.Reader
	left uint32
	end  bool
}

// Read implements io.Reader: it returns the chunks' data without their length prefixes.
func (p *unpieces) Read(b []byte) (int, error) {
	if p.end {
		return 0, io.EOF
	}
	if p.left == 0 {
		var size [4]byte
		if _, err := io.ReadFull(p.r, size[:]); err != nil {
			return 0, cut(err)
		}
		if p.left = binary.BigEndian.Uint32(size[:]); p.left > pieceSize {
			return 0, errors.New("chunk too large")
		}
		if p.left == 0 {
			p.end = true
			return 0, io.EOF
		}
	}
	n, err := p.r.Read(b[:min(len(b), int(p.left))])
	p.left -= uint32(n)
	return n, cut(err)
}

func cut(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
