package sendercheck

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"regexp"
	"slices"

	"github.com/fxamacker/cbor/v2"

	"posthouse/mesh"
	"posthouse/mesh/identity"
	"posthouse/transport"
)

const (
	statementPurpose = "relayed mail"
	transferPurpose  = "meeting transfer"
	// maxStatementBytes has room for three addresses of the greatest length.
	maxStatementBytes = 2 << 10
	// maxAddedBytes bounds the fields that forwarding offices put before a message.
	maxAddedBytes = 32 << 10
)

// addedFields matches what relays, forwards and lists put before a message. Nothing else may be there, because a reader takes the
// first Received field of another kind, and the results above it, as the message's provenance.
var addedFields = regexp.MustCompile(`^(?:(?:Delivered-To|X-Loop): [^\r\n]*\r\n|` +
	`Received: from \S+ by \S+ with QUIC\r\n\tid [0-9a-f]{32}; \w{3}, \d\d \w{3} \d{4} [\d:]{8} \+0000\r\n)*$`)

// statement is what an office has signed about a message that it relayed to a branch. The signature also covers the message's hash.
type statement struct {
	Signer     mesh.NodeID                `cbor:"1,keyasint"`
	SizeBytes  int64                      `cbor:"2,keyasint"`
	From       string                     `cbor:"3,keyasint,omitempty"`
	List       string                     `cbor:"4,keyasint,omitempty"`
	IsExternal bool                       `cbor:"5,keyasint,omitempty"`
	IsProven   bool                       `cbor:"6,keyasint,omitempty"`
	IsJunk     bool                       `cbor:"7,keyasint,omitempty"`
	Unverified transport.UnverifiedSender `cbor:"8,keyasint,omitzero"`
}

// restrict keeps a forward from gaining trust that its original lacked. Without a sign-in, it applies no meeting, has no posting
// right and is filed in no Sent folder.
func (st *statement) restrict(env *transport.Envelope) {
	if st.IsExternal {
		env.Origin = transport.OriginOutside
	}
	env.Login = ""
	env.Junk = env.Junk || st.IsJunk
	env.Proven = env.Proven && (env.From == "" || st.IsProven && env.From == st.From)
}

// Vouch adds a statement to the envelope of a message for another office, if that office needs one to forward the message.
func (s *Service) Vouch(to mesh.NodeID, env *transport.Envelope, body transport.Body) error {
	if s.h.Offices.IsCandidate(to) {
		return nil
	}
	claims, err := s.readClaims(env, body)
	if err != nil || len(claims) == 0 && env.Unverified.IsZero() {
		return err
	}
	if !s.isCandidate() { // the earlier statement is worth more than a branch's own
		if earlier, err := s.verify(env.Statement, body); earlier != nil || err != nil {
			return err
		}
	}

	_, hash, err := splitMessage(body, body.Size())
	if err != nil {
		return err
	}
	env.Statement, err = s.sign(statementPurpose, hash, statement{
		Signer:     s.h.Offices.Self(),
		SizeBytes:  body.Size(),
		From:       env.From,
		List:       env.List,
		IsExternal: env.Origin == transport.OriginOutside,
		IsProven:   env.Proven,
		IsJunk:     env.Junk,
		Unverified: env.Unverified,
	})
	return err
}

// verify returns the statement in text if it is genuine and body is its message, and otherwise nil.
func (s *Service) verify(text string, body transport.Body) (*statement, error) {
	st := new(statement)
	signed, isValid := decodeSigned(text, st)
	isPlausible := st.SizeBytes >= 0 && st.SizeBytes <= body.Size() && body.Size()-st.SizeBytes <= maxAddedBytes
	if !isValid || !isPlausible {
		return nil, nil
	}

	added, hash, err := splitMessage(body, st.SizeBytes)
	if err != nil || !addedFields.Match(added) || !s.isSignedBy(st.Signer, statementPurpose, signed, hash) {
		return nil, err
	}
	return st, nil
}

// splitMessage returns the hash of the last sizeBytes of a message, and what precedes them.
func splitMessage(body transport.Body, sizeBytes int64) (added, hash []byte, err error) {
	r, err := body.Open()
	if err != nil {
		return nil, nil, fmt.Errorf("hash message: %w", err)
	}
	defer r.Close()

	added = make([]byte, body.Size()-sizeBytes)
	if _, err := io.ReadFull(r, added); err != nil {
		return nil, nil, fmt.Errorf("hash message: %w", err)
	}
	sum := sha256.New()
	if _, err := io.Copy(sum, r); err != nil {
		return nil, nil, fmt.Errorf("hash message: %w", err)
	}
	return added, sum.Sum(nil), nil
}

