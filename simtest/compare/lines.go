package main

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// schedule says how the rigs of one work share the machine.
type schedule int

const (
	// staggered rigs run at the same time. They start staggerStep apart, because they need most of their CPU time at the start.
	staggered schedule = iota
	// exclusive rigs take turns while nothing else runs, because CPU time is a visible part of their figures.
	exclusive
	// background rigs that slow down at every loss are so idle that they run beside other works. The other sides take turns.
	background
)

const (
	staggerStep = 2 * time.Second
	// relayNiceness keeps a busy server from delaying the packets of all lines.
	relayNiceness = -15
)

// lineWork is a load on an emulated line. Each repetition of each side has a new rig.
type lineWork struct {
	name     string // for --lines: the line, and the load if the line has several
	line     line
	sites    int
	users    int // with a mailbox at the second site
	schedule schedule
	rows     []row
	isOurs   bool // Postfix has nothing to compare
	// isBBROnly leaves out Postfix on CUBIC, which would take too long.
	isBBROnly bool
	// isBaselineOnce saves the minutes of CPU time that earlier releases need for each repetition.
	isBaselineOnce bool
	// prepare, if not nil, finishes the setup.
	prepare func(*rig) error
	run     func(r *rig, record func(sample)) error
}

// lineWorks returns the works in the order of the table.
func lineWorks() []lineWork {
	const mbit, ms, buffer = 1e6, time.Millisecond, 400 * time.Millisecond
	var (
		dsl   = line{bitsPerSecond: 2 * mbit, roundTrip: 30 * ms, buffer: buffer}
		near  = line{bitsPerSecond: 10 * mbit, roundTrip: 20 * ms, buffer: buffer}
		far   = line{bitsPerSecond: 20 * mbit, roundTrip: 150 * ms, buffer: buffer}
		lossy = line{bitsPerSecond: 20 * mbit, roundTrip: 150 * ms, buffer: buffer, loss: 0.01}
	)
	timed := func(name string, l line, s schedule, warm row, t transfer) lineWork {
		cold := row{Work: warm.Work + ", cold", metric: "cold", Unit: unitTime}
		warm.metric, warm.Unit = "warm", unitTime
		return lineWork{name: name, line: l, sites: 2, users: t.users, schedule: s, rows: []row{warm, cold}, prepare: t.prepare, run: t.run}
	}
	farLarge := timed("far-large", far, exclusive, row{Work: "5 MB, far line"},
		transfer{users: 1, warmRuns: 1, send: single(withAttachment(5e6))})
	farLarge.rows = append(farLarge.rows, row{Work: "5 MB, far line, all packets", metric: "bytes", Unit: unitKiB})
	return []lineWork{
		timed("far-small", far, exclusive, row{Work: "4 KiB, far line"},
			transfer{users: 1, warmRuns: 1, send: single(4 * kib)}),
		timed("busy", near, staggered, row{Work: "200 kB, busy line"},
			transfer{users: 1, warmRuns: 3, send: single(withAttachment(200e3)), disturb: compete}),
		timed("switching", near, staggered, row{Work: "200 kB, switching line"},
			transfer{users: 1, warmRuns: 3, send: single(withAttachment(200e3)), disturb: lengthen(near.roundTrip, 320*ms)}),
		timed("dsl-overtake", dsl, staggered, row{Work: "1 kB just after 4 MB, DSL"},
			transfer{users: 2, warmRuns: 1, send: overtake, mayConnect: true}),
		timed("dsl-backlog", dsl, staggered, row{Work: "Backlog of 500 messages of prose, DSL"},
			transfer{users: deliveryUsers, warmRuns: 1, send: backlog, mayConnect: true}),
		farLarge,
		timed("lossy-large", lossy, background, row{Work: "5 MB, far line with 1% loss"},
			transfer{users: 1, warmRuns: 3, send: single(withAttachment(5e6))}),
		{name: "lossy-new", line: lossy, sites: 2, users: 1, isBBROnly: true, prepare: transfer{users: 1}.prepare, run: measureSlowestNew,
			rows: []row{{Work: "5 MB with 1% loss, the slowest of 15 new connections", metric: "slowest", Unit: unitTime}}},
		{name: "far-everybody", line: far, sites: 3, isOurs: true, isBaselineOnce: true, prepare: addStaff, run: measureEverybody, rows: []row{
			{Work: "5 MB to 300 users with replicas, on all lines", metric: "lines", Unit: unitMultiple},
			{Work: "5 MB to 300 users with replicas, on all disks", metric: "disks", Unit: unitMultiple},
		}},
		{name: "dsl-copy", line: dsl, sites: 2, users: 1, isOurs: true, prepare: fillForCopy, run: measureFirstCopy, rows: []row{
			{Work: "Delay that a first copy adds, DSL, p50", metric: "delay", Unit: unitTime},
			{Work: "Share of the line that this copy uses", metric: "share", Unit: unitPercent},
		}},
		{name: "lossy-copy", line: lossy, sites: 2, users: 1, isOurs: true, isBaselineOnce: true, prepare: fillForCopy, run: measureFirstCopy,
			rows: []row{{Work: "First copy with 1% loss, mail as a share of the line's rate", metric: "useful", Unit: unitPercent}}},
		{name: "dsl-share", line: dsl, sites: 2, users: 1, isOurs: true, prepare: transfer{users: 1}.prepare, run: measureTCPShare,
			rows: []row{{Work: "Share of a TCP CUBIC transfer beside mail, DSL", metric: "share", Unit: unitPercent}}},
	}
}

