package join

import (
	"context"
	"crypto/hmac"
	"net/netip"
	"time"

	"posthouse/mesh"
	"posthouse/mesh/identity"
)

// A node that has its own company exchanges merge messages before it joins; package merge defines
// their content. The node sends a Request with mergeVersion.
// The server replies with codeReady, the node sends one message (a 4-byte big-endian
// length and the bytes; length 0 only probes), and the server replies with codeAnswered.
const (
	mergeVersion = 2
	codeReady    = "merge.ready"
	codeAnswered = "merge.answered"
)

// MaxMergeBytes is the maximum size of a merge message, with which a node asks to bring its own
// users into a company.
const MaxMergeBytes = 4 << 20

// Company identifies the company that a server belongs to.
type Company struct {
	// ID is the company's permanent identifier. It is the ID of the company's first configuration
	// history (lineage), so it does not change when a manual promotion starts a new one.
	ID mesh.ID
	// Domain is the company's main mail domain.
	Domain string
}

// Caller is a node that has sent a merge message in order to bring its own users into this company.
type Caller struct {
	// Key is the hash of the node's current public key.
	Key mesh.KeyHash
	// Request is the node's description of itself, which it sent before the merge message.
	Request *Request
	// From is the network address from which the node connected.
	From netip.AddrPort
	// Token is the ID of the join token that the node has proved it holds, or zero. The token may
	// have expired.
	Token mesh.ID
	// Admin is the name of the administrator whose password the node used to authenticate, or "" if
	// it used no password.
	Admin string
}

// MergeReply is a server's reply to a merge message. A node that already has users sends such a
// message to ask to join the server's company and bring those users along.
type MergeReply struct {
	// Company identifies the company that the server belongs to.
	Company Company
	// Answer is the encoded reply. Package merge defines the format.
	Answer []byte
	// Address is the host:port of the server that replied.
	Address string
	// Key is the hash of the server's public key.
	Key mesh.KeyHash
}

// Identify contacts the server that in.Target specifies and returns the server's company. It
// changes nothing there. The error is a *Failure or the cause of ctx's cancellation.
func (j *Joiner) Identify(ctx context.Context, in Intent) (Company, error) {
	reply, err := j.SendMerge(ctx, in, nil)
	return reply.Company, err
}

// SendMerge sends one message about joining with this node's users (a merge) to the server at
// in.Target. Package merge encodes the message. SendMerge authenticates with the Intent's token or
// password, if any. Later calls on the same Joiner prefer the server that replied.
func (j *Joiner) SendMerge(ctx context.Context, in Intent, message []byte) (MergeReply, error) {
	var reply MergeReply
	err := j.tryEach(ctx, in, func(addr string, token *identity.Token) (fail *Failure) {
		if reply, fail = j.exchangeMerge(ctx, addr, in, token, message); fail == nil {
			j.pendingAt = addr
		}
		return fail
	})
	return reply, err
}

func (j *Joiner) exchangeMerge(ctx context.Context, addr string, in Intent, token *identity.Token, message []byte) (MergeReply, *Failure) {
	ctx, cancel := context.WithTimeout(ctx, exchangeLimit)
	defer cancel()
	s, fail := j.dialChecked(ctx, addr, in, token)
	if fail != nil {
		return MergeReply{}, fail
	}
	defer s.Conn.Close()
	stop := context.AfterFunc(ctx, func() { s.SetDeadline(time.Unix(1, 0)) })
	defer stop()
	q := j.NewRequest()
	q.Version, q.Clock = mergeVersion, j.Now()
	if token != nil {
		q.Token, q.Proof = token.PublicKey(), token.Prove(s.Exporter, j.Key.Hash())
	} else if in.Password != "" {
		q.Admin = in.Admin
	}
	var a Response
	reply := MergeReply{Address: addr, Key: s.PeerKey}
	err := exchange(s.Conn, q, &a)
	var secret []byte
	if err == nil && a.Code == "challenge" && a.Challenge != nil && q.Admin != "" {
		if secret, err = a.Challenge.Derive(in.Password); err != nil {
			return MergeReply{}, &Failure{Code: "join.password", Text: sentence(err), Permanent: true, Cause: err}
		}
		err = exchange(s.Conn, proof{mac(secret, "joiner", s.Exporter, j.Key.Hash(), s.PeerKey)}, &a)
	}
	if err == nil && a.Code == codeReady {
		if q.Admin != "" && (secret == nil || !hmac.Equal(a.ServerProof, mac(secret, "mesh", s.Exporter, j.Key.Hash(), s.PeerKey))) {
			return MergeReply{}, impostor(addr)
		}
		copy(reply.Company.ID[:], a.Company)
		reply.Company.Domain, a = a.Domain, Response{}
		if err = WriteMessage(s.Conn, message); err == nil {
			err = readFrame(s.Conn, &a)
		}
	}
	switch {
	case err != nil:
		return MergeReply{}, &Failure{Code: "join.unreachable", Text: addr + " stopped responding.", Cause: err}
	case a.Code != codeAnswered:
		known := failures[a.Code]
		return MergeReply{}, &Failure{Code: a.Code, Text: a.Text, NextStep: known.next, Permanent: known.final}
	}
	reply.Answer = a.Merge
	return reply, nil
}

func (d *Server) serveMerge(ctx context.Context, s *Session, caller Caller, serverProof []byte) *Response {
	company := d.Company()
	err := writeFrame(s.Conn, &Response{Version: ProtocolVersion, Code: codeReady, Company: company.ID[:], Domain: company.Domain,
		ServerProof: serverProof})
	var message []byte
	if err == nil {
		message, err = ReadMessage(s.Conn, MaxMergeBytes)
	}
	if err != nil {
		return refuse("join.unreachable", "Only part of the list of users was received.")
	}
	if len(message) == 0 {
		return &Response{Code: codeAnswered}
	}
	answer, refusal := d.Merge(ctx, caller, message)
	if refusal != nil {
		return &Response{Code: refusal.Code, Text: refusal.Text}
	}
	return &Response{Code: codeAnswered, Merge: answer}
}
