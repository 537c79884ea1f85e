package sharing

import (
	"encoding/json"
	"slices"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// FoldersAttribute lists the folders that a user shares with colleagues, as JSON; see ParseFolders and FormatFolders.
var FoldersAttribute = setting.Attribute{Name: "shared.folders", Merge: setting.Carry,
	Label: setting.Label{Name: "shared folders", IsSecondary: true}}

// MaxAttributeBytes limits the stored size of all the folder permissions that one user grants. It is the
// maximum length of the FoldersAttribute value.
const MaxAttributeBytes = 4 << 10

const foldersVersion = 1

type shares struct {
	Version int      `json:"version"`
	Folders []Folder `json:"folders"`
}

// A Folder is a folder that a user shares with colleagues, including its subfolders.
type Folder struct {
	UIDValidity uint32    `json:"folder"`            // identifies the folder even after a rename; see access.Grant
	Name        string    `json:"name"`              // the folder's name when it was shared; see access.Grant
	Members     []mesh.ID `json:"members,omitempty"` // users and groups with read and write access
	Readers     []mesh.ID `json:"readers,omitempty"` // users and groups with read-only access
}

// Grant returns the permission to access the folder, which is read-only unless canWrite is true.
func (f Folder) Grant(canWrite bool) access.Grant {
	return access.Grant{Folder: f.UIDValidity, Name: f.Name, CanWrite: canWrite}
}

// FoldersOf returns the folders that a user shares. It returns none if the attribute has a newer
// format than this version supports.
func FoldersOf(u *domain.User) []Folder {
	all, _ := ParseFolders(FoldersAttribute.Of(u))
	return all
}

// ParseFolders parses a FoldersAttribute value. It returns false if the value is malformed or has
// an unsupported version.
func ParseFolders(text string) ([]Folder, bool) {
	var s shares
	if text == "" {
		return nil, true
	}
	if err := json.Unmarshal([]byte(text), &s); err != nil || s.Version != foldersVersion {
		return nil, false
	}
	return s.Folders, true
}

// FormatFolders returns the FoldersAttribute value for the folders, or "" if none is shared.
func FormatFolders(all []Folder) (string, error) {
	all = slices.DeleteFunc(slices.Clone(all), func(f Folder) bool { return len(f.Members)+len(f.Readers) == 0 })
	if len(all) == 0 {
		return "", nil
	}
	b, err := json.Marshal(shares{foldersVersion, all})
	return string(b), err
}

// GrantsOf returns the grants that give grantee access to owner's folders.
func GrantsOf(state *domain.Machine, grantee, owner *domain.User) (all []access.Grant) {
	if grantee.Disabled || grantee.ID == owner.ID || !mayName(state, FoldersAttribute.Of(owner), grantee.ID) {
		return nil
	}
	for _, f := range FoldersOf(owner) {
		if writes := includesUser(state, f.Members, grantee.ID); writes || includesUser(state, f.Readers, grantee.ID) {
			all = append(all, f.Grant(writes))
		}
	}
	return all
}

// mayName reports whether the attribute has somebody's id, or that of a group. It is asked for each
// colleague who shares something, and takes a small part of what reading all of it does.
func mayName(state *domain.Machine, text string, userID mesh.ID) bool {
	for word := range strings.SplitSeq(text, `"`) {
		if len(word) != 2*len(userID) {
			continue
		}
		id, err := mesh.ParseID(word)
		if err != nil {
			continue
		}
		if _, group := state.Group(id); group || id == userID {
			return true
		}
	}
	return false
}

// GrantsFunc returns a function that lists which folders of a mailbox are shared with a user, and with what
// access. Each call reads the current permissions. The mailbox must be hosted at this office.
func (s *Mailboxes) GrantsFunc(userID mesh.ID, mailbox mesh.MailboxID) func() []access.Grant {
	return func() []access.Grant {
		u, ok := s.state.User(userID)
		owner, there := s.state.UserByMailbox(mailbox)
		if !ok || !there || owner.Deleted != 0 || owner.Home != s.h.Offices.Self() {
			return nil
		}
		return GrantsOf(s.state, u, owner)
	}
}
