package imapd

import (
	"slices"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// statusItemNames are the items of STATUS, in the order of the response.
var statusItemNames = []string{
	"MESSAGES", "UIDNEXT", "UIDVALIDITY", "UNSEEN", "DELETED", "SIZE", "APPENDLIMIT", "DELETED-STORAGE", "RECENT", "HIGHESTMODSEQ",
}

// folderStatus is what STATUS can report about a folder.
type folderStatus struct {
	mailstore.Status
	deletedBytes int64
	shared       *Shared // nil for one of the user's own folders
}

func (p *parser) statusItems() (items []string) {
	p.nonEmptyList(func() {
		item := p.word()
		if !slices.Contains(statusItemNames, item) {
			p.expected("a STATUS item")
		} else if !slices.Contains(items, item) {
			items = append(items, item)
		}
	})
	return items
}

// status implements STATUS (RFC 9051 section 6.3.11).
func (s *session) status(c *command) error {
	c.space()
	name := c.folder()
	c.space()
	items := c.statusItems()
	if err := c.end(); err != nil {
		return err
	}
	if err := s.turnOn(extensions{condstore: slices.Contains(items, "HIGHESTMODSEQ")}); err != nil {
		return err
	}
	var st folderStatus
	var err error
	if x, inner := s.sharedAt(name); x != nil {
		st, err = s.sharedStatus(x, inner, items)
	} else {
		st, err = s.ownStatus(name, items)
	}
	if err != nil {
		return err
	}
	return s.writeStatus(st, items)
}

func (s *session) ownStatus(name string, items []string) (st folderStatus, err error) {
	f, err := s.mb.Box.Folder(name)
	if err != nil {
		return st, err
	}
	if st.Status, err = f.Status(); err != nil || st.Deleted == 0 || !slices.Contains(items, "DELETED-STORAGE") {
		return st, err
	}
	var infos []mailstore.Info
	st.Status, infos, err = f.List()
	for i := range infos {
		if slices.Contains(infos[i].Flags, mailstore.Deleted) {
			st.deletedBytes += infos[i].Size
		}
	}
	return st, err
}

func (s *session) sharedStatus(x *Shared, inner string, items []string) (folderStatus, error) {
	folders, err := s.currentFolders(x)
	if err != nil {
		return folderStatus{}, err
	}
	i := slices.IndexFunc(folders, func(f access.Folder) bool { return f.Name == inner && !f.NoSelect })
	if i < 0 {
		return folderStatus{}, mailstore.ErrNoFolder
	}
	return s.statusOf(x, &folders[i], items)
}

// statusOf returns the status of a shared folder under the name that the client uses.
func (s *session) statusOf(x *Shared, f *access.Folder, items []string) (st folderStatus, err error) {
	st.shared = x
	st.Status = mailstore.Status{Name: x.nameOf(f), UIDValidity: f.UIDValidity, UIDNext: f.UIDNext, Messages: uint32(f.Messages),
		Unseen: uint32(f.Unread), Deleted: uint32(f.Deleted), Size: f.Size, HighestModSeq: f.ModSeq}
	if f.Deleted > 0 && slices.Contains(items, "DELETED-STORAGE") {
		st.deletedBytes, err = s.sharedDeletedBytes(x, f)
	}
	return st, err
}

// sharedDeletedBytes adds up the sizes of the messages that EXPUNGE would remove (RFC 9208 section 4.1.4).
func (s *session) sharedDeletedBytes(x *Shared, f *access.Folder) (total int64, err error) {
	const pageSize = 1000
	mail, err := x.Mail(s.ctx)
	if err != nil {
		return 0, err
	}
	for skip := 0; skip < f.Deleted; {
		page, err := mail.Search(s.ctx, f.Name, access.Query{WithFlags: []mailstore.Flag{mailstore.Deleted}}, skip, pageSize)
		if err != nil || len(page.Messages) == 0 {
			return total, err
		}
		for i := range page.Messages {
			total += page.Messages[i].Size
		}
		skip += len(page.Messages)
	}
	return total, nil
}

func (s *session) writeStatus(st folderStatus, items []string) error {
	st.UIDValidity = s.clientValidity(st.shared, st.UIDValidity)
	values := [...]uint64{ // like statusItemNames
		uint64(st.Messages), uint64(st.UIDNext), uint64(st.UIDValidity), uint64(st.Unseen), uint64(st.Deleted), uint64(st.Size),
		uint64(s.srv.maxMessage()), uint64(st.deletedBytes), 0, uint64(st.HighestModSeq),
	}
	b := append(appendFolder(append(s.conn.begin(), "* STATUS "...), st.Name, s.usesUTF8()), " ("...)
	for i, name := range statusItemNames {
		if slices.Contains(items, name) {
			b = append(appendNumber(append(append(b, name...), ' '), values[i]), ' ')
		}
	}
	b[len(b)-1] = ')'
	return s.conn.endLine(b)
}
