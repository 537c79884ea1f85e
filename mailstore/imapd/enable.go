package imapd

import (
	"slices"
	"strings"
)

// extensions are those that change responses, and that a client therefore has to enable (RFC 5161).
type extensions struct {
	rev2, utf8, condstore, qresync bool
}

// names returns the arguments of an ENABLE command that turns on e.
func (e extensions) names() (names []string) {
	for i, isOn := range []bool{e.rev2, e.utf8, e.condstore, e.qresync} {
		if isOn {
			names = append(names, extensionNames[i])
		}
	}
	return names
}

var extensionNames = []string{"IMAP4rev2", "UTF8=ACCEPT", "CONDSTORE", "QRESYNC"}

func (s *session) usesUTF8() bool { return s.enabled.rev2 || s.enabled.utf8 }

// enable implements ENABLE. Unknown extensions are ignored (RFC 5161 section 3.1).
func (s *session) enable(c *command) error {
	var words []string
	for c.more() {
		words = append(words, c.word())
	}
	if len(words) == 0 {
		c.expected("an extension")
	}
	if err := c.end(); err != nil {
		return err
	}
	has := func(word string) bool { return slices.Contains(words, word) }
	wanted := extensions{rev2: has("IMAP4REV2"), utf8: has("UTF8=ACCEPT"), condstore: has("CONDSTORE"), qresync: has("QRESYNC")}
	s.conn.printf("%s", strings.Join(append([]string{"* ENABLED"}, wanted.names()...), " "))
	return s.turnOn(wanted)
}

// turnOn enables extensions, also at the home of a selected shared folder.
func (s *session) turnOn(wanted extensions) error {
	before := s.enabled
	s.enabled = extensions{
		rev2:      before.rev2 || wanted.rev2,
		utf8:      before.utf8 || wanted.utf8,
		condstore: before.condstore || wanted.condstore || wanted.qresync, // RFC 7162 section 3.2.3
		qresync:   before.qresync || wanted.qresync,
	}
	switch {
	case s.enabled == before:
	case s.shared != nil:
		return s.enableAtHome()
	case s.view != nil && s.enabled.condstore && !before.condstore: // RFC 7162 section 3.1
		return s.writeHighestModSeq()
	}
	return nil
}
