package simtest

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// attachmentText returns a test message of about size bytes that compresses only as an attachment does, to three quarters.
func attachmentText(from, to, subject string, size int) string {
	var b strings.Builder
	b.WriteString(text(from, to, subject))
	random := rand.NewChaCha8(sha256.Sum256([]byte(to + subject)))
	for line := make([]byte, 57); b.Len() < size; {
		random.Read(line)
		b.WriteString(base64.StdEncoding.EncodeToString(line) + "\r\n")
	}
	return b.String()
}

// storeAttachments delivers messages of 200 kB to a user at the user's own office.
func (w *World) storeAttachments(t *testing.T, office, user, subject string, count int) {
	t.Helper()
	c, err := w.smtp(office, 25, "", "")
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	for i := range count {
		from, to := "somebody@example.net", user+"@"+Domain
		if codes, err := c.send(from, []string{to}, attachmentText(from, to, fmt.Sprint(subject, " ", i), 200e3)); err != nil || codes[0] != 250 {
			t.Fatal(codes, err)
		}
	}
}

// withCopyLimit runs f with two offices on a fast line, of which plzen has the lowest copy limit.
func withCopyLimit(t *testing.T, f func(t *testing.T, w *World)) {
	runMesh(t, two, func(t *testing.T, w *World) {
		w.SetLine("hq", "plzen", Quality{Latency: 20 * time.Millisecond, Bandwidth: 10e6})
		if err := api.ChangeNode.Do(Ctx(), w.Office("hq").API(), apitypes.NodeChange{Name: "plzen", CopyLimit: new("100kbit")}); err != nil {
			t.Fatal(err)
		}
		w.Until("plzen knows its limit", time.Minute, w.Equal)
		f(t, w)
	})
}

// expectLimitedTraffic allows for acknowledgments and for what idle offices exchange.
func (w *World) expectLimitedTraffic(t *testing.T) {
	t.Helper()
	if got := w.bitsPerSecond("hq", "plzen", time.Minute); got < 90e3 || got > 130e3 {
		t.Errorf("the line carries %.0f bit/s under a limit of 100 kbit/s", got)
	}
}

func (w *World) replicaStatus(t *testing.T, office string) apitypes.ReplicaStatus {
	t.Helper()
	list, err := api.Replicas.Call(Ctx(), w.Office("hq").API())
	for _, st := range list.Offices {
		if st.Office == office {
			return st
		}
	}
	t.Fatalf("no status for %s: %v", office, err)
	return apitypes.ReplicaStatus{}
}

// expectEstimate checks that a copy reports the limit, and that it ends when it said it would.
func (w *World) expectEstimate(t *testing.T, p *apitypes.CopyProgress, isDone func() bool) {
	t.Helper()
	if p == nil || p.CopiedBytes == 0 || p.LimitBitsPerSecond != 100e3 {
		t.Fatalf("the progress is %+v", p)
	}
	estimate, began := time.Duration(p.SecondsLeft)*time.Second, time.Now()
	for !isDone() && time.Since(began) < 2*estimate {
		time.Sleep(5 * time.Second)
	}
	took := time.Since(began)
	if t.Logf("%+v; it took %v", *p, took); took < estimate*3/4 || took > estimate*5/4 {
		t.Errorf("the estimate of %v is off by more than a quarter", estimate)
	}
}