// lineList is a flag that selects works by their name or by their line. An empty list selects all.
type lineList []string

func (l *lineList) String() string { return strings.Join(*l, ",") }

func (l *lineList) Set(value string) error {
	*l = strings.Split(value, ",")
	var names []string
	for _, w := range lineWorks() {
		names = append(names, w.name)
	}
	for _, name := range *l {
		if !slices.ContainsFunc(names, lineList{name}.selects) {
			return fmt.Errorf("unknown line or row %q; the rows are %s", name, strings.Join(names, ", "))
		}
	}
	return nil
}

func (l lineList) selects(work string) bool {
	lineName, _, _ := strings.Cut(work, "-")
	return len(l) == 0 || slices.Contains(l, work) || slices.Contains(l, lineName)
}

func (w lineWork) measurement() measurement {
	return measurement{group: groupLines, name: w.name, rows: w.rows}
}

// compareLines runs the selected works. Rigs are set up only while no rigs other than those in the background are measured.
func (c *comparison) compareLines() error {
	works := slices.DeleteFunc(lineWorks(), func(w lineWork) bool { return !c.groups.has(groupLines) || !c.lines.selects(w.name) })
	if len(works) == 0 {
		return nil
	}
	if err := unix.Setpriority(unix.PRIO_PGRP, 0, relayNiceness); err != nil {
		return fmt.Errorf("raise the relay's priority: %w", err)
	}
	for _, w := range works {
		c.results.add(w.measurement(), ours, nil, nil) // fixes the order of the rows
	}
	var inBackground sync.WaitGroup
	for _, s := range []schedule{exclusive, background, staggered} {
		for _, w := range works {
			if w.schedule != s {
				continue
			}
			rigs, err := c.startRigs(w)
			if err != nil {
				return err
			}
			if s == background {
				c.measureBesideSlowRigs(w, rigs, &inBackground)
			} else {
				c.measureRigs(w, rigs)
			}
		}
	}
	inBackground.Wait()
	return unix.Setpriority(unix.PRIO_PGRP, 0, 0)
}

