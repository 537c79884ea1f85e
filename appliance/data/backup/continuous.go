package backup

import (
	"path/filepath"

	"posthouse/appliance/core/officelevel"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// continuousLevel is the domain.Level from which an office stores and restores tails.
const continuousLevel = 9

// IsContinuous reports whether the company's settings have an office back up its changes between two nights.
func IsContinuous(state *domain.Machine, office mesh.NodeID) bool {
	hasReplica := replicas.IsEnabled(state) && replicas.PlacementOf(state, office).Office != 0
	if hasReplica || state.IsRelay(office) || !areAllUpdated(state) {
		return false
	}
	_, hasKeeper := ContinuousKeeperOf(state, office)
	return hasKeeper || filepath.IsAbs(placeOf(state))
}

func areAllUpdated(state *domain.Machine) bool {
	return officelevel.Require(state.Members(), continuousLevel, "backup.older") == nil
}

// ContinuousKeeperOf returns the office that stores another's continuous backup, or false if none does.
func ContinuousKeeperOf(state *domain.Machine, office mesh.NodeID) (*domain.Node, bool) {
	to, err := mesh.ParseNodeID(placeOf(state))
	if err != nil {
		return nil, false
	}
	if x, ok := writerOf(state); ok {
		to = x.ID
	}
	return KeeperOf(state, to, office)
}
