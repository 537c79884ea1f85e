package recall

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/mailstore"
	"posthouse/mailstore/log/simfs"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

var first = []mailstore.UID{1}

func TestRecallFindsTheMessageWhereverItWasFiled(t *testing.T) {
	remove := func(c *company) { _, err := c.folder(boris, "INBOX").Remove(c.t.Context(), first); c.must(err) }
	seen := []mailstore.Flag{mailstore.Seen}
	for name, x := range map[string]struct {
		place mailstore.Place
		then  func(*company)
		state State
		want  []string
	}{
		"inbox":            {state: Recalled, want: []string{"INBOX/" + notice}},
		"filed twice":      {place: mailstore.Place{Folders: []string{"Trash", "Junk"}}, state: Recalled, want: []string{"Junk/" + notice}},
		"deleted":          {then: remove, state: Recalled, want: []string{"Trash/" + notice}},
		"read":             {place: mailstore.Place{Flags: seen}, state: AlreadyRead, want: []string{"INBOX/" + original}},
		"read and deleted": {place: mailstore.Place{Flags: seen}, then: remove, state: AlreadyRead, want: []string{"deleted/" + original}},
		"forwarded only":   {place: mailstore.Place{Done: true}, state: NoCopy},
		"answered": {place: mailstore.Place{Flags: []mailstore.Flag{mailstore.Answered}}, state: AlreadyRead,
			want: []string{"INBOX/" + original}},
		"mailbox full": {then: func(c *company) { c.quota.Store(1) }, state: Recalled, want: []string{"INBOX/" + notice}},
		"moved by copy and expunge": {state: Recalled, want: []string{"Archive/" + notice}, then: func(c *company) {
			_, err := c.folder(boris, "INBOX").Copy(c.t.Context(), first, "Archive")
			c.must(err)
			remove(c)
		}},
		"read and marked as unread": {place: mailstore.Place{Flags: seen}, state: Recalled, want: []string{"INBOX/" + notice},
			then: func(c *company) {
				_, _, err := c.folder(boris, "INBOX").SetFlags(c.t.Context(), first, mailstore.FlagsRemove, seen, 0)
				c.must(err)
			}},
		"one copy read": {place: mailstore.Place{Folders: []string{"INBOX", "Archive"}}, state: AlreadyRead,
			want: []string{"INBOX/" + original, "Archive/" + original}, then: func(c *company) {
				_, _, err := c.folder(boris, "Archive").SetFlags(c.t.Context(), first, mailstore.FlagsAdd, seen, 0)
				c.must(err)
			}},
	} {
		t.Run(name, func(t *testing.T) {
			inCompany(t, func(c *company) {
				env := c.accept(brno, boris)
				c.must(c.startDelivery(env, boris, content, x.place))
				if x.then != nil {
					x.then(c)
				}
				c.recall("boris=" + string(x.state))
				c.wantMail(boris, x.want...)
				c.offices[plzen].restart()
				if got, err := c.withdraw(brno, brno, env); got != x.state {
					t.Errorf("a repeated request gives %q, %v", got, err)
				}
				c.wantMail(boris, x.want...)
			})
		})
	}
}

// withdraw sends Boris's home a request from an office, which names an origin.
func (c *company) withdraw(from, origin mesh.NodeID, env transport.Envelope) (State, error) {
	q := &request{ID: env.ID, Origin: origin, Mailboxes: []mesh.MailboxID{boris}}
	r, err := c.offices[from].service.call(c.t.Context(), c.home(boris).ID, withdrawPath, q)
	if err != nil {
		return "", err
	}
	return r.States[boris], nil
}

