package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/webapp/outbox"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/transport"
)

func (o *office) trySchedule(m outbox.Message, after time.Duration) error {
	_, err := o.out.Schedule(o.t.Context(), anna, m, strings.NewReader(content(m.DraftID)), time.Now().Add(after))
	return err
}

// schedule saves a draft and schedules it.
func (o *office) schedule(name string, after time.Duration) {
	o.t.Helper()
	o.put(drafts, content(name), mailstore.Draft)
	o.must(o.trySchedule(message(name), after))
}

func (o *office) reschedule(name string, after time.Duration) error {
	_, err := o.out.Reschedule(o.t.Context(), anna, name, time.Now().Add(after))
	return err
}

// expectScheduled is like expect, and also checks the number of messages in the folder Scheduled.
func (o *office) expectScheduled(when string, scheduled int, want counts) {
	o.t.Helper()
	o.expect(when, want)
	page, err := o.mail.Search(o.t.Context(), outbox.ScheduledFolder, access.Query{}, 0, 200)
	if err != nil && !errors.Is(err, mailstore.ErrNoFolder) || len(page.Messages) != scheduled {
		o.t.Errorf("%s: Scheduled has %d messages (%v), want %d", when, len(page.Messages), err, scheduled)
	}
}

func (o *office) expectNotice(text string) {
	o.t.Helper()
	if notices := strings.Join(o.queue.Notices(), ""); !strings.Contains(notices, text) {
		o.t.Errorf("the notices are %q, want %q", notices, text)
	}
}

func dated(text string, date time.Time) string {
	return "Date: " + date.Format(time.RFC1123Z) + "\r\n" + text
}

func TestScheduledMessageLeavesOnTimeAfterRestarts(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		o.schedule("a", time.Hour)
		o.must(o.trySchedule(message("a"), 2*time.Hour)) // a repeated request changes nothing
		due := time.Now().Add(time.Hour)
		if shown := o.list(outbox.ScheduledFolder)[0]; o.read(shown.ID) != dated(content("a"), due) || !shown.Received.Equal(due) {
			t.Errorf("the copy was received at %v and has the content %q", shown.Received, o.read(shown.ID))
		}
		o.stop()
		o.expectScheduled("after a shutdown", 1, counts{})
		o.crash()
		o.start()
		o.wait(time.Hour - time.Millisecond)
		if status, err := o.out.Status(anna.Mailbox, "a"); err != nil || !status.IsScheduled || !status.Due.Equal(due) {
			t.Errorf("Status returned %+v, %v", status, err)
		}
		o.expectScheduled("just before the time", 1, counts{})
		o.wait(time.Millisecond)
		o.expectScheduled("at the time", 0, counts{Queued: 1, InSent: 1})
		if err := o.reschedule("a", time.Hour); !errors.Is(err, outbox.ErrSent) {
			t.Errorf("a late Reschedule returned %v", err)
		}
	})
}

func TestScheduledMessageCanBeChanged(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		o.schedule("earlier", time.Hour)
		o.schedule("later", time.Minute)
		o.schedule("now", time.Hour)
		o.schedule("canceled", time.Hour)
		o.must(errors.Join(o.reschedule("earlier", 2*time.Minute), o.reschedule("later", 2*time.Hour), o.undo("canceled")))
		for range 2 {
			_, err := o.out.SendScheduledNow(o.t.Context(), anna, "now")
			o.must(err)
		}
		if err := o.reschedule("canceled", time.Hour); !errors.Is(err, outbox.ErrNotFound) {
			t.Errorf("Reschedule of a canceled message returned %v", err)
		}
		o.expectScheduled("after the changes", 2, counts{InDrafts: 1})
		start := time.Now()
		if got := o.read(o.list(outbox.ScheduledFolder)[0].ID); got != dated(content("later"), start.Add(2*time.Hour)) {
			t.Errorf("the rescheduled copy is %q", got)
		}
		o.wait(3 * time.Hour)
		o.expectScheduled("at the end", 0, counts{Queued: 3, InSent: 3, InDrafts: 1})
		var got []string
		for _, s := range o.queue.Submitted() {
			got = append(got, s.Content)
		}
		want := []string{dated(content("now"), start.Add(outbox.UndoPeriod)), dated(content("earlier"), start.Add(2*time.Minute)),
			dated(content("later"), start.Add(2*time.Hour))}
		if !slices.Equal(got, want) {
			t.Errorf("submitted %q, want %q", got, want)
		}
	})
}

