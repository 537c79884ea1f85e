// Package bench benchmarks the production binary, using real nodes started by its demo command,
// real sockets and real disks. `make bench` prints the results. Benchmarks of individual components
// are in their own packages.
//
// It only generates load and measures time; simtest/processes tests correctness. The load generator
// shares the machine with the nodes, so throughput reflects both. The nodes' CPU time per message
// is reported too, because other load barely affects it. simtest/compare measures Posthouse
// against other servers.
package bench

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// load describes the mail to send.
type load struct {
	address  string // of the SMTP listener
	sessions int
	messages int
	size     int // bytes per message
	to       []string
}

// outcome is the result of running a load.
type outcome struct {
	messages int
	took     time.Duration
	waits    []time.Duration // latency of each message, from its first command to the 250 reply
}

func (o *outcome) rate() float64 { return float64(o.messages) / o.took.Seconds() }

// quantile returns the q-quantile of the latencies.
func quantile(waits []time.Duration, q float64) time.Duration {
	if len(waits) == 0 {
		return 0
	}
	s := slices.Clone(waits)
	slices.Sort(s)
	return s[min(int(q*float64(len(s))), len(s)-1)]
}

// ioLimit limits each step of a session, so that a hung node fails the benchmark instead of blocking it.
const ioLimit = time.Minute

// run sends the load. Each session waits for a reply before it sends the next message. Recipients are used in rotation.
func (l *load) run(ctx context.Context) (*outcome, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	conns := make([]*client, l.sessions)
	for i := range conns {
		c, err := dialSMTP(l.address)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		conns[i] = c
	}
	var next atomic.Int64
	waits := make([][]time.Duration, l.sessions)
	var wg sync.WaitGroup
	began := time.Now()
	for i, c := range conns {
		wg.Go(func() {
			text := newText(l.size)
			for ctx.Err() == nil {
				n := int(next.Add(1)) - 1
				if n >= l.messages {
					return
				}
				start := time.Now()
				if err := c.mail(l.to[n%len(l.to)], text.next()); err != nil {
					cancel(err)
					return
				}
				waits[i] = append(waits[i], time.Since(start))
			}
		})
	}
	wg.Wait()
	o := &outcome{messages: l.messages, took: time.Since(began), waits: slices.Concat(waits...)}
	return o, context.Cause(ctx)
}

// text is a message template whose copies differ in a serial number.
type text struct {
	b  []byte
	at int // offset of the serial number
}

var texts atomic.Uint64

func newText(size int) *text {
	t := &text{}
	t.b = append(t.b, "From: Bench <bench@example.net>\r\nTo: Somebody <somebody@company.test>\r\nSubject: measured number "...)
	t.at = len(t.b)
	t.b = fmt.Appendf(t.b, "%012d\r\nDate: Mon, 02 Nov 2026 10:00:00 +0100\r\nMessage-ID: <%012d.bench@example.net>\r\nMIME-Version: "+
		"1.0\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n", 0, 0)
	const line = "the quick brown fox jumps over the lazy dog and reads its mail every day\r\n"
	for len(t.b)+len(line) < size {
		t.b = append(t.b, line...)
	}
	t.b = append(t.b, ".\r\n"...)
	return t
}

func (t *text) next() []byte {
	n := fmt.Appendf(nil, "%012d", texts.Add(1))
	copy(t.b[t.at:], n)
	copy(t.b[t.at+bytes.Index(t.b[t.at:], []byte("Message-ID: <"))+13:], n)
	return t.b
}

// client is a connection for a line-based protocol.
type client struct {
	net.Conn
	r   *bufio.Reader
	out []byte
	tag int
}

func newClient(c net.Conn) *client { return &client{Conn: c, r: bufio.NewReaderSize(c, 64<<10)} }

func dialSMTP(address string) (*client, error) {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return nil, err
	}
	c := newClient(conn)
	c.SetDeadline(time.Now().Add(ioLimit))
	if err := c.expect("220"); err != nil {
		return nil, err
	}
	io.WriteString(c, "EHLO bench.example.net\r\n")
	return c, c.expect("250")
}

// expect reads one reply, which may have several lines, and checks its code.
func (c *client) expect(code string) error {
	for {
		line, err := c.r.ReadSlice('\n')
		if err != nil {
			return err
		}
		if len(line) < 4 || string(line[:3]) != code {
			return fmt.Errorf("wanted %s: %s", code, strings.TrimSpace(string(line)))
		}
		if line[3] == ' ' {
			return nil
		}
	}
}

