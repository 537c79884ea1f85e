// Package join implements the protocol by which a node joins a mesh. Joiner is the client, run by
// the new node, and Server is run by the offices that are already in the mesh. A join is authorized
// by a token, by an administrator's password, or by an administrator who approves the request after
// comparing a code.
//
// The protocol runs on the link's join streams, which give access to no other service. The package
// does not decide who is admitted; package domain, which maintains the replicated company
// configuration, does. Package membership supplies name resolution, dialing and the admission
// command.
package join

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
)

// ProtocolVersion is the version of the join protocol, sent in the first message.
const ProtocolVersion = 1

// maxFrame bounds a message, in bytes: a thousand peers fit.
const maxFrame = 256 << 10

// Request is the first message that a joining node sends.
type Request struct {
	// Version is the sender's ProtocolVersion.
	Version int         `cbor:"1,keyasint"`
	Node    mesh.NodeID `cbor:"2,keyasint"` // the permanent ID that the node proposes for itself
	// Name is the sender's node name.
	Name string `cbor:"3,keyasint"`
	// Host is the sender's fully qualified host name.
	Host      string   `cbor:"4,keyasint"`
	Addresses []string `cbor:"5,keyasint"` // host:port of the sender's mesh listener, if known
	// SoftwareVersion is the Posthouse version that the sender runs.
	SoftwareVersion string `cbor:"6,keyasint"`
	// CommandLevel tells the mesh which kinds of configuration change the sender understands. It is
	// the newest version of the command set in package domain that the sender can apply.
	CommandLevel uint32 `cbor:"7,keyasint"`
	// Clock is the sender's wall-clock time.
	Clock time.Time `cbor:"8,keyasint"`
	// Token is the public key of the join token. It is set only when joining with a token.
	Token []byte `cbor:"9,keyasint,omitempty"`
	// Proof shows that the sender holds the join token. It is a signature over Session.Exporter, made
	// with the token's private key. It is set only if Token is set.
	Proof []byte `cbor:"10,keyasint,omitempty"`
	// Admin is the administrator name, set when joining with a password.
	Admin string `cbor:"11,keyasint,omitempty"`
	// SealKey is the public key with which the mesh encrypts secrets for the node. The key needs no
	// separate proof because the session authenticates the sender.
	SealKey mesh.SealKey `cbor:"12,keyasint"`
	// BranchOnly is true if the node asks to join as a branch-only office, which cannot become the
	// master and does not receive the secrets that the other offices share.
	BranchOnly bool `cbor:"13,keyasint,omitempty"`
	// DisplayName is the office name that users see, if one was entered. Servers running the first
	// release ignore it.
	DisplayName string `cbor:"14,keyasint,omitempty"`
	// HasHandedOver is true if a twin that was not chosen has handed over all of its mail.
	HasHandedOver bool `cbor:"15,keyasint,omitempty"`
	// Encryption is Intent.Encryption.
	Encryption Encryption `cbor:"20,keyasint,omitempty"`
	// CanEncrypt is true if the sender would obey CodeEncrypt.
	CanEncrypt bool `cbor:"21,keyasint,omitempty"`
	// Enrollment has the secret keys of the sender's encrypted disk, in the format of package escrow.
	Enrollment []byte `cbor:"22,keyasint,omitempty"`
}

