package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"sync"
	"time"
)

const (
	idlePerUser  = 2
	webmailUsers = 20
	// mailSeeds is the number of mixes that fill an office, each in its own SMTP session.
	mailSeeds = 4

	// The load of 3,000 users. That of another office is in proportion.
	officeUsers     = 3000
	officeBytes     = 10e9 // of all mailboxes
	mailPerSecond   = 2
	clicksPerSecond = 15

	workingTime = 30 * time.Second
)

// office is a server that grows to the size of a real one. With Posthouse, the entry stores its replicas and a copy of its archive.
type office struct {
	*server
	program    string
	users      int
	idle       []*imapClient
	emptyBytes float64 // on disk before the first message

	mu        sync.Mutex
	inboxes   map[int]int // the number of messages by user
	mailBytes int         // in all inboxes
}

// officeMeasurements returns the measurements at one size: filling the office, which happens once, a working day, and a power failure.
func officeMeasurements(o *office, users int) []measurement {
	named := func(work, metric string, u unit) row {
		return row{Work: formatCount(users) + " users: " + work, metric: metric, Unit: u}
	}
	return []measurement{
		{groupOffice, "fill the office", func(*server) (sample, error) { return o.grow(users) }, []row{
			named("CPU time per message in a mailbox", "cpu", unitTime),
			named("disk per byte of mail", "disk", unitMultiple),
			named("archive per byte of mail", "archive", unitMultiple),
		}},
		{groupOffice, "work", func(*server) (sample, error) { return o.work() }, []row{
			named("anonymous memory", "anonymous", unitMB),
			named("PSS", "proportional", unitMB),
			named("CPU", "cpu", unitCores),
			named("webmail click, p50", "p50", unitTime),
			named("webmail click, p99", "p99", unitTime),
			named("CPU time per click", "click", unitTime),
		}},
		{groupOffice, "power failure", func(*server) (sample, error) { return o.cutPower() }, []row{
			named("serving again after a power failure", "restart", unitTime),
		}},
	}
}