// mail sends one message with pipelined commands (RFC 2920).
func (c *client) mail(to string, text []byte) error {
	if err := c.envelope(to); err != nil {
		return err
	}
	if _, err := c.Write(text); err != nil {
		return err
	}
	return c.expect("250")
}

func (c *client) envelope(to string) error {
	c.SetDeadline(time.Now().Add(ioLimit))
	c.out = append(append(append(c.out[:0], "MAIL FROM:<bench@example.net>\r\nRCPT TO:<"...), to...), ">\r\nDATA\r\n"...)
	if _, err := c.Write(c.out); err != nil {
		return err
	}
	return errors.Join(c.expect("250"), c.expect("250"), c.expect("354"))
}

// large streams one message of size bytes without holding it in memory.
func (c *client) large(to string, size int) error {
	if err := c.envelope(to); err != nil {
		return err
	}
	t := newText(512 << 10).next()
	t = t[:len(t)-3]
	for sent := 0; sent < size; sent += len(t) {
		c.SetDeadline(time.Now().Add(ioLimit))
		if _, err := c.Write(t); err != nil {
			return err
		}
	}
	c.SetDeadline(time.Now().Add(ioLimit))
	if _, err := io.WriteString(c, ".\r\n"); err != nil {
		return err
	}
	return c.expect("250")
}

// dialIMAP connects over TLS and logs in.
func dialIMAP(address string, trust *tls.Config, user, password string) (*client, error) {
	conn, err := net.DialTimeout("tcp", address, 5*time.Second)
	if err != nil {
		return nil, err
	}
	c := newClient(tls.Client(conn, trust))
	c.SetDeadline(time.Now().Add(ioLimit))
	if _, err := c.r.ReadString('\n'); err != nil {
		return nil, err
	}
	_, err = c.do("LOGIN " + user + " " + password)
	return c, err
}

// do sends a command, reads up to its OK, and returns the untagged responses.
func (c *client) do(command string) (string, error) {
	var b strings.Builder
	err := c.each(command, func(line []byte) { b.Write(line) })
	return b.String(), err
}

// each is like do for large responses: it calls f with each line, which f must not retain.
func (c *client) each(command string, f func(line []byte)) error {
	c.tag++
	tag := fmt.Sprintf("t%d ", c.tag)
	c.SetDeadline(time.Now().Add(ioLimit))
	if _, err := io.WriteString(c, tag+command+"\r\n"); err != nil {
		return err
	}
	for {
		line, err := c.r.ReadSlice('\n')
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return err
		}
		if bytes.HasPrefix(line, []byte(tag)) {
			if !bytes.HasPrefix(line[len(tag):], []byte("OK")) {
				return fmt.Errorf("%s: %s", command, bytes.TrimSpace(line))
			}
			return nil
		}
		f(line)
	}
}

// messages returns the number of messages in a folder.
func (c *client) messages(folder string) (int, error) {
	text, err := c.do("STATUS " + folder + " (MESSAGES)")
	if err != nil {
		return 0, err
	}
	_, n, _ := strings.Cut(text, "(MESSAGES ")
	n, _, _ = strings.Cut(n, ")")
	return strconv.Atoi(n)
}

// process is a node's operating system process.
type process struct {
	pid    int
	socket string
}

// cpu returns the CPU time used so far, with a resolution of 10 ms.
func (p process) cpu() time.Duration {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.pid))
	if err != nil {
		return 0
	}
	f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+2:]))
	user, _ := strconv.Atoi(f[11])
	system, _ := strconv.Atoi(f[12])
	return time.Duration(user+system) * 10 * time.Millisecond
}

// memory returns a field of /proc/PID/status, in bytes.
func (p process) memory(line string) int64 {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.pid))
	if err != nil {
		return 0
	}
	_, rest, _ := strings.Cut(string(b), line+":")
	kb, _ := strconv.ParseInt(strings.Fields(rest)[0], 10, 64)
	return kb << 10
}

// resetPeak resets VmHWM.
func (p process) resetPeak() error {
	return os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", p.pid), []byte("5"), 0)
}

// metrics returns the node's metrics.
func (p process) metrics() (map[string]float64, error) {
	client := &http.Client{Timeout: 10 * time.Second,
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", p.socket)
		}}}
	resp, err := client.Get("http://node/metrics")
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	m := map[string]float64{}
	s := bufio.NewScanner(resp.Body)
	for s.Scan() {
		if name, value, ok := strings.Cut(s.Text(), " "); ok && strings.HasPrefix(name, "posthouse_") {
			m[name], _ = strconv.ParseFloat(value, 64)
		}
	}
	return m, s.Err()
}