// Response is a Server's reply to a Request or to a password proof.
type Response struct {
	// Version is the responding node's ProtocolVersion.
	Version int `cbor:"1,keyasint"`
	// Code is the outcome: "admitted", "challenge" (the sender must prove that it knows the
	// password), or the reason for a failure, as in Failure.Code.
	Code string `cbor:"2,keyasint"`
	// Text is a sentence that explains a failure.
	Text string `cbor:"3,keyasint,omitempty"`
	// Node is the ID of the admitted node.
	Node mesh.NodeID `cbor:"4,keyasint,omitempty"`
	Name string      `cbor:"5,keyasint,omitempty"` // name of the responding node
	// Peers lists the offices in the mesh.
	Peers []Peer `cbor:"6,keyasint,omitempty"`
	// UserCount is the number of users in the company, without rooms, shared mailboxes and mailing lists.
	UserCount int `cbor:"7,keyasint,omitempty"`
	// SoftwareVersion is the Posthouse version that the responding node runs.
	SoftwareVersion string `cbor:"8,keyasint,omitempty"`
	// Clock is the responding node's wall-clock time.
	Clock time.Time `cbor:"9,keyasint"`
	// Challenge is the password challenge. It is set when Code is "challenge".
	Challenge   *passwords.Challenge `cbor:"10,keyasint,omitempty"`
	ServerProof []byte               `cbor:"11,keyasint,omitempty"` // proves that the server also knows the password
	// Domain is the company's first mail domain.
	Domain string `cbor:"12,keyasint,omitempty"`
	// Company is the ID of the responding node's company. It is set only in replies to a node that
	// asks to join with its own users.
	Company []byte `cbor:"13,keyasint,omitempty"`
	// Merge is the encoded answer to a node's request to join with its own users. Package merge
	// defines the format.
	Merge []byte `cbor:"14,keyasint,omitempty"`
	// Twin is the reply to Joiner.AskAboutTwin.
	Twin *TwinAnswer `cbor:"15,keyasint,omitempty"`
	// IsNameTaken is Verdict.IsNameTaken.
	IsNameTaken bool `cbor:"16,keyasint,omitempty"`
	// IsAnnounced is Verdict.IsAnnounced.
	IsAnnounced bool `cbor:"17,keyasint,omitempty"`
	// Unlock is the reply to AskToUnlock.
	Unlock UnlockAnswer `cbor:"18,keyasint,omitzero"`
}

// Peer is an office in the mesh that the node has joined.
type Peer struct {
	// ID is the office's permanent node ID.
	ID mesh.NodeID `cbor:"1,keyasint" json:"id"`
	// Key is the hash of the office's public key.
	Key mesh.KeyHash `cbor:"2,keyasint" json:"-"`
	// KeyHex is Key in hexadecimal, for storage as JSON.
	KeyHex string `cbor:"-" json:"key"`
	// Name is the office's node name, such as "plzen".
	Name string `cbor:"3,keyasint" json:"name"`
	// Addresses lists the office's mesh addresses, as host:port.
	Addresses []string `cbor:"4,keyasint" json:"addresses"`
	// Candidate is true if the office can become the master.
	Candidate bool `cbor:"5,keyasint,omitempty" json:"candidate,omitempty"`
	// HTTPSPort is the port on which the office accepts tunnels, or 0 if it does not.
	HTTPSPort *uint16 `cbor:"6,keyasint,omitempty" json:"-"`
}

// proof is the response to a challenge.
type proof struct {
	MAC []byte `cbor:"1,keyasint"`
}

var decoder = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: 8, MaxArrayElements: 4096, MaxMapPairs: 64}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

var encoder = func() cbor.EncMode {
	m, err := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

// WriteMessage writes a message to w, preceded by its length as a 4-byte big-endian integer.
func WriteMessage(w io.Writer, message []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
	return err
}

// ReadMessage reads one length-prefixed message, as written by WriteMessage. It fails if the
// message is longer than maxBytes.
func ReadMessage(r io.Reader, maxBytes int64) ([]byte, error) {
	var header [4]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(header[:]))
	if size > maxBytes {
		return nil, fmt.Errorf("%d bytes exceeds the size limit", size)
	}
	message, err := io.ReadAll(io.LimitReader(r, size))
	if err == nil && int64(len(message)) < size {
		err = io.ErrUnexpectedEOF
	}
	return message, err
}

// writeFrame writes a message that holds a CBOR item.
func writeFrame(w io.Writer, v any) error {
	b, err := encoder.Marshal(v)
	if len(b) > maxFrame {
		err = fmt.Errorf("%d bytes exceeds the size limit", len(b))
	} else if err == nil {
		err = WriteMessage(w, b)
	}
	if err != nil {
		return fmt.Errorf("write join message: %w", err)
	}
	return nil
}

// readFrame reads what writeFrame wrote. It limits the size and the nesting.
func readFrame(r io.Reader, v any) error {
	b, err := ReadMessage(r, maxFrame)
	if err == nil {
		err = decoder.Unmarshal(b, v)
	}
	if err != nil {
		return fmt.Errorf("read join message: %w", err)
	}
	return nil
}
