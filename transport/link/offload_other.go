//go:build !linux

package link

import (
	"net"

	"posthouse/transport/link/repair"
)

// prepareSocket adds packet repair. Only Linux coalesces received datagrams.
func prepareSocket(conn net.PacketConn, layer *repair.Layer) net.PacketConn { return layer.Wrap(conn) }
