package simtest

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/access"
)

// The line to the mailbox's home is cut and healed, and one user leaves the group that has access. praha is a plain
// member.
func TestUsersOfThreeOfficesShareMailbox(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		hq := w.Office("hq").API()
		const folder, info = "Shared/info", "info@" + Domain
		home := "plzen"
		if _, err := api.PutGroup.Call(Ctx(), hq, apitypes.GroupChange{New: true, Group: apitypes.Group{Address: "sales@" + Domain,
			Members: []string{"hq@" + Domain, "praha@" + Domain}}}); err != nil {
			t.Fatal(err)
		}
		if _, err := api.CreateSharedMailbox.Call(Ctx(), hq, apitypes.SharedMailboxChange{Address: info, Home: &home,
			Add: []string{"plzen@" + Domain, "sales@" + Domain}}); err != nil {
			t.Fatal(err)
		}
		write := func(office, from, to, subject string) {
			t.Helper()
			s, err := w.smtp(office, 587, office+"@"+Domain, testPassword)
			if err != nil {
				t.Fatal(err)
			}
			defer s.close()
			if said, err := s.send(from, []string{to}, text(from, to, subject)); err != nil || said[0] != 250 {
				t.Fatalf("%s: %v %v", subject, said, err)
			}
		}
		open, has := w.opens, w.subjectsIn
		everywhere := func(folder, want string) {
			t.Helper()
			for _, o := range w.Offices {
				w.Until(o.Name+" reads "+want, time.Minute, func() bool { return has(o.Name, folder) == want })
			}
		}

		write("hq", "hq@"+Domain, info, "question")
		everywhere(folder, "question")
		c, err := open("praha", folder)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		answered := &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagAnswered}}
		if err := c.Store(imap.SeqSetNum(1), answered, nil).Close(); err != nil {
			t.Fatal(err)
		}
		write("praha", info, "hq@"+Domain, "answer")
		everywhere(folder, `question \Answered re:praha@`+Domain)
		everywhere(folder+"/Sent", `answer \Seen by:praha@`+Domain)

		w.Cut(home).FromAll()
		write("hq", "hq@"+Domain, info, "while it is away")
		w.Until("the others hear why", time.Minute, func() bool {
			return strings.Contains(has("hq", folder), "is hosted at plzen, which is not responding")
		})
		write("hq", info, "praha@"+Domain, "from the others")
		write("plzen", "plzen@"+Domain, info, "at its home")
		time.Sleep(time.Hour)
		w.Heal(home).FromAll()
		everywhere(folder, `at its home, question \Answered re:praha@`+Domain+`, while it is away`)
		everywhere(folder+"/Sent", `answer \Seen by:praha@`+Domain+`, from the others \Seen by:hq@`+Domain)

		// An office that was cut off learns of a change once the others have reconnected to it.
		if _, err := api.CreateUser.Call(Ctx(), hq, apitypes.UserChange{Address: "new@" + Domain}); err != nil {
			t.Fatal(err)
		}
		w.Until("all know of a change", time.Minute, w.Equal)
		if c, err = open("praha", folder); err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Idle(); err != nil {
			t.Fatal(err)
		}
		leaves := apitypes.MembersChange{Group: "sales@" + Domain, Remove: []string{"praha@" + Domain}}
		if _, err := api.ChangeMembers.Call(Ctx(), hq, leaves); err != nil {
			t.Fatal(err)
		}
		select {
		case <-c.Closed():
		case <-time.After(5 * time.Second):
			t.Error("who left the group reads on")
		}
		if got := has("praha", folder); !strings.Contains(got, "No such folder") {
			t.Errorf("who left the group reads %s", got)
		}
		if got := has("hq", folder); !strings.Contains(got, "question") {
			t.Errorf("who stayed reads %s", got)
		}
	})
}

