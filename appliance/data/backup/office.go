package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/cluster/record"
	"posthouse/mesh"
	"posthouse/mesh/election"
)

// Office holds everything besides mail that is needed to restore an office on an empty machine. It
// is stored as one more file of the backup, encrypted like the others, because it contains the
// office's secrets.
type Office struct {
	Version    int    `cbor:"1,keyasint"` // format version; always 1
	NodeRecord []byte `cbor:"2,keyasint"` // contents of node.json, which holds the node's identity
	NodeKey    []byte `cbor:"3,keyasint"` // contents of node.key, the node's private key
	// Lineages lists the branches of the company configuration's history. The first starts when the
	// mesh is created. Another starts whenever an administrator makes an office the master without an
	// election.
	Lineages []election.Lineage `cbor:"4,keyasint"`
	State    []byte             `cbor:"5,keyasint"` // snapshot of the replicated company configuration
}

// officePrefix begins the file's name.
const officePrefix = "office-"

func officeName(content []byte) string {
	sum := sha256.Sum256(content)
	return officePrefix + hex.EncodeToString(sum[:8])
}

// Encode returns o as CBOR, the form in which a backup stores it.
func (o Office) Encode() ([]byte, error) {
	o.Version = 1
	return cbor.Marshal(o)
}

// maxOfficeBytes bounds the memory that a restore spends on an office file. Any office can encrypt one, and
// a search for a mailbox reads those of other offices.
const maxOfficeBytes = 256 << 20

func readOffice(r io.Reader, maxBytes int64) (*Office, error) {
	b, err := io.ReadAll(io.LimitReader(r, maxBytes+1))
	if err != nil {
		return nil, err
	}
	if int64(len(b)) > maxBytes {
		return nil, fmt.Errorf("the office state in the backup exceeds %d bytes", maxBytes)
	}
	return decodeOffice(b)
}

func decodeOffice(b []byte) (*Office, error) {
	var o Office
	if err := cbor.Unmarshal(b, &o); err != nil {
		return nil, fmt.Errorf("decode the office state in the backup: %w", err)
	}
	if o.Version != 1 {
		return nil, errors.New("the backup was made by a newer version: install that version first")
	}
	return &o, nil
}

// AwaitTail makes the restored office ask for the tail of the backup with the given time before it makes another, and hold its
// backups if there is one.
func (o *Office) AwaitTail(at time.Time) (err error) {
	var r record.Record
	if err := json.NewDecoder(bytes.NewReader(o.NodeRecord)).Decode(&r); err != nil {
		return fmt.Errorf("read the node record in the backup: %w", err)
	}
	r.KnownBackup = at
	r.AwaitsTail = true
	o.NodeRecord, err = r.Encode()
	return err
}

// The directories, within the data directory, in which a restored office is assembled. The second name means that it is complete.
const (
	staging = "restoring"
	staged  = "restored"
)

// StagingDir returns the directory that a node's backup is fetched into. The message log goes in
// its "log" subdirectory.
func StagingDir(dataDir string, nodeID mesh.NodeID) string {
	return filepath.Join(dataDir, staging, nodeID.String())
}

// Stage prepares the restore of an office, between Fetch and Install. It adds the office's identity and
// company configuration to the files that Fetch wrote to StagingDir. The next Install then turns the
// node in dataDir into this office. Stage can be called again after an interruption.
func (o *Office) Stage(dataDir string, nodeID mesh.NodeID) error {
	dir := StagingDir(dataDir, nodeID)
	for _, name := range []string{"election", "node.json", "node.key"} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	s, err := election.NewFileStorage(filepath.Join(dir, "election"))
	if err != nil {
		return err
	}
	if err := election.Restore(s, o.Lineages, o.State); err != nil {
		return err
	}
	for name, b := range map[string][]byte{"node.json": o.NodeRecord, "node.key": o.NodeKey} {
		if err := writeSynced(filepath.Join(dir, name), b); err != nil {
			return err
		}
	}
	if err := syncDir(dir); err != nil {
		return err
	}
	if err := os.Rename(dir, filepath.Join(dataDir, staged)); err != nil {
		return err
	}
	return syncDir(dataDir)
}

// Install completes the restore of an office: it replaces the node's files in dataDir with those
// prepared by Stage. It replaces nothing if no office is staged, and it resumes an interrupted
// installation. No node may be running in dataDir.
func Install(dataDir string) error {
	from := filepath.Join(dataDir, staged)
	if _, err := os.Stat(from); errors.Is(err, os.ErrNotExist) {
		if _, err := os.Stat(filepath.Join(dataDir, "election")); err == nil { // the node belongs to a company, so no restore is in progress
			return os.RemoveAll(filepath.Join(dataDir, staging))
		}
		return nil
	}
	for _, name := range []string{"view", "node.key.copy"} { // the node re-creates them
		if err := os.RemoveAll(filepath.Join(dataDir, name)); err != nil {
			return err
		}
	}
	for _, name := range []string{"log", "archive", "archive-copies", "election", "node.key", "node.json"} {
		if _, err := os.Stat(filepath.Join(from, name)); errors.Is(err, os.ErrNotExist) {
			continue // moved before an interruption
		}
		if err := os.RemoveAll(filepath.Join(dataDir, name)); err != nil {
			return err
		}
		if err := os.Rename(filepath.Join(from, name), filepath.Join(dataDir, name)); err != nil {
			return err
		}
	}
	if err := syncDir(dataDir); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(from), os.RemoveAll(filepath.Join(dataDir, staging)))
}

func writeSynced(path string, b []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close())
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
