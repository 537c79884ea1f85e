package imapd

import (
	"strings"

	"posthouse/mailstore/access"
)

// rights is a set of the rights of RFC 4314 section 2.1, with one bit for each of rightLetters.
type rights uint16

const rightLetters = "lrswipkxtea"

const (
	rightLookup rights = 1 << iota
	rightRead
	rightSeen
	rightWrite
	rightInsert
	rightPost
	rightCreateFolder
	rightDeleteFolder
	rightDeleteMessage
	rightExpunge
	rightAdminister

	ownerRights rights = 1<<iota - 1
)

const (
	// viewRights lack rightSeen, because all users of a folder share its \Seen flags.
	viewRights    = rightLookup | rightRead
	messageRights = rightSeen | rightWrite | rightInsert | rightDeleteMessage | rightExpunge

	// The obsolete rights "c" and "d" stand for these (RFC 4314 section 2.1.1).
	obsoleteCreate = rightCreateFolder
	obsoleteDelete = rightDeleteFolder | rightDeleteMessage | rightExpunge
)

// parseRights returns false if text has an unknown right. Uppercase letters are not rights (RFC 4314
// section 2).
func parseRights(text string) (r rights, ok bool) {
	for _, letter := range []byte(text) {
		switch i := strings.IndexByte(rightLetters, letter); {
		case i >= 0:
			r |= 1 << i
		case letter == 'c':
			r |= obsoleteCreate
		case letter == 'd':
			r |= obsoleteDelete
		default:
			return 0, false
		}
	}
	return r, true
}

// String includes an obsolete right if the set has any of its members (RFC 4314 section 2.1.1).
// Thunderbird looks for "c", not "k".
func (r rights) String() string {
	var letters []byte
	for i := range len(rightLetters) {
		if r&(1<<i) != 0 {
			letters = append(letters, rightLetters[i])
		}
	}
	if r&obsoleteCreate != 0 {
		letters = append(letters, 'c')
	}
	if r&obsoleteDelete != 0 {
		letters = append(letters, 'd')
	}
	return string(letters)
}

func (r rights) has(all rights) bool { return r&all == all }

// rightsIn returns the rights that a level gives in a folder. isSubfolder tells whether the folder is
// shared as part of its parent: only the owner can delete or rename the others. Sharing the inbox
// excludes its subfolders.
func (l Level) rightsIn(folder string, isSubfolder bool) rights {
	switch {
	case l == NoAccess:
		return 0
	case l == CanView:
		return viewRights
	case isSubfolder:
		return viewRights | messageRights | rightCreateFolder | rightDeleteFolder
	case folder == inbox:
		return viewRights | messageRights
	}
	return viewRights | messageRights | rightCreateFolder
}

// rightsIn returns the user's rights in a folder of the mailbox.
func (x *Shared) rightsIn(f *access.Folder) rights {
	switch {
	case f.Name == inbox && f.NoSelect:
		return rightLookup
	case x.IsPartial && f.ReadOnly:
		return viewRights
	case x.IsPartial:
		return CanEdit.rightsIn(f.Name, strings.Contains(f.Name, "/"))
	case x.ReadOnly: // f.ReadOnly may be cached from another user
		return viewRights
	case f.Name == inbox: // the other folders appear below it
		return CanEdit.rightsIn(f.Name, false) | rightCreateFolder
	}
	return CanEdit.rightsIn(f.Name, true)
}

// aclEntry is the access of one user or group to one of the user's own folders.
type aclEntry struct {
	folder    string
	direct    Level  // from a share of the folder itself
	inherited Level  // from a share of a parent
	parent    string // the folder from which the level is inherited
}

func (e aclEntry) level() Level { return max(e.direct, e.inherited) }

// rightsAt returns the rights that the entry would have at a level.
func (e aclEntry) rightsAt(l Level) rights { return l.rightsIn(e.folder, e.inherited != NoAccess) }

// levelWithin returns the highest level that grants nothing beyond r: rights that are tied together
// are granted only if all of them are requested (RFC 4314 section 2).
func (e aclEntry) levelWithin(r rights) Level {
	for _, l := range []Level{CanEdit, CanView} {
		if r.has(e.rightsAt(l)) {
			return l
		}
	}
	return NoAccess
}

// rightsChange is the last argument of SETACL (RFC 4314 section 3.1).
type rightsChange struct {
	sign   byte // '+' adds, '-' removes and 0 replaces
	rights rights
}

func parseRightsChange(text string) (c rightsChange, ok bool) {
	if text != "" && (text[0] == '+' || text[0] == '-') {
		c.sign, text = text[0], text[1:]
	}
	c.rights, ok = parseRights(text)
	return c, ok
}

func (c rightsChange) apply(r rights) rights {
	switch c.sign {
	case '+':
		return r | c.rights
	case '-':
		return r &^ c.rights
	}
	return c.rights
}