// opens selects a folder as an office's user.
func (w *World) opens(office, folder string) (*imapclient.Client, error) {
	c, err := w.Login(office, testPassword)
	if err != nil {
		return nil, err
	}
	if _, err := c.Select(folder, nil).Wait(); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// subjectsIn returns the subjects and flags that an office's user sees in a folder.
func (w *World) subjectsIn(office, folder string) string {
	c, err := w.opens(office, folder)
	if err != nil {
		return err.Error()
	}
	defer c.Close()
	ms, err := c.Fetch(imap.SeqSet{{Start: 1}}, &imap.FetchOptions{Envelope: true, Flags: true}).Collect()
	if err != nil {
		return err.Error()
	}
	var all []string
	for _, m := range ms {
		x := m.Envelope.Subject
		for _, f := range m.Flags {
			x += " " + string(f)
		}
		all = append(all, x)
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// The owner works at praha, a plain member, which has another office record who may see the folder. Then the mailbox
// moves.
func TestAFolderIsSharedWithColleaguesOfOtherOffices(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		owner, err := w.Login("praha", testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer owner.Close()
		for _, folder := range []string{"Projects", "Projects/Bridge", "Private"} {
			letter := text("customer@example.net", "praha@"+Domain, "in "+folder)
			a := owner.Create(folder, nil).Wait()
			put := owner.Append(folder, int64(len(letter)), nil)
			io.WriteString(put, letter)
			put.Close()
			if _, err := put.Wait(); err != nil || a != nil {
				t.Fatal(a, err)
			}
		}
		if _, err := api.PutGroup.Call(Ctx(), w.Office("hq").API(),
			apitypes.GroupChange{New: true, Group: apitypes.Group{Address: "readers@" + Domain,
				Members: []string{"plzen@" + Domain}}}); err != nil {
			t.Fatal(err)
		}
		w.Until("all know the group", time.Minute, w.Equal)
		share := func(with, may string) {
			t.Helper()
			f, err := api.ShareFolder.Call(Ctx(), w.Office("praha").API(),
				apitypes.FolderShare{Owner: "praha@" + Domain, Folder: "Projects", With: with + "@" + Domain, Access: may})
			if err != nil {
				t.Fatal(f, err)
			}
		}
		reads := func(office, folder, want string) {
			t.Helper()
			w.Until(office+" reads "+want, time.Minute, func() bool { return strings.Contains(w.subjectsIn(office, folder), want) })
		}
		share("hq", apitypes.AccessWrite)
		share("readers", apitypes.AccessRead)
		reads("plzen", "Shared/praha/Projects/Bridge", "in Projects/Bridge")
		for _, folder := range []string{"Shared/praha", "Shared/praha/Private", "Shared/praha/INBOX"} {
			if got := w.subjectsIn("plzen", folder); !strings.Contains(got, "No such folder") {
				t.Errorf("%s: %s", folder, got)
			}
		}
		flag := func(office string) error {
			c, err := w.opens(office, "Shared/praha/Projects")
			if err != nil {
				return err
			}
			defer c.Close()
			return c.Store(imap.SeqSetNum(1), &imap.StoreFlags{Op: imap.StoreFlagsAdd, Flags: []imap.Flag{imap.FlagFlagged}}, nil).Close()
		}
		if err := flag("plzen"); err == nil || !strings.Contains(err.Error(), "You have read-only access") {
			t.Errorf("who only reads has flagged a message: %v", err)
		}
		if err := flag("hq"); err != nil {
			t.Error(err)
		}
		reads("plzen", "Shared/praha/Projects", `\Flagged`)

		c, err := w.opens("plzen", "Shared/praha/Projects")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Idle(); err != nil {
			t.Fatal(err)
		}
		share("readers", apitypes.AccessNone)
		select {
		case <-c.Closed():
		case <-time.After(5 * time.Second):
			t.Error("with whom it is shared no longer reads on")
		}
		reads("plzen", "Shared/praha/Projects", "No such folder")

		if err := owner.Rename("Projects", "Private/Work", nil).Wait(); err != nil {
			t.Fatal(err)
		}
		reads("hq", "Shared/praha/Work", "in Projects")
		if _, err := api.MoveMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.MoveRequest{User: "praha@" + Domain, To: "plzen"}); err != nil {
			t.Fatal(err)
		}
		w.Until("the mailbox is at plzen", 5*time.Minute, func() bool { return w.homeOf(t, "praha") == "plzen" })
		reads("hq", "Shared/praha/Work", "in Projects")
		if got := w.subjectsIn("hq", "Shared/praha/Private"); !strings.Contains(got, "No such folder") {
			t.Errorf("after the move: %s", got)
		}
	})
}

// A mail client lists a mailbox whose office is 30 ms away, as Thunderbird does when it first opens a folder.
func TestSharedMailboxIsReadOverHighLatencyLine(t *testing.T) {
	const old = 2000
	runMesh(t, two, func(t *testing.T, w *World) {
		w.SetLine("hq", "plzen", Quality{Latency: 15 * time.Millisecond, Bandwidth: 100_000_000})
		home := "plzen"
		if _, err := api.CreateSharedMailbox.Call(Ctx(), w.Office("hq").API(), apitypes.SharedMailboxChange{Address: "info@" + Domain,
			Home: &home,
			Add:  []string{"hq@" + Domain, "plzen@" + Domain}}); err != nil {
			t.Fatal(err)
		}
		box, err := w.Office("plzen").mail("plzen", "info")
		if err != nil {
			t.Fatal(err)
		}
		for i := range old {
			letter := text("customer@example.net", "info@"+Domain, fmt.Sprintf("old %d", i))
			if _, err := box.Add(Ctx(), "INBOX", access.NewMessage{Content: strings.NewReader(letter)}); err != nil {
				t.Fatal(err)
			}
		}
		c, err := w.Login("hq", testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		began := time.Now()
		if _, err := c.Select("Shared/info", nil).Wait(); err != nil {
			t.Fatal(err)
		}
		selected := time.Since(began)
		all := imap.UIDSet{{Start: 1}}
		fields := &imap.FetchItemBodySection{Specifier: imap.PartSpecifierHeader, Peek: true, HeaderFields: []string{"From", "Subject", "Date"}}
		sections := []*imap.FetchItemBodySection{fields}
		for _, o := range []*imap.FetchOptions{{Flags: true}, {Flags: true, RFC822Size: true, BodySection: sections}} {
			if ms, err := c.Fetch(all, o).Collect(); err != nil || len(ms) != old {
				t.Fatalf("%d messages, %v", len(ms), err)
			}
		}
		listed := time.Since(began)
		idle, err := c.Idle()
		if err != nil {
			t.Fatal(err)
		}
		sent := time.Now()
		letter := text("customer@example.net", "info@"+Domain, "new")
		if _, err := box.Add(Ctx(), "INBOX", access.NewMessage{Content: strings.NewReader(letter)}); err != nil {
			t.Fatal(err)
		}
		for c.Mailbox().NumMessages != old+1 {
			time.Sleep(time.Millisecond)
		}
		heard := time.Since(sent)
		if err := idle.Close(); err != nil {
			t.Fatal(err)
		}
		t.Logf("the line alone: opened after %v, listed after %v, a new message heard of after %v", selected, listed, heard)
		if selected > 200*time.Millisecond || listed > time.Second || heard > 100*time.Millisecond {
			t.Error("that takes too many journeys")
		}
	})
}
