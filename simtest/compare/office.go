package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"sync/atomic"
	"time"
)

const (
	officeUsers   = 200
	idlePerUser   = 2
	officeFolders = 5 // of equal size, including the inbox
	officeBatch   = 100

	// One message in a batch has an attachment. Real mail is larger, but most costs depend on the number of messages.
	officeTextBytes       = kib
	officeAttachmentBytes = 50 * kib

	// The load is the same at both sizes, so that any difference comes from the size.
	workingTime     = 20 * time.Second
	mailPerSecond   = 2
	clicksPerSecond = 15
	webmailUsers    = officeUsers / 10
)

// office is a Posthouse office that grows to the size of a real one. The entry stores its replicas and a copy of its archive.
type office struct {
	*server
	program    string
	perFolder  int // messages
	users      int
	emptyBytes float64 // on disk before the first message
	mailBytes  atomic.Int64
}

// officeMeasurements returns the measurements at one size: filling the office, which happens once, a working day, and a power failure.
func officeMeasurements(o *office, users int) []measurement {
	named := func(work, metric string, u unit) row {
		return row{Work: fmt.Sprintf("%d users: %s", users, work), metric: metric, Unit: u}
	}
	return []measurement{
		{groupOffice, "fill the office", func(*server) (sample, error) { return o.grow(users) }, []row{
			named("CPU time to store, replicate and index 1,000 messages", "cpu", unitTime),
			named("disk per byte of mail", "disk", unitMultiple),
			named("disk per message, beyond its size", "overhead", unitKiB),
		}},
		{groupOffice, "work", func(*server) (sample, error) { return o.work() }, []row{
			named("anonymous memory", "anonymous", unitMB),
			named("RSS", "resident", unitMB),
			named("CPU", "cpu", unitCores),
			named("webmail click, p50", "p50", unitTime),
			named("webmail click, p99", "p99", unitTime),
		}},
		{groupOffice, "power failure", func(*server) (sample, error) { return o.cutPower() }, []row{
			named("serving again after a power failure", "restart", unitTime),
		}},
	}
}

// compareOffice measures an office at a tenth of its size, and then at its full size.
func (c *comparison) compareOffice() error {
	if !c.groups.has(groupOffice) {
		return nil
	}
	s, err := c.start(ours, 1)
	if err != nil {
		return err
	}
	o := &office{server: s, program: c.program, perFolder: c.officeMessages / officeUsers / officeFolders}
	for _, feature := range []string{"replica", "archive"} {
		if _, err := o.command(feature, "on"); err != nil {
			return err
		}
	}
	o.emptyBytes = diskBytes(o.homeData)
	for _, users := range []int{officeUsers / 10, officeUsers} {
		c.progress("filling an office with %s messages", formatCount(users*officeFolders*o.perFolder))
		all := officeMeasurements(o, users)
		c.measure(all[0], s, 0)
		for _, m := range all[1:] {
			for repetition := range c.repetitions {
				c.measure(m, s, repetition)
			}
		}
	}
	return discard(s)
}

func (o *office) command(args ...string) (string, error) {
	return output(exec.Command(o.program, append(args, "--socket", o.homeSocket)...))
}

func officeFolder(n int) string {
	if n == 0 {
		return "INBOX"
	}
	return fmt.Sprint("Project", n)
}

// grow adds users with their mail, and waits until it is replicated and indexed.
func (o *office) grow(users int) (sample, error) {
	first := o.users
	o.users = users
	for user := max(first, 1); user < users; user++ { // the server starts with one user
		if _, err := o.command("user", "add", userAddress(user, mailDomain), "--home", "home", "--password", password); err != nil {
			return nil, err
		}
	}
	before := cpuSeconds(o.homePIDs)
	if err := inParallel(4, users-first, func(i int) error { return o.fillMailbox(first + i) }); err != nil {
		return nil, err
	}
	filled := time.Now()
	if err := waitFor(indexerLimit, o.checkReplicas); err != nil {
		return nil, err
	}
	if err := o.waitForIndexer(filled); err != nil {
		return nil, err
	}
	perUser := float64(officeFolders * o.perFolder)
	seconds := cpuSeconds(o.homePIDs) - before
	onDisk := diskBytes(o.homeData) - o.emptyBytes
	mail := float64(o.mailBytes.Load())
	return sample{
		"cpu":      {value: 1e6 * seconds / perUser / float64(users-first)},
		"disk":     {value: onDisk / mail},
		"overhead": {value: (onDisk - mail) / kib / perUser / float64(users)},
	}, nil
}

func (o *office) checkReplicas() error {
	time.Sleep(2 * time.Second) // frequent commands would add to the CPU time
	text, err := o.command("replica", "list", "--json")
	if err != nil {
		return err
	}
	var list replicaList
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return err
	}
	return list.check(2)
}

func (o *office) fillMailbox(user int) error {
	for n := range officeFolders {
		g := newGenerator(uint64(user*officeFolders + n))
		_, err := fillFolderWith(o.server, user, officeFolder(n), o.perFolder, func(i int) []byte {
			size := officeTextBytes
			if i%officeBatch == officeBatch-1 {
				size = officeAttachmentBytes
			}
			message := g.folderMessage(i, userAddress(user, mailDomain), size)
			o.mailBytes.Add(int64(len(message)))
			return message
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// work measures the office while all users are connected, mail arrives and some users read it in webmail.
func (o *office) work() (sample, error) {
	clients := make([]*imapClient, idlePerUser*o.users)
	defer closeAll(clients)
	err := inParallel(2, len(clients), func(i int) (err error) {
		if clients[i], err = o.open(i%o.users, "INBOX"); err != nil {
			return err
		}
		return clients[i].startIdle()
	})
	if err != nil {
		return nil, err
	}
	browsers := make([]*browser, webmailUsers)
	for i, user := range rand.Perm(o.users)[:webmailUsers] {
		if browsers[i], err = signIn(o.homeHTTPS, user); err != nil {
			return nil, err
		}
		defer browsers[i].client.CloseIdleConnections()
	}
	before := cpuSeconds(o.homePIDs)
	start := time.Now()
	seconds := int(workingTime.Seconds())
	trickle := load{sessions: 1, messages: mailPerSecond * seconds, sizeBytes: 20 * kib, rate: mailPerSecond}
	sent := make(chan error, 1)
	go func() { sent <- trickle.send(o.entrySMTP, mailDomain, o.users, nil) }()
	clicks, err := clickInTurn(browsers, clicksPerSecond*seconds, time.Second/clicksPerSecond)
	if err := errors.Join(err, <-sent); err != nil {
		return nil, err
	}
	return sample{
		"anonymous": {value: memoryBytes(o.homePIDs, "Anonymous") / 1e6},
		"resident":  {value: memoryBytes(o.homePIDs, "Rss") / 1e6},
		"cpu":       {value: (cpuSeconds(o.homePIDs) - before) / time.Since(start).Seconds()},
		"p50":       {value: percentile(clicks, 50)},
		"p99":       {value: percentile(clicks, 99)},
	}, nil
}
