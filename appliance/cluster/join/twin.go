package join

import (
	"context"
	"time"

	"posthouse/mesh/identity"
)

// A machine whose key is refused asks whether that is because an administrator has chosen between it and its twin. It
// sends a Request with twinVersion, and gets a TwinAnswer. The
// session stays open, so that the machine can hand over mail.
const twinVersion = 3

// TwinAnswer tells a machine with a revoked key what became of its office.
type TwinAnswer struct {
	// Stage is a twins.Stage, or "" if no choice concerns the key.
	Stage string `cbor:"1,keyasint,omitempty"`
	// Token is the public key of the chosen machine's join token, and Incarnation is the office's. Both are set only
	// until that machine has joined.
	Token       []byte `cbor:"2,keyasint,omitempty"`
	Incarnation uint64 `cbor:"3,keyasint,omitempty"`
}

// TwinSession is a session whose request has been answered. The caller closes Conn.
type TwinSession struct {
	*Session
	TwinAnswer
	// Address is the host:port of the server.
	Address string
}

// AskAboutTwin asks the first server that responds at one of the comma-separated addresses. The error is a *Failure or
// the cause of ctx's cancellation.
func (j *Joiner) AskAboutTwin(ctx context.Context, addresses string) (*TwinSession, error) {
	var answered *TwinSession
	in := Intent{Target: addresses}
	err := j.tryEach(ctx, in, func(addr string, _ *identity.Token) *Failure {
		s, fail := j.dialChecked(ctx, addr, in, nil)
		if fail != nil {
			return fail
		}
		s.SetDeadline(time.Now().Add(exchangeLimit))
		defer context.AfterFunc(ctx, func() { s.SetDeadline(time.Unix(1, 0)) })()
		q := j.NewRequest()
		q.Version = twinVersion
		var a Response
		if err := exchange(s.Conn, q, &a); err != nil || a.Twin == nil {
			s.Conn.Close()
			return &Failure{Code: "join.unreachable", Text: addr + " stopped responding.", Cause: err}
		}
		s.SetDeadline(time.Time{})
		answered = &TwinSession{Session: s, TwinAnswer: *a.Twin, Address: addr}
		return nil
	})
	return answered, err
}

// serveTwin answers AskAboutTwin.
func (d *Server) serveTwin(ctx context.Context, s *Session, q *Request) error {
	answer, takeMail, err := d.Twin(ctx, s.PeerKey, q)
	if err != nil {
		return err
	}
	if err := writeFrame(s.Conn, &Response{Version: ProtocolVersion, Twin: &answer}); err != nil || takeMail == nil {
		return err
	}
	s.SetDeadline(time.Time{})
	return takeMail(s)
}
