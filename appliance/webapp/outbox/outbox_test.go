package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/transport"
)

func TestMessageLeavesAfterUndoPeriod(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		m := message("reply")
		m.Answers = o.put("INBOX", content("question"))
		o.put(drafts, content("reply"), mailstore.Draft)
		status, err := o.add(m)
		if err != nil || status.State != outbox.Waiting || time.Until(status.Due) != outbox.UndoPeriod {
			t.Fatalf("Add returned %+v, %v", status, err)
		}
		_, err = o.mail.Move(o.t.Context(), []access.ID{m.Answers.ID}, string(mailstore.Archive))
		o.must(err)
		o.wait(outbox.UndoPeriod - time.Millisecond)
		o.expect("in the undo period", counts{})
		o.wait(time.Millisecond)
		o.expect("after the undo period", counts{Queued: 1, InSent: 1})

		if got := o.queue.Submitted()[0]; got.Content != content("reply") || got.From != m.From || !slices.Equal(got.To, m.To) {
			t.Errorf("submitted %+v", got)
		}
		if saved := o.list(sent)[0]; o.read(saved.ID) != content("reply") || !slices.Equal(saved.Flags, []mailstore.Flag{mailstore.Seen}) {
			t.Errorf("the copy has the flags %v and the content %q", saved.Flags, o.read(saved.ID))
		}
		if original := o.list(string(mailstore.Archive))[0]; !original.HasFlag(mailstore.Answered) {
			t.Errorf("the archived original has the flags %v", original.Flags)
		}
		if err := o.undo("reply"); !errors.Is(err, outbox.ErrSent) {
			t.Errorf("late Undo returned %v", err)
		}
		if keys := o.keys(outbox.RowPrefix(anna.Mailbox)); len(keys) != 1 {
			t.Errorf("rows after sending: %v", keys)
		}
		o.wait(9 * 24 * time.Hour)
		if keys := o.keys(outbox.RowPrefix(anna.Mailbox)); len(keys) != 0 {
			t.Errorf("rows after 9 days: %v", keys)
		}
	})
}

func TestRepeatedSendIsRecognized(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		var requests sync.WaitGroup
		for range 4 {
			requests.Go(func() {
				if _, err := o.add(message("a")); err != nil {
					t.Error(err)
				}
			})
		}
		requests.Wait()
		o.wait(time.Hour)
		edited := message("a")
		edited.Revision++
		if status, err := o.add(edited); err != nil || status.State != outbox.Sent || status.Revision != 1 {
			t.Errorf("Add from another tab returned %+v, %v", status, err)
		}
		o.wait(30 * 24 * time.Hour) // only the queue remembers it now
		if _, err := o.add(message("a")); err == nil || !strings.Contains(err.Error(), "already been sent") {
			t.Errorf("Add after a month returned %v", err)
		}
		o.wait(time.Hour)
		o.expect("at the end", counts{Queued: 1, InSent: 1})
	})
}

func TestUndoRestoresDraft(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		if err := o.undo("a"); !errors.Is(err, outbox.ErrNotFound) {
			t.Errorf("Undo before Send returned %v", err)
		}
		o.send("a")
		o.must(o.undo("a"))
		o.must(o.undo("a"))
		o.expect("after Undo", counts{InDrafts: 1})
		if got := o.read(o.list(drafts)[0].ID); got != content("a") {
			t.Errorf("restored draft: %q", got)
		}
		if status, err := o.add(message("a")); err != nil || status.State != outbox.Undone {
			t.Errorf("a delayed copy of the Send request returned %+v, %v", status, err)
		}
		o.wait(5 * time.Second)
		next := message("a")
		next.Revision++
		_, err := o.add(next)
		o.must(err)
		o.wait(outbox.UndoPeriod - time.Second)
		o.expect("in the second undo period", counts{})
		o.wait(time.Second)
		o.expect("after the second undo period", counts{Queued: 1, InSent: 1})
	})
}

