package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// Before a measurement, the servers get quietLimit to finish their background work.
	quietWindow = 250 * time.Millisecond
	quietLimit  = 10 * time.Second
	// indexerDelay is how long Posthouse's indexer may sleep after a burst of mail; see mailstore/access/indexer.go.
	indexerDelay = 26 * time.Second
	indexerLimit = time.Hour
)

// comparison starts the servers and runs the measurements in order.
type comparison struct {
	options
	dir       string
	started   time.Time
	instances int          // servers started so far
	probed    atomic.Int32 // offices with a probe started so far
	results   results
	// startingPeers is held while Postfix and Dovecot start, because the script changes files that all instances share.
	startingPeers sync.Mutex
}

func (c *comparison) progress(format string, args ...any) {
	seconds := int(time.Since(c.started).Seconds())
	fmt.Fprintf(os.Stderr, "%2d:%02d %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
}

// run returns an error only if it cannot continue. Failed measurements are recorded in the results.
func (c *comparison) run() error {
	if err := c.compareLines(); err != nil {
		return err
	}
	folders, err := c.fillLargeFolders()
	if err != nil {
		return err
	}
	filled := time.Now()
	indexed := make(chan error, 1)
	go func() { indexed <- indexLargeFolder(folders) }()
	// Other activity does not affect memory, so it is measured while both sides index the large folder.
	if c.groups.has(groupMemory) {
		if err := c.compareMemory(); err != nil {
			return err
		}
	}
	if c.groups.has(groupFolder) {
		c.progress("waiting for the search index, %s", theirs)
		if err := <-indexed; err != nil {
			return err
		}
		if err := c.compareFolders(folders, filled); err != nil {
			return err
		}
	}
	if err := c.compareTraffic(); err != nil {
		return err
	}
	if err := c.compareOffice(); err != nil {
		return err
	}
	return c.compareAged()
}

// sides returns the sides that take part in any of the groups.
func (c *comparison) sides(groups ...string) []side {
	if c.baseline != "" && slices.ContainsFunc(groups, c.baselineGroups.has) {
		return []side{theirs, baseline, ours}
	}
	return []side{theirs, ours}
}

// takesPart reports whether a side runs a repetition, counted from 0.
func (c *comparison) takesPart(s side, group string, repetition int) bool {
	return c.groups.has(group) && slices.Contains(c.sides(group), s) && (s != theirs || repetition == 0 || !c.peersOnce.has(group))
}

// programOf returns the Posthouse binary of a side, or "".
func (c *comparison) programOf(which side) string {
	return map[side]string{ours: c.program, baseline: c.baseline}[which]
}

func (c *comparison) start(which side, users int) (s *server, err error) {
	c.instances++
	dir := filepath.Join(c.dir, strconv.Itoa(c.instances))
	switch which {
	case theirs:
		s, err = startPeers(c.dir, c.instances, users, nil)
	case baseline:
		s, err = startOffices(c.baseline, dir, users)
	case ours:
		s, err = startOffices(c.program, dir, users)
	}
	if err == nil && c.hasReplicas && which != theirs {
		_, err = output(exec.Command(c.programOf(which), "replica", "on", "--socket", s.homeSocket))
	}
	if err != nil {
		return nil, fmt.Errorf("start %s: %w", which, err)
	}
	s.side = which
	return s, syncDisk(c.dir)
}

func (c *comparison) startAll(sides []side) (servers []*server, err error) {
	c.progress("starting servers with %d users", userCount)
	for _, which := range sides {
		s, err := c.start(which, userCount)
		if err != nil {
			return nil, err
		}
		servers = append(servers, s)
	}
	return servers, nil
}

// measure runs one repetition on one server.
func (c *comparison) measure(m measurement, s *server, repetition int) {
	result, err := m.run(s)
	c.results.add(m, s.side, result, err)
	figures := m.describe(result)
	if err != nil {
		figures = []string{"FAILED: " + err.Error()}
	}
	c.progress("%s, run %d, %s: %s", m.name, repetition+1, s.side, strings.Join(figures, "; "))
}

// alternate measures the servers in turn, so that changing conditions affect all alike. Each repetition starts with another server.
func (c *comparison) alternate(m measurement, servers []*server) {
	var pids []int
	for _, s := range servers {
		pids = append(pids, s.allPIDs...)
	}
	for repetition := range c.repetitions {
		for i := range servers {
			if s := servers[(repetition+i)%len(servers)]; c.takesPart(s.side, m.group, repetition) {
				waitUntilQuiet(pids, quietWindow, quietLimit)
				c.measure(m, s, repetition)
			}
		}
	}
}

// waitForIndex waits until a Posthouse server has indexed the mail that it received until the given time.
func (c *comparison) waitForIndex(s *server, received time.Time) error {
	if s.side == theirs {
		return nil
	}
	c.progress("waiting for the search index, %s", s.side)
	return s.waitForIndexer(received)
}

func (s *server) waitForIndexer(received time.Time) error {
	time.Sleep(time.Until(received.Add(indexerDelay)))
	if !waitUntilQuiet(s.homePIDs, 2*time.Second, indexerLimit) {
		return fmt.Errorf("%s is still busy after %v", s.side, indexerLimit)
	}
	return nil
}

// fillLargeFolders fills a folder on a new server for each repetition. It returns the servers that the folder group needs,
// which are the last of each side.
func (c *comparison) fillLargeFolders() (kept []*server, err error) {
	for repetition := range c.repetitions {
		for _, which := range c.sides(groupFill, groupFolder) {
			isMeasured := c.takesPart(which, groupFill, repetition)
			isKept := c.takesPart(which, groupFolder, 0) && repetition == c.repetitions-1
			if !isMeasured && !isKept {
				continue
			}
			c.progress("filling a folder with %s messages, %s", formatCount(c.messages), which)
			s, err := c.start(which, 1)
			if err != nil {
				return nil, err
			}
			if isMeasured {
				waitUntilQuiet(s.allPIDs, quietWindow, quietLimit)
				c.measure(fillMeasurement(c.messages), s, repetition)
			} else if _, err := measureFill(s, c.messages); err != nil {
				return nil, fmt.Errorf("fill the folder of %s: %w", which, err)
			}
			if isKept {
				kept = append(kept, s)
			} else if err := discard(s); err != nil {
				return nil, err
			}
		}
	}
	return kept, nil
}

func (c *comparison) compareFolders(servers []*server, filled time.Time) error {
	for _, s := range servers {
		if err := c.waitForIndex(s, filled); err != nil {
			return err
		}
		c.progress("warming up, %s", s.side)
		cachedQueries().run(s) // a failure recurs in the measurement, which reports it
	}
	if err := syncDisk(c.dir); err != nil {
		return err
	}
	for _, m := range folderMeasurements(c.messages) {
		c.alternate(m, servers)
	}
	return discard(servers...)
}

func (c *comparison) compareMemory() error {
	servers, err := c.startAll(c.sides(groupMemory))
	if err != nil {
		return err
	}
	for _, s := range servers {
		err := inParallel(4, userCount, func(user int) error {
			_, err := fillFolder(s, user, "INBOX", min(idleInboxSize, c.messages), shortMessageBytes)
			return err
		})
		if err != nil {
			return fmt.Errorf("fill the inboxes of %s: %w", s.side, err)
		}
	}
	filled := time.Now()
	for _, s := range servers {
		if err := c.waitForIndex(s, filled); err != nil { // the indexer's memory would count as that of the connections
			return err
		}
		c.alternate(idleMeasurement(settledPSS(s)), []*server{s})
		if s.side != theirs {
			c.progress("filling %d folders with %s messages each, %s", openMailboxes, formatCount(c.messages), s.side)
			c.measure(openMailboxesMeasurement(c.messages), s, 0)
		}
		if err := discard(s); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) compareTraffic() error {
	selected := slices.DeleteFunc(trafficMeasurements(), func(m measurement) bool { return !c.groups.has(m.group) })
	if len(selected) == 0 {
		return nil
	}
	var groups []string
	for _, m := range selected {
		groups = append(groups, m.group)
	}
	servers, err := c.startAll(c.sides(groups...))
	if err != nil {
		return err
	}
	for _, m := range selected {
		c.alternate(m, servers)
	}
	return discard(servers...)
}
