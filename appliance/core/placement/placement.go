// Package placement says which offices may store the company's data. Every member may, except a relay server (see
// domain.Machine.IsRelay) and an unverified office (see domain.Machine.IsUnverified). Features use it wherever they choose or
// accept an office for a mailbox, a replica, a copy of an archive or a backup.
package placement

import (
	"cmp"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Offices returns the members that may store data, sorted by name.
func Offices(state *domain.Machine) []*domain.Node {
	return slices.DeleteFunc(state.Members(), func(x *domain.Node) bool { return state.IsRelay(x.ID) || state.IsUnverified(x.ID) })
}

// CanKeepCopies reports whether x may store the data of other offices: it is a master candidate, but not a relay server.
func CanKeepCopies(state *domain.Machine, x *domain.Node) bool {
	return x.Candidate() && !state.IsRelay(x.ID)
}

// CheckVerified returns a user-facing error if the node is unverified.
func CheckVerified(state *domain.Machine, id mesh.NodeID) error {
	if !state.IsUnverified(id) {
		return nil
	}
	name := state.NodeName(id)
	return apitypes.Errorf(apitypes.Conflict, "node.unverified",
		"The code of %s has not been compared yet, so it gets no mailboxes, copies or roles.", name).
		WithNext("Read the code from the status at that office, and confirm it: posthouse office verify %s CODE.", name)
}

// Check returns a user-facing error if the node is a relay server or unverified.
func Check(state *domain.Machine, id mesh.NodeID) error {
	if !state.IsRelay(id) {
		return CheckVerified(state, id)
	}
	var names []string
	for _, x := range Offices(state) {
		names = append(names, x.Name)
	}
	return apitypes.Errorf(apitypes.Usage, "node.relay", "%s is a relay server, which stores no mailboxes or copies.", state.NodeName(id)).
		WithNext("Choose an office: %s.", apitypes.FormatList(names))
}

// CheckSuccessor returns a user-facing error unless both machines are relay servers, or neither is. An office cannot inherit the
// role, because it may have received mailboxes or copies since it joined.
func CheckSuccessor(state *domain.Machine, old, by *domain.Node) error {
	switch {
	case !state.IsRelay(old.ID):
		return Check(state, by.ID)
	case !state.IsRelay(by.ID):
		return apitypes.Errorf(apitypes.Usage, "node.relay", "%s was a relay server, and only a relay server can replace it.", old.Name).
			WithNext("To add the new machine, run: posthouse token add --relay.")
	}
	return nil
}

// ByName is like Company.NodeByName, but refuses what Check does.
func ByName(c part.Company, name string) (*domain.Node, error) {
	x, err := c.NodeByName(name)
	if err == nil {
		err = Check(c.State(), x.ID)
	}
	if err != nil {
		return nil, err
	}
	return x, nil
}

// Default returns the office to use if a request to the node self names none. That is self, unless Check refuses it.
// Then it is the main office: the candidate with the highest priority, and of several the one that joined first.
func Default(state *domain.Machine, self mesh.NodeID) mesh.NodeID {
	if !state.IsRelay(self) && !state.IsUnverified(self) {
		return self
	}
	offices := Offices(state)
	if candidates := slices.DeleteFunc(slices.Clone(offices), func(x *domain.Node) bool { return !x.Candidate() }); len(candidates) > 0 {
		offices = candidates
	}
	if len(offices) == 0 {
		return self // the master refuses it
	}
	return slices.MinFunc(offices, func(a, b *domain.Node) int {
		return cmp.Or(cmp.Compare(b.Priority, a.Priority), cmp.Compare(a.Admitted, b.Admitted))
	}).ID
}
