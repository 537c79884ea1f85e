package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// response is an untagged IMAP response. The text is valid only until the next read.
type response struct {
	text     []byte // with {n} in place of each literal
	literals [][]byte
}

// number returns n if the response is "* n NAME …".
func (r *response) number(name string) (n int, ok bool) {
	fields := bytes.Fields(r.text[:min(len(r.text), 40)])
	if len(fields) < 3 || string(fields[2]) != name {
		return 0, false
	}
	n, err := strconv.Atoi(string(fields[1]))
	return n, err == nil
}

// imapClient is a minimal IMAP client. It does not parse responses beyond their literals, so that the server's cost dominates.
type imapClient struct {
	conn         net.Conn
	r            *bufio.Reader
	w            *bufio.Writer
	commands     int
	tag          string // of the current command, followed by a space
	capabilities []string
	exists       int // messages in the selected folder
	buffer       []byte
}

// login opens a session for user n, without TLS if the server allows that.
func (s *server) login(n int) (*imapClient, error) {
	if s.imap == "" {
		return dialIMAP(s.imapTLS, true, n)
	}
	return dialIMAP(s.imap, false, n)
}

// open opens a session for user n and selects a folder.
func (s *server) open(n int, folder string) (*imapClient, error) {
	c, err := s.login(n)
	if err != nil {
		return nil, err
	}
	if err := c.selectFolder(folder); err != nil {
		c.conn.Close()
		return nil, err
	}
	return c, nil
}

func dialIMAP(address string, useTLS bool, user int) (*imapClient, error) {
	conn, err := net.DialTimeout("tcp", address, replyTimeout)
	if err != nil {
		return nil, err
	}
	if useTLS {
		conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) // the sandbox contains only our own servers
	}
	c := &imapClient{conn: conn, r: bufio.NewReaderSize(conn, 64*kib), w: bufio.NewWriterSize(conn, 64*kib)}
	if err = c.expect("* OK"); err == nil {
		err = c.run(fmt.Sprintf("LOGIN %q %q", userAddress(user, mailDomain), password), nil)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

func (c *imapClient) readLine() ([]byte, error) {
	c.conn.SetDeadline(time.Now().Add(replyTimeout))
	line, err := c.r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		start := bytes.Clone(line)
		line, err = c.r.ReadBytes('\n')
		line = append(start, line...)
	}
	if err != nil {
		return nil, fmt.Errorf("read IMAP response: %w", err)
	}
	return bytes.TrimRight(line, "\r\n"), nil
}

// expect sends what is buffered and reads a line that must start with prefix.
func (c *imapClient) expect(prefix string) error {
	if err := c.w.Flush(); err != nil {
		return err
	}
	line, err := c.readLine()
	if err == nil && !bytes.HasPrefix(line, []byte(prefix)) {
		err = fmt.Errorf("expected %q, got %q", prefix, line)
	}
	return err
}

// literalSize returns n if line ends with {n}.
func literalSize(line []byte) (size int, ok bool) {
	if !bytes.HasSuffix(line, []byte("}")) {
		return 0, false
	}
	size, err := strconv.Atoi(string(line[bytes.LastIndexByte(line, '{')+1 : len(line)-1]))
	return size, err == nil && size >= 0
}

// read reads one response, including its literals.
func (c *imapClient) read(r *response) error {
	r.literals, c.buffer = r.literals[:0], c.buffer[:0]
	for {
		line, err := c.readLine()
		if err != nil {
			return err
		}
		c.buffer = append(c.buffer, line...)
		size, ok := literalSize(line)
		if !ok {
			break
		}
		literal := make([]byte, size)
		if _, err := io.ReadFull(c.r, literal); err != nil {
			return fmt.Errorf("read IMAP literal: %w", err)
		}
		r.literals = append(r.literals, literal)
	}
	r.text = c.buffer
	if bytes.HasSuffix(r.text, []byte(" EXISTS")) {
		c.exists, _ = r.number("EXISTS")
	}
	return nil
}

// begin buffers the start of a command.
func (c *imapClient) begin(text string) {
	c.conn.SetDeadline(time.Now().Add(replyTimeout)) // the last one may have passed while the session was unused
	c.commands++
	c.tag = "a" + strconv.Itoa(c.commands) + " "
	c.w.WriteString(c.tag + text)
}

// finish ends the current line and passes untagged responses to handle, which may be nil, until the command completes.
func (c *imapClient) finish(handle func(*response)) error {
	c.w.WriteString("\r\n")
	if err := c.w.Flush(); err != nil {
		return err
	}
	var r response
	for tag := []byte(c.tag); ; {
		if err := c.read(&r); err != nil {
			return err
		}
		if status, ok := bytes.CutPrefix(r.text, tag); ok {
			if !bytes.HasPrefix(status, []byte("OK")) {
				return fmt.Errorf("the server replied %q", status)
			}
			return nil
		}
		if handle != nil {
			handle(&r)
		}
	}
}

func (c *imapClient) run(command string, handle func(*response)) error {
	c.begin(command)
	if err := c.finish(handle); err != nil {
		return fmt.Errorf("%s: %w", command, err)
	}
	return nil
}

// readCapabilities must be called before has and appendMessages.
func (c *imapClient) readCapabilities() error {
	return c.run("CAPABILITY", func(r *response) {
		if list, ok := strings.CutPrefix(string(r.text), "* CAPABILITY "); ok {
			c.capabilities = strings.Fields(list)
		}
	})
}

func (c *imapClient) has(capability string) bool { return slices.Contains(c.capabilities, capability) }

func (c *imapClient) selectFolder(name string) error { return c.run("SELECT "+name, nil) }

// appendMessages stores messages with one command. More than one needs MULTIAPPEND (RFC 3502).
func (c *imapClient) appendMessages(folder string, messages ...[]byte) error {
	c.begin("APPEND " + folder)
	for _, message := range messages {
		// RFC 7888 section 4; IMAP4rev2 includes LITERAL-, which stops at 4,096 bytes.
		if c.has("LITERAL+") || (c.has("LITERAL-") || c.has("IMAP4rev2")) && len(message) <= 4096 {
			fmt.Fprintf(c.w, " {%d+}\r\n", len(message))
		} else {
			fmt.Fprintf(c.w, " {%d}\r\n", len(message))
			if err := c.expect("+"); err != nil {
				return fmt.Errorf("APPEND: %w", err)
			}
		}
		c.w.Write(message)
	}
	if err := c.finish(nil); err != nil {
		return fmt.Errorf("APPEND: %w", err)
	}
	return nil
}

// startIdle enters IDLE (RFC 2177).
func (c *imapClient) startIdle() error {
	c.begin("IDLE\r\n")
	return c.expect("+")
}

// idleUntilMoreThan stays in IDLE until the folder has more than count messages.
func (c *imapClient) idleUntilMoreThan(count int) error {
	if err := c.startIdle(); err != nil {
		return err
	}
	var r response
	for c.exists <= count {
		if err := c.read(&r); err != nil {
			return err
		}
	}
	c.w.WriteString("DONE")
	return c.finish(nil)
}

func (c *imapClient) logout() {
	c.run("LOGOUT", nil) // the session's work is already done or reported as failed
	c.conn.Close()
}
