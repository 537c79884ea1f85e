package rules

import (
	"cmp"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

// failover has three mailboxes in one store, which stand for the settings at the takeover, at the former home and here.
type failover struct {
	*Store
	t *testing.T
}

var atTakeover, atFormerHome, atNewHome = mesh.MailboxID{1}, mesh.MailboxID{2}, mesh.MailboxID{3}

func newFailover(t *testing.T) failover {
	j := journaltest.NewDisk(t).Open(t)
	followRename := strings.NewReplacer("old@x", "new@x").Replace
	f := failover{New(Deps{Rows: rows.New(j, time.Now), CanonicalAddress: followRename}), t}
	f.must(j.Start(t.Context()))
	return f
}

func (f failover) must(errs ...error) {
	f.t.Helper()
	if err := errors.Join(errs...); err != nil {
		f.t.Fatal(err)
	}
}

func (f failover) handOver(isTrusted bool) {
	f.t.Helper()
	f.must(f.d.Rows.Update(f.t.Context(), prefix(atNewHome), func(t *rows.Tx) (failure error) {
		for _, key := range MergedKeys() {
			base, baseErr := t.Get(key(atTakeover))
			theirs, theirsErr := t.Get(key(atFormerHome))
			row := FormerRow{Mailbox: atNewHome, Key: key(atNewHome), Base: base, Theirs: theirs, IsTrusted: isTrusted}
			failure = cmp.Or(failure, baseErr, theirsErr, f.MergeRow(t, row))
		}
		return failure
	}))
}

func TestFormerHomeCanOnlyEndForwarding(t *testing.T) {
	for name, test := range map[string]struct{ base, theirs, ours, want string }{
		"ended":                  {"a@x", "", "a@x", ""},
		"redirected":             {"a@x", "thief@y", "a@x", ""},
		"started":                {"", "thief@y", "", ""},
		"started here":           {"", "", "b@x", "b@x"},
		"ended here":             {"a@x", "a@x", "", ""},
		"ended, redirected here": {"a@x", "", "b@x", "b@x"},
		"ended, renamed here":    {"old@x", "", "new@x", ""},
		"renamed here":           {"old@x", "old@x", "new@x", "new@x"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, isTrusted := range []bool{true, false} {
				f := newFailover(t)
				for m, to := range map[mesh.MailboxID]string{atTakeover: test.base, atFormerHome: test.theirs, atNewHome: test.ours} {
					f.must(f.Set(t.Context(), m, Rules{ForwardTo: to}))
				}
				f.handOver(isTrusted)
				if got, err := f.Get(atNewHome); err != nil || got.ForwardTo != test.want {
					t.Errorf("trusted %t: mail goes to %q, want %q (%v)", isTrusted, got.ForwardTo, test.want, err)
				}
			}
		})
	}
}

// parseRules reads rules of the form SUBJECT:ACTION,ACTION. An action is "trash", an address or a folder.
func parseRules(text string) (list []Rule) {
	for word := range strings.FieldsSeq(text) {
		subject, actions, _ := strings.Cut(word, ":")
		r := Rule{If: []Condition{{What: Subject, Text: subject}}}
		for action := range strings.SplitSeq(actions, ",") {
			switch {
			case action == "trash":
				r.Then.Trash = true
			case strings.Contains(action, "@"):
				r.Then.Forward = action
			default:
				r.Then.Folder = action
			}
		}
		list = append(list, r)
	}
	return list
}

