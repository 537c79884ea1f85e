package replica

import (
	"errors"
	"net"
	"testing"

	"posthouse/mailstore"
	"posthouse/mailstore/move"
)

func forMove(d Deps) move.Deps {
	return move.Deps{Store: d.Store, Rows: d.Rows, Journal: d.Journal, RowPrefixes: d.RowPrefixes}
}

// moveRound performs one round of a move onto the replica. during runs after the mailbox was described.
func (p *pair) moveRound(isLast bool, during func()) error {
	near, far := net.Pipe()
	done := make(chan error)
	go func() {
		defer far.Close()
		d := forMove(p.holder.d)
		d.Replica = &p.holder.checkpoint.Position
		_, err := move.Receive(p.tb.Context(), d, move.NewConn(far), testMailbox, func() error { return mailstore.ErrDiverged },
			func() error { return nil })
		done <- err
	}()
	progress := func(int, int64, int64) { during(); during = func() {} }
	move.Send(p.tb.Context(), forMove(p.home), move.NewConn(near), testMailbox, isLast, progress)
	near.Close()
	return <-done
}

func TestReplicaStaysUsableDuringAMove(t *testing.T) {
	p := newPair(t)
	old := p.deliver(10)
	p.catchUp()
	recent := p.deliver(10)
	_, err := folderOf(t, p.box, "INBOX").Move(t.Context(), uidsUpTo(2), "Archive")
	must(t, err)
	must(t, p.moveRound(false, func() { folderOf(t, p.box, "Archive").Move(t.Context(), uidsUpTo(2), "Junk") }))
	if c := read(t, p.holder.d); !c.live[old] || !c.live[recent] && wasDelivered(t, p.holder.d, deliveryID(recent)) {
		t.Errorf("a failover would lose mail: the replica has %v", c.live)
	}
	must(t, p.moveRound(true, func() {}))
	p.checkEqual()
}

func TestMoveDoesNotOverwriteAReplicaThatIsAhead(t *testing.T) {
	p := newPair(t)
	only := p.deliver(10)
	p.catchUp()
	must(t, p.home.Store.Remove(t.Context(), testMailbox))
	must(t, p.home.Store.Create(t.Context(), testMailbox, 3))
	if err := p.moveRound(true, func() {}); !errors.Is(err, mailstore.ErrDiverged) || !read(t, p.holder.d).live[only] {
		t.Errorf("the move ended with %v", err)
	}
}

func TestMovedMessageThatIsDamagedAtTheHomeStaysInTheReplica(t *testing.T) {
	p := newPair(t)
	serial := p.deliver(10)
	p.catchUp()
	_, err := folderOf(t, p.box, "INBOX").Move(t.Context(), uidsUpTo(1), "Archive")
	must(t, err)
	position := &p.holder.checkpoint.Position
	d, err := p.box.Delta(position, mailstore.DeltaOptions{})
	must(t, err)
	d.Messages[0].IsDamaged = true
	u, err := p.holder.d.Store.BeginUpdate(t.Context(), testMailbox, position, d)
	must(t, err)
	defer u.Close()
	if must(t, u.Finish(t.Context())); len(u.Missing) != 0 || !read(t, p.holder.d).live[serial] {
		t.Errorf("the replica asked for %v and has %v", u.Missing, read(t, p.holder.d).live)
	}
}

func TestRestartDoesNotSendTheOriginalsOfCopiedMessages(t *testing.T) {
	p := newPair(t)
	p.deliver(5000)
	p.catchUp()
	inbox := folderOf(t, p.box, "INBOX")
	_, err := inbox.Copy(t.Context(), uidsUpTo(1), "Archive")
	must(t, err)
	_, err = inbox.Remove(t.Context(), uidsUpTo(1))
	must(t, err)
	n := p.catchUp()
	p.source = NewSource(p.home, testMailbox)
	if n += p.catchUp(); n > 2000 || len(read(t, p.holder.d).deleted) != 0 {
		t.Errorf("the move and the restart took %d bytes", n)
	}
}
