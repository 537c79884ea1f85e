package simtest

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Lines is a pending or applied change to lines between offices.
type Lines struct {
	w      *World
	what   string
	a      []netip.Addr
	names  string
	change func(*line)
	ways   [][2]netip.Addr // the directions that were changed
}

func (w *World) addrs(names []string) (out []netip.Addr) {
	for _, n := range names {
		if n == "outside" {
			out = append(out, outsideAddr)
			continue
		}
		out = append(out, w.Office(n).Addr)
	}
	return out
}

func (w *World) changeLines(what string, offices []string, change func(*line)) *Lines {
	return &Lines{w: w, what: what, a: w.addrs(offices), names: strings.Join(offices, ", "), change: change}
}

// Cut cuts lines of these offices, as in w.Cut("hq").From("plzen"). The name "outside" stands for the external mail
// server.
func (w *World) Cut(offices ...string) *Lines {
	return w.changeLines("cut", offices, func(l *line) { l.cut = true })
}

// Heal removes all faults from lines of these offices.
func (w *World) Heal(offices ...string) *Lines {
	return w.changeLines("heal", offices, func(l *line) { *l = line{} })
}

// Slow delays each packet by d.
func (w *World) Slow(d time.Duration, offices ...string) *Lines {
	return w.changeLines("delay packets by "+d.String(), offices, func(l *line) { l.extra = d })
}

// Lossy drops a share (0 to 1) of the packets.
func (w *World) Lossy(share float64, offices ...string) *Lines {
	return w.changeLines(fmt.Sprintf("drop %.0f%% of packets", 100*share), offices, func(l *line) { l.loss = share })
}

// Twice duplicates a share (0 to 1) of the packets.
func (w *World) Twice(share float64, offices ...string) *Lines {
	return w.changeLines(fmt.Sprintf("duplicate %.0f%% of packets", 100*share), offices, func(l *line) { l.twice = share })
}

// Late reorders a share of the packets.
func (w *World) Late(share float64, offices ...string) *Lines {
	return w.changeLines(fmt.Sprintf("reorder %.0f%% of packets", 100*share), offices, func(l *line) { l.late = share })
}

// Flipped flips a bit in a share of the packets.
func (w *World) Flipped(share float64, offices ...string) *Lines {
	return w.changeLines(fmt.Sprintf("corrupt %.0f%% of packets", 100*share), offices, func(l *line) { l.flipped = share })
}

// Narrow drops packets of more than mtu bytes; 0 means no limit.
func (w *World) Narrow(mtu int, offices ...string) *Lines {
	return w.changeLines(fmt.Sprintf("drop packets over %d bytes", mtu), offices, func(l *line) { l.mtu = mtu })
}

// From changes the lines between the offices and those others, both ways.
func (l *Lines) From(others ...string) *Lines {
	l.w.note("%s: connections between %s and %s", l.what, l.names, strings.Join(others, ", "))
	return l.apply(others, true)
}

// Toward changes one direction only: what the offices send to those others.
func (l *Lines) Toward(others ...string) *Lines {
	l.w.note("%s: traffic from %s to %s", l.what, l.names, strings.Join(others, ", "))
	return l.apply(others, false)
}

// FromAll changes the lines to all other offices, both ways.
func (l *Lines) FromAll() *Lines {
	var others []string
	for _, o := range l.w.Offices {
		if !slices.Contains(l.a, o.Addr) {
			others = append(others, o.Name)
		}
	}
	return l.From(others...)
}

func (l *Lines) apply(others []string, both bool) *Lines {
	w := l.w
	theirs := w.addrs(others)
	w.mu.Lock()
	for _, x := range l.a {
		for _, y := range theirs {
			for _, way := range [][2]netip.Addr{{x, y}, {y, x}} {
				if way[0] == y && !both {
					continue
				}
				s := w.lines[way]
				l.change(&s)
				w.lines[way] = s
				l.ways = append(l.ways, way)
			}
		}
	}
	w.mu.Unlock()
	w.recordLines(l.ways)
	w.breakCut()
	return l
}

