package trickle

import (
	"context"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"posthouse/appliance/demo"
)

const (
	// idDomain is the right side of each test message's Message-ID.
	idDomain = "traffic.invalid"
	// readLimit is how long a mailbox may take to respond before it counts as unreachable.
	readLimit = 5 * time.Second
)

var (
	uidValidity = regexp.MustCompile(`\[UIDVALIDITY \d+\]`)
	searched    = regexp.MustCompile(`(?m)^\* SEARCH(.*)$`)
	// The Message-ID is the last field of an envelope (RFC 9051, section 7.5.2).
	fetchedID = regexp.MustCompile(`"<([^"<>]+)>"\)(?: UID \d+)?\)\n`)
)

// copies holds the number of messages in a mailbox by Message-ID.
type copies map[string]int

// mailboxes lists every mailbox for each count, but reads each message only once.
type mailboxes struct {
	conns map[string]*demo.IMAPConn // by office
	ids   map[location]string       // Message-IDs
}

// location identifies a stored message.
type location struct {
	place, folder, validity, name string
}

func newMailboxes() mailboxes {
	return mailboxes{conns: map[string]*demo.IMAPConn{}, ids: map[location]string{}}
}

func (b mailboxes) close() {
	for _, c := range b.conns {
		c.Close()
	}
}

// read returns the content of the mailboxes that can be read, by place.
func (b mailboxes) read(ctx context.Context, s *demo.State) map[string]copies {
	all := map[string]copies{}
	if found, err := b.readDirectory(s.Outside.MailDir); err == nil {
		all[Internet] = found
	}
	for _, u := range s.Guide.Mailboxes {
		if found, err := b.readMailbox(ctx, s, u); err == nil {
			all[u.Home] = found
		}
	}
	return all
}

func (b mailboxes) readDirectory(dir string) (copies, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	found := copies{}
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".eml" {
			continue
		}
		at := location{place: Internet, name: e.Name()}
		if _, isKnown := b.ids[at]; !isKnown {
			id, err := readMessageID(filepath.Join(dir, e.Name()))
			if err != nil {
				return nil, err
			}
			b.ids[at] = id
		}
		found[b.ids[at]]++
	}
	return found, nil
}

func readMessageID(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", err
	}
	defer f.Close()
	m, err := mail.ReadMessage(f)
	if err != nil {
		return "", nil // not a test message
	}
	return strings.Trim(m.Header.Get("Message-ID"), "<>"), nil
}

func (b mailboxes) readMailbox(ctx context.Context, s *demo.State, u demo.User) (found copies, err error) {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	c := b.conns[u.Home]
	if c == nil {
		c, err = s.DialIMAP(ctx, u)
		if err != nil {
			return nil, err
		}
		b.conns[u.Home] = c
	}
	stop := context.AfterFunc(ctx, func() { c.Close() })
	defer stop()

	found = copies{}
	for _, folder := range []string{"INBOX", "Junk"} {
		if err := b.readFolder(c, location{place: u.Home, folder: folder}, found); err != nil {
			c.Close()
			delete(b.conns, u.Home)
			return nil, err
		}
	}
	return found, nil
}

// readFolder adds the messages of a folder to found.
func (b mailboxes) readFolder(c *demo.IMAPConn, at location, found copies) error {
	status, err := c.Run(nil, "EXAMINE %q", at.folder)
	if err != nil {
		return err
	}
	at.validity = uidValidity.FindString(status)
	uids, err := c.Run(nil, "UID SEARCH ALL")
	if err != nil {
		return err
	}

	for _, uid := range strings.Fields(submatch(searched, uids)) {
		at.name = uid
		if _, isKnown := b.ids[at]; !isKnown {
			envelope, err := c.Run(nil, "UID FETCH %s ENVELOPE", uid)
			if err != nil {
				return err
			}
			b.ids[at] = submatch(fetchedID, envelope)
		}
		found[b.ids[at]]++
	}
	return nil
}

func submatch(pattern *regexp.Regexp, text string) string {
	if m := pattern.FindStringSubmatch(text); m != nil {
		return m[1]
	}
	return ""
}
