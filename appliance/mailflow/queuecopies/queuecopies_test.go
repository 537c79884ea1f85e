package queuecopies

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/kv"
	"posthouse/mailstore/move"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/queue"
)

func TestWaitingMailSurvivesItsOffice(t *testing.T) {
	run(t, func(w *world) {
		hidden := boss
		hidden.IsHidden = true
		original := transport.MessageID{7}
		w.hq.accept("offer", func(m *queue.Message) {
			m.Envelope.Original = original
			m.Envelope.Helo = "\xff"
		}, anna, hidden, customer)
		w.hq.accept("suspect", func(m *queue.Message) { m.Quarantine = "virus" }, anna)
		w.hq.accept("reviewed", func(m *queue.Message) { m.Held = []string{anna.Key()} }, anna)
		settle()
		w.praha.expectCopies(w.hq, 3)
		w.brno.expectCopies(w.hq, 0)
		w.praha.expectQueue()
		w.hq.expectProtected(3, 1)

		w.praha.compact()
		w.praha.stop()
		w.praha.Disk.DropView(t)
		w.praha.start(true)
		w.destroy(w.hq)
		w.praha.expectQueue("offer to anna", "offer to boss", "offer to customer held", "suspect to anna quarantined", "reviewed to anna held")
		offer := w.praha.queued()[0]
		if offer.Envelope.Original != original || !offer.Rcpts[1].IsHidden || offer.Envelope.EntryNode != w.hq.ID {
			t.Errorf("the copy has become %+v", offer)
		}
		w.brno.expectCopies(w.praha, 3)

		w.praha.stop()
		w.praha.start(true)
		w.expectDelivered("offer to anna", "offer to boss")
	})
}

func TestMailThatMovesIsNotCopied(t *testing.T) {
	run(t, func(w *world) {
		w.isHomeUp.Store(true)
		before := w.streamBytes.Load()
		w.hq.send("at once", anna, customer)
		w.isHomeSlow.Store(true)
		w.hq.send("slowly", anna)
		w.hq.send("behind it", anna)
		w.hq.expectProtected(0, 0)
		wait(48 * time.Hour)
		if sent := w.streamBytes.Load() - before; sent != 0 {
			t.Errorf("%d bytes were sent", sent)
		}
	})
}

func TestAGatewayDoesNotCopyWhatItsOriginKeeps(t *testing.T) {
	run(t, func(w *world) {
		body := w.hq.Journal.NewDraft()
		_, err := body.WriteString(textOf("offered"))
		w.must(err)
		w.must(body.Seal(w.t.Context()))
		env := transport.Envelope{ID: transport.MessageID{1}, Origin: transport.OriginSubmission, EntryNode: w.plzen.ID}
		_, err = w.hq.Queue.Take(w.t.Context(), w.plzen.ID, env, []transport.Recipient{customer}, body, nil)
		w.must(err)
		settle()
		w.praha.expectCopies(w.hq, 0)
		w.hq.expectProtected(1, 0)
	})
}

func TestChangesArePassedOn(t *testing.T) {
	run(t, func(w *world) {
		deleted := w.hq.send("deleted", anna)
		held := w.hq.send("held", anna)
		released := w.hq.accept("released", func(m *queue.Message) { m.Quarantine = "spam" }, anna, boss)
		settle()
		before := w.streamBytes.Load()

		_, err := w.hq.Queue.Delete(w.t.Context(), "admin", deleted)
		w.must(err)
		_, err = w.hq.Queue.Hold(w.t.Context(), held)
		w.must(err)
		_, err = w.hq.Queue.ReleaseTo(w.t.Context(), "anna", anna.Mailbox, released)
		w.must(err)
		settle()
		if sent := w.streamBytes.Load() - before; sent > 1000 {
			t.Errorf("the changes took %d bytes, as if a body had been sent again", sent)
		}

		w.praha.compact()
		w.destroy(w.hq)
		w.praha.expectQueue("held to anna held", "released to anna", "released to boss quarantined")
	})
}