func TestRemovingTheCopyCancels(t *testing.T) {
	for name, remove := range map[string]func(ctx context.Context, mail access.Mail, ids []access.ID) error{
		"expunge": func(ctx context.Context, mail access.Mail, ids []access.ID) error { return mail.Delete(ctx, ids) },
		"flag": func(ctx context.Context, mail access.Mail, ids []access.ID) error {
			return mail.SetFlags(ctx, ids, mailstore.FlagsAdd, mailstore.Deleted)
		},
		"move": func(ctx context.Context, mail access.Mail, ids []access.ID) error {
			_, err := mail.Move(ctx, ids, string(mailstore.Archive))
			return err
		},
		"rename the folder": func(ctx context.Context, mail access.Mail, _ []access.ID) error {
			return mail.RenameFolder(ctx, outbox.ScheduledFolder, "Old")
		},
	} {
		for _, left := range []time.Duration{time.Second, time.Hour} {
			t.Run(fmt.Sprint(name, " ", left, " before"), func(t *testing.T) {
				inOffice(t, func(o *office) {
					o.start()
					o.schedule("a", 90*time.Second+left)
					o.wait(90 * time.Second)
					o.must(remove(o.t.Context(), o.mail, []access.ID{o.list(outbox.ScheduledFolder)[0].ID}))
					o.wait(time.Minute)
					o.expectNotice("Scheduled message canceled")
					o.wait(time.Hour)
					o.expect("at the end", counts{Notices: 1})
				})
			})
		}
	}
}

// fullMail refuses new messages.
type fullMail struct{ access.Mail }

func (fullMail) Add(context.Context, string, access.NewMessage) (access.ID, error) {
	return access.ID{}, mailstore.ErrQuota
}

func TestScheduleChecksLimits(t *testing.T) {
	year := 366 * 24 * time.Hour // virtual time starts in 2000
	for _, test := range []struct {
		name    string
		after   time.Duration
		prepare func(o *office)
		want    string // "": accepted
	}{
		{"now", 0, nil, "already passed"},
		{"in a year", year, nil, ""},
		{"in more than a year", year + time.Second, nil, "at most one year"},
		{"too many", time.Hour, func(o *office) {
			for i := range outbox.MaxScheduled {
				o.must(o.trySchedule(message(fmt.Sprint(i)), time.Hour))
			}
			_, err := o.add(message("ordinary"))
			o.must(err)
		}, "At most 100 messages can be scheduled"},
		{"hourly limit used up", time.Hour, func(o *office) {
			o.queue.HourlyLimit = 2
			o.send("b")
			o.must(o.out.Flush(o.t.Context(), anna.Mailbox))
		}, ""},
		{"over any hourly limit", time.Hour, func(o *office) { o.queue.HourlyLimit = 1 }, "the limit is 1 per user"},
		{"mailbox full", time.Hour, func(o *office) {
			o.crash()
			o.change = func(d *outboxtest.Options) {
				d.OpenOwn = func(context.Context, mesh.MailboxID) (access.Mail, error) { return fullMail{o.mail}, nil }
			}
			o.open()
		}, "too full"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				if o.open(); test.prepare != nil {
					test.prepare(o)
				}
				m := message("a")
				m.To = append(m.To, "petr@example.net")
				o.put(drafts, content("a"), mailstore.Draft)
				err := o.trySchedule(m, test.after)
				if test.want == "" {
					o.must(err)
					return
				}
				if refusal, ok := errors.AsType[*outbox.Refusal](err); !ok || !strings.Contains(refusal.Text, test.want) {
					t.Errorf("Schedule returned %v, want a refusal with %q", err, test.want)
				}
				if status, err := o.out.Status(anna.Mailbox, "a"); err != nil || status.State == outbox.Waiting {
					t.Errorf("Status returned %+v, %v", status, err)
				}
				o.expect("after the refusal", counts{InDrafts: 1})
			})
		})
	}
}

func TestWaitingCostsNothingPerMessage(t *testing.T) {
	inOffice(t, func(o *office) {
		var opened atomic.Int64
		o.change = func(d *outboxtest.Options) {
			d.OpenOwn = func(context.Context, mesh.MailboxID) (access.Mail, error) { opened.Add(1); return o.mail, nil }
		}
		o.start()
		before := runtime.NumGoroutine()
		const messages = 40
		for i := range messages {
			o.must(o.trySchedule(message(fmt.Sprint(i)), time.Hour))
		}
		o.wait(90 * time.Second)
		opened.Store(0)
		o.wait(10 * time.Minute)
		if added := runtime.NumGoroutine() - before; added >= messages/2 || opened.Load() != 10 {
			t.Errorf("%d messages added %d goroutines and opened the mailbox %d times in 10 minutes", messages, added, opened.Load())
		}
		o.wait(time.Hour)
		o.expectScheduled("at the end", 0, counts{Queued: messages, InSent: messages})
	})
}

