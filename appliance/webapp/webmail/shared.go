package webmail

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// SharedMailbox is a mailbox that several users access. Its folders appear next to the user's own;
// see access.Join.
type SharedMailbox struct {
	access.MountedMailbox
	Address     string
	Title       string // the short name in the folder list
	DisplayName string // the name that accompanies its address, or ""
	Members     []Person
	IsList      bool // it is the archive of a mailing list that the user moderates

	nameOf func(address string) string // for those who are not Members, such as assistants
}

// replyingPeriod is how long after it was last saved a draft shows that its author is replying.
const replyingPeriod = 15 * time.Minute

// sharedMailbox returns the mailbox with the given access.ID.SharedNumber, or nil for the user's
// own.
func (s *Webmail) sharedMailbox(user portal.User, number uint32) *SharedMailbox {
	if number == 0 {
		return nil
	}
	all := s.d.Directory.SharedMailboxes(user)
	if i := slices.IndexFunc(all, func(x SharedMailbox) bool { return x.Number == number }); i >= 0 {
		box := all[i]
		box.nameOf = s.colleagueName
		return &box
	}
	return nil
}

// sharedFolders returns the shared entries of the folder list: each mailbox's inbox, all folders of
// the open mailbox, and any Junk folder with unread mail, which nobody else may check. A
// colleague's shared folders are always listed, below the colleague's name.
func (s *Webmail) sharedFolders(v *request, all []access.Folder, open string) (out []folder) {
	for _, x := range s.sharedMailboxes(v) {
		var inside []access.Folder
		if x.IsPartial && slices.ContainsFunc(all, func(f access.Folder) bool { return f.Shared == x.Name }) {
			out = append(out, folder{Title: x.Title})
		}
		for _, f := range all {
			switch {
			case f.Shared != x.Name:
			case f.Name == x.Name && x.IsPartial:
				out = append(out, folder{Folder: f, Title: v.Lang.T("Inbox"), Address: location{Folder: f.Name}.ListURL(), Count: f.Unread, Level: 1})
			case f.Name == x.Name:
				out = append(out, folder{Folder: f, Title: x.Title, Address: location{Folder: f.Name}.ListURL(), Count: f.Unread})
			case x.IsPartial || open == x.Name || isSubfolder(open, x.Name) || f.Use == mailstore.Junk && f.Unread > 0:
				f.Name = f.Name[len(x.Name)+1:]
				inside = append(inside, f)
			}
		}
		special, own := sortFolders(v, inside)
		for _, f := range append(special, own...) {
			f.Name, f.Level = x.Name+"/"+f.Name, f.Level+1
			f.Address = location{Folder: f.Name}.ListURL()
			out = append(out, f)
		}
	}
	return out
}

// isInMailingList reports whether a folder belongs to a mailing list.
func (s *Webmail) isInMailingList(user portal.User, folder string) bool {
	root := inboxOf(folder)
	isList := func(x SharedMailbox) bool { return x.IsList && x.Name == root }
	return root != inbox && slices.ContainsFunc(s.d.Directory.SharedMailboxes(user), isList)
}

// inboxOf returns the inbox of the mailbox that contains a folder.
func inboxOf(folder string) string {
	if !strings.HasPrefix(folder, access.SharedPrefix) {
		return inbox
	}
	return strings.Join(strings.SplitN(folder, "/", 3)[:2], "/")
}

// memberName returns the name of the member with the given address.
func (x *SharedMailbox) memberName(address string) string {
	for _, m := range x.Members {
		if strings.EqualFold(m.Address, address) {
			return m.Name
		}
	}
	return x.nameOf(address)
}

// colleagueName returns the name of the user in a mark, or else the address.
func (s *Webmail) colleagueName(address string) string {
	name, _, _ := s.d.Directory.Colleague(address)
	return cmp.Or(name, binding.Display(address))
}

// handling says who has dealt with a message in a shared mailbox. The strings are member names.
type handling struct {
	WrittenBy  string // for a message sent from the mailbox
	AnsweredBy string
	AssignedTo string
	IsDone     bool
}

func (x *SharedMailbox) handling(flags []mailstore.Flag) (w handling) {
	if x == nil {
		return w
	}
	for to, mark := range map[*string]sharing.Mark{&w.WrittenBy: sharing.WrittenBy, &w.AnsweredBy: sharing.AnsweredBy,
		&w.AssignedTo: sharing.AssignedTo} {
		if address := mark.Address(flags); address != "" {
			*to = x.memberName(address)
		}
	}
	w.IsDone = access.HasFlag(flags, sharing.DoneFlag)
	return w
}

// replyingMembers returns the names of the other members who are writing a reply.
func (x *SharedMailbox) replyingMembers(v *request, conversation []access.Message) (names []string) {
	for _, m := range conversation {
		by := sharing.WrittenBy.Address(m.Flags)
		isRecentDraft := m.HasFlag(mailstore.Draft) && v.Now.Sub(m.Received) < replyingPeriod
		if x != nil && isRecentDraft && by != "" && !strings.EqualFold(by, v.User.Address) {
			names = append(names, x.memberName(by))
		}
	}
	return names
}

// assign assigns messages to the user with the given address, or to no one if it is "".
func assign(ctx context.Context, mail access.Mail, result *actionResult, messages []access.Entry, address string) error {
	flag := sharing.AssignedTo.Flag(address)
	if flag == "" && address != "" {
		return &userError{http.StatusUnprocessableEntity, i18n.Text("Messages cannot be assigned to this email address.")}
	}
	result.N, result.Text = len(messages), i18n.Text("%d message assigned|%d messages assigned")
	if address == "" {
		result.Text = i18n.Text("%d message unassigned|%d messages unassigned")
	}
	previous := map[mailstore.Flag][]access.Ref{}
	for _, m := range messages {
		was := sharing.AssignedTo.Flag(sharing.AssignedTo.Address(m.Flags))
		previous[was] = append(previous[was], m.Ref())
	}
	result.undo = func(ctx context.Context, mail access.Mail) error {
		for was, refs := range previous {
			messages, err := locate(ctx, mail, refs, isOnlyCopy)
			if err == nil {
				err = setAssignee(ctx, mail, messages, was)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
	return setAssignee(ctx, mail, messages, flag)
}

// setAssignee replaces the assignment flags of messages with flag, which may be "". It adds the new
// flag first, so that a failure leaves the messages assigned.
func setAssignee(ctx context.Context, mail access.Mail, messages []access.Entry, flag mailstore.Flag) error {
	var others []mailstore.Flag
	for _, m := range messages {
		for _, f := range m.Flags {
			if sharing.AssignedTo.Address([]mailstore.Flag{f}) != "" && !strings.EqualFold(string(f), string(flag)) && !access.HasFlag(others, f) {
				others = append(others, f)
			}
		}
	}
	if flag != "" {
		if err := mail.SetFlags(ctx, idsOf(messages), mailstore.FlagsAdd, flag); err != nil {
			return err
		}
	}
	if len(others) == 0 && flag != "" {
		return nil
	}
	return mail.SetFlags(ctx, idsOf(messages), mailstore.FlagsRemove, others...)
}