func TestDeliveryRemovesTheCopies(t *testing.T) {
	run(t, func(w *world) {
		for i := range 2*roundCopies + 5 {
			w.hq.accept(fmt.Sprint(i), nil, anna)
		}
		settle()
		w.praha.expectCopies(w.hq, 2*roundCopies+5)

		w.hq.stop()
		w.hq.start(true)
		settle()
		w.praha.expectCopies(w.hq, 2*roundCopies+5)
		w.brno.expectCopies(w.hq, 0)

		w.isHomeUp.Store(true)
		wait(2 * time.Minute)
		origins, err := w.praha.s.Load().holder.store.origins()
		if len(origins) > 0 || err != nil {
			t.Errorf("the rows %v are left (error %v)", origins, err)
		}
	})
}

func TestAnotherCandidateStepsInAndCopiesAreComparedAtEachReconnection(t *testing.T) {
	run(t, func(w *world) {
		deleted := w.hq.send("deleted", anna)
		w.hq.send("first", anna)
		w.praha.IsCutOff.Store(true)
		w.hq.send("second", anna)
		w.brno.expectCopies(w.hq, 1)

		_, err := w.hq.Queue.Delete(w.t.Context(), "admin", deleted)
		w.must(err)
		w.hq.stop()
		w.hq.start(true) // it does not know what praha has
		settle()
		w.brno.expectCopies(w.hq, 2)

		w.reconnect(w.praha)
		settle()
		w.praha.expectCopies(w.hq, 0)
		w.hq.expectProtected(2, 0)
	})
}

func TestAnIsolatedOfficeCopiesItsMailLater(t *testing.T) {
	run(t, func(w *world) {
		w.hq.IsCutOff.Store(true)
		w.hq.send("offer", anna)
		w.hq.expectProtected(0, 0)
		w.reconnect(w.hq)
		settle()
		w.hq.expectProtected(1, 0)
	})
}

func TestTheCopiesAtALostHolderAreMadeAgain(t *testing.T) {
	run(t, func(w *world) {
		w.hq.send("offer", anna)
		w.destroy(w.praha)
		w.brno.expectCopies(w.hq, 1)
	})
}

func TestARevertedOriginReleasesOnlyWhatItRemembers(t *testing.T) {
	for name, revert := range map[string]func(*world){
		"by its trail":       func(w *world) { w.hq.forgottenFrom.Store(2) },
		"by its incarnation": func(w *world) { w.hq.Apply(&domain.RenewNode{Node: w.hq.ID, Incarnation: 1}) },
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				kept := w.hq.send("kept", anna)
				forgotten := w.hq.send("forgotten", anna, customer)

				// Without its service, the office removes a message unnoticed, as a revert does.
				w.hq.stop()
				w.hq.start(false)
				_, err := w.hq.Queue.Delete(w.t.Context(), "revert", forgotten)
				w.must(err)
				w.hq.stop()
				revert(w)
				w.hq.start(true)
				settle()
				w.praha.expectQueue("forgotten to anna", "forgotten to customer held")
				w.praha.expectCopies(w.hq, 1)

				_, err = w.hq.Queue.Delete(w.t.Context(), "admin", kept)
				w.must(err)
				settle()
				w.praha.expectCopies(w.hq, 0)
				w.expectDelivered("forgotten to anna")
			})
		})
	}
}

func TestAReturningOfficeTakesBackItsHeldMail(t *testing.T) {
	run(t, func(w *world) {
		w.hq.accept("suspect", func(m *queue.Message) { m.Quarantine = "virus" }, anna)
		w.hq.send("offer", anna, customer)
		for range 2 {
			w.hq.IsCutOff.Store(true)
			w.setLost(w.hq, true)
			if len(w.praha.queued()) < 2 {
				t.Errorf("praha has taken over only %v", w.praha.queued())
			}

			w.reconnect(w.hq)
			w.setLost(w.hq, false)
			w.praha.expectCopies(w.hq, 2)
		}
		w.praha.expectQueue("offer to anna", "offer to anna") // the home drops repeats
		w.hq.expectQueue("suspect to anna quarantined", "offer to anna", "offer to customer")
	})
}