func TestNoticeHasNothingOfTheOriginalButItsAuthor(t *testing.T) {
	inCompany(t, func(c *company) {
		c.send(brno, boris)
		c.recall("boris=recalled")
		m, err := c.folder(boris, "INBOX").Message(2)
		c.must(err)
		r, err := m.Body.Open()
		c.must(err)
		defer r.Close()
		text, err := io.ReadAll(r)
		c.must(err)
		if s := string(text); len(m.Info.Flags) > 0 || !strings.Contains(s, "\r\n\r\n"+notice) || strings.Contains(s, "secret") ||
			strings.Contains(s, original) {
			t.Errorf("the notice has the flags %q and the text:\n%s", m.Info.Flags, s)
		}
	})
}

func TestAnswerStaysWhenAMessageIsMarkedUnreadAgain(t *testing.T) {
	inCompany(t, func(c *company) {
		env := c.send(brno, boris)
		for _, op := range []mailstore.FlagOp{mailstore.FlagsAdd, mailstore.FlagsRemove} {
			_, _, err := c.folder(boris, "INBOX").SetFlags(c.t.Context(), first, op, []mailstore.Flag{mailstore.Seen}, 0)
			c.must(err)
			if got, err := c.withdraw(brno, brno, env); got != AlreadyRead {
				t.Errorf("got %q, %v", got, err)
			}
		}
	})
}

func TestReadingAndRecallingNeverBothSucceed(t *testing.T) {
	const syncTime = 10 * time.Millisecond
	outcomes := map[State]bool{}
	for delay := time.Millisecond; delay < 4*syncTime; delay += syncTime {
		inCompany(t, func(c *company) {
			env := c.send(brno, boris)
			c.offices[plzen].Disk.FS.SetSyncTime(syncTime)
			inbox, wasRead := c.folder(boris, "INBOX"), false
			var wg sync.WaitGroup
			wg.Go(func() {
				time.Sleep(delay)
				changed, _, _ := inbox.SetFlags(c.t.Context(), first, mailstore.FlagsAdd, []mailstore.Flag{mailstore.Seen}, 0)
				wasRead = len(changed) > 0
			})
			state, err := c.withdraw(brno, brno, env)
			wg.Wait()
			if outcomes[state] = true; err != nil || wasRead != (state == AlreadyRead) {
				t.Errorf("after %v: read %v, but the answer is %q, %v", delay, wasRead, state, err)
			}
			c.wantMail(boris, map[bool]string{true: "INBOX/" + original, false: "INBOX/" + notice}[wasRead])
		})
	}
	if !outcomes[Recalled] || !outcomes[AlreadyRead] {
		t.Errorf("the race was not exercised: %v", outcomes)
	}
}

func TestRecallMeetsADeliveryInProgress(t *testing.T) {
	inCompany(t, func(c *company) {
		env := c.accept(brno, boris)
		c.offices[plzen].Disk.FS.SetSyncTime(time.Second)
		delivered := make(chan error)
		go func() {
			delivered <- c.startDelivery(env, boris, content, mailstore.Place{Folders: []string{"Archive", "Junk"}})
		}()
		synctest.Wait()
		if got, err := c.withdraw(brno, brno, env); got != Recalled {
			t.Errorf("got %q, %v", got, err)
		}
		c.must(<-delivered)
		c.wantMail(boris, "Junk/"+notice)
	})
}

func TestOnlyTheSendersOwnMessageIsWithdrawn(t *testing.T) {
	inCompany(t, func(c *company) {
		env := c.send(brno, boris)
		imitation := "Received: by plzen\r\n" + string(identity{env.ID, brno}.stamp()) + content
		for i, other := range []transport.Envelope{
			{Origin: transport.OriginOutside}, {Origin: transport.OriginSubmission},
			{Origin: transport.OriginSubmission, Original: transport.MessageID{99}},
		} {
			other.ID, other.From, other.EntryNode = transport.MessageID{1: byte(i + 1)}, env.From, brno
			c.must(c.startDelivery(other, boris, imitation, mailstore.Place{Use: mailstore.Archive}))
		}
		for _, user := range []mesh.MailboxID{boris, clara} {
			if _, err := c.home(user).service.Recall(c.t.Context(), user, messageID); !errors.Is(err, ErrNotFound) {
				t.Errorf("%s recalls Anna's message: %v", names[user], err)
			}
		}
		c.recall("boris=recalled")
		c.wantMail(boris, "INBOX/"+notice, "Archive/"+original, "Archive/"+original, "Archive/"+original)
	})
}

