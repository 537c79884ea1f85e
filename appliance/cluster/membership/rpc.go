package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/transport/link"
)

// The call service carries small requests between nodes, with one request and one reply per stream. Its methods are
// listed here.
const (
	serviceCall  = "call/1"
	callCommand  = "command"     // forward a command to the master
	CallSign     = "certificate" // have a candidate sign a certificate for mail clients
	callTransfer = "transfer"    // have the master transfer its role
	callWithdraw = "withdraw"    // have the master withdraw a node's vote before it is revoked
	callLeave    = "leave"       // return the Part.RemovalBlocker of Call.Node, or cancel the removal if that is 0
	callHello    = "hello"       // check that the node responds
	CallACME     = "acme"        // return the response to an ACME challenge
	CallLearn    = "learn"       // train the spam filter with a message; see package filtering
	CallReach    = "reach"       // probe the caller from the Internet; see package reachability
	callStanding = "standing"    // return the rollback.Status of Call.Node, or of the caller if that is 0
	callState    = "state"       // return the node's stateReport

	maxCallBytes = 2 << 20 // for a request or a reply
	callLimit    = 15 * time.Second
)

// Call is a request to another node. The meaning of Body and Node depends on Method.
type Call struct {
	Method string      `cbor:"1,keyasint"`
	Body   []byte      `cbor:"2,keyasint,omitempty"`
	Node   mesh.NodeID `cbor:"3,keyasint,omitempty"`
}

// reply is the response to a Call. Error is set if the call failed.
type reply struct {
	Body  []byte `cbor:"1,keyasint,omitempty"`
	Error string `cbor:"2,keyasint,omitempty"`
}

var callDecoder = func() cbor.DecMode {
	m, err := cbor.DecOptions{MaxNestedLevels: 4, MaxArrayElements: 16, MaxMapPairs: 16}.DecMode()
	if err != nil {
		panic(err) // the options are constants
	}
	return m
}()

func writeItem(w io.Writer, v any) error {
	b, err := cbor.Marshal(v)
	if err == nil {
		err = join.WriteMessage(w, b)
	}
	if err != nil {
		return fmt.Errorf("write call: %w", err)
	}
	return nil
}

func readItem(r io.Reader, v any) error {
	b, err := join.ReadMessage(r, maxCallBytes)
	if err == nil {
		err = callDecoder.Unmarshal(b, v)
	}
	if err != nil {
		return fmt.Errorf("read call: %w", err)
	}
	return nil
}

// Ask sends a Call to another node and returns the body of the reply.
func (cl *Cluster) Ask(ctx context.Context, to mesh.NodeID, c Call) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	conn, err := cl.Link.Dial(ctx, to, serviceCall, link.Control)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer EndWith(ctx, conn)()
	if err := writeItem(conn, c); err != nil {
		return nil, err
	}
	if err := conn.CloseWrite(); err != nil {
		return nil, err
	}
	var r reply
	if err := readItem(conn, &r); err != nil {
		return nil, err
	}
	if r.Error != "" {
		return nil, remoteError(r.Error)
	}
	return r.Body, nil
}

// remoteError is an error that the other node has returned, as opposed to a failure to reach it.
type remoteError string

func (e remoteError) Error() string { return string(e) }

// answer serves one Call from another node.
func (cl *Cluster) answer(ctx context.Context, conn *link.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	defer conn.Close()
	defer EndWith(ctx, conn)()
	var c Call
	if err := readItem(conn, &c); err != nil {
		return err
	}
	body, err := cl.serve(ctx, conn.Peer(), &c)
	r := reply{Body: body}
	if err != nil {
		r.Error = cmp.Or(err.Error(), "the office could not complete the request")
	}
	if err := writeItem(conn, r); err != nil {
		return err
	}
	if err := conn.CloseWrite(); err != nil {
		return err
	}
	io.Copy(io.Discard, io.LimitReader(conn, 1)) // wait until the peer has read the reply
	return nil
}

