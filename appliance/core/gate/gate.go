// Package gate is the one check before an effect outside this machine: sending mail, accepting it from the Internet,
// collecting it, or writing a backup. The gate is closed while the machine has a twin, has just learned of its revert,
// or has a hung disk. Features find it in part.Host, whose network connections pass it without further code.
package gate

import (
	"context"
	"errors"
	"net"
)

// The reasons for a closed gate, besides queue.ErrDiskHung.
var (
	ErrTwins    = errors.New("two machines are running as this office")
	ErrReverted = errors.New("this office is recovering from a revert to an older copy of its disk")
)

// Gate decides whether this machine may act. The zero value is always open. It is safe for concurrent use.
type Gate struct {
	// Obstacle returns the reason why the gate is closed, or nil. It must not wait for the disk.
	Obstacle func() error
	// Confirm returns nil once another office has accepted this machine and its history, or if there is no other office.
	Confirm func(context.Context) error
}

// Check returns an error while the gate is closed. An office without a line passes it.
func (g Gate) Check() error {
	if g.Obstacle == nil {
		return nil
	}
	return g.Obstacle()
}

// CheckDeletion is Check for deleting the last other copy of something. It also fails while no other office responds,
// because a clone cannot know what it is until then.
func (g Gate) CheckDeletion(ctx context.Context) error {
	if err := g.Check(); err != nil || g.Confirm == nil {
		return err
	}
	if err := g.Confirm(ctx); err != nil {
		return err
	}
	return g.Check()
}

// DialFunc opens a network connection.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Guard returns a function that calls dial only while the gate is open.
func (g Gate) Guard(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if err := g.Check(); err != nil {
			return nil, err
		}
		return dial(ctx, network, address)
	}
}
