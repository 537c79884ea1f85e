// Package diskrules decides what a company with encrypted offices must refuse: whatever leaves such an office without replicas,
// and a master candidate that cannot unlock it. Package membership performs the join, and package escrow holds the keys.
package diskrules

import (
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Level is the first domain.Level that can encrypt a disk and unlock one.
const Level = 9

// CheckCompany returns an error if the company cannot take an encrypted office.
func CheckCompany(state *domain.Machine) error {
	if !replicas.IsEnabled(state) || !hasReplicaOffice(state, 0) {
		return apitypes.Errorf(apitypes.Conflict, "encryption.replicas",
			"An encrypted office needs replicas, so that a lost key loses no mail.").
			WithNext("Turn them on with posthouse replica on. They are stored at a master candidate that is not a relay server.")
	}
	return officelevel.Require(state.Members(), Level, "encryption.older")
}

// hasReplicaOffice reports whether any office but one can store replicas.
func hasReplicaOffice(state *domain.Machine, except mesh.NodeID) bool {
	return slices.ContainsFunc(state.Members(), func(x *domain.Node) bool { return x.ID != except && placement.CanKeepCopies(state, x) })
}

// CheckWithoutReplicas returns an error if an office needs replicas because it is encrypted.
func CheckWithoutReplicas(state *domain.Machine) error {
	var names []string
	for _, x := range state.Members() {
		if diskstate.CanLock(state, x.ID) {
			names = append(names, x.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "encryption.replicas",
		"These offices are encrypted and would have no replicas, so a lost key would lose mail: %s.", apitypes.FormatList(names)).
		WithNext("Keep replicas on at a master candidate, or first replace those machines with unencrypted ones.")
}

// CheckRole returns an error if an office must not become a candidate, or must remain one. A closing office is no candidate.
func CheckRole(state *domain.Machine, x *domain.Node, isCandidate bool) error {
	switch {
	case isCandidate == x.Candidate():
		return nil
	case isCandidate:
		return CheckCandidate(state, x.Level)
	case hasReplicaOffice(state, x.ID) || state.IsRelay(x.ID):
		return nil
	}
	return CheckWithoutReplicas(state)
}

// CheckCandidate returns an error if a machine with a domain.Level could not unlock the company's offices as their master.
func CheckCandidate(state *domain.Machine, level uint32) error {
	if level >= Level || len(diskstate.Encrypted(state)) == 0 {
		return nil
	}
	return apitypes.Errorf(apitypes.Conflict, "encryption.older",
		"A master candidate must be able to unlock encrypted offices, which this machine's version of Posthouse cannot do.").
		WithNext("Update Posthouse on that machine first.")
}

// WasEncrypted reports whether a machine is encrypted, or was when it left the company.
func WasEncrypted(state *domain.Machine, id mesh.NodeID) bool {
	return diskstate.Records.For(id.String()).Get(state).UnlockingKey != ""
}

// ReplacesEncrypted reports whether no member has a name, and the last machine that had it was encrypted.
func ReplacesEncrypted(state *domain.Machine, name string) bool {
	var last *domain.Node
	for _, x := range state.Nodes() {
		switch {
		case !strings.EqualFold(x.Name, name):
		case x.Member():
			return false
		case last == nil || x.Removed > last.Removed:
			last = x
		}
	}
	return last != nil && WasEncrypted(state, last.ID)
}
