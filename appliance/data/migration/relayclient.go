package migration

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/imapfetch"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// relayedAccount returns a job's account as a candidate serves it.
func (r *runner) relayedAccount(s settings, j *job) account {
	a := account{mail: imapfetch.Source{URL: j.request.From, Login: j.request.Login,
		Connect: func(ctx context.Context) (net.Conn, error) { return r.dialRelay(ctx, j, relayMail) }}}
	if includesDAV(s.OldServer, j.request) {
		transport := api.NewStreamTransport("", func(ctx context.Context) (net.Conn, error) { return r.dialRelay(ctx, j, relayDAV) })
		a.openDAV = func(func(time.Time)) (davclient.Account, error) {
			return davclient.NewRemote("http://candidate/", transport), nil
		}
	}
	return a
}

// candidates returns the other offices that hold the credentials.
func (r *runner) candidates() (out []*domain.Node) {
	for _, n := range r.d.Company.State().Members() {
		if n.Candidate() && n.ID != r.d.Offices.Self() {
			out = append(out, n)
		}
	}
	return out
}

// dialRelay returns a stream on which a candidate has accepted a request for a job's account. It keeps to the candidate that
// accepted last, until execute finds that this candidate cannot reach the old server.
func (r *runner) dialRelay(ctx context.Context, j *job, kind string) (net.Conn, error) {
	q := relayRequest{Kind: kind, User: j.user.String(), Grant: j.grant, From: j.request.From, Login: j.request.Login}
	if j.grant != "" {
		return r.askCandidate(ctx, j.grantor, q)
	}
	candidates, first := r.candidates(), r.candidate.Load()
	err := fmt.Errorf("the master candidate %w", imapfetch.ErrAway)
	for i := range uint32(len(candidates)) {
		n := candidates[(first+i)%uint32(len(candidates))]
		if !r.d.Offices.IsReachable(n.ID) {
			continue
		}
		var c net.Conn
		if c, err = r.askCandidate(ctx, n.ID, q); err == nil {
			r.candidate.CompareAndSwap(first, first+i)
			return c, nil
		}
	}
	return nil, err
}

func (r *runner) askCandidate(ctx context.Context, candidate mesh.NodeID, q relayRequest) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	name := r.d.Company.State().NodeName(candidate)
	unreachable := func(err error) error {
		return fmt.Errorf("the office %s, which signs in to the old server, %w or needs an update: %v", name, imapfetch.ErrAway, err)
	}
	c, err := r.d.dialOffice(ctx, candidate, relayService)
	if err != nil {
		return nil, unreachable(err)
	}
	keepOpen := context.AfterFunc(ctx, func() { c.Close() })
	var status [1]byte
	if err = writeRelayRequest(c, q); err == nil {
		_, err = io.ReadFull(c, status[:])
	}
	switch {
	case !keepOpen():
		err = unreachable(ctx.Err())
	case err != nil:
		err = unreachable(err)
	case status[0] == statusOK:
		return c, nil
	case status[0] == statusNoGrant:
		err = errInterrupted
	case status[0] == statusDenied:
		err = fmt.Errorf("the office %s refused to sign in to the old server for this user", name)
	default:
		err = unreachable(errors.New("it is busy or cannot read the credentials"))
	}
	c.Close()
	return nil, err
}

// releaseGrant tells the candidate that holds a job's password to forget it. If that fails, the grant expires.
func (r *runner) releaseGrant(ctx context.Context, j *job) {
	if j.grant == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout/2)
	defer cancel()
	if c, err := r.dialRelay(ctx, j, relayRelease); err == nil {
		c.Close()
	}
}