func TestLargeMessageIsStoredWhole(t *testing.T) {
	for _, size := range []int{1536 << 10, 1536<<10 + 1} { // around the size of a chunk
		inOffice(t, func(o *office) {
			o.start()
			text := (content("a") + strings.Repeat("0123456789abcdefghijklmnopqrstuvwxyz\r\n", size/38))[:size]
			_, err := o.out.Add(o.t.Context(), anna, message("a"), strings.NewReader(text))
			o.must(err)
			o.wait(outbox.UndoPeriod)
			if got := o.queue.Submitted(); len(got) != 1 || got[0].Content != text {
				t.Errorf("a message of %d bytes was not submitted unchanged", size)
			}
		})
	}
}

func TestAddChecksLimits(t *testing.T) {
	external := func(n int) (to []string) {
		for i := range n {
			to = append(to, fmt.Sprintf("u%d@example.net", i))
		}
		return to
	}
	const maxBytes = 3 << 20
	for _, test := range []struct {
		name  string
		to    []string
		bytes int
		want  string // "": accepted
	}{
		{"no recipient", nil, 100, "at least one recipient"},
		{"unknown recipient", []string{"nobody@company.test"}, 100, "nobody@company.test: No such user here"},
		{"too many recipients", external(outbox.MaxRecipients + 1), 100, "at most 1,000 recipients"},
		{"at the hourly limit", external(300), 100, ""},
		{"over the hourly limit", external(301), 100, "700 external recipients within an hour, and the limit is 1000"},
		{"at the size limit", external(1), maxBytes, ""},
		{"over the size limit", external(1), maxBytes + 1, "The maximum size is 3 MB."},
	} {
		t.Run(test.name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.queue.HourlyLimit = 1000
				o.change = func(d *outboxtest.Options) { d.MaxMessageBytes = func() int64 { return maxBytes } }
				o.open()
				waiting, m := message("waiting"), message("a")
				waiting.To, m.To = external(700), test.to
				_, err := o.add(waiting)
				o.must(err)
				o.put(drafts, content("a"), mailstore.Draft)
				before := o.keys("")
				_, err = o.out.Add(o.t.Context(), anna, m, strings.NewReader(strings.Repeat("x", test.bytes)))
				if test.want == "" {
					o.must(err)
					return
				}
				if refusal, ok := errors.AsType[*outbox.Refusal](err); !ok || !strings.Contains(refusal.Text, test.want) {
					t.Errorf("Add returned %v, want a refusal with %q", err, test.want)
				}
				if after := o.keys(""); !slices.Equal(before, after) {
					t.Errorf("the rows changed from %v to %v", before, after)
				}
				o.expect("after the refusal", counts{InDrafts: 1})
			})
		})
	}
}

func TestNumberOfWaitingMessagesIsLimited(t *testing.T) {
	inOffice(t, func(o *office) {
		o.open()
		for i := range outbox.MaxWaiting {
			_, err := o.add(message(fmt.Sprint(i)))
			o.must(err)
		}
		if _, err := o.add(message("last")); err == nil || !strings.Contains(err.Error(), "At most 100 messages") {
			t.Errorf("Add returned %v", err)
		}
	})
}

func TestInterruptedContentIsNotSent(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		broken := io.MultiReader(strings.NewReader(content("a")), iotest.ErrReader(io.ErrUnexpectedEOF))
		if _, err := o.out.Add(o.t.Context(), anna, message("a"), broken); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("Add returned %v", err)
		}
		o.wait(time.Minute)
		o.expect("at the end", counts{})
	})
}

func TestAuthorIsToldOfFailure(t *testing.T) {
	for _, test := range []struct {
		fault        *transport.Fault
		stillWaiting time.Duration // after the undo period
	}{
		{transport.Faultf(550, "5.7.1", "The message contains a virus"), -time.Second},
		{transport.Faultf(450, "4.7.1", "The hourly limit is reached"), -time.Second},
		{transport.ErrNoSpace, 10 * time.Minute},
	} {
		t.Run(test.fault.Text, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.start()
				o.queue.Fail(test.fault)
				o.send("offer")
				o.wait(outbox.UndoPeriod + test.stillWaiting)
				o.expect("before the failure", counts{})
				o.wait(max(time.Second, test.stillWaiting/2))
				o.queue.Fail(nil)
				o.wait(time.Hour)
				o.expect("after the failure", counts{InDrafts: 1, Notices: 1})
				if notices := strings.Join(o.queue.Notices(), ""); !strings.Contains(notices, "\n\noffer\n\n"+test.fault.Text) {
					t.Errorf("notice: %q", notices)
				}
				if status, err := o.out.Status(anna.Mailbox, "offer"); err != nil || status.State != outbox.Failed || status.Reason != test.fault.Text {
					t.Errorf("Status returned %+v, %v", status, err)
				}
			})
		})
	}
}

