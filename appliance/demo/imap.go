package demo

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/textproto"
	"strconv"
	"strings"
	"time"
)

// commandLimit ends an IMAP command at an office that hangs.
const commandLimit = time.Minute

// IMAPConn is a minimal IMAP client (RFC 9051). The arguments of its commands must be ASCII.
type IMAPConn struct {
	conn net.Conn
	text *textproto.Conn
}

// DialIMAP signs a user in at the home office.
func (s *State) DialIMAP(ctx context.Context, u User) (*IMAPConn, error) {
	n, err := s.node(u.Home)
	if err != nil {
		return nil, err
	}
	roots, err := s.Roots()
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: roots}}
	conn, err := dialer.DialContext(ctx, "tcp", net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.IMAPS)))
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", n.Name, err)
	}

	c := &IMAPConn{conn, textproto.NewConn(conn)}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()
	if _, err := c.Run(nil, "LOGIN %q %q", u.Address, u.Password); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close closes the connection, which ends a running command.
func (c *IMAPConn) Close() error { return c.conn.Close() }

// Run sends a command and returns its untagged responses. It sends literal when the server asks for it.
func (c *IMAPConn) Run(literal []byte, format string, args ...any) (string, error) {
	name, _, _ := strings.Cut(format, " %")
	c.conn.SetDeadline(time.Now().Add(commandLimit))

	var responses strings.Builder
	err := c.text.PrintfLine("a "+format, args...)
	for err == nil {
		var line string
		line, err = c.text.ReadLine()
		switch {
		case literal != nil && strings.HasPrefix(line, "+"):
			err = c.text.PrintfLine("%s", literal)
		case strings.HasPrefix(line, "a OK"), strings.HasPrefix(line, "a NO [ALREADYEXISTS]"):
			return responses.String(), nil
		case strings.HasPrefix(line, "a "):
			return "", fmt.Errorf("IMAP %s: %s", name, line[2:])
		default:
			responses.WriteString(line + "\n")
		}
	}
	return "", fmt.Errorf("IMAP %s: %w", name, err)
}
