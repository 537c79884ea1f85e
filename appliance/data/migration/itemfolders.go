package migration

import (
	"context"
	"path"
	"slices"
	"time"

	"posthouse/mailstore/davclient"
	"posthouse/mailstore/davfetch"
	"posthouse/mailstore/imapfetch"
)

// useItemFolders makes an account without a calendar server read its calendars and contacts from their IMAP folders, if the mail
// import has left out such folders. The session ends with ctx.
func (d *dependencies) useItemFolders(ctx context.Context, a *account, leftOut []imapfetch.LeftOut) {
	if a.openDAV != nil || d.importsOnlyMail(a.mail) || !slices.ContainsFunc(leftOut, hasItems) {
		return
	}
	a.readsItemFolders = true
	a.openDAV = func(waiting func(time.Time)) (davclient.Account, error) {
		src := a.mail
		src.Waiting = func(w imapfetch.Wait) { waiting(w.Until) }
		return d.fetcher().OpenItems(ctx, src)
	}
}

func (d *dependencies) importsOnlyMail(src imapfetch.Source) bool {
	s := d.server()
	return s.IsDAVOff && s.From == src.URL
}

func closeItemFolders(remote davclient.Account) {
	if folders, ok := remote.(*imapfetch.ItemFolders); ok {
		folders.Close()
	}
}

// folderTest selects some of the folders that the mail import has left out.
type folderTest = func(imapfetch.LeftOut) bool

func hasItems(x imapfetch.LeftOut) bool { return x.HasItems }

// withoutOverlap lists each IMAP folder at most once after both the mail and the items were read from the folders.
func withoutOverlap(mail []imapfetch.LeftOut, items []davfetch.LeftOut, wasRead folderTest) ([]imapfetch.LeftOut, []davfetch.LeftOut) {
	mail = slices.DeleteFunc(mail, wasRead)
	return mail, slices.DeleteFunc(items, func(c davfetch.LeftOut) bool {
		return c.Item == "" && !c.IsPending &&
			slices.ContainsFunc(mail, func(f imapfetch.LeftOut) bool { return f.IsFolder && path.Base(f.Folder) == c.Collection })
	})
}

// withoutFolders returns the sentences of imapfetch.Progress.Left, except those about folders whose items were read.
func withoutFolders(sentences []string, mail []imapfetch.LeftOut, wasRead folderTest) []string {
	return slices.DeleteFunc(slices.Clone(sentences), func(s string) bool {
		return slices.ContainsFunc(mail, func(f imapfetch.LeftOut) bool { return wasRead(f) && s == "folder "+f.Folder+": "+f.Reason })
	})
}
