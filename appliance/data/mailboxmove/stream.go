package mailboxmove

import (
	"context"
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

// dial opens a compressed stream for copying a mailbox. Its class is link.Bulk if a user or a recovery waits for it.
func (v *Mover) dial(ctx context.Context, to mesh.NodeID, class link.Class) (*link.Conn, error) {
	setPhase(ctx, "connect")
	ctx, cancel := context.WithTimeout(ctx, dialLimit)
	defer cancel()
	s, err := v.Offices.Dial(ctx, to, service, class|link.Compressed)
	if err != nil {
		return nil, err
	}
	s.SetStallTimeout(silence)
	followStream(ctx, s)
	setPhase(ctx, "wait for the destination to accept")
	return s, nil
}

// endWith aborts a stream once ctx is done, unless stop was called.
func endWith(ctx context.Context, s *link.Conn) (stop func() bool) {
	return context.AfterFunc(ctx, s.Reset)
}

// current is Company.WaitUntilCaughtUp with an end.
func (v *Mover) current(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, currentLimit)
	defer cancel()
	return v.Company.WaitUntilCaughtUp(ctx)
}
