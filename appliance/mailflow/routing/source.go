package routing

import (
	"context"
	"io"

	"posthouse/transport"
)

// EndingSource is a transport.Source that has no more messages once Until is done. It makes a carrier finish its
// deliveries and return when its route changes, so that the queue starts another.
type EndingSource struct {
	transport.Source
	Until context.Context
}

// Next implements transport.Source: it returns the next queued message, or io.EOF once Until is done.
func (s EndingSource) Next(ctx context.Context) (*transport.Leg, error) {
	if s.Until.Err() != nil { // otherwise a message that is ready could win the race
		return nil, io.EOF
	}
	next, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(s.Until, func() { cancel(io.EOF) })()
	leg, err := s.Source.Next(next)
	if err != nil && ctx.Err() == nil && s.Until.Err() != nil {
		err = io.EOF
	}
	return leg, err
}