func TestOverdueMessage(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		o.schedule("returned", time.Hour)
		o.schedule("late", time.Hour+time.Second)
		o.crash()
		o.wait(25*time.Hour + time.Second)
		o.start()
		o.expectScheduled("after the outage", 0, counts{Queued: 1, InSent: 1, InDrafts: 1, Notices: 1})
		o.expectNotice("returned\n\nThe message could not be sent within 24 hours")
		if want := dated(content("late"), time.Now()); o.queue.Submitted()[0].Content != want || o.read(o.list(sent)[0].ID) != want {
			t.Errorf("submitted %q and saved %q", o.queue.Submitted()[0].Content, o.read(o.list(sent)[0].ID))
		}
	})
}

func TestScheduledMessageFollowsTheClock(t *testing.T) {
	inOffice(t, func(o *office) {
		var offset atomic.Int64
		o.change = func(d *outboxtest.Options) {
			d.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
		}
		o.start()
		o.schedule("a", time.Hour)
		offset.Store(int64(-time.Hour))
		o.wait(90 * time.Minute)
		o.expectScheduled("with the clock set back", 1, counts{})
		offset.Store(0)
		o.wait(time.Minute)
		o.expectScheduled("with the clock corrected", 0, counts{Queued: 1, InSent: 1})
	})
}

func TestDisablingReturnsScheduledMessages(t *testing.T) {
	for _, test := range []struct {
		name  string
		event func(o *office, set func(outbox.AccountState))
	}{
		{"disabled", func(o *office, set func(outbox.AccountState)) {
			set(outbox.Disabled)
			synctest.Wait()
			o.expectScheduled("at once", 0, counts{InDrafts: 1, Notices: 1})
		}},
		{"disabled for an instant", func(_ *office, set func(outbox.AccountState)) { set(outbox.Disabled) }},
		{"disabled while the office is off", func(o *office, set func(outbox.AccountState)) { o.crash(); set(outbox.Disabled); o.start() }},
		{"deleted", func(o *office, set func(outbox.AccountState)) {
			set(outbox.Deleted)
			o.wait(time.Minute)
			o.expect("while the address may be another user's", counts{})
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				var state atomic.Int64
				o.change = func(d *outboxtest.Options) {
					d.Account = func(mesh.MailboxID) outbox.AccountState { return outbox.AccountState(state.Load()) }
				}
				set := func(s outbox.AccountState) { state.Store(int64(s)); o.out.CheckAccounts() }
				o.start()
				o.schedule("a", time.Hour)
				test.event(o, set)
				set(outbox.Enabled)
				o.out.Rescan()
				o.wait(2 * time.Hour)
				o.expectScheduled("at the end", 0, counts{InDrafts: 1, Notices: 1})
				o.expectNotice("the account was disabled")
			})
		})
	}
}

func TestScheduledMessageFollowsAddresses(t *testing.T) {
	inOffice(t, func(o *office) {
		current := map[string]string{anna.Address: "hill@company.test", "eva@company.test": "eva.new@company.test",
			"gone@company.test": binding.Placeholder("gone@company.test", mesh.ID{7})}
		o.change = func(d *outboxtest.Options) {
			d.Bind = func(address string) (binding.Binding, bool) { return binding.Binding{}, current[address] != "" }
			d.Follow = func(_ binding.Binding, address string) string { return current[address] }
		}
		o.start()
		const text = "From: Anna <%s>\r\nTo: <jan@example.net>,\r\n <%s>\r\nMessage-ID: <a@company.test>\r\n" +
			"Subject: <eva@company.test>\r\n\r\nTo: <eva@company.test>\r\n"
		original := dated(fmt.Sprintf(text, anna.Address, "Eva@company.test"), time.Now())
		_, err := o.out.Schedule(o.t.Context(), anna, message("a"), strings.NewReader(original), time.Now().Add(time.Hour))
		o.must(err)
		undeliverable := message("b")
		undeliverable.To = append(undeliverable.To, "gone@company.test")
		o.must(o.trySchedule(undeliverable, time.Hour))
		o.wait(time.Hour)
		o.expectScheduled("at the end", 0, counts{Queued: 1, InSent: 1, InDrafts: 1, Notices: 1})
		o.expectNotice("The address gone@company.test was deleted")
		got, want := o.queue.Submitted()[0], dated(fmt.Sprintf(text, "hill@company.test", "eva.new@company.test"), time.Now())
		if got.From != "hill@company.test" || !slices.Equal(got.To, []string{"eva.new@company.test", "jan@example.net"}) ||
			got.Content != want || o.read(o.list(sent)[0].ID) != want {
			t.Errorf("submitted %+v, want the content %q there and in Sent", got, want)
		}
	})
}

