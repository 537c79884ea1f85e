package simtest

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/google/go-cmp/cmp"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// withMessage calls use with a session at an office, in which the INBOX is selected.
func (h *homeLoss) withMessage(at *Office, subject string, use func(*imapclient.Client, imap.NumSet) error) {
	h.t.Helper()
	c, err := h.w.LogInAs(at.Name, h.lost.Name, testPassword)
	h.must(err)
	defer c.Close()
	_, err = c.Select("INBOX", nil).Wait()
	h.must(err)
	found, err := c.UIDSearch(&imap.SearchCriteria{Header: []imap.SearchCriteriaHeaderField{{Key: "Subject", Value: subject}}}, nil).Wait()
	h.must(err)
	h.must(use(c, found.All))
}

func (h *homeLoss) addFlags(at *Office, subject string, flags ...imap.Flag) {
	h.t.Helper()
	h.withMessage(at, subject, func(c *imapclient.Client, uids imap.NumSet) error {
		return c.Store(uids, &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: flags}, nil).Close()
	})
}

// fileInNewFolder creates a folder and moves a message there.
func (h *homeLoss) fileInNewFolder(at *Office, subject, folder string) {
	h.t.Helper()
	h.withMessage(at, subject, func(c *imapclient.Client, uids imap.NumSet) error {
		h.must(c.Create(folder, nil).Wait())
		_, err := c.Move(uids, folder).Wait()
		return err
	})
}

// checkFiling compares the test messages in some folders, each given as its subject and flags.
func (h *homeLoss) checkFiling(at *Office, want map[string][]string) {
	h.t.Helper()
	got := map[string][]string{}
	for folder := range want {
		messages, err := h.w.readFlags(at, h.lost.Name, folder)
		h.must(err)
		got[folder] = nil
		for subject, flags := range messages {
			subject, isTest := strings.CutSuffix(subject, " 0")
			for _, flag := range slices.Sorted(slices.Values(flags)) {
				subject += " " + string(flag)
			}
			if isTest {
				got[folder] = append(got[folder], subject)
			}
		}
		slices.Sort(got[folder])
	}
	if diff := cmp.Diff(want, got); diff != "" {
		h.t.Errorf("the mailbox at %s differs (-want +got):\n%s", at.Name, diff)
	}
}

// checkReport checks the postmaster's report of the handover.
func (h *homeLoss) checkReport(want string) {
	h.t.Helper()
	subject := "Move of " + h.lost.Name + "@" + Domain + " to " + h.survivor.Name + ": done"
	reports := bySubject(h.t, h.w, h.survivor.Name, h.survivor.Name, "INBOX")[subject]
	if len(reports) != 1 || !strings.Contains(strings.Join(strings.Fields(strings.ReplaceAll(reports[0].text, "=\r\n", "")), " "), want) {
		h.t.Errorf("the postmaster's reports are %+v, want %q", reports, want)
	}
}

func TestCutOffHomeKeepsItsUsersFiling(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq, plzen := h.survivor, h.lost
		h.must(api.ChangeSettings.Do(Ctx(), hq.API(), apitypes.SettingsChange{Postmaster: new("hq@" + Domain)}))
		for _, subject := range []string{"untouched", "answered", "filed", "expunged", "hidden", "contested", "rescued"} {
			h.receive(plzen, subject)
		}
		h.replicate(plzen)
		w.Cut("plzen").From("hq")
		h.receive(w.Office("praha"), "relayed")
		w.Cut("plzen").FromAll()
		h.addFlags(plzen, "answered", imap.FlagSeen, imap.FlagAnswered, "$label1")
		h.failOver()
		w.Until("the relayed message is sent again", 2*time.Minute, func() bool { return slices.Contains(h.subjects(hq, "INBOX"), "relayed") })

		h.addFlags(plzen, "relayed", imap.FlagSeen)
		h.addFlags(plzen, "filed", imap.FlagFlagged)
		h.fileInNewFolder(plzen, "filed", "Projects/Bridge")
		h.fileInNewFolder(plzen, "contested", "There")
		h.fileInNewFolder(hq, "contested", "Here")
		h.expunge(plzen, "expunged")
		h.expunge(plzen, "rescued")
		h.addFlags(hq, "rescued", imap.FlagFlagged)
		h.addFlags(plzen, "hidden", imap.FlagDeleted)
		w.HealAll()
		h.waitForHandover()

		want := map[string][]string{
			"INBOX":           {`answered $label1 \Answered \Seen`, `relayed \Seen`, `rescued \Flagged`, "untouched"},
			"Projects/Bridge": {`filed \Flagged`},
			"Here":            {"contested"},
			"There":           nil,
			"Trash":           {"expunged", "hidden"},
		}
		h.checkFiling(hq, want)
		h.checkReport("(updated: 3, moved to Trash: 2)")
		notices := bySubject(t, w, "hq", "plzen", "INBOX")["Items recovered from plzen"]
		if len(notices) != 1 || !strings.Contains(notices[0].text, "now in Trash: 2") {
			t.Errorf("the user's notices are %+v", notices)
		}

		h.must(api.MoveMailbox.Do(Ctx(), hq.API(), apitypes.MoveRequest{User: "plzen@" + Domain, To: "plzen"}))
		w.Until("the user is back", 2*time.Minute, func() bool { return w.homeOf(t, "plzen") == "plzen" })
		h.checkFiling(plzen, want)
	})
}

func TestRevokedHomeHandsOverMailButNoFiling(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		h := newHomeLoss(t, w, "plzen", "hq")
		hq, plzen := h.survivor, h.lost
		h.must(api.ChangeSettings.Do(Ctx(), hq.API(), apitypes.SettingsChange{Postmaster: new("hq@" + Domain)}))
		h.receive(plzen, "expunged")
		h.replicate(plzen)
		w.Cut("plzen").FromAll()
		h.failOver()
		h.expunge(plzen, "expunged")
		h.receive(plzen, "local")
		h.must(api.RevokeNode.Do(Ctx(), hq.API(), "plzen"))
		w.HealAll()
		time.Sleep(2 * time.Minute) // plzen learns that it was revoked
		w.join(t, "plzen", apitypes.JoinRequest{Target: w.token, At: w.joinAddress("hq")})
		h.waitForHandover()

		h.checkFiling(hq, map[string][]string{"INBOX": {"expunged", "local"}, "Trash": nil})
		h.checkReport("were discarded. The office plzen had been revoked.")
	})
}

func TestFilingCheckerCanFail(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		const address = "plzen@" + Domain
		l, plzen := w.ledger, w.Office("plzen")
		w.Send(2).From("plzen").To("plzen")
		asOf := time.Now()
		time.Sleep(10 * time.Second)
		x := inboxChange{office: plzen, began: time.Now(), ended: time.Now(), shownAt: asOf.Add(-time.Second)}
		l.failovers = append(l.failovers, &failover{address: address, from: plzen, to: w.Office("hq"), asOf: asOf, isDone: true})
		l.flaggings = append(l.flaggings, flagging{x, delivery{"c1-0", address}})
		l.deletions[delivery{"c1-1", address}] = []inboxChange{x}

		l.checkFiling()
		got := strings.Join(w.violations, "\n")
		if !strings.Contains(got, "c1-0 in plzen's INBOX has lost the flag") || !strings.Contains(got, "c1-1 is missing from plzen's Trash") {
			t.Errorf("the violations are %q", got)
		}
		w.violations = nil
	})
}
