package move

import (
	"net"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mesh"
)

func TestSafeguardedMailOfARemovedReplicaBecomesRecoverableAtTheHomeOnce(t *testing.T) {
	holder, home, m, ctx := open(t), open(t), mesh.MailboxID{1}, t.Context()
	replica, live := holder.mailbox(t, m), home.mailbox(t, m)
	holder.put(t, replica, "INBOX", "still there")
	holder.put(t, replica, "Projects", "wiped")
	copyRound(t, holder, home, m, true)
	removeMessages(t, live, "Projects", 1)
	if _, err := home.Store.GiveUp(ctx, func(mesh.MailboxID) bool { return true }); err != nil {
		t.Fatal(err)
	}

	const branch = 7
	if err := holder.Store.SafeguardAll(ctx, m, branch); err != nil {
		t.Fatal(err)
	}
	if err := holder.Store.Remove(ctx, m); err != nil {
		t.Fatal(err)
	}
	kept, err := holder.Store.Safeguarded(func(*mailstore.DeletedMessage) bool { return true })
	if err != nil {
		t.Fatal(err)
	}

	for range 2 {
		a, b := net.Pipe()
		received := make(chan error, 1)
		go func() {
			defer b.Close()
			received <- ReceiveDeleted(ctx, home, NewConn(b), live)
		}()
		err := SendDeleted(NewConn(a), kept[m])
		a.Close()
		if receiveErr := <-received; err != nil || receiveErr != nil {
			t.Fatalf("SendDeleted: %v; ReceiveDeleted: %v", err, receiveErr)
		}
	}
	if deleted, lines := listDeleted(t, live); len(deleted) != 1 || !strings.HasPrefix(lines[0], "wiped") {
		t.Errorf("recoverable at the home: %q", lines)
	}
}