func (c *comparison) startRigs(w lineWork) (rigs []*rig, err error) {
	c.progress("%s: starting servers", w.name)
	var sides []side
	for repetition := range c.repetitions {
		for _, s := range c.sides(groupLines) {
			if c.takesPart(s, groupLines, repetition) && (s != theirs || !w.isOurs) && (s != baseline || repetition == 0 || !w.isBaselineOnce) {
				if s != theirs || !w.isBBROnly {
					sides = append(sides, s)
				}
				if s == theirs && w.line.loss > 0 {
					sides = append(sides, theirsBBR)
				}
			}
		}
	}
	first := c.instances + 1
	c.instances += len(sides)
	rigs = make([]*rig, len(sides))
	err = inParallel(len(sides), len(sides), func(i int) (err error) {
		if rigs[i], err = c.startRig(w, sides[i], first+i); err != nil {
			return fmt.Errorf("start %s for %s: %w", sides[i], w.name, err)
		}
		return nil
	})
	return rigs, errors.Join(err, syncDisk(c.dir))
}

func (c *comparison) startRig(w lineWork, which side, number int) (r *rig, err error) {
	r = &rig{server: &server{dir: filepath.Join(c.dir, strconv.Itoa(number))}, ledger: ledger{sent: map[string]sentMessage{}}}
	congestionControl := "cubic"
	if which == theirsBBR {
		congestionControl = "bbr"
	}
	if r.network, err = newNetwork(w.line, w.sites, congestionControl); err != nil {
		return nil, err
	}
	if r.program = c.programOf(which); r.program == "" {
		c.startingPeers.Lock()
		err = r.startPostfix(c.dir, number, w.users)
		c.startingPeers.Unlock()
	} else {
		err = r.startOffices(w.users)
	}
	if err == nil && c.hasReplicas && r.program != "" && !w.isOurs {
		err = errors.Join(r.command(0, "replica", "on"), waitFor(setupLimit, r.checkReplicas))
	}
	if r.side = which; err == nil {
		err = w.prepare(r)
	}
	return r, err
}

// measureRigs measures and closes the rigs of one work.
func (c *comparison) measureRigs(w lineWork, rigs []*rig) {
	var running sync.WaitGroup
	for i, r := range rigs {
		if w.schedule == exclusive {
			c.measureRig(w, r)
			continue
		}
		running.Go(func() {
			time.Sleep(time.Duration(i) * staggerStep)
			c.measureRig(w, r)
		})
	}
	running.Wait()
}

// measureBesideSlowRigs returns when only the slow rigs are left, which it adds to inBackground.
func (c *comparison) measureBesideSlowRigs(w lineWork, rigs []*rig, inBackground *sync.WaitGroup) {
	var slow, fast []*rig
	for _, r := range rigs {
		if r.side == ours || r.side == theirsBBR {
			fast = append(fast, r)
		} else {
			slow = append(slow, r)
		}
	}
	inBackground.Go(func() { c.measureRigs(w, slow) })
	for _, r := range fast {
		c.measureRig(w, r)
	}
}

func (c *comparison) measureRig(w lineWork, r *rig) {
	waitUntilQuiet(r.allPIDs, quietWindow, quietLimit)
	before := r.counters()
	var figures []string
	err := w.run(r, func(s sample) {
		c.results.add(w.measurement(), r.side, s, nil)
		figures = append(figures, w.measurement().describe(s)...)
	})
	if r.side == baseline && errors.Is(err, errTooSlow) {
		err = nil // the work has recorded a lower bound
	}
	if count := r.oversized.Load(); count > 0 {
		err = errors.Join(err, fmt.Errorf("%d packets were larger than the MTU", count))
	}
	after := r.counters()
	if err = errors.Join(err, r.close()); err != nil {
		c.results.add(w.measurement(), r.side, nil, err)
		figures = append(figures, "FAILED: "+err.Error())
	}
	late := 100 * float64(after.late-before.late) / float64(max(1, after.packets-before.packets))
	c.progress("%s, %s: %s (%.1f%% of the packets were late)", w.name, r.side, strings.Join(figures, "; "), late)
}