func TestUnconfirmedCopiesGoOnHoldAfterARollback(t *testing.T) {
	roles := map[string]func(*world) *office{
		"origin": func(w *world) *office { return w.hq },
		"holder": func(w *world) *office { return w.praha },
	}
	for role, pick := range roles {
		for _, isCompared := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, compared %v", role, isCompared), func(t *testing.T) {
				run(t, func(w *world) {
					deleted := w.hq.send("deleted", anna)
					w.hq.send("kept", anna)

					older := pick(w)
					older.stop()
					older.start(false)
					w.reportVersion(older, "before")
					_, err := w.hq.Queue.Delete(w.t.Context(), "admin", deleted)
					w.must(err)
					older.compact()
					settle()
					older.stop()

					if !isCompared && older != w.hq {
						w.hq.stop()
					}
					if isCompared || older != w.hq {
						older.start(true)
						w.reportVersion(older, "current")
					}
					if isCompared {
						w.hq.stop()
					}
					w.setLost(w.hq, true)

					if isCompared {
						w.expectDelivered("kept to anna")
					} else {
						w.praha.expectQueue("deleted to anna held", "kept to anna held")
					}
				})
			})
		}
	}
}

func TestDoubtfulCopiesGoOnHold(t *testing.T) {
	for name, c := range map[string]struct {
		login string
		lose  func(*world)
		want  string
	}{
		"revoked": {"eva@company.test", func(*world) {}, "offer to anna"},
		"stolen":  {"eva@company.test", func(w *world) { w.isStolen.Store(true) }, "offer to anna held"},
		"old":     {"eva@company.test", func(*world) { wait(maxAge) }, "offer to anna held"},
		"leaver":  {"leaver@company.test", func(*world) {}, "offer to anna held"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(w *world) {
				w.hq.accept("offer", func(m *queue.Message) { m.Envelope.Login = c.login }, anna)
				settle()
				w.hq.stop()
				c.lose(w)
				w.hq.Apply(&domain.RevokeNode{Node: w.hq.ID})
				settle()
				w.praha.expectQueue(c.want)
				if audit := strings.Join(w.hq.Audit(), "\n"); audit != "Took over 1 message from the queue of main" {
					t.Errorf("the audit log has %q", audit)
				}
			})
		})
	}
}

func TestTheHolderDoesNotVouchForABranch(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.accept("forged entry", func(m *queue.Message) { m.Envelope.EntryNode = w.hq.ID }, anna)
		w.plzen.accept("forged sign-in", func(m *queue.Message) { m.Envelope.Login = "boss@company.test" }, anna)
		wait(time.Hour)
		w.plzen.expectProtected(1, 0)
		w.destroy(w.plzen)
		w.praha.expectQueue("forged sign-in to anna")
		if env := w.praha.queued()[0].Envelope; env.Login != "" || env.Hops != 1 {
			t.Errorf("the envelope is %+v", env)
		}
	})
}

func TestTheHolderChecksACopyAsItsOriginsMail(t *testing.T) {
	run(t, func(w *world) {
		w.plzen.accept("forged sender", func(m *queue.Message) { m.Envelope.From = forgedSender }, anna)
		wait(time.Hour)
		w.destroy(w.plzen)
		w.praha.expectQueue("forged sender to anna")
		if got := w.praha.queued()[0].Envelope.Unverified; got.Office != w.plzen.ID {
			t.Errorf("the unverified sender is %+v", got)
		}
	})
}

func TestAHolderWithoutRoomIsPassedOver(t *testing.T) {
	run(t, func(w *world) {
		w.praha.stop()
		w.praha.Disk.Options.View.Statfs = func(string) (kv.FS, error) { return kv.FS{Total: 1 << 30, Free: 250 << 20}, nil }
		w.praha.start(true)
		w.hq.send("offer", anna)
		w.brno.expectCopies(w.hq, 1)
	})
}

