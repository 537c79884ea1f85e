package calendars

import "context"

// Send sends the pending messages immediately, as Run would.
func (s *Store) Send(ctx context.Context) error { return s.send(ctx) }

// WriteNews writes the pending replies immediately; Run does that after some seconds.
func (s *Store) WriteNews(ctx context.Context) error { return s.writeNews(ctx) }
