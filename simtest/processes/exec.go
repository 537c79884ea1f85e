package processes

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Proc is an office's node run as a child of the test, so that the test can kill it at any moment, even during startup,
// and see how it exited.
type Proc struct {
	m      *Mesh
	Office string
	// prepare, if not nil, may change the command before it starts.
	prepare func(*exec.Cmd)

	mu  sync.Mutex
	cmd *exec.Cmd
	end chan struct{} // closed when cmd has exited
	err error         // the result of cmd.Wait
}

// Adopt kills the process that the demo started for an office, and restarts it as a child of the test.
func (m *Mesh) Adopt(office string) *Proc {
	m.tb.Helper()
	m.Kill(office)
	p := &Proc{m: m, Office: office}
	m.tb.Cleanup(p.Kill)
	p.Exec()
	return p
}

// Exec starts the node and does not wait for it.
func (p *Proc) Exec() {
	n := p.m.Node(p.Office)
	out, err := os.OpenFile(n.LogFile, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		p.m.tb.Error(err)
		return
	}
	defer out.Close()
	words := append(slices.Clone(p.m.inside[p.Office]), p.m.bin, "serve", "--config", n.ConfigFile)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdout, cmd.Stderr = out, out
	if p.prepare != nil {
		p.prepare(cmd)
	}
	if err := cmd.Start(); err != nil {
		p.m.tb.Error(err)
		return
	}
	end := make(chan struct{})
	p.mu.Lock()
	p.cmd, p.end = cmd, end
	p.mu.Unlock()
	go func() {
		err := cmd.Wait()
		p.mu.Lock()
		p.err = err
		p.mu.Unlock()
		close(end)
	}()
}

// Signal sends the running process a signal.
func (p *Proc) Signal(s syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd != nil {
		p.cmd.Process.Signal(s)
	}
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Proc) Kill() {
	p.Signal(syscall.SIGKILL)
	p.mu.Lock()
	end := p.end
	p.mu.Unlock()
	if end != nil {
		<-end
	}
}

// Ended waits for the process to exit and returns its exit code: -1 if a signal killed it, and -2 if it still runs
// after limit plus slack.
func (p *Proc) Ended(limit time.Duration) int {
	p.mu.Lock()
	end := p.end
	p.mu.Unlock()
	select {
	case <-end:
	case <-time.After(limit + slack):
		return -2
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if exit, ok := errors.AsType[*exec.ExitError](p.err); ok {
		return exit.ExitCode()
	}
	return 0
}

// Pid returns the node's process ID.
func (p *Proc) Pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd.Process.Pid
}

// Ready waits until /readyz reports that the node is serving, and returns how long that took.
func (p *Proc) Ready(limit time.Duration) time.Duration {
	p.m.tb.Helper()
	began := time.Now()
	for !p.m.Serves(p.Office) {
		select {
		case <-p.end:
			p.m.tb.Errorf("%s ended while it started", p.Office)
			return time.Since(began)
		case <-time.After(5 * time.Millisecond):
		}
		if time.Since(began) > limit+slack {
			p.m.tb.Errorf("%s does not serve after %v", p.Office, limit+slack)
			return limit
		}
	}
	return time.Since(began)
}

// Serves reports whether an office's /readyz succeeds.
func (m *Mesh) Serves(office string) bool {
	socket := m.Node(office).ControlSocket
	c := http.Client{Timeout: time.Second,
		Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}}
	r, err := c.Get("http://node/readyz")
	if err != nil {
		return false
	}
	r.Body.Close()
	return r.StatusCode == http.StatusOK
}
