package replica

import (
	"context"
	"errors"
	"net"
	"testing"
)

// stoppingOffice begins to stop while it saves its first checkpoint.
type stoppingOffice struct {
	*office
	stop  context.CancelFunc
	saves int
}

func (o *stoppingOffice) Save(ctx context.Context, all []Saved) error {
	o.saves++
	o.stop()
	return o.office.Save(ctx, all)
}

// Each new replica costs a sync, so a stop that waited for all of them could outlast the supervisor's limit.
func TestStopBeginsNoFurtherReplica(t *testing.T) {
	all := users(20)
	home := newOffice(t)
	text := home.deliver(100, all...)
	ctx, stop := context.WithCancel(t.Context())
	holder := &stoppingOffice{office: newOffice(t), stop: stop}
	rounds := home.next(home.connect(holder.office, all...))

	near, far := net.Pipe()
	result := make(chan error, 1)
	go func() {
		defer far.Close()
		result <- NewConn(far).Receive(ctx, holder.Deps, holder)
	}()
	NewConn(near).Send(rounds, Mark{})
	near.Close()

	if err := <-result; !errors.Is(err, context.Canceled) {
		t.Errorf("the exchange ended with %v, want the cancellation", err)
	}
	if holder.saves != 1 {
		t.Errorf("the holder saved %d times, want only the save that was in progress", holder.saves)
	}
	for i, r := range rounds {
		if r.Err == nil {
			t.Errorf("the round of mailbox %s counts as stored", all[i])
		}
	}

	holder.restart()
	home.copyTo(holder.office, all...)
	holder.check(text, 0, all...)
}
