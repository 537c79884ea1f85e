package imapd

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"
)

// This file has NOTIFY for shared folders, which are watched only while they are selected. The home
// gets the client's group for the selected folder and sends the notifications itself.

// startNotifyAtHome passes the client's request to the home, which reports all accumulated changes.
func (s *session) startNotifyAtHome() error {
	if s.notifier == nil {
		return nil
	}
	s.shared.isNotifying = true
	if err := s.shared.do("NOTIFY SET "+cmp.Or(s.notifier.selectedGroup, "(SELECTED NONE)"), s.forwardExcept(nil)); err != nil {
		return s.lostShared(err)
	}
	return nil
}

// stopNotifyAtHome makes the home of a selected shared folder withhold all changes until startNotifyAtHome.
func (s *session) stopNotifyAtHome() error {
	if s.notifier == nil || s.shared == nil {
		return nil
	}
	if err := s.shared.do("NOTIFY NONE", s.forwardExcept(nil)); err != nil {
		return s.lostShared(err)
	}
	return nil
}

// send writes a command to the home. Afterward, the caller has f.r to itself.
func (f *sharedFolder) send(command []byte) error {
	// The home may have to finish a notification or its BYE before it reads. If this write fails, so does the read.
	go f.conn.Write(command)
	if f.readable == nil {
		return nil
	}
	err := <-f.readable
	f.readable = nil
	return err
}

// pushShared forwards the changes of the selected shared folder while no command is in progress.
func (s *session) pushShared() error {
	if s.shared.readable == nil {
		s.shared.watch(s.conn.wake)
		return nil
	}
	return s.forwardFollowed()
}

func isExpungeResponse(response []byte) bool {
	return bytes.HasSuffix(response, []byte(" EXPUNGE\r\n")) || bytes.HasPrefix(response, []byte("* VANISHED "))
}

// writeUnwatchedShared lists the shared folders that the request matches as \NoAccess, so that the
// client knows that it has to poll them (RFC 5465 section 3.1).
func (s *session) writeUnwatchedShared() {
	n := s.notifier
	names := slices.AppendSeq(slices.Collect(maps.Keys(n.names)), maps.Keys(n.subtrees))
	if n.subscribed == 0 && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name+"/", sharedPrefix) }) {
		return // listing them may contact other offices
	}
	folders, _ := s.withShared(nil)
	for _, f := range folders {
		if !f.NoSelect && n.eventsFor(f.Name, f.Subscribed) != 0 {
			s.writeList("LIST", &imap.ListData{Mailbox: f.Name, Attrs: []imap.MailboxAttr{`\NoAccess`}})
		}
	}
}