func TestFormerHomesRulesAreMerged(t *testing.T) {
	const base = "a:A b:B,old@x"
	for name, test := range map[string]struct{ theirs, ours, want, wantUntrusted string }{
		"removed":                 {"", base, "", "a:A b:B"},
		"added and reordered":     {"c:C b:B,old@x a:A", base, "c:C b:B,old@x a:A", base},
		"added with forwarding":   {base + " c:C,thief@y d:thief@y e:trash,thief@y", base, base + " c:C", base},
		"forwarding widened":      {"a:A,old@x b:B,old@x", base, base, base},
		"forwarding redirected":   {"a:A b:B,thief@y", base, "a:A b:B", "a:A b:B"},
		"edited, same forwarding": {"a:A b:old@x", base, "a:A b:old@x", "a:A b:B"},
		"changed at both":         {"c:C b:B,old@x", "d:D a:A", "d:D c:C", "d:D a:A"},
		"another folder":          {"a:There b:There,old@x", "a:A b:Here,old@x", "a:There b:Here,old@x", "a:A b:Here,old@x"},
		"removed, renamed here":   {"a:A", "a:A b:Renamed,new@x", "a:A", "a:A b:Renamed"},
	} {
		t.Run(name, func(t *testing.T) {
			for isTrusted, want := range map[bool]string{true: test.want, false: test.wantUntrusted} {
				f := newFailover(t)
				for m, list := range map[mesh.MailboxID]string{atTakeover: base, atFormerHome: test.theirs, atNewHome: test.ours} {
					f.must(f.SetList(t.Context(), m, parseRules(list)))
				}
				f.handOver(isTrusted)
				if got, err := f.List(atNewHome); err != nil || !reflect.DeepEqual(got, parseRules(want)) {
					t.Errorf("trusted %t: the rules are %+v, want %q (%v)", isTrusted, got, want, err)
				}
			}
		})
	}
}

func TestFormerHomesReplyAndSendersNeedTrust(t *testing.T) {
	for _, isTrusted := range []bool{true, false} {
		f, ctx := newFailover(t), t.Context()
		wantReply := AutoReply{Text: "Away"}
		for _, m := range []mesh.MailboxID{atTakeover, atFormerHome, atNewHome} {
			f.must(f.Set(ctx, m, Rules{ForwardTo: "a@x"}), f.SetAutoReply(ctx, m, wantReply))
			f.must(f.SetSender(ctx, m, "removed.test", Blocked))
		}
		f.must(f.Set(ctx, atFormerHome, Rules{}), f.SetAutoReply(ctx, atFormerHome, AutoReply{Text: "Back soon"}))
		f.must(f.SetSender(ctx, atFormerHome, "removed.test", ""), f.SetSender(ctx, atFormerHome, "added.test", Blocked))
		f.must(f.SetSender(ctx, atFormerHome, "both.test", Allowed), f.SetSender(ctx, atNewHome, "both.test", Blocked))
		f.handOver(isTrusted)

		wantSenders := []Sender{{"both.test", Blocked}, {"removed.test", Blocked}}
		if isTrusted {
			wantReply.Text = "Back soon"
			wantSenders = []Sender{{"added.test", Blocked}, {"both.test", Blocked}}
		}
		general, generalErr := f.Get(atNewHome)
		reply, replyErr := f.AutoReply(atNewHome)
		senders, sendersErr := f.Senders(atNewHome)
		f.must(generalErr, replyErr, sendersErr)
		if general.ForwardTo != "" || reply != wantReply || !reflect.DeepEqual(senders, wantSenders) {
			t.Errorf("trusted %t: got %+v, %+v and %+v", isTrusted, general, reply, senders)
		}
	}
}

func TestUnreadableRowOfAFormerHomeChangesNothing(t *testing.T) {
	f := newFailover(t)
	for _, m := range []mesh.MailboxID{atTakeover, atNewHome} {
		f.must(f.SetList(t.Context(), m, parseRules("a:A")))
	}
	f.must(f.d.Rows.Update(t.Context(), "test", func(tx *rows.Tx) error {
		for _, key := range MergedKeys() {
			tx.Put(key(atFormerHome), []byte{0xff})
		}
		return nil
	}))
	f.handOver(true)
	if got, err := f.List(atNewHome); err != nil || len(got) != 1 {
		t.Errorf("the rules are %+v, %v", got, err)
	}
}