// restartAs starts the same store as another office, as after a move or a restore there.
func (o *office) restartAs(node mesh.NodeID) {
	o.crash()
	o.change = func(d *outboxtest.Options) { d.Self = func() mesh.NodeID { return node } }
	o.start()
}

// restoreRows replaces the outbox's rows as a restore into the live mailbox would add them.
func (o *office) restoreRows(skip string) {
	o.must(o.rows.Update(o.t.Context(), "test", func(t *rows.Tx) error {
		return t.Scan(outbox.RowPrefix(anna.Mailbox), func(key string, value []byte) bool {
			value, err := outbox.MarkRestored(anna.Mailbox, key, value)
			o.must(err)
			if t.Put(key, value); strings.Contains(key, skip) {
				t.Delete(key)
			}
			return true
		})
	}))
	o.out.Rescan()
}

func TestScheduledMessageIsSentOnlyWhereItWasHandedOver(t *testing.T) {
	for _, test := range []struct {
		name   string
		event  func(o *office, resume func()) // after the handover to office 2
		isSent bool
	}{
		{"move", func(o *office, _ func()) { o.restartAs(2) }, true},
		{"aborted move", func(_ *office, resume func()) { resume() }, true},
		{"crashed move", func(o *office, _ func()) { o.restartAs(1) }, true},
		{"move that lasts beyond the time", func(o *office, resume func()) {
			o.wait(2 * time.Hour)
			o.expectScheduled("during the move", 1, counts{})
			resume()
		}, true},
		{"crashed move whose outcome is unknown", func(o *office, resume func()) {
			space := strings.TrimSuffix(outbox.RowPrefix(anna.Mailbox), "outbox/")
			o.must(o.rows.Hold(o.t.Context(), space))
			resume()
			o.wait(2 * time.Hour)
			o.expectScheduled("while the rows are held", 1, counts{})
			o.rows.Release(space)
		}, true},
		{"restore at a third office", func(o *office, _ func()) { o.restartAs(3) }, false},
		{"restore of the new home", func(o *office, _ func()) { o.restartAs(2); o.must(o.rows.Renew(o.t.Context())) }, false},
		{"restore into the live mailbox", func(o *office, _ func()) { o.restartAs(2); o.restoreRows("nothing") }, false},
		{"restore without the content", func(o *office, _ func()) { o.restartAs(2); o.restoreRows("/content/") }, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			inOffice(t, func(o *office) {
				o.start()
				o.schedule("a", time.Hour)
				resume, err := o.out.Drain(o.t.Context(), anna.Mailbox, outbox.Destination{Office: 2})
				o.must(err)
				test.event(o, resume)
				if !test.isSent {
					o.wait(time.Minute)
					o.expectScheduled("long before the time", 0, counts{InDrafts: 1, Notices: 1})
					o.expectNotice("may already have been sent")
					return
				}
				o.wait(time.Hour)
				o.expectScheduled("at the end", 0, counts{Queued: 1, InSent: 1})
			})
		})
	}
}

func TestScheduledMessageOutlastsTemporaryFailure(t *testing.T) {
	inOffice(t, func(o *office) {
		o.start()
		o.schedule("a", time.Minute)
		o.queue.Fail(transport.ErrNoSpace)
		o.wait(5 * time.Minute)
		o.expectScheduled("during the failure", 1, counts{})
		o.queue.Fail(nil)
		o.wait(time.Minute)
		o.expectScheduled("at the end", 0, counts{Queued: 1, InSent: 1})
	})
}

func TestCrashWhileSchedulingAndSending(t *testing.T) {
	crashAtEveryStep(t, func(o *office, arm func()) func() {
		o.start()
		o.put(drafts, content("a"), mailstore.Draft)
		arm()
		err := o.trySchedule(message("a"), time.Second)
		return func() {
			if err != nil { // the browser got no response and repeats the request
				o.must(o.trySchedule(message("a"), time.Second))
			}
			o.wait(time.Minute)
			o.expectScheduled("after the restart", 0, counts{Queued: 1, InSent: 1})
		}
	})
}

func TestCrashWhileReschedulingAndCanceling(t *testing.T) {
	crashAtEveryStep(t, func(o *office, arm func()) func() {
		o.start()
		o.schedule("a", time.Hour)
		arm()
		err := o.reschedule("a", 2*time.Hour)
		if err == nil {
			err = o.undo("a")
		}
		return func() {
			if status, _ := o.out.Status(anna.Mailbox, "a"); err != nil && status.IsScheduled {
				o.expectScheduled("after the restart", 1, counts{})
				o.must(o.undo("a"))
			}
			o.wait(time.Minute)
			o.expectScheduled("at the end", 0, counts{InDrafts: 1})
		}
	})
}
