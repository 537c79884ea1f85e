// Package record reads and writes node.json, which holds what a node must know about itself before it has the
// company's configuration. Startup, package membership and the offline commands use it.
package record

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/rollback"
	"posthouse/appliance/core/environment"
	"posthouse/mesh"
	"posthouse/mesh/iolock"
)

// Record is the content of node.json.
type Record struct {
	Version   int         `json:"version"` // format version, currently 1
	Node      mesh.NodeID `json:"node"`    // this node's ID; see IsKeyUsed
	BootCount uint64      `json:"boots"`   // number of starts so far
	Member    bool        `json:"member"`  // the node has been admitted to a mesh
	Intent    join.Intent `json:"intent,omitzero"`
	// IsKeyUsed is set before the node first requests to join or founds a company. Until then, the stored ID and key may
	// be those of a VM template, and the node does not use them.
	IsKeyUsed bool `json:"key_used,omitempty"`
	// AdmittingKey is the key hash of the office that last accepted this node's join, in hexadecimal. The comparison code depends on it.
	// In a pending encrypted directory, it is that of the office that has demanded the encryption.
	AdmittingKey string `json:"admitting_key,omitempty"`
	// IsKeyTaken is set when the company has refused the key because it belongs to another office.
	IsKeyTaken bool `json:"key_taken,omitempty"`
	// Rejoining is set when a revoked node joins again. At its next start, the node creates a new
	// key and discards its copy of the replicated company configuration.
	Rejoining bool `json:"rejoins,omitempty"`
	// TwinTokens holds the latest join tokens of administrators who chose this machine instead of its twin.
	TwinTokens []string `json:"twin_tokens,omitempty"`
	// HasHandedOver is set at a machine that was not chosen, once its mail has been recovered.
	HasHandedOver bool `json:"handed_over,omitempty"`
	// Peers is the member list received when joining. It is used until the company configuration
	// has been replicated to this node.
	Peers []join.Peer `json:"peers,omitempty"`
	// LearnedAddresses holds the address at which each peer was last seen. JoinAddresses holds the
	// last working addresses of the name that was used to join.
	LearnedAddresses map[mesh.NodeID]netip.AddrPort `json:"learned,omitempty"`
	JoinAddresses    map[string][]string            `json:"doors,omitempty"`
	Domain           string                         `json:"domain,omitempty"`
	// HTTPSPorts holds the port that each peer has announced, unless it is the default. 0 means that HTTPS is off.
	HTTPSPorts map[mesh.NodeID]uint16 `json:"https_ports,omitempty"`
	// Host is the host name that was chosen before joining, or adopted from the company; see Apply.
	Host  string `json:"host,omitempty"`
	Names Names  `json:"names,omitzero"`
	// PeerPositions holds the last known position of each peer; see package rollback.
	PeerPositions map[mesh.NodeID]rollback.Position `json:"seen,omitempty"`
	// OwnerlessNights counts, for each local mailbox of a deleted user, the nights since the
	// deletion.
	OwnerlessNights map[mesh.MailboxID]int `json:"ownerless,omitempty"`
	// Restored is set if the node was restored from a backup and has not yet resumed service.
	Restored bool `json:"returns,omitempty"`
	// AwaitsTail is set after a restore from a bucket, until the office that may have later changes has responded.
	AwaitsTail bool `json:"awaits_tail,omitempty"`
	// KnownBackup is the time up to which this node's backups may be replaced, and NewerBackup is that of the latest one found
	// beyond it; see package backup. A version that does not maintain these fields drops them when it starts.
	KnownBackup time.Time `json:"known_backup,omitzero"`
	NewerBackup time.Time `json:"newer_backup,omitzero"`
	// RenewedAt is when the node last recovered from a revert. A newer backup from before then proves no further one.
	RenewedAt time.Time `json:"renewed_at,omitzero"`
}

// checksum returns the last line of node.json: the first 8 bytes of the SHA-256 of the preceding text, in hexadecimal.
func checksum(text []byte) string {
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8]) + "\n"
}

