package main

import (
	"fmt"
	"sync"
	"time"
)

const (
	deliveryUsers = 10
	// deliveryLimit is how long a delivery measurement waits before it reports messages as lost.
	deliveryLimit = 3 * time.Minute
	tagItems      = "(UID BODY.PEEK[HEADER.FIELDS (X-Bench-Tag)])"
	bodyItems     = "(UID BODY.PEEK[])"
)

// delivery is a load that is followed until the recipients' IMAP sessions have seen it.
type delivery struct {
	load
	twoOffices bool
	poll       time.Duration // between NOOP commands; 0 uses IDLE
}

// ledger records which messages were sent and when they were seen. It is safe for concurrent use.
type ledger struct {
	mu          sync.Mutex
	sent        map[string]sentMessage // by tag
	latencies   []float64              // in milliseconds
	lastArrival time.Time
}

type sentMessage struct {
	user int
	due  time.Time
}

func (l *ledger) announce(tag string, user int, due time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent[tag] = sentMessage{user, due}
}

// count returns the number of messages that were sent to a user.
func (l *ledger) count(user int) (count int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, sent := range l.sent {
		if sent.user == user {
			count++
		}
	}
	return count
}

func (l *ledger) arrive(tag string) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latencies = append(l.latencies, milliseconds(now.Sub(l.sent[tag].due)))
	l.lastArrival = now
}

// check verifies that the inboxes, given as lists of tags, contain every sent message once, for the right user, and nothing else.
func (l *ledger) check(inboxes [][]string) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	found := map[string]bool{}
	for user, tags := range inboxes {
		for _, tag := range tags {
			if sent, ok := l.sent[tag]; !ok || sent.user != user {
				return fmt.Errorf("message %q was not sent to %s", tag, userAddress(user, mailDomain))
			} else if found[tag] {
				return fmt.Errorf("message %q was delivered twice", tag)
			}
			found[tag] = true
		}
	}
	if len(found) < len(l.sent) {
		return fmt.Errorf("%d of %d messages were lost", len(l.sent)-len(found), len(l.sent))
	}
	return nil
}

func (d delivery) measure(s *server) (sample, error) {
	var clients []*imapClient
	for user := range deliveryUsers {
		c, err := openEmptyInbox(s, user)
		if err != nil {
			return nil, err
		}
		defer c.conn.Close()
		clients = append(clients, c)
	}
	address := s.homeSMTP
	if d.twoOffices {
		address = s.entrySMTP
	}
	l := &ledger{sent: map[string]sentMessage{}}
	watched := make(chan error, deliveryUsers)
	start := time.Now()
	for user, c := range clients {
		expected := (d.messages + deliveryUsers - 1 - user) / deliveryUsers
		go func() { watched <- d.watch(c, expected, l) }()
	}
	if err := d.send(address, mailDomain, deliveryUsers, l.announce); err != nil {
		return nil, err
	}
	for range clients {
		if err := <-watched; err != nil {
			return nil, err
		}
	}
	waitUntilQuiet(s.allPIDs, quietWindow, time.Second) // for late duplicates
	inboxes := make([][]string, deliveryUsers)
	for user := range inboxes {
		var err error
		if inboxes[user], err = readInbox(s, user); err != nil {
			return nil, err
		}
	}
	return sample{
		"rate": {value: perSecond(d.messages, l.lastArrival.Sub(start))},
		"p50":  {value: percentile(l.latencies, 50)},
		"p99":  {value: percentile(l.latencies, 99)},
	}, l.check(inboxes)
}

// openEmptyInbox deletes the messages in a user's inbox, so that all repetitions start alike.
func openEmptyInbox(s *server, user int) (*imapClient, error) {
	c, err := s.open(user, "INBOX")
	if err != nil || c.exists == 0 {
		return c, err
	}
	for _, command := range []string{`STORE 1:* +FLAGS.SILENT (\Deleted)`, "EXPUNGE", "SELECT INBOX"} {
		if err := c.run(command, nil); err != nil {
			c.conn.Close()
			return nil, err
		}
	}
	return c, nil
}

// watch fetches the tag of each new message until it has seen the expected number.
func (d delivery) watch(c *imapClient, expected int, l *ledger) error {
	for seen, end := 0, time.Now().Add(deliveryLimit); seen < expected; {
		if time.Now().After(end) {
			return fmt.Errorf("only %d of a user's %d messages arrived within %v", seen, expected, deliveryLimit)
		}
		var err error
		if d.poll == 0 {
			err = c.idleUntilMoreThan(seen)
		} else {
			err = c.run("NOOP", nil)
		}
		for err == nil && seen < c.exists {
			first := seen + 1
			seen = c.exists
			err = c.run(fmt.Sprintf("FETCH %d:%d %s", first, seen, tagItems), func(r *response) {
				if len(r.literals) > 0 {
					l.arrive(tagOf(r.literals[0]))
				}
			})
		}
		if err != nil {
			return err
		}
		time.Sleep(d.poll)
	}
	return nil
}

// readInbox returns the tags of all messages in a user's inbox, and verifies their bodies.
func readInbox(s *server, user int) (tags []string, err error) {
	c, err := s.open(user, "INBOX")
	if err != nil {
		return nil, err
	}
	defer c.logout()
	messages, err := c.fetchBodies(c.exists)
	if err != nil {
		return nil, err
	}
	for _, message := range messages {
		if !isIntact(message) {
			return nil, fmt.Errorf("message %q was changed", tagOf(message))
		}
		tags = append(tags, tagOf(message))
	}
	return tags, nil
}
