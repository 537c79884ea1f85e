package join

import (
	"io"

	"posthouse/mesh"
)

// unlockVersion is the Request.Version with which a locked office asks for the master's half of its disk key. The session's
// key is the office's unlocking key, which is no member's key and so opens nothing else.
const unlockVersion = 5

// UnlockAnswer is the reply to a locked office. Package escrow defines the codes.
type UnlockAnswer struct {
	Code string `cbor:"1,keyasint"`
	Half []byte `cbor:"2,keyasint,omitempty"`
	// From is the IP address from which the request came.
	From string `cbor:"3,keyasint,omitempty"`
}

// AskToUnlock makes a locked office's request on a join stream. The answer is zero if the server runs an older version.
func AskToUnlock(conn io.ReadWriter, office mesh.NodeID) (UnlockAnswer, error) {
	var a Response
	err := exchange(conn, Request{Version: unlockVersion, Node: office}, &a)
	return a.Unlock, err
}