func TestTemporaryFailureIsRetriedAndCanBeUndone(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		o.queue.Fail(transport.ErrNoSpace)
		o.send("kept")
		o.send("undone")
		o.wait(time.Minute)
		o.must(o.undo("undone"))
		o.queue.Fail(nil)
		o.wait(time.Minute)
		o.expect("at the end", counts{Queued: 1, InSent: 1, InDrafts: 1})
	})
}

// uncertainQueue accepts messages but reports an error.
type uncertainQueue struct{ outbox.Queue }

func (q uncertainQueue) Submit(ctx context.Context, id transport.MessageID, who portal.User, from string, to []string, r io.Reader) error {
	return errors.Join(q.Queue.Submit(ctx, id, who, from, to, r), transport.ErrUncertain)
}

func TestUncertainSubmissionIsNotRepeated(t *testing.T) {
	inOffice(t, func(o *office) {
		o.change = func(d *outboxtest.Options) { d.Queue = uncertainQueue{d.Queue} }
		o.start()
		o.send("a")
		o.wait(time.Hour)
		o.expect("at the end", counts{Queued: 1, InSent: 1})
	})
}

func TestSharedMailboxGetsItsCopyFromQueue(t *testing.T) {
	inOffice(t, func(o *office) {
		o.queue.SharedAddress = "info@company.test"
		o.start()
		m := message("a")
		m.From = o.queue.SharedAddress
		_, err := o.add(m)
		o.must(err)
		o.wait(time.Minute)
		o.expect("at the end", counts{Queued: 1})
	})
}

// stuckDrafts never responds about the draft "stuck" while isDown is set.
type stuckDrafts struct {
	folderDrafts
	isDown *atomic.Bool
}

func (d stuckDrafts) Remove(ctx context.Context, who portal.User, mail access.Mail, m *outbox.Message) error {
	if m.DraftID == "stuck" && d.isDown.Load() {
		<-ctx.Done()
		return ctx.Err()
	}
	return d.folderDrafts.Remove(ctx, who, mail, m)
}

func TestUnreachableMailboxDelaysNoMessage(t *testing.T) {
	inOffice(t, func(o *office) {
		var isDown atomic.Bool
		isDown.Store(true)
		o.drafts = stuckDrafts{isDown: &isDown}
		o.start()
		o.send("stuck")
		o.send("other")
		o.wait(outbox.UndoPeriod)
		o.expect("after the undo period", counts{Queued: 2, InSent: 2, InDrafts: 1})
		began := time.Now()
		if err := o.undo("stuck"); !errors.Is(err, outbox.ErrSent) || time.Since(began) > 0 {
			t.Errorf("a late Undo returned %v after %v", err, time.Since(began))
		}
		isDown.Store(false)
		o.wait(10 * time.Minute)
		o.expect("when the mailbox is back", counts{Queued: 2, InSent: 2})
	})
}

func TestDraftOutlivesFullMailbox(t *testing.T) {
	inOffice(t, func(o *office) {
		var isFull atomic.Bool
		o.change = func(d *outboxtest.Options) {
			open := d.Open
			d.Open = func(ctx context.Context, who portal.User) (access.Mail, error) {
				if isFull.Load() {
					return nil, mailstore.ErrQuota
				}
				return open(ctx, who)
			}
		}
		o.start()
		o.send("a")
		isFull.Store(true)
		if err := o.undo("a"); !errors.Is(err, outbox.ErrRestorePending) {
			t.Errorf("Undo returned %v", err)
		}
		o.wait(9 * 24 * time.Hour)
		isFull.Store(false)
		o.wait(10 * time.Minute)
		o.expect("at the end", counts{InDrafts: 1})
	})
}

