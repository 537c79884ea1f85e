package imapd

import (
	"crypto/tls"
	"net"
	"syscall"
)

// quickAck makes the kernel acknowledge received data immediately. A client without TCP_NODELAY that sends the end of a
// command in a separate segment waits for that, which costs 40 ms per APPEND. The option lasts for one acknowledgment.
func quickAck(c net.Conn) {
	if t, ok := c.(*tls.Conn); ok {
		c = t.NetConn()
	}
	if s, ok := c.(syscall.Conn); ok {
		if raw, err := s.SyscallConn(); err == nil {
			raw.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 1) })
		}
	}
}