// compareOffice measures each side with a tenth of the users, and then ours with all of them.
func (c *comparison) compareOffice() error {
	if !c.groups.has(groupOffice) {
		return nil
	}
	for _, which := range c.sides(groupOffice) {
		o, err := c.startOffice(which)
		if err != nil {
			return err
		}

		c.measureOffice(o, c.officeUsers/10)
		if which == ours {
			c.measureOffice(o, c.officeUsers)
		}
		if err := discard(o.server); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) startOffice(which side) (*office, error) {
	s, err := c.start(which, c.officeUsers/10)
	if err != nil {
		return nil, err
	}
	o := &office{server: s, program: c.programOf(which), inboxes: map[int]int{}}
	o.emptyBytes = o.mailboxDiskBytes()
	if which == theirs {
		return o, s.configureDovecot(dovecotFullText + dovecotOffice)
	}

	_, errReplicas := o.command("replica", "on")
	_, errArchive := o.command("archive", "on")
	return o, errors.Join(errReplicas, errArchive)
}

func (c *comparison) measureOffice(o *office, users int) {
	all := officeMeasurements(o, users)
	fill, work, power := all[0], all[1], all[2]
	isFirst := o.users == 0

	c.progress("filling an office with %s users, %s", formatCount(users), o.side)
	c.measure(fill, o.server, 0)
	if isFirst {
		c.measure(backupMeasurement(o), o.server, 0)
	}
	for repetition := range c.repetitions {
		c.measure(work, o.server, repetition)
	}

	closeAll(o.idle)
	for repetition := range c.repetitions {
		if o.side != theirs {
			c.measure(power, o.server, repetition)
		}
	}
}

func (o *office) command(args ...string) (string, error) { return o.commandWithInput(nil, args...) }

func (o *office) commandWithInput(input io.Reader, args ...string) (string, error) {
	cmd := exec.Command(o.program, append(args, "--socket", o.homeSocket)...)
	cmd.Stdin = input
	return output(cmd)
}

// mailboxDiskBytes leaves out what only Posthouse has.
func (o *office) mailboxDiskBytes() float64 {
	if o.side == theirs {
		return diskBytes(filepath.Join(o.dir, "mail"))
	}
	return diskBytes(o.homeData) - o.archiveBytes() - diskBytes(filepath.Join(o.homeData, "backups"))
}

func (o *office) archiveBytes() float64 { return diskBytes(filepath.Join(o.homeData, "archive")) }

// grow adds users, connects all, and delivers the mail of the new ones. It waits until that is replicated and indexed.
func (o *office) grow(users int) (sample, error) {
	first := o.users
	if err := o.connect(users); err != nil {
		return nil, err
	}

	before := cpuSeconds(o.homePIDs)
	if err := o.fill(first); err != nil {
		return nil, err
	}
	if err := o.waitForBackgroundWork(); err != nil {
		return nil, err
	}
	seconds := cpuSeconds(o.homePIDs) - before

	messages, err := o.checkInboxes(first)
	result := sample{
		"cpu":  {value: 1000 * seconds / float64(messages)},
		"disk": {value: (o.mailboxDiskBytes() - o.emptyBytes) / float64(o.mailBytes)},
	}
	if o.side != theirs {
		result["archive"] = reading{value: o.archiveBytes() / float64(o.mailBytes)}
	}
	return result, err
}

// connect creates the missing users and opens the idle connections. The server has started with the users of the first call.
func (o *office) connect(users int) error {
	existing := o.users
	o.users = users
	o.idle = make([]*imapClient, idlePerUser*users)
	return inParallel(2, users, func(user int) (err error) {
		if existing > 0 && user >= existing {
			_, err = o.command("user", "add", userAddress(user, mailDomain), "--office", "home", "--password", password)
		}
		for i := user; i < len(o.idle) && err == nil; i += users {
			o.idle[i], err = o.open(user, "INBOX")
			if err == nil {
				err = o.idle[i].startIdle()
			}
		}
		return err
	})
}

// storedMail calls f with one seed's share of the mail of the users from first on.
func (o *office) storedMail(seed, first int, f func(mixedMessage) error) error {
	m := newMix(uint64(first*mailSeeds+seed), first, o.users-first)
	for leftBytes := (o.users - first) * officeBytes / officeUsers / mailSeeds; leftBytes > 0; {
		message := m.next()
		if err := f(message); err != nil {
			return err
		}
		leftBytes -= len(message.data) * len(message.to)
	}
	return nil
}

func (o *office) fill(first int) error {
	return inParallel(mailSeeds, mailSeeds, func(seed int) error {
		c, err := dialSMTP(o.homeSMTP)
		if err != nil {
			return err
		}
		defer c.quit()
		return o.storedMail(seed, first, func(m mixedMessage) error { return o.send(c, m) })
	})
}

func (o *office) send(c *smtpClient, m mixedMessage) error {
	o.mu.Lock()
	for _, user := range m.to {
		o.inboxes[user]++
		o.mailBytes += len(m.data)
	}
	o.mu.Unlock()
	return c.sendToAll(envelopeSender, addressesOf(m.to), bytes.ReplaceAll(m.data, []byte("\r\n."), []byte("\r\n..")))
}

func (o *office) waitForBackgroundWork() error {
	if o.side == theirs {
		waitUntilQuiet(o.homePIDs, 2*time.Second, indexerLimit)
		err := o.runScript(`postqueue -c "$PWD/home/etc" -f`) // Dovecot defers a few messages under this load
		return errors.Join(err, o.waitForIndexer(time.Time{}))
	}

	rested := time.Now().Add(time.Minute) // the longest rest of the indexer of attachments
	if err := waitFor(indexerLimit, o.checkReplicas); err != nil {
		return err
	}
	time.Sleep(time.Until(rested))
	return o.waitForIndexer(time.Time{})
}

// checkInboxes verifies that the idle connections of the users from first on were told of all their messages, and returns the number.
func (o *office) checkInboxes(first int) (messages int, err error) {
	for user := first; user < o.users; user++ {
		c := o.idle[user]
		c.conn.SetDeadline(time.Now().Add(replyTimeout))
		for c.exists < o.inboxes[user] && err == nil {
			err = c.read(new(response))
		}
		if c.exists != o.inboxes[user] {
			return 0, errors.Join(fmt.Errorf("user %d has %d messages instead of %d", user, c.exists, o.inboxes[user]), err)
		}
		messages += c.exists
	}
	return messages, nil
}

func (o *office) checkReplicas() error {
	time.Sleep(5 * time.Second) // frequent commands would add to the CPU time
	text, err := o.command("replica", "status", "--json")
	if err != nil {
		return err
	}
	var list replicaList
	if err := json.Unmarshal([]byte(text), &list); err != nil {
		return err
	}
	return list.check(2)
}

// interval returns the time between events at this office, given their rate for officeUsers.
func (o *office) interval(perSecond int) time.Duration {
	return time.Second * officeUsers / time.Duration(perSecond*o.users)
}

// trickle sends mail through the entry for workingTime.
func (o *office) trickle() error {
	c, err := dialSMTP(o.entrySMTP)
	if err != nil {
		return err
	}
	defer c.quit()

	m := newMix(rand.Uint64(), 0, o.users)
	start := time.Now()
	for due := time.Duration(0); due < workingTime && err == nil; due += o.interval(mailPerSecond) {
		time.Sleep(time.Until(start.Add(due)))
		err = o.send(c, m.next())
	}
	time.Sleep(time.Until(start.Add(workingTime)))
	return err
}

// work measures the office while all users are connected, mail arrives and some users read it in webmail.
func (o *office) work() (sample, error) {
	var browsers []*browser
	for _, user := range rand.Perm(o.users)[:webmailUsers] {
		if o.side == theirs {
			break
		}
		b, err := signIn(o.homeHTTPS, user, "INBOX")
		if err != nil {
			return nil, err
		}
		defer b.client.CloseIdleConnections()
		browsers = append(browsers, b)
	}

	before := cpuSeconds(o.homePIDs)
	start := time.Now()
	sent := make(chan error, 1)
	go func() { sent <- o.trickle() }()
	interval := o.interval(clicksPerSecond)
	clicks, err := clickInTurn(browsers, int(workingTime/interval), interval)
	if err := errors.Join(err, <-sent); err != nil {
		return nil, err
	}

	result := sample{
		"cpu":          {value: (cpuSeconds(o.homePIDs) - before) / time.Since(start).Seconds()},
		"anonymous":    {value: memoryBytes(o.homePIDs, "Pss_Anon") / 1e6},
		"proportional": {value: memoryBytes(o.homePIDs, "Pss") / 1e6},
	}
	if o.side != theirs {
		result["p50"] = reading{value: percentile(clicks, 50)}
		result["p99"] = reading{value: percentile(clicks, 99)}
		result["click"], err = measureClickCPU(o.server, browsers)
	}
	return result, err
}