func TestOnlyTheOriginOrACandidateMayWithdraw(t *testing.T) {
	inCompany(t, func(c *company) {
		env := c.send(hq, boris)
		inTransit := c.accept(hq, boris)
		if _, err := c.withdraw(brno, hq, env); err == nil {
			t.Error("a branch-only office may withdraw a message that another office accepted")
		}
		if status := post(t.Context(), c.offices[plzen].service, []byte("{}")); status != http.StatusForbidden {
			t.Errorf("a request without a peer: status %d", status)
		}
		for _, x := range []transport.Envelope{env, inTransit} { // brno claims to be the origin
			_, err := c.withdraw(brno, brno, x)
			c.must(err)
		}
		c.deliver(inTransit, boris)
		key := messageKey(anna, messageID)
		for name, x := range map[string]struct {
			from mesh.NodeID
			path string
			q    request
		}{
			"find for another office's user":  {plzen, findPath, request{Sender: anna, Key: key}},
			"relay for another office's user": {plzen, relayPath, request{Sender: anna, Key: key, ID: env.ID}},
			"relay with another user's key":   {plzen, relayPath, request{Sender: boris, Key: key, ID: env.ID}},
			"relay of another message":        {brno, relayPath, request{Sender: anna, Key: key, ID: transport.MessageID{99}}},
			"relay to another mailbox": {brno, relayPath, request{Sender: anna, Key: key, ID: env.ID,
				Mailboxes: []mesh.MailboxID{clara}}},
		} {
			if _, err := c.offices[hq].service.serve(c.t.Context(), x.from, x.path, &x.q); !errors.Is(err, peer.ErrForbidden) {
				t.Errorf("%s: %v", name, err)
			}
		}
		c.wantMail(boris, "INBOX/"+original, "INBOX/"+original)
		if got, err := c.withdraw(hq, brno, c.send(brno, boris)); got != Recalled {
			t.Errorf("a candidate gets %q, %v", got, err)
		}
	})
}

func TestRefusals(t *testing.T) {
	inCompany(t, func(c *company) {
		refuses := func(id string, want error) {
			t.Helper()
			if _, err := c.offices[brno].service.Recall(c.t.Context(), anna, id); !errors.Is(err, want) {
				t.Errorf("got %v, want %v", err, want)
			}
			if _, wasRequested, _ := c.offices[brno].service.Status(anna, id); wasRequested {
				t.Errorf("a request that ended with %q was stored", want)
			}
		}
		env := c.send(brno, boris)
		refuses("other@client", ErrNotFound)
		c.must(c.offices[brno].Mail.Hold(anna))
		refuses(messageID, ErrBusy)
		c.offices[brno].Mail.Release(anna)
		c.setRecall("off")
		refuses(messageID, ErrDisabled)
		if got, err := c.withdraw(brno, brno, env); got != Disabled {
			t.Errorf("with recall off, the recipient's home answers %q, %v", got, err)
		}
		c.setRecall("")
		wait(Window + time.Second)
		refuses(messageID, ErrTooLate)
		c.cut(hq)
		for i := range MaxPending {
			_, err := c.offices[brno].service.Recall(c.t.Context(), anna, fmt.Sprint(i))
			c.must(err)
		}
		refuses("other@client", ErrTooMany)
		c.wantMail(boris, "INBOX/"+original)
	})
}

