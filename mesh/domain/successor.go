package domain

import (
	"strconv"
	"strings"

	"posthouse/mesh"
)

// successorKey, followed by a removed node's ID, is the key in Settings.Values that names the node that has inherited its
// office. The value is that node's ID, a space, and Node.Removed, so that it lapses if the removed node rejoins.
const successorKey = "office.successor."

// SuccessorSetting returns the entry of Settings.Values that makes by the successor of the removed node old.
func SuccessorSetting(old *Node, by mesh.NodeID) (key, value string) {
	return successorKey + old.ID.String(), by.String() + " " + strconv.FormatInt(int64(old.Removed), 10)
}

// FailoverAttribute is the user attribute that names the user's own office while a failover has moved the mailbox to
// another one. The value is a node ID, a space, and the last User.HomeVersion to which it applies.
const FailoverAttribute = "failover.from"

// OwnNode returns the node that a failover took the user's mailbox from, which may have been removed since, or else the home.
func (u *User) OwnNode() mesh.NodeID {
	id, rest, ok := strings.Cut(u.Attributes[FailoverAttribute], " ")
	if !ok {
		return u.Home
	}
	office, err := mesh.ParseNodeID(id)
	if version, _ := strconv.ParseUint(rest, 10, 64); err != nil || u.HomeVersion > version {
		return u.Home
	}
	return office
}

// OfficeOf returns the office that a user belongs to, which decides the user's groups, access rules and administrators.
func (m *Machine) OfficeOf(u *User) mesh.NodeID { return m.CurrentOffice(u.OwnNode()) }

// CurrentOffice returns the node that now stands for a node's office: the last of its successors, or the node itself.
func (m *Machine) CurrentOffice(id mesh.NodeID) mesh.NodeID {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for range len(m.s.nodes) { // bounded, in case the settings form a cycle
		old := m.s.nodes[id]
		if old == nil || old.Member() {
			break
		}
		text, removed, _ := strings.Cut(m.s.settings.Values[successorKey+id.String()], " ")
		next, err := mesh.ParseNodeID(text)
		if err != nil || removed != strconv.FormatInt(int64(old.Removed), 10) {
			break
		}
		id = next
	}
	return id
}
