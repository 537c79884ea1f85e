package simtest

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// costs returns the bytes that have crossed the lines set with SetLine, and the bytes in all message logs.
func (w *World) costs(t *testing.T) (lines, disks int64) {
	t.Helper()
	for _, o := range w.members() {
		files, err := o.disk().ReadDir(filepath.Join(o.cfg.DataDir, "log"))
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			disks += f.Size
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range w.qualities {
		lines += q.sent
	}
	return lines, disks
}

// textWithAttachment returns a message with that many incompressible bytes in base64.
func textWithAttachment(from, to string, size int) string {
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	text := fmt.Appendf(nil, "From: <%s>\r\nTo: <%s>\r\nSubject: report 0\r\nContent-Type: application/pdf\r\n"+
		"Content-Transfer-Encoding: base64\r\n\r\n", from, to)
	for line := range slices.Chunk(data, 57) {
		text = append(base64.StdEncoding.AppendEncode(text, line), "\r\n"...)
	}
	return string(text)
}

func TestMailToAllStaffIsSentAndStoredOncePerOffice(t *testing.T) {
	const users, attachmentBytes, maxFactor = 300, 5_000_000, 10
	for _, isFirstCopy := range []bool{false, true} {
		t.Run(fmt.Sprint("first copy ", isFirstCopy), func(t *testing.T) {
			runMesh(t, three, func(t *testing.T, w *World) {
				hq, everybody := w.Office("hq").API(), apitypes.AllUsers
				for i := range users - len(three) {
					user := apitypes.UserChange{Address: fmt.Sprint("user", i, "@", Domain), Home: &three[i%3]}
					if _, err := api.CreateUser.Call(Ctx(), hq, user); err != nil {
						t.Fatal(err)
					}
				}
				from, to := "hq@"+Domain, "staff@"+Domain
				group := apitypes.GroupChange{New: true, NewDynamicScope: &everybody, Group: apitypes.Group{Address: to}}
				if _, err := api.PutGroup.Call(Ctx(), hq, group); err != nil {
					t.Fatal(err)
				}
				for i, office := range three {
					w.SetLine(office, three[(i+1)%3], Quality{Latency: 20 * time.Millisecond, Bandwidth: 20e6})
					w.Office(office).disk().SetFree(4 << 30) // placing replicas needs room for every mailbox in full
				}
				text := textWithAttachment(from, to, attachmentBytes)
				copied := func() (n int) {
					for _, office := range three {
						for _, x := range w.replicaReport(t, office).Stored {
							if x.IsComplete && x.Bytes > int64(len(text)) {
								n++
							}
						}
					}
					return n
				}
				await := func(replicas int) {
					for deadline := time.Now().Add(5 * time.Minute); copied() < replicas; time.Sleep(time.Second) {
						if time.Now().After(deadline) {
							t.Fatalf("%d replicas have the message, want %d", copied(), replicas)
						}
					}
				}
				turnOn := func() {
					if _, err := api.ChangeReplicas.Call(Ctx(), hq, apitypes.ReplicasChange{On: true}); err != nil {
						t.Fatal(err)
					}
				}
				if !isFirstCopy {
					turnOn()
				}
				time.Sleep(30 * time.Second)

				linesBefore, disksBefore := w.costs(t)
				began := time.Now()
				c, err := w.smtp("hq", 587, from, testPassword)
				if err != nil {
					t.Fatal(err)
				}
				if codes, err := c.send(from, []string{to}, text); err != nil || codes[0] != 250 {
					t.Fatal(codes, err)
				}
				c.close()
				if isFirstCopy {
					time.Sleep(20 * time.Second)
					turnOn()
					await(users / 4)
					if n := copied(); n == users {
						t.Fatal("the first copy has finished before the restart")
					}
					w.Kill(three...)
					w.Start(three...)
					time.Sleep(5 * time.Second)
				}
				await(users)
				lines, disks := w.costs(t)
				onLines, onDisks := float64(lines-linesBefore)/float64(len(text)), float64(disks-disksBefore)/float64(len(text))
				t.Logf("%.1f times the message on all lines, %.1f times in all logs, after %v", onLines, onDisks, time.Since(began))
				if onLines < 3 || onLines > maxFactor || onDisks < 3 || onDisks > maxFactor {
					t.Errorf("want between 3 and %d times", maxFactor)
				}
			})
		})
	}
}
