package identity

import (
	"crypto/rand"

	"posthouse/mesh"
)

// NewID returns a random ID for a user, group, command or similar object.
func NewID() (id mesh.ID) {
	rand.Read(id[:]) // never fails
	return id
}