// File reads and writes the Record. After Open and CountStart, it is safe for concurrent use.
type File struct {
	files environment.Files
	name  string

	// NodeID is Record.Node as of Open, or the result of ChooseNodeID.
	NodeID mesh.NodeID
	// Boot is the number of this start, which CountStart sets.
	Boot uint64

	writing iolock.Mutex // held during Update

	mu  sync.Mutex // never held during a write, so that Get works while the disk hangs
	rec Record
}

// New returns the File in the data directory dir. It does not access the disk.
func New(files environment.Files, dir string) *File {
	return &File{files: files, name: filepath.Join(dir, "node.json")}
}

// Open loads the record, or creates one with a random node ID. It writes nothing; CountStart does.
func (f *File) Open(random io.Reader) error {
	var rec Record
	b, err := f.files.Read(f.name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		// The record is written before the key, so a node that has a key must have had a record.
		if _, err := f.files.Read(filepath.Join(filepath.Dir(f.name), "node.key")); err == nil {
			return fmt.Errorf("%s, which identifies this office, is missing: restore it from a backup", f.name)
		}
		if rec.Node, err = newNodeID(random); err != nil {
			return err
		}
		rec.Version = 1
	case err != nil:
		return fmt.Errorf("read %s: %w", f.name, err)
	default:
		text := b[:max(0, len(b)-len(checksum(nil)))]
		if checksum(text) != string(b[len(text):]) {
			return fmt.Errorf("%s is damaged: restore it from a backup", f.name)
		}
		if err := json.Unmarshal(text, &rec); err != nil {
			return fmt.Errorf("read %s: %w", f.name, err)
		}
		if rec.Version != 1 {
			return fmt.Errorf("%s was written by a newer version (format %d): reinstall that version", f.name, rec.Version)
		}
	}
	for i := range rec.Peers {
		p := &rec.Peers[i]
		if _, err := hex.Decode(p.Key[:], []byte(p.KeyHex)[:min(len(p.KeyHex), 2*len(p.Key))]); err != nil || len(p.KeyHex) != 2*len(p.Key) {
			return fmt.Errorf("%s is damaged: peer key %q", f.name, p.KeyHex)
		}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.rec, f.NodeID = rec, rec.Node
	return nil
}

// ChooseNodeID sets NodeID to a random ID, without storing it. It must be called before NodeID is first read.
func (f *File) ChooseNodeID(random io.Reader) (err error) {
	f.NodeID, err = newNodeID(random)
	return err
}

func newNodeID(random io.Reader) (mesh.NodeID, error) {
	var b [8]byte
	for {
		if _, err := io.ReadFull(random, b[:]); err != nil {
			return 0, fmt.Errorf("generate node ID: %w", err)
		}
		if id := mesh.NodeID(binary.BigEndian.Uint64(b[:])); id != 0 {
			return id, nil
		}
	}
}

// CountStart durably increments the number of starts.
func (f *File) CountStart() error {
	f.Boot = f.Get().BootCount + 1
	return f.Update(func(r *Record) { r.BootCount = f.Boot })
}

// Get returns the current record. Its slices and maps must not be modified.
func (f *File) Get() Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.rec
}

// Update changes the record and writes it. edit must replace maps rather than modify them. Get returns the change once
// the write has ended, even if it failed.
func (f *File) Update(edit func(*Record)) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	rec := f.Get()
	rec.Peers = slices.Clone(rec.Peers) // callers of Get may still read the old slice
	edit(&rec)
	rec.Peers = slices.Clone(rec.Peers) // edit may have assigned a slice that its caller still uses
	for i := range rec.Peers {
		rec.Peers[i].KeyHex = rec.Peers[i].Key.String()
	}
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.rec = rec
	}()
	b, err := rec.Encode()
	if err != nil {
		return fmt.Errorf("write %s: %w", f.name, err)
	}
	return f.files.Write(f.name, b, 0o600)
}

// Encode returns the content of node.json, including its checksum.
func (r *Record) Encode() ([]byte, error) {
	b, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return nil, err
	}
	b = append(b, '\n')
	return append(b, checksum(b)...), nil
}
