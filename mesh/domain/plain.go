package domain

import "posthouse/mesh"

// The rules for the commands that a plain member may propose; see plainRule.

func ownVersion(_ *state, b Body, from mesh.NodeID) bool { return b.(*ReportVersion).Node == from }

func ownRenewal(_ *state, b Body, from mesh.NodeID) bool { return b.(*RenewNode).Node == from }

// ownAddresses lets a node report its own addresses. Its name, host name and roles in the election and in Internet mail
// are assigned to it.
func ownAddresses(_ *state, b Body, from mesh.NodeID) bool {
	u := b.(*UpdateNode)
	return *u == (UpdateNode{Node: from, Addresses: u.Addresses})
}

func ownUsers(s *state, b Body, from mesh.NodeID) bool {
	u := s.users[b.(*SetPassword).User]
	return u != nil && u.Home == from
}

// ownSecrets lets a node reseal the passwords of the users that it hosts.
func ownSecrets(s *state, b Body, from mesh.NodeID) bool {
	r := b.(*Reseal)
	if r.New != nil || len(r.Wraps)+len(r.Links)+len(r.Authority)+len(r.Admins)+len(r.Secrets) > 0 {
		return false
	}
	for _, x := range r.Users {
		if u := s.users[x.User]; u == nil || u.Verifier == nil || u.Verifier.To != from {
			return false
		}
	}
	return true
}
