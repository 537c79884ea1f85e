package mailboxmove

import (
	"context"
	"net"
	"sync"
	"time"

	"posthouse/mesh"
	"posthouse/transport/link"
)

const (
	// silence is how long the other end may neither send nor receive, while it reads a large mailbox, writes many calendars or
	// waits for another user's old mail.
	silence = 10 * time.Minute
	// dialLimit bounds connecting to another office, and currentLimit catching up with the master. Their callers retry.
	dialLimit    = 30 * time.Second
	currentLimit = time.Minute
)

// progressConn is a stream on which each read and write has its own deadline, until SetDeadline sets a common one.
type progressConn struct {
	net.Conn
	mu    sync.Mutex
	fixed bool // by SetDeadline
}

// SetDeadline sets a fixed deadline, which Read and Write no longer extend.
func (p *progressConn) SetDeadline(t time.Time) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.fixed = true
	return p.Conn.SetDeadline(t)
}

func (p *progressConn) extend(set func(time.Time) error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.fixed {
		set(time.Now().Add(silence))
	}
}

// Read extends the read deadline, unless SetDeadline has been called, and then reads from the
// connection.
func (p *progressConn) Read(b []byte) (int, error) {
	p.extend(p.SetReadDeadline)
	return p.Conn.Read(b)
}

// Write extends the write deadline, unless SetDeadline has been called, and then writes to the
// connection.
func (p *progressConn) Write(b []byte) (int, error) {
	p.extend(p.SetWriteDeadline)
	return p.Conn.Write(b)
}

// dial opens a stream for copying a mailbox.
func (v *Mover) dial(ctx context.Context, to mesh.NodeID) (*progressConn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	s, err := v.Offices.Dial(ctx, to, service, link.Bulk)
	if err != nil {
		return nil, err
	}
	return &progressConn{Conn: s}, nil
}

// current is Company.WaitUntilCaughtUp with an end.
func (v *Mover) current(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, currentLimit)
	defer cancel()
	return v.Company.WaitUntilCaughtUp(ctx)
}