func TestPendingRecallSurvivesRestartsAndMovesAndCatchesTheQueuedMessage(t *testing.T) {
	inCompany(t, func(c *company) {
		env := c.accept(brno, boris, clara)
		c.deliver(env, clara)
		c.cut(plzen)
		wait(Window)
		if r := c.recall("boris=pending clara=recalled"); !r.IsPending() || r.Recipients[0].Office != "plzen" {
			t.Errorf("got %+v", r)
		}
		c.offices[brno].restart()
		c.moveRows(anna, plzen) // which must go through brno
		wait(3 * day)
		if r := c.wantStatus("boris=pending clara=recalled"); r.Recipients[0].Office != "brno" {
			t.Errorf("got %+v", r)
		}
		c.cut(0)
		wait(retryInterval)
		c.wantStatus("boris=recalled clara=recalled")
		c.moveRows(boris, hq)
		c.offices[hq].restart()
		c.quota.Store(1)
		c.deliver(env, boris, boris)
		c.wantMail(boris, "INBOX/"+notice)
	})
}

func TestHourCountsUntilTheRequestWhenTheOriginIsUnreachable(t *testing.T) {
	for delay, want := range map[time.Duration]error{Window - time.Minute: nil, Window + time.Minute: ErrTooLate} {
		inCompany(t, func(c *company) {
			c.send(hq, boris)
			c.cut(hq)
			wait(delay)
			c.recall("hq")
			wait(5 * time.Hour)
			c.cut(0)
			wait(retryInterval)
			if r := c.wantStatus(map[error]string{nil: "boris=recalled"}[want]); !errors.Is(r.Err, want) || r.IsPending() {
				t.Errorf("after %v: %+v", delay, r)
			}
		})
	}
}

func TestRecallEndsWhenAnOfficeCannotHelp(t *testing.T) {
	const praha = plzen + 1
	for name, x := range map[string]struct {
		origin mesh.NodeID
		change func(*company)
		want   string
	}{
		"origin removed": {praha, func(c *company) { c.Apply(&domain.RevokeNode{Node: praha}); c.cut(0) }, "boris=failed"},
		"turned off":     {hq, func(c *company) { c.setRecall("off"); c.cut(0) }, "boris=disabled"},
		"user deleted":   {hq, func(c *company) { c.Apply(&domain.DeleteUser{User: c.User("boris").ID}) }, "=no-copy"},
	} {
		t.Run(name, func(t *testing.T) {
			inCompany(t, func(c *company) {
				c.start(c.AddOffice("praha", false))
				c.send(x.origin, boris)
				c.cut(plzen)
				c.recall("boris=pending")
				x.change(c)
				wait(retryInterval)
				c.wantStatus(x.want)
			})
		})
	}
}

func TestRecallGivesUpAndItsRowsExpire(t *testing.T) {
	inCompany(t, func(c *company) {
		c.send(brno, boris, clara)
		c.cut(plzen)
		c.recall("boris=pending clara=recalled")
		wait(retryPeriod + retryInterval)
		c.wantStatus("boris=failed clara=recalled")
		wait(answerRetention)
		for _, o := range c.offices {
			c.must(o.Rows.Scan("", func(key string, _ []byte) bool { t.Errorf("the row %s remains", key); return true }))
		}
	})
}

func TestCopyWithoutAStampIsNotReportedAsGone(t *testing.T) {
	inCompany(t, func(c *company) {
		env := c.accept(brno, boris)
		env.Original = env.ID // as for a forward that arrives before the original
		c.deliver(env, boris)
		c.recall("boris=failed")
		c.wantMail(boris, "INBOX/"+original)
	})
}

func TestSeparateSubmissionsAreRecalledTogether(t *testing.T) {
	inCompany(t, func(c *company) {
		c.send(brno, boris)
		c.must(c.startDelivery(c.accept(brno, boris), boris, content, mailstore.Place{Flags: []mailstore.Flag{mailstore.Seen}}))
		c.send(brno, clara)
		c.recall("boris=read clara=recalled")
	})
}