// signedContent is CBOR with a signature, which also covers a hash that the reader computes.
type signedContent struct{ content, signature []byte }

// sign returns v and its signature as text.
func (s *Service) sign(purpose string, hash []byte, v any) (string, error) {
	content, err := cbor.Marshal(v)
	signature := s.d.Sign(purpose, slices.Concat(hash, content))
	return base64.RawURLEncoding.EncodeToString(slices.Concat(content, signature)), err
}

// decodeSigned decodes the untrusted result of sign into v. It does not verify the signature.
func decodeSigned(text string, v any) (signed signedContent, isValid bool) {
	data, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(text) > maxStatementBytes {
		return signed, false
	}
	signature, err := cbor.UnmarshalFirst(data, v)
	return signedContent{content: data[:len(data)-len(signature)], signature: signature}, err == nil
}

// isSignedBy verifies a signature. That of a removed or replaced machine stays valid unless the office has been stolen.
func (s *Service) isSignedBy(office mesh.NodeID, purpose string, signed signedContent, hash []byte) bool {
	x, isKnown := s.state.Node(office)
	if !isKnown {
		return false
	}
	data := slices.Concat(hash, signed.content)
	isBy := func(key mesh.KeyHash) bool { return identity.VerifySignature(key, purpose, data, signed.signature) }
	if isBy(x.Key) {
		return x.Member() || !s.d.IsStolen(s.state, x)
	}
	return slices.ContainsFunc(x.RevokedKeys, isBy) && !s.d.IsStolen(s.state, x)
}

// transfer is the statement that a user has handed a meeting to another. The signature also covers the hash of the meeting's ID.
type transfer struct {
	Signer mesh.NodeID `cbor:"1,keyasint"`
	From   string      `cbor:"2,keyasint"` // user ID
	To     string      `cbor:"3,keyasint"`
	ID     string      `cbor:"4,keyasint"` // random
}

// IsOn reports whether the check has begun, so that meeting transfers need statements.
func (s *Service) IsOn() bool { return !s.rights.coversAll(everyOffice, s.h.Now()) }

// SignTransfer returns this office's statement that a meeting changes hands; see calendars.Transfers.
func (s *Service) SignTransfer(meeting, from, to string) (string, error) {
	hash := sha256.Sum256([]byte(meeting))
	return s.sign(transferPurpose, hash[:], transfer{Signer: s.h.Offices.Self(), From: from, To: to, ID: rand.Text()})
}

// VerifyOrder implements calendars.Transfers. The signer must be a candidate or the new organizer's home, because only those
// may send in that user's name.
func (s *Service) VerifyOrder(meeting, from, to, statement string) (orderID string, isValid bool) {
	var t transfer
	signed, isDecoded := decodeSigned(statement, &t)
	id, err := mesh.ParseID(to)
	successor, exists := s.state.User(id)
	isEntitled := err == nil && exists && (s.wasCandidate(t.Signer) || successor.Home == t.Signer)
	isThisTransfer := isDecoded && t.From == from && t.To == to

	hash := sha256.Sum256([]byte(meeting))
	if isEntitled && isThisTransfer && s.isSignedBy(t.Signer, transferPurpose, signed, hash[:]) {
		return t.ID, true
	}
	return "", !s.IsOn()
}

// IsTransferred implements calendars.Transfers. Each step needs the signature of a candidate, or of a home of the user who has
// handed the meeting over.
func (s *Service) IsTransferred(meeting, from, to string, statements []string) bool {
	if !s.IsOn() {
		return true
	}

	hash := sha256.Sum256([]byte(meeting))
	organizer := from
	for _, text := range statements {
		var t transfer
		signed, isValid := decodeSigned(text, &t)
		isNextStep := isValid && t.From == organizer && s.hasHosted(t.Signer, t.From)
		if isNextStep && s.isSignedBy(t.Signer, transferPurpose, signed, hash[:]) {
			organizer = t.To
		}
	}
	return organizer == to
}

// hasHosted reports whether an office is or was a user's home, or is trusted for all users.
func (s *Service) hasHosted(office mesh.NodeID, userID string) bool {
	id, err := mesh.ParseID(userID)
	u, exists := s.state.UserOrDeleted(id)
	return err == nil && exists && (s.wasCandidate(office) || u.Home == office || slices.Contains(u.Before, office))
}
