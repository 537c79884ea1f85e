package demo

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/demo/line"
)

// Cut is a cut line. It holds the names of the offices at its two ends, in alphabetical order, or of one office that is
// cut off from all others and from the simulated Internet.
type Cut []string

// String describes the cut as a sentence.
func (c Cut) String() string {
	if len(c) == 1 {
		return c[0] + " is cut off from the other offices and the Internet."
	}
	return "The line between " + strings.Join(c, " and ") + " is cut."
}

// CutLine adds the cut for one or two offices, and returns all cuts once they are in effect.
func CutLine(dir string, offices ...string) ([]Cut, error) {
	cut := Cut(slices.Sorted(slices.Values(offices)))
	if len(cut) == 2 && cut[0] == cut[1] {
		return nil, fmt.Errorf("specify two different offices, or only %s to cut it off entirely", cut[0])
	}
	return changeCuts(dir, offices, func(cuts []Cut) []Cut {
		return append(slices.DeleteFunc(cuts, func(c Cut) bool { return slices.Equal(c, cut) }), cut)
	})
}

// Heal removes the cuts that keep the given offices from reaching each other. With one office, it removes all cuts that
// name it, and with none, all cuts. It returns the remaining cuts.
func Heal(dir string, offices ...string) ([]Cut, error) {
	return changeCuts(dir, offices, func(cuts []Cut) []Cut {
		return slices.DeleteFunc(cuts, func(c Cut) bool {
			if len(offices) == 1 {
				return slices.Contains(c, offices[0])
			}
			return len(offices) == 0 || !slices.ContainsFunc(c, func(end string) bool { return !slices.Contains(offices, end) })
		})
	})
}

func changeCuts(dir string, offices []string, edit func([]Cut) []Cut) (cuts []Cut, err error) {
	err = change(dir, func(s *State) error {
		for _, name := range offices {
			if _, err := s.node(name); err != nil {
				return err
			}
		}
		if err := s.checkRunning(dir); err != nil {
			return err
		}
		s.Cuts = edit(s.Cuts)
		cuts = s.Cuts
		if err := s.save(dir); err != nil {
			return err
		}
		var failed error
		for _, n := range s.Nodes {
			if !n.IsRunning() {
				continue // it reads the cuts when it starts
			}
			if err := n.reloadCuts(); err != nil {
				failed = errors.Join(failed, fmt.Errorf("%s did not apply the change; restart it with demo kill and demo start: %w", n.Name, err))
			}
		}
		return failed
	})
	return cuts, err
}

// cutsOf returns what an office cannot reach.
func (s *State) cutsOf(office string) (cuts line.Cuts) {
	for _, c := range s.Cuts {
		cuts.IsIsolated = cuts.IsIsolated || slices.Equal(c, Cut{office})
		for _, n := range s.Nodes {
			addr, err := netip.ParseAddr(n.Address)
			if err == nil && n.Name != office && slices.Contains(c, n.Name) && (len(c) == 1 || slices.Contains(c, office)) {
				cuts.Offices = append(cuts.Offices, addr)
			}
		}
	}
	return cuts
}

// lineSocket is the path of the Unix socket on which an office is told to reload the cuts. A connection is the request,
// and the response is cutsApplied or an error.
func (n *Node) lineSocket() string { return strings.TrimSuffix(n.ControlSocket, ".sock") + ".cut" }

const cutsApplied = "ok"

func (n *Node) reloadCuts() error {
	c, err := net.Dial("unix", n.lineSocket())
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(stopLimit)) // the process may be suspended
	response, err := io.ReadAll(c)
	if err == nil && string(response) != cutsApplied {
		err = fmt.Errorf("response %q", response)
	}
	return err
}

// OpenLine returns the line of the office with the given configuration file. The line follows the cuts of the office's
// demo until stop is called.
func OpenLine(configFile, rspamdAddr string) (l *line.Line, stop func(), err error) {
	dir := filepath.Dir(configFile)
	s, err := Load(dir)
	if err != nil {
		return nil, nil, err
	}
	n, err := s.node(strings.TrimSuffix(filepath.Base(configFile), ".toml"))
	if err != nil {
		return nil, nil, err
	}
	l = &line.Line{RspamdAddr: rspamdAddr}
	if l.Address, err = netip.ParseAddr(n.Address); err != nil {
		return nil, nil, fmt.Errorf("address of %s: %w", n.Name, err)
	}
	if err := l.Set(s.cutsOf(n.Name)); err != nil {
		return nil, nil, err
	}
	os.Remove(n.lineSocket()) // left by a killed office
	listener, err := net.Listen("unix", n.lineSocket())
	if err != nil {
		return nil, nil, fmt.Errorf("listen for cuts: %w", err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			current, err := Load(dir)
			if err == nil {
				err = l.Set(current.cutsOf(n.Name))
			}
			if err == nil {
				fmt.Fprint(c, cutsApplied)
			} else {
				fmt.Fprint(c, err)
			}
			c.Close()
		}
	})
	return l, func() { listener.Close(); wg.Wait() }, nil
}
