// Package delivery implements local delivery: it is the carrier that the queue calls to pass
// messages for this node's mailboxes to the mail store. The mail store decides which mailboxes are
// local, enforces quotas and detects duplicates.
//
// Deliveries are started sequentially in queue order, without waiting for the disk in between. The
// mail store fixes a delivery's log position when it starts, so every mailbox sees queue order and
// one sync covers all deliveries in progress. No worker pool is needed; Window limits the
// deliveries in progress.
package delivery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"

	"posthouse/mailstore"
	"posthouse/mailstore/log"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

// Stored is implemented by the Body of a local leg, whose message is already in the log.
type Stored interface {
	Ref() log.Ref
	Structure() *mime.Structure // must not be modified
}

// Store is the part of mailstore.Store that a Carrier uses.
type Store interface {
	StartDelivery(ctx context.Context, d *mailstore.Delivery) (*mailstore.Pending, error)
}

// Config configures a Carrier. The zero value is usable.
type Config struct {
	// Window bounds the deliveries in progress. Default 256.
	Window int
	// Name returns this node's name for the results; nil: none.
	Name func() string
	// Logger may be nil.
	Logger *slog.Logger
}

// Carrier is the transport.Carrier of transport.ScopeLocal. It is safe for concurrent use and keeps no state between
// calls.
type Carrier struct {
	cfg   Config
	store Store
}

// New returns a Carrier that delivers to store.
func New(cfg Config, store Store) *Carrier {
	if cfg.Window <= 0 {
		cfg.Window = 256
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	return &Carrier{cfg: cfg, store: store}
}

// started is a delivery in progress.
type started struct {
	leg     *transport.Leg
	pending *mailstore.Pending
}

// Carry implements transport.Carrier.
func (c *Carrier) Carry(ctx context.Context, dest transport.Destination, src transport.Source) error {
	if dest.Scope != transport.ScopeLocal {
		return fmt.Errorf("delivery cannot carry to %s", dest)
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	under := make(chan *started, c.cfg.Window)
	var wg sync.WaitGroup
	wg.Go(func() {
		// The log completes deliveries in order, so waiting in that order adds no delay.
		for s := range under {
			rs, err := s.pending.Applied(ctx)
			if err != nil {
				stop(err) // this leg and the later ones are pending again
				continue
			}
			c.finish(src, s.leg, rs)
		}
	})
	err := func() error {
		defer wg.Wait() // also after a panic, from which the queue recovers
		defer close(under)
		return c.pull(ctx, src, under)
	}()
	if cause := context.Cause(ctx); cause != nil {
		err = cause
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// pull starts the deliveries until src has no more.
func (c *Carrier) pull(ctx context.Context, src transport.Source, under chan<- *started) error {
	for {
		leg, err := src.Next(ctx)
		if err != nil {
			return err
		}
		s, err := c.begin(ctx, src, leg)
		if err != nil {
			return err
		}
		if s == nil {
			continue
		}
		select {
		case under <- s:
		case <-ctx.Done():
			// Nothing else waits for this delivery. If the log refused it, it would keep its claim, and every repeat
			// would fail too.
			s.pending.Applied(ctx)
			return context.Cause(ctx)
		}
	}
}

// begin starts a delivery, or returns nil if the leg finished immediately. An error means that nothing can be delivered
// now.
func (c *Carrier) begin(ctx context.Context, src transport.Source, leg *transport.Leg) (*started, error) {
	stored, ok := leg.Body.(Stored)
	if !ok {
		return nil, fmt.Errorf("leg %d: its body is no record of the log", leg.Seq)
	}
	pending, err := c.store.StartDelivery(ctx, &mailstore.Delivery{Envelope: leg.Envelope, Rcpts: leg.Rcpts, LegSeq: leg.Seq,
		Source: stored.Ref(), Structure: stored.Structure()})
	if err != nil {
		if ctx.Err() != nil || errors.Is(err, transport.ErrNoSpace) || errors.Is(err, log.ErrClosed) {
			return nil, err
		}
		// This message is unreadable. It waits for an administrator, and the others continue.
		c.cfg.Logger.Error("local delivery", "msg_id", leg.Envelope.ID.String(), "err", err)
		r := transport.AsFault(err).Result("")
		c.finish(src, leg, slices.Repeat([]transport.Result{r}, len(leg.Rcpts)))
		return nil, nil
	}
	return &started{leg, pending}, nil
}

func (c *Carrier) finish(src transport.Source, leg *transport.Leg, results []transport.Result) {
	if c.cfg.Name != nil {
		for i := range results {
			results[i].By = c.cfg.Name()
		}
	}
	src.Finish(leg, results)
}