// For applies the change, to all other offices unless some were named, waits for d, and heals the lines, as in
// w.Cut("hq").For(3*time.Hour).
func (l *Lines) For(d time.Duration) {
	if l.ways == nil {
		l.FromAll()
	}
	time.Sleep(d)
	l.heal()
}

// Flap repeatedly applies the change for down and heals the lines for up. It affects all other offices unless some were
// named.
func (l *Lines) Flap(down, up time.Duration, times int) {
	if l.ways == nil {
		l.FromAll()
	}
	for i := range times {
		if i > 0 {
			l.w.note("%s again: %s", l.what, l.names)
			l.again()
		}
		time.Sleep(down)
		l.heal()
		time.Sleep(up)
	}
}

// heal removes all faults from the lines that were changed.
func (l *Lines) heal() {
	l.w.note("the connections of %s are restored", l.names)
	l.w.mu.Lock()
	for _, way := range l.ways {
		delete(l.w.lines, way)
	}
	l.w.mu.Unlock()
	l.w.recordLines(l.ways)
}

// again reapplies the change to the same lines.
func (l *Lines) again() {
	l.w.mu.Lock()
	for _, way := range l.ways {
		s := l.w.lines[way]
		l.change(&s)
		l.w.lines[way] = s
	}
	l.w.mu.Unlock()
	l.w.recordLines(l.ways)
	l.w.breakCut()
}

// HealAll removes the faults from all lines.
func (w *World) HealAll() {
	w.note("all connections are restored")
	w.mu.Lock()
	var ways [][2]netip.Addr
	for way := range w.lines {
		ways = append(ways, way)
	}
	clear(w.lines)
	w.mu.Unlock()
	w.recordLines(ways)
}

// recordLines records which of these lines are now cut.
func (w *World) recordLines(ways [][2]netip.Addr) {
	name := func(a netip.Addr) string {
		for _, o := range w.Offices {
			if o.Addr == a {
				return o.Name
			}
		}
		return "outside"
	}
	for _, way := range ways {
		w.mu.Lock()
		cut := w.lines[way].cut || w.lines[[2]netip.Addr{way[1], way[0]}].cut
		w.mu.Unlock()
		w.keeper.Line(name(way[0]), name(way[1]), cut)
	}
}

// breakCut breaks the connections over lines that are cut.
func (w *World) breakCut() {
	w.breakConns(func(from, to netip.Addr) bool { // called with w.mu held
		return w.lines[[2]netip.Addr{from, to}].cut || w.lines[[2]netip.Addr{to, from}].cut
	})
}

// Kill cuts the power of these offices at the same time.
func (w *World) Kill(offices ...string) {
	for _, n := range offices {
		w.Office(n).Kill()
	}
}

// Stop stops these offices one after the other, as SIGTERM does.
func (w *World) Stop(offices ...string) {
	for _, n := range offices {
		w.Office(n).Stop()
	}
}

// Start starts these offices.
func (w *World) Start(offices ...string) {
	for _, n := range offices {
		w.Office(n).Start()
	}
}

// component returns o and the running offices that are connected to it in both directions, directly or through others.
func (w *World) component(o *Office) (out []*Office) {
	var up []*Office // collected before taking w.mu, because an office's lock comes first
	for _, x := range w.members() {
		if x.Up() {
			up = append(up, x)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	open := func(a, b *Office) bool {
		return !w.lines[[2]netip.Addr{a.Addr, b.Addr}].cut && !w.lines[[2]netip.Addr{b.Addr, a.Addr}].cut
	}
	out = []*Office{o}
	for i := 0; i < len(out); i++ {
		for _, x := range up {
			if open(out[i], x) && !slices.Contains(out, x) {
				out = append(out, x)
			}
		}
	}
	return out
}
