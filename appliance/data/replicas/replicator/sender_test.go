package replicator

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

type noCopies struct{ Copies }

func (noCopies) IsIncomingCopy(mesh.MailboxID) bool { return false }

type noDamage struct{ Repairs }

func (noDamage) MustCompare(mesh.MailboxID, mesh.NodeID) bool { return false }

func TestMailboxIsRetriedAfterAPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hq := parttest.NewOffice(t)
		hq.Open()
		m := hq.User("anna").Mailbox
		if err := hq.Mail.Create(t.Context(), m, 0); err != nil {
			t.Fatal(err)
		}
		s := New(hq.Host(), Deps{Moves: noCopies{}, Repairs: noDamage{}}).sender
		src := &source{Source: replica.NewSource(replica.Deps{}, m), mailbox: m}
		to := &target{ctx: t.Context(), sources: map[mesh.MailboxID]*source{m: src}}
		s.tryAcquire(src)
		s.sendLarge(&lane{s: s, ctx: to.ctx, closeStream: func() {}}, to, src) // it panics, because lane.conn is nil
		if time.Sleep(maxRetryWait); !errors.Is(src.err, panics.ErrRecovered) || len(s.due(to, false)) != 1 {
			t.Errorf("the error is %v, and the due sources are %v", src.err, s.due(to, false))
		}
	})
}