func TestLimitedFirstCopyShowsProgressAndKeepsOtherReplicasCurrent(t *testing.T) {
	withCopyLimit(t, func(t *testing.T, w *World) {
		for i := range 20 {
			if err := w.addUser("hq", fmt.Sprint("user", i), "plzen"); err != nil {
				t.Fatal(err)
			}
		}
		w.Until("plzen knows the users", time.Minute, w.Equal)
		w.storeAttachments(t, "plzen", "user0", "old", 70) // longer than the stall timeout
		if _, err := api.ChangeReplicas.Call(Ctx(), w.Office("hq").API(), apitypes.ReplicasChange{On: true}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(30 * time.Second)
		w.expectLimitedTraffic(t)
		var age time.Duration
		for i := range 40 {
			if i%10 == 0 {
				w.mail("plzen", "user1", fmt.Sprint("small", i), 1)
			}
			time.Sleep(time.Second)
			for _, x := range w.replicaReport(t, "hq").Stored {
				age = max(age, x.Age)
			}
			if st := w.replicaStatus(t, "plzen"); st.LagSeconds > 3 || len(st.Incomplete) != 1 || st.Error != "" {
				t.Fatalf("during the first copy, the status is %+v", st)
			}
		}
		if age == 0 || age > 15*time.Second {
			t.Errorf("the complete replicas were up to %v old", age)
		}
		w.expectEstimate(t, w.replicaStatus(t, "plzen").FirstCopy, func() bool {
			return w.replicaStatus(t, "plzen").State == apitypes.ReplicasReplicating
		})

		// A drain does not wait for the 200 s that this takes under the limit.
		w.storeAttachments(t, "plzen", "user0", "new", 15)
		time.Sleep(5 * time.Second)
		drainUntilSafe(t, w, "hq", "plzen")
	})
}

func TestLimitedBackupShowsProgress(t *testing.T) {
	withCopyLimit(t, func(t *testing.T, w *World) {
		w.storeAttachments(t, "plzen", "plzen", "old", 15)
		if err := api.ChangeBackup.Do(Ctx(), w.Office("hq").API(), apitypes.BackupChange{To: "hq"}); err != nil {
			t.Fatal(err)
		}
		status := func() apitypes.OfficeBackup {
			b, err := api.OfficeBackup.Call(Ctx(), w.Office("plzen").API())
			if err != nil || b.Error != "" {
				t.Fatal(b.Error, err)
			}
			return b
		}
		w.Until("the backup starts", 2*time.Minute, func() bool { return status().Running })
		time.Sleep(15 * time.Second) // hq's own backup ends
		w.expectLimitedTraffic(t)
		w.expectEstimate(t, status().Progress, func() bool { return !status().At.IsZero() })
	})
}

// The office that receives has the limit here.
func TestLimitedMoveHoldsTheMailboxOnlyBriefly(t *testing.T) {
	withCopyLimit(t, func(t *testing.T, w *World) {
		w.storeAttachments(t, "hq", "hq", "old", 10)
		if _, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: "hq@" + Domain, To: "plzen"}); err != nil {
			t.Fatal(err)
		}
		w.expectLimitedTraffic(t)
		for i := 0; w.lastMove(t, "hq").State == apitypes.MoveCopying; i++ { // at 40% of the limit
			if i == 20 {
				t.Fatalf("the move does not catch up: %+v", w.lastMove(t, "hq"))
			}
			w.storeAttachments(t, "hq", "hq", fmt.Sprint("new", i), 1)
			time.Sleep(30 * time.Second)
		}
		if m := w.lastMove(t, "hq"); m.State != apitypes.MoveDone || m.ReadOnlyDuration > time.Second || !w.got("hq", "old", 10) {
			t.Errorf("the move is %+v", m)
		}
	})
}

func TestLimitedArchiveCopyResumesAfterItsTurn(t *testing.T) {
	withCopyLimit(t, func(t *testing.T, w *World) {
		if err := api.ChangeArchive.Do(Ctx(), w.Office("hq").API(), apitypes.ArchiveChange{On: true}); err != nil {
			t.Fatal(err)
		}
		w.Until("the archive is on everywhere", time.Minute, w.Equal)
		w.storeAttachments(t, "plzen", "plzen", "old", 55) // 12 minutes
		time.Sleep(2 * time.Minute)
		w.expectLimitedTraffic(t)
		time.Sleep(7*time.Minute + 30*time.Second)
		w.expectLimitedTraffic(t)
		time.Sleep(3 * time.Minute)
		if !w.copied() {
			t.Error("the copy of the archive is incomplete")
		}
	})
}
