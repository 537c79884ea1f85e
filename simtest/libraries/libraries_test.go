// Package libraries_test shows why Posthouse has its own SMTP and IMAP servers and clients instead of those of go-smtp and go-imap.
// Each test demonstrates one reason in docs/flow.md with the version in go.mod, and fails when an update has ended that reason.
package libraries_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// exchangeLimit ends a test whose peer does not respond. No passing test waits for it.
const exchangeLimit = time.Minute

func reasonEnded(t *testing.T, format string, args ...any) {
	t.Helper()
	t.Errorf("this reason for our own code has ended; remove it here and from docs/flow.md: %s", fmt.Sprintf(format, args...))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener
}

func dial(t *testing.T, listener net.Listener) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", listener.Addr().String())
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	check(t, conn.SetDeadline(time.Now().Add(exchangeLimit)))
	return conn
}

// exchange sends the commands to a library's server, and returns all that it writes until it closes the connection.
func exchange(t *testing.T, listener net.Listener, commands string) string {
	t.Helper()
	conn := dial(t, listener)
	_, err := io.WriteString(conn, commands)
	check(t, err)

	replies, err := io.ReadAll(conn)
	if timeout, ok := err.(net.Error); ok && timeout.Timeout() { // a reset is one way to close the connection
		t.Fatalf("the server has not closed the connection after %q", replies)
	}
	return string(replies)
}

// dialScript connects to a server that writes the greeting, and then what respond returns for each line.
// The function received closes the connection and returns the lines.
func dialScript(t *testing.T, greeting string, respond func(line string) string) (conn net.Conn, received func() string) {
	t.Helper()
	listener := listen(t)
	conn = dial(t, listener)
	server, err := listener.Accept()
	check(t, err)

	var lines strings.Builder
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer server.Close()
		io.WriteString(server, greeting)
		reader := bufio.NewReader(server)
		for {
			line, err := reader.ReadString('\n')
			if err != nil {
				return
			}
			lines.WriteString(line)
			io.WriteString(server, respond(line))
		}
	}()

	received = func() string {
		conn.Close()
		<-done
		return lines.String()
	}
	t.Cleanup(func() { received() })
	return conn, received
}
