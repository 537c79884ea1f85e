// Package authproxy proxies the session of a user who signs in at one node (the front node) but
// whose mailbox is hosted at another (the home node). The front node forwards the credentials in a
// passwords.Request, and the home node checks the password. If the password is correct, the front
// node sends one length-prefixed CBOR message that describes the client (see Client) and then
// copies bytes in both directions until either side closes the connection.
//
// The package does not parse mail protocols, open streams or make authorization decisions. The node
// uses it for mail client sessions.
package authproxy

import (
	"io"
	"net"
	"sync"
	"time"

	"posthouse/appliance/users/passwords"
)

// A Stream is a connection between the node that a client connected to (the front node) and the
// node that hosts the user's mailbox (the home node).
type Stream interface {
	net.Conn
	// CloseWrite closes the sending side of the stream.
	CloseWrite() error
}

// Client describes a mail client whose session is proxied. It is sent to the node that hosts the
// user's mailbox. That node trusts the values and uses them in logs and message headers.
type Client struct {
	Tag  string `cbor:"1,keyasint,omitempty"` // IMAP: tag of the authentication command
	Helo string `cbor:"2,keyasint,omitempty"` // SMTP: the client's HELO or EHLO name
	TLS  string `cbor:"3,keyasint,omitempty"` // SMTP: TLS version and cipher suite
	// LoginName is the user name as the IMAP client sent it.
	LoginName string `cbor:"4,keyasint,omitempty"`
}

const (
	clientStall = time.Minute      // a client that reads nothing for this long is disconnected
	headerLimit = 10 * time.Second // for Client to arrive after the response to the sign-in
	lingerLimit = 5 * time.Second  // for the client to close after the home has
	quietLimit  = time.Second      // a client counts as idle after this long when this node stops
	downBuffer  = 16 << 10
	upBuffer    = 8 << 10
)

// Proxy relays a client's session to the user's home node and returns when both connections are
// closed. The buffered argument holds data already received from the client after authentication.
//
// Close stop to shut down gracefully. Proxy waits until the client is idle and then half-closes the
// stream, so that the home node sends the protocol's normal closing response. If stop is closed
// before the call, Proxy does not wait, so that a busy client cannot delay the shutdown.
func Proxy(client net.Conn, buffered []byte, c Client, home Stream, stop <-chan struct{}) {
	isStopping := false
	select {
	case <-stop:
		isStopping = true
	default:
	}
	ended := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		select {
		case <-stop:
			client.SetReadDeadline(time.Now().Add(quietLimit))
		case <-ended:
		}
	})
	up := make(chan struct{})
	wg.Go(func() {
		defer close(up)
		if passwords.WriteFrame(home, c) != nil {
			return
		}
		if isStopping {
			home.CloseWrite()
			io.Copy(io.Discard, client) // until it closes, or for at most quietLimit
			return
		}
		toHome(client, buffered, home, stop)
	})
	if err := toClient(client, home); err == nil {
		if half, ok := client.(interface{ CloseWrite() error }); ok {
			half.CloseWrite()
		}
		// Closing with unread input would reset the connection, and the client would lose the home's last reply.
		late := time.NewTimer(lingerLimit)
		select {
		case <-up:
		case <-late.C:
		}
		late.Stop()
	}
	client.Close()
	home.Close()
	close(ended)
	wg.Wait()
}

// toClient returns nil when the home has ended the session.
func toClient(client net.Conn, home io.Reader) error {
	buf := make([]byte, downBuffer)
	for {
		n, err := home.Read(buf)
		if n > 0 {
			client.SetWriteDeadline(time.Now().Add(clientStall))
			if _, err := client.Write(buf[:n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// toHome sets no deadlines: the home ends an idle session, and the link ends a stream to an unreachable home.
func toHome(client net.Conn, sent []byte, home Stream, stop <-chan struct{}) {
	if len(sent) > 0 {
		if _, err := home.Write(sent); err != nil {
			return
		}
	}
	buf := make([]byte, upBuffer)
	for {
		n, err := client.Read(buf)
		if n > 0 {
			if _, err := home.Write(buf[:n]); err != nil {
				return // its end is read by toClient
			}
		}
		if err != nil {
			home.CloseWrite()
			return
		}
		select {
		case <-stop:
			client.SetReadDeadline(time.Now().Add(quietLimit))
		default:
		}
	}
}

// ReadClient reads the Client that Proxy sends at the start of a stream. It runs on the node that
// hosts the user's mailbox. The front stream comes from the node that the mail client connected to.
func ReadClient(front Stream) (c Client, err error) {
	front.SetReadDeadline(time.Now().Add(headerLimit))
	err = passwords.ReadFrame(front, &c)
	front.SetReadDeadline(time.Time{})
	return c, err
}
