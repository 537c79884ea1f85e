package simtest

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const ownerRights = "lrswipkxteacd"

// myRights returns the result of MYRIGHTS, or its error.
func myRights(c *imapclient.Client, folder string) string {
	data, err := c.MyRights(folder).Wait()
	if err != nil {
		return err.Error()
	}
	return data.Rights.String()
}

// aclOf returns the sorted entries of GETACL as "IDENTIFIER RIGHTS", or its error.
func aclOf(c *imapclient.Client, folder string) (entries []string) {
	data, err := c.GetACL(folder).Wait()
	if err != nil {
		return []string{err.Error()}
	}
	for identifier, rights := range data.Rights {
		entries = append(entries, string(identifier)+" "+rights.String())
	}
	slices.Sort(entries)
	return entries
}

// subscribedAmong returns those of the given shared folders that are subscribed.
func subscribedAmong(t *testing.T, c *imapclient.Client, folders ...string) (subscribed []string) {
	t.Helper()
	all, err := c.List("", "Shared/*", &imap.ListOptions{SelectSubscribed: true}).Collect()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range all {
		if slices.Contains(folders, f.Mailbox) {
			subscribed = append(subscribed, f.Mailbox)
		}
	}
	return subscribed
}

// The lifecycle test follows a share and a subscription through renames, moves, offboarding and restores.
func TestMailClientSharesAFolderThroughAnotherOffice(t *testing.T) {
	runMesh(t, two, func(t *testing.T, w *World) {
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		const ownerAddress, readerAddress, group = "plzen@" + Domain, "hq@" + Domain, "team@" + Domain
		admin := w.Office("hq").API()
		must(api.PutGroup.Do(Ctx(), admin,
			apitypes.GroupChange{New: true, Group: apitypes.Group{Address: group, Members: []string{readerAddress}}}))
		must(api.CreateSharedMailbox.Do(Ctx(), admin, apitypes.SharedMailboxChange{Address: "info@" + Domain, Home: new("hq")}))
		w.Until("both offices know the group", time.Minute, w.Equal)
		owner, err := w.LogInAs("hq", "Plzen", testPassword)
		must(err)
		defer owner.Close()
		reader, err := w.Login("hq", testPassword)
		must(err)
		defer reader.Close()
		set := func(c *imapclient.Client, folder, with, rights string) error {
			return c.SetACL(folder, imap.RightsIdentifier(with), imap.RightModificationReplace, imap.RightSet(rights)).Wait()
		}
		const bridge = "Shared/plzen/Projects/Bridge"
		waitForRights := func(want string) {
			t.Helper()
			w.Until("the reader has the rights "+want, time.Minute, func() bool { return myRights(reader, bridge) == want })
		}

		must(errors.Join(owner.Create("Projects", nil).Wait(), owner.Create("Projects/Bridge", nil).Wait()))
		must(set(owner, "Projects", "HQ", "lr"))
		waitForRights("lr")
		must(set(owner, "Projects", group, "lrswikte"))
		waitForRights("lrswikxtecd")
		want := []string{"Plzen@" + Domain + " " + ownerRights, readerAddress + " lr", group + " lrswiktecd"}
		if got := aclOf(owner, "Projects"); !slices.Equal(got, want) {
			t.Errorf("the ACL is %q, want %q", got, want)
		}
		shares, err := api.SharedFolders.Call(Ctx(), admin, ownerAddress)
		must(err)
		if len(shares) != 1 || !slices.Equal(shares[0].Writers, []string{group}) ||
			!slices.Equal(shares[0].Readers, []string{readerAddress}) {
			t.Errorf("the administrator sees %+v", shares)
		}
		w.Until("the audit log has the change", time.Minute, func() bool {
			overview, err := api.Overview.Call(Ctx(), admin)
			return err == nil && slices.ContainsFunc(overview.Events, func(e apitypes.Event) bool {
				return e.By == ownerAddress && strings.HasSuffix(e.Text, "was shared with "+group+" (can edit)")
			})
		})
		if err := set(owner, "Projects", "info@"+Domain, "lr"); err == nil {
			t.Error("a folder was shared with a shared mailbox")
		}
		must(owner.Create("Trash/Old", nil).Wait())
		discarded := apitypes.FolderShare{Owner: ownerAddress, Folder: "Trash/Old", With: group, Access: apitypes.AccessRead}
		if err := api.ShareFolder.Do(Ctx(), admin, discarded); err == nil {
			t.Error("a share that gives no access was accepted")
		}
		must(set(owner, "INBOX", group, "")) // there is no such share

		local, err := w.Login("plzen", testPassword)
		must(err)
		defer local.Close()
		w.Cut("plzen").From("hq")
		w.Until("the offices notice the cut", 5*time.Minute, func() bool { return w.subjectsIn("hq", bridge) != "" })
		if got := myRights(reader, bridge); got != "lrswikxtecd" {
			t.Errorf("the rights during the cut are %s", got)
		}
		must(reader.Unsubscribe(bridge).Wait())
		if got := aclOf(local, "Projects"); len(got) != 3 {
			t.Errorf("the ACL during the cut is %q", got)
		}
		err = set(local, "Projects", group, "")
		if refusal, ok := errors.AsType[*imap.Error](err); !ok || refusal.Code != imap.ResponseCodeUnavailable {
			t.Errorf("removing a share during the cut: %v", err)
		}
		w.HealAll()
		w.Until("the share is removed", 5*time.Minute, func() bool { return set(local, "Projects", group, "") == nil })
		waitForRights("lr")

		must(local.Rename("Projects", "Work", nil).Wait())
		const work = "Shared/plzen/Work"
		if got := subscribedAmong(t, reader, work, work+"/Bridge"); !slices.Equal(got, []string{work}) {
			t.Errorf("after the rename, the subscriptions are %q", got)
		}
	})
}