func (cl *Cluster) serve(ctx context.Context, peer mesh.NodeID, c *Call) ([]byte, error) {
	e := cl.Elections.Election()
	switch {
	case cl.state.IsUnverified(peer) && !isOpenToUnverified(c.Method):
		return nil, errors.New("the code of this office has not been compared yet")
	case c.Method == callHello:
		return nil, nil
	case c.Method == callStanding && c.Node != 0:
		return cbor.Marshal(cl.Recovery.Status(c.Node))
	case c.Method == callStanding:
		return cbor.Marshal(cl.Recovery.Status(peer))
	case c.Method == callState:
		return cbor.Marshal(cl.Elections.reportState())
	case c.Method == CallReach:
		return cl.d.Reachability.HandleProbe(ctx, peer, c.Body)
	case c.Method == CallACME:
		return cl.d.Certificates.AnswerChallenge(string(c.Body))
	case c.Method == CallSign:
		return cl.d.Certificates.Sign(peer, c.Body)
	case c.Method == CallLearn:
		return nil, cl.d.Filter.HandleTraining(ctx, peer, c.Body)
	case e == nil:
		return nil, errors.New("this office is not taking part in elections yet")
	case c.Method == callCommand:
		return e.HandleForward(peer, c.Body), nil
	case (c.Method == callTransfer || c.Method == callWithdraw || c.Method == callLeave) && !cl.IsCandidate(peer):
		return nil, errors.New("a branch-only office cannot transfer the master role or remove an office")
	case c.Method == callLeave && c.Node == 0: // the removal was canceled
		return nil, cl.Store.Queue().Refuse(ctx, time.Time{})
	case c.Method == callLeave:
		if c.Node == cl.id() {
			if what := cl.d.Moves.DeletedBlocker(peer); what != "" {
				return []byte(what), nil
			}
		}
		s, err := cl.d.Parts.RemovalBlocker(ctx, c.Node)
		return []byte(s), err
	case c.Method == callTransfer:
		return nil, e.TransferTo(ctx, c.Node)
	case c.Method == callWithdraw:
		return nil, e.Withdraw(ctx, c.Node)
	}
	return nil, fmt.Errorf("this version does not support the request %q", c.Method)
}

// Forward implements election.Forwarder: it sends an encoded request to another node's
// Election.HandleForward and returns the reply.
func (r raftNetwork) Forward(ctx context.Context, to mesh.NodeID, request []byte) ([]byte, error) {
	return r.cl.Ask(ctx, to, Call{Method: callCommand, Body: request})
}

// raftNetwork implements election.Network and election.Forwarder.
type raftNetwork struct {
	cl *Cluster
	l  *link.Listener
}

const serviceRaft = "raft/1"

// Dial implements election.Network: it opens a Raft stream to another node.
func (r raftNetwork) Dial(ctx context.Context, to mesh.NodeID) (net.Conn, error) {
	return r.cl.Link.Dial(ctx, to, serviceRaft, link.Control)
}

// Accept implements election.Network: it returns the next Raft stream and the node that opened it.
// It closes streams from nodes that are known to be running on an older copy of their disk.
func (r raftNetwork) Accept(ctx context.Context) (net.Conn, mesh.NodeID, error) {
	for {
		c, err := r.l.Accept(ctx)
		if err != nil {
			return nil, 0, err
		}
		if r.cl.Recovery.IsRolledBack(c.Peer()) {
			c.Close() // it has forgotten its votes and log entries
			r.cl.Recovery.RequestRecheck(c.Peer())
			continue
		}
		return c, c.Peer(), nil
	}
}

// EndWith makes reads and writes on conn fail when ctx ends, unless stop has been called.
func EndWith(ctx context.Context, conn net.Conn) (stop func() bool) {
	return context.AfterFunc(ctx, func() { conn.SetDeadline(time.Unix(1, 0)) })
}

// Services returns the service that responds to Ask.
func (cl *Cluster) Services() []part.Service {
	return []part.Service{{Name: serviceCall, Serve: cl.answer, AdmitsUnverified: true}}
}
