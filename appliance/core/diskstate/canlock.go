package diskstate

import (
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// CanLock reports whether a member needs the master or its recovery key after a restart. Only then does its encryption stop a thief.
func CanLock(state *domain.Machine, id mesh.NodeID) bool {
	return IsEncrypted(state, id) && !IsKeyOnDisk(state, id)
}
