package simtest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/recall"
	"posthouse/mesh"
)

func (o *Office) recalls() *recall.Service { return o.process().node.Recall() }

// TestRecallAcrossACutLine has a user at the branch-only office praha recall a message while plzen is
// cut off. Before plzen returns, praha loses power and her mailbox moves.
func TestRecallAcrossACutLine(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		at := func(local string) string { return local + "@" + Domain }
		hq, praha := w.Office("hq"), w.Office("praha")
		for _, name := range []string{"reader", "blind", "forwarder", "successor"} {
			must(w.addUser("hq", name, "hq"))
		}
		must(w.addUser("hq", "neighbor", "praha"))
		must(api.PutGroup.Do(Ctx(), hq.API(), apitypes.GroupChange{New: true,
			Group: apitypes.Group{Address: at("team"), Members: []string{at("hq"), at("plzen"), at("reader"), at("neighbor")}}}))
		must(api.CreateAlias.Do(Ctx(), hq.API(), apitypes.Alias{Address: at("hidden"), Target: at("blind")}))
		must(api.ChangeMailRules.Do(Ctx(), hq.API(),
			apitypes.MailRulesChange{Address: at("forwarder"), ForwardTo: new(at("successor")), KeepCopy: new(false)}))
		must(api.ChangeArchive.Do(Ctx(), hq.control(), apitypes.ArchiveChange{On: true}))
		w.Until("all offices agree", time.Minute, w.Equal)
		mailboxOf := func(local string) (m mesh.MailboxID) {
			users, err := api.Users.Call(Ctx(), hq.API())
			must(err)
			i := slices.IndexFunc(users, func(u apitypes.User) bool { return u.Address == at(local) })
			must(m.UnmarshalText([]byte(users[i].Mailbox)))
			return m
		}
		inbox := func(office, user string) (subjects []string) {
			for subject, copies := range bySubject(t, w, office, user, "INBOX") {
				if !strings.HasPrefix(subject, "Your email is being forwarded") {
					subjects = append(subjects, slices.Repeat([]string{subject}, len(copies))...)
				}
			}
			return slices.Sorted(slices.Values(subjects))
		}
		expectInbox := func(office, user string, want ...string) {
			t.Helper()
			if got := inbox(office, user); !slices.Equal(got, want) {
				t.Errorf("%s has %q, want %q", user, got, want)
			}
		}
		const subject, messageID = "salaries", "salaries@client"
		sender, notice := mailboxOf("praha"), at("praha")+" recalled a message"

		w.Cut("plzen").FromAll()
		c, err := w.smtp("praha", 587, at("praha"), testPassword)
		must(err)
		to := []string{at("team"), at("hidden"), at("forwarder"), "customer@" + outsideDomain}
		codes, err := c.send(at("praha"), to, text(at("praha"), at("team"), subject))
		if c.close(); err != nil || slices.Max(codes) != 250 {
			t.Fatal(codes, err)
		}
		w.Until("the message has arrived at hq", time.Minute, func() bool {
			return len(inbox("hq", "successor")) == 1 && len(inbox("hq", "reader")) == 1
		})
		reader, err := w.LogInAs("hq", "reader", testPassword)
		must(err)
		_, err = reader.Select("INBOX", nil).Wait()
		must(err)
		must(reader.Fetch(imap.SeqSetNum(1), &imap.FetchOptions{BodySection: []*imap.FetchItemBodySection{{}}}).Close())
		reader.Close()
		// An outsider reuses the Message-ID, and a recipient tries to recall the message.
		must(w.Submit("hq", "customer@"+outsideDomain, at("blind"), subject))
		w.Until("the imitation has arrived", time.Minute, func() bool { return len(inbox("hq", "blind")) == 2 })
		if _, err := hq.recalls().Recall(Ctx(), mailboxOf("hq"), messageID); err != nil {
			t.Errorf("plzen may have accepted such a message, but the request ended with %v", err)
		}
		expectInbox("hq", "hq", subject)

		expectResult := func(result recall.Result, plzen recall.State) {
			t.Helper()
			var got []string
			for _, r := range result.Recipients {
				got = append(got, fmt.Sprint(strings.Split(r.Address, "@")[0], " ", r.State))
			}
			want := []string{"blind recalled", "customer external", "forwarder no-copy", "hq recalled", "neighbor recalled",
				"plzen " + string(plzen), "reader read"}
			if !slices.Equal(got, want) {
				t.Errorf("the result is %q, want %q", got, want)
			}
		}
		result, err := praha.recalls().Recall(Ctx(), sender, messageID)
		must(err)
		expectResult(result, recall.Pending)
		expectInbox("hq", "hq", notice)
		expectInbox("praha", "neighbor", notice)
		expectInbox("hq", "blind", notice, subject)
		expectInbox("hq", "reader", subject)
		expectInbox("hq", "successor", subject)

		// The message is still in the queue at praha.
		time.Sleep(10 * time.Second) // the trace is written with a delay
		praha.Kill()
		praha.Start()
		time.Sleep(time.Minute)
		must(api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: at("praha"), To: "hq"}))
		w.Until("the mailbox has moved", time.Minute, func() bool { return w.lastMove(t, "praha").State == apitypes.MoveDone })
		w.HealAll()
		w.Until("the recall has ended", 5*time.Minute, func() bool {
			result, _, err = hq.recalls().Status(sender, messageID)
			return err == nil && !result.IsPending() && slices.Contains(inbox("plzen", "plzen"), notice)
		})
		expectResult(result, recall.Recalled)
		expectInbox("plzen", "plzen", notice)

		result, err = hq.recalls().Recall(Ctx(), sender, messageID)
		must(err)
		expectResult(result, recall.Recalled)
		w.Until("the recipient's request has ended", 2*time.Minute, func() bool {
			result, _, _ := hq.recalls().Status(mailboxOf("hq"), messageID)
			return errors.Is(result.Err, recall.ErrNotFound)
		})

		archived, err := api.SearchArchive.Call(Ctx(), hq.control(), apitypes.ArchiveSearch{Text: subject})
		if must(err); !slices.ContainsFunc(archived.Messages, func(m apitypes.ArchivedMessage) bool { return m.From == at("praha") }) {
			t.Errorf("the archive has only %+v", archived.Messages)
		}
		trace, err := api.Trace.Call(Ctx(), hq.control(), apitypes.TraceRequest{Text: subject})
		must(err)
		var traced []string
		for _, m := range trace.Messages {
			for _, step := range m.Outcome() {
				if step.Action == "recalled" {
					traced = append(traced, step.To...)
				}
			}
		}
		if slices.Sort(traced); !slices.Equal(traced, []string{at("blind"), at("hq"), at("neighbor"), at("plzen")}) {
			t.Errorf("the trace shows the recall for %q", traced)
		}
	})
}