func TestClockSetBackDoesNotHoldMessage(t *testing.T) {
	inOffice(t, func(o *office) {
		var offset atomic.Int64
		o.change = func(d *outboxtest.Options) {
			d.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		}
		o.start()
		o.send("a")
		o.wait(time.Second)
		offset.Store(int64(-time.Hour))
		o.wait(outbox.UndoPeriod)
		o.expect("at the end", counts{Queued: 1, InSent: 1})
	})
}

func TestStopSendsWaitingMessages(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		o.send("a")
		o.stop()
		o.expect("after the stop", counts{Queued: 1, InSent: 1})
		if _, err := o.add(message("b")); err == nil {
			t.Error("a stopped outbox accepted a message")
		}
	})
}

func TestDrainSendsWaitingMessagesAndRefusesNewOnes(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		o.send("a")
		o.queue.Fail(transport.ErrNoSpace)
		if _, err := o.out.Drain(o.t.Context(), anna.Mailbox, outbox.Destination{}); err == nil {
			t.Error("Drain succeeded with a message still waiting")
		}
		o.queue.Fail(nil)
		resume, err := o.out.Drain(o.t.Context(), anna.Mailbox, outbox.Destination{})
		o.must(err)
		o.expect("after Drain", counts{Queued: 1, InSent: 1})
		if _, err := o.add(message("b")); err == nil || !strings.Contains(err.Error(), "being moved") {
			t.Errorf("Add during the move returned %v", err)
		}
		resume()
		o.send("b")
	})
}

func TestOldMessageIsReturnedInsteadOfSent(t *testing.T) {
	for _, test := range []struct {
		name   string
		event  func(o *office) // between the crash and the start of Run
		notice string
	}{
		{"restored office", func(o *office) { o.open(); o.must(o.rows.Renew(o.t.Context())) }, "may already have been sent"},
		{"restored at another office", func(o *office) {
			o.change = func(d *outboxtest.Options) { d.Self = func() mesh.NodeID { return 2 } }
			o.open()
		}, "may already have been sent"},
		{"off for more than a week", func(o *office) { o.wait(8 * 24 * time.Hour); o.open() }, "within 7 days"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.start()
				o.send("a")
				o.crash()
				test.event(o)
				o.run()
				o.wait(time.Minute)
				o.expect("at the end", counts{InDrafts: 1, Notices: 1})
				if notices := strings.Join(o.queue.Notices(), ""); !strings.Contains(notices, test.notice) {
					t.Errorf("notice: %q", notices)
				}
			})
		})
	}
}

func TestSendNowRecognizesRepeat(t *testing.T) {
	inOffice(t, func(o *office) {
		o.open()
		for _, want := range []bool{false, true} {
			if isRepeat, err := o.out.SendNow(o.t.Context(), anna, message("a"), strings.NewReader(content("a"))); err != nil || isRepeat != want {
				t.Errorf("SendNow returned %v, %v; want %v", isRepeat, err, want)
			}
		}
		o.expect("at the end", counts{Queued: 1})
	})
}

func TestAMessageThatWasSentElsewhereIsNotSentAgain(t *testing.T) {
	for _, isRepeatFirst := range []bool{false, true} {
		inOffice(t, func(o *office) {
			o.start()
			if isRepeatFirst {
				o.send("a")
			}
			o.must(o.out.NoteSentElsewhere(o.t.Context(), anna.Mailbox, "a"))
			_, err := o.add(message("a"))
			o.must(err)

			o.wait(time.Minute)
			got := o.counts()
			if got.Queued != 0 || got.InSent != 0 || isRepeatFirst && got.InDrafts != 1 {
				t.Errorf("the repeat was first: %v; the counts are %+v", isRepeatFirst, got)
			}
		})
	}
}

// refusingQueue refuses every message.
type refusingQueue struct {
	outbox.Queue
	fault error
}

func (q refusingQueue) Submit(context.Context, transport.MessageID, portal.User, string, []string, io.Reader) error {
	return q.fault
}