func TestCopiesEndWithTheReplicasAndWithTheRole(t *testing.T) {
	run(t, func(w *world) {
		w.hq.send("offer", anna)
		w.hq.Apply(&domain.UpdateNode{Node: w.praha.ID, Voter: new(false)})
		settle()
		w.praha.expectCopies(w.hq, 0)
		w.brno.expectCopies(w.hq, 1)

		w.areReplicasOff.Store(true)
		w.announce()
		w.brno.expectCopies(w.hq, 0)
		w.hq.expectProtected(0, 0)
	})
}

func TestAHolderKeepsItsCopiesWhileTheOriginOnlySeemsReachable(t *testing.T) {
	run(t, func(w *world) {
		w.hq.send("offer", anna)
		w.isOutageUnnoticed.Store(true)
		w.hq.stop()

		reason, err := w.praha.s.Load().removalBlocker(w.t.Context(), w.praha.ID)
		if reason == "" || err != nil {
			t.Errorf("the holder may be removed (error %v)", err)
		}
		w.brno.Apply(&domain.UpdateNode{Node: w.praha.ID, Voter: new(false)})
		settle()
		w.praha.expectCopies(w.hq, 1)
	})
}

func TestRemovalWaitsForTheCopies(t *testing.T) {
	run(t, func(w *world) {
		expect := func(o *office, want string) {
			t.Helper()
			got, err := o.s.Load().removalBlocker(w.t.Context(), o.ID)
			if got != want || err != nil {
				t.Errorf("%s is kept by %q (error %v), want %q", o.Name, got, err, want)
			}
		}
		w.hq.send("offer", anna)
		expect(w.hq, "copies of its waiting mail at other offices")
		expect(w.praha, "")
		w.hq.IsCutOff.Store(true)
		expect(w.praha, "copies of the waiting mail of main")
	})
}

type script struct {
	io.Reader
	io.Writer
}

func (script) Close() error { return nil }

// Whatever an origin sends, the holder's totals match its rows, and a takeover ends.
func FuzzRound(f *testing.F) {
	transfer := queue.Transfer{Rcpts: []transport.Recipient{anna, customer}}
	transfer.Envelope = transport.Envelope{ID: transport.MessageID{1}, Origin: transport.OriginOutside, EntryNode: 4, EnvID: "offer"}
	encoded, err := transfer.Encode()
	if err != nil {
		f.Fatal(err)
	}
	for _, last := range []op{opEnd, opUpdate, opDrop, opForgotten, opTakenOver} {
		var round bytes.Buffer
		c := move.NewConn(&round)
		c.Write(&hello{StateIndex: 9})
		c.Write(&change{Op: opAdd, Digest: 1, Transfer: encoded, SizeBytes: int64(len(textOf("offer")))})
		c.WriteBody(strings.NewReader(textOf("offer")))
		c.Write(&change{Op: last, Key: key{Queue: 1}, Transfer: encoded})
		f.Add(round.Bytes())
	}

	f.Fuzz(func(t *testing.T, round []byte) {
		run(t, func(w *world) {
			w.plzen.stop()
			holder := w.praha.s.Load().holder
			for range 2 {
				_ = holder.serve(w.t.Context(), w.plzen.ID, script{bytes.NewReader(round), io.Discard})
			}

			var counted originRow
			w.must(holder.store.scan([]byte(copyPrefix), nil, func(row *copyRow) bool {
				counted.count(row, 1)
				return true
			}))
			stored, err := holder.store.origin(w.plzen.ID)
			w.must(err)
			counted.StateIndex = stored.StateIndex
			if counted != stored {
				t.Errorf("the rows add up to %+v, but the totals are %+v", counted, stored)
			}
			w.setLost(w.plzen, true)
			w.praha.expectCopies(w.plzen, 0)
		})
	})
}