// TestCrashAtEveryDiskOperation cuts the power at the sender's home or at the recipient's.
func TestCrashAtEveryDiskOperation(t *testing.T) {
	for _, victim := range []mesh.NodeID{brno, plzen} {
		for _, isInTransit := range []bool{false, true} {
			point := 1
			for crashesAt(t, victim, isInTransit, point) {
				point++
			}
			if point <= 4 {
				t.Errorf("only %d crash points at office %d", point-1, victim)
			}
		}
	}
}

// crashesAt recalls a message with a crash at a disk operation, and reports whether there are that many.
func crashesAt(t *testing.T, victim mesh.NodeID, isInTransit bool, point int) (hasCrashed bool) {
	inCompany(t, func(c *company) {
		o, env := c.offices[victim], c.accept(brno, boris)
		if !isInTransit {
			c.deliver(env, boris)
		}
		synctest.Wait()
		fs := o.Disk.FS
		last := fs.Ops() + point
		fs.Hook = func(op simfs.Op) simfs.Fault { return simfs.Fault{Crash: op.N == last} }
		o.Disk.Mode, o.Disk.Seed = simfs.Random, uint64(point)
		_, recallErr := c.offices[brno].service.Recall(c.t.Context(), anna, messageID)
		deliveryErr := c.startDelivery(env, boris, content, mailstore.Place{})
		synctest.Wait()
		if hasCrashed = fs.Ops() >= last; !hasCrashed {
			c.must(errors.Join(recallErr, deliveryErr))
		}
		c.cut(plzen)
		o.restart()
		got := c.contents(boris)
		if !slices.Equal(got, []string{"INBOX/" + original}) && !slices.Equal(got, []string{"INBOX/" + notice}) &&
			(len(got) > 0 || !isInTransit || deliveryErr == nil) {
			t.Errorf("after a crash of office %d at operation %d, Boris has %q", victim, point, got)
		}
		c.cut(0)
		c.deliver(env, boris)
		if recallErr != nil {
			c.recall("boris=recalled")
		}
		wait(retryInterval)
		c.wantStatus("boris=recalled")
		c.wantMail(boris, "INBOX/"+notice)
	})
	return hasCrashed
}

func TestHandoverContinuesARecall(t *testing.T) {
	for name, tc := range map[string]struct {
		from                        mesh.NodeID
		isFromCandidate, isRecalled bool
	}{
		"from a candidate":                          {from: brno, isFromCandidate: true, isRecalled: true},
		"from the branch that accepted the message": {from: brno, isRecalled: true},
		"from another branch":                       {from: plzen},
	} {
		t.Run(name, func(t *testing.T) {
			inCompany(t, func(c *company) {
				c.send(brno, boris)
				c.cut(plzen)
				c.recall("boris=pending")
				key := recallsPrefix(anna) + messageKey(anna, messageID).String()
				pending, err := c.offices[brno].Rows.Get(key)
				c.must(err)
				c.Apply(&domain.SetHome{User: c.User("anna").ID, Home: hq}) // the replica lacked the request
				c.cut(0)
				handOver := func(value []byte) {
					rule := c.offices[hq].service.Part().HandoverRules[0]
					c.must(c.offices[hq].Rows.Update(c.t.Context(), "test", func(t *rows.Tx) error {
						return rule.Apply(t, part.RowChange{Mailbox: anna, Key: key, Theirs: value, From: tc.from, IsFromCandidate: tc.isFromCandidate})
					}))
					c.must(rule.Finish(c.t.Context(), anna, []string{key}))
					wait(retryInterval)
				}
				handOver([]byte(`{"submissions":[null]}`))
				c.wantMail(boris, "INBOX/"+original)

				handOver(pending)
				if !tc.isRecalled {
					c.wantMail(boris, "INBOX/"+original)
					return
				}
				c.wantStatus("boris=recalled")
				c.wantMail(boris, "INBOX/"+notice)
			})
		})
	}
}
