package imapd

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"

	"github.com/emersion/go-imap/v2"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/transport"
)

// sharedFolder is a selected folder of a shared mailbox. Its commands are parsed here and executed by
// a session at the mailbox's home, whose responses are streamed to the client. Commands that name a
// folder are not relayed, because the folder has another name there: see shared.go.
type sharedFolder struct {
	of     *Shared
	mail   access.Mail
	conn   io.ReadWriteCloser
	r      *bufio.Reader
	unhook func() bool // stops the end of the session from closing conn

	name       string // at the home
	validity   uint32
	readOnly   bool
	isExamined bool

	// readable receives one value when the home has sent something. It is nil unless the home is
	// idling or notifying; until that value is received, another goroutine is using r.
	readable chan error
	// isFirstPiece is set while readResponse passes on the start of a response.
	isFirstPiece bool

	isNotifying bool // the home may send responses between commands
}

const (
	ownTag       = "own" // of commands that the client did not send
	relayBuffer  = 64 << 10
	maxRelayCopy = 100_000 // messages that one command copies out of a shared folder
)

func (f *sharedFolder) close() {
	f.unhook()
	f.conn.Close()
}

// selectShared selects the folder inner of a shared mailbox, and forwards the home's responses.
func (s *session) selectShared(x *Shared, inner string, sel selection) (readOnly bool, err error) {
	f, err := s.dialShared(x)
	if err != nil {
		return false, err
	}
	s.shared, f.name, f.isExamined = f, inner, sel.isExamine
	if err := f.enable(s.enabled, func([]byte) error { return nil }); err != nil {
		return false, s.cannotOpen(x, err)
	}
	line := []byte("SELECT ")
	if sel.isExamine {
		line = []byte("EXAMINE ")
	}
	line = appendFolder(line, inner, s.usesUTF8())
	if sel.resync != nil && sel.resync.validity != 0 { // removing the offset may have left 0
		line = fmt.Appendf(line, " (QRESYNC %s)", sel.resync)
	}
	err = f.do(string(line), s.forwardExcept(func(response []byte) bool {
		if rest, ok := bytes.CutPrefix(response, []byte("* OK [UIDVALIDITY ")); ok {
			fmt.Sscanf(string(rest), "%d", &f.validity)
			s.writeValidity(x, f.validity)
			return true
		}
		f.readOnly = f.readOnly || bytes.HasPrefix(response, []byte("* OK [PERMANENTFLAGS ()]"))
		// If the home ends now, only the SELECT fails, and the client stays connected.
		return bytes.HasPrefix(response, []byte("* LIST ")) || bytes.HasPrefix(response, []byte("* BYE "))
	}))
	if err != nil {
		return false, s.cannotOpen(x, err)
	}
	if s.enabled.rev2 {
		s.writeList("LIST", &imap.ListData{Mailbox: sel.name})
	}
	return f.readOnly, s.startNotifyAtHome()
}

// dialShared opens a session at the home of a shared mailbox.
func (s *session) dialShared(x *Shared) (*sharedFolder, error) {
	mail, err := x.Mail(s.ctx)
	if err != nil {
		return nil, err
	}
	conn, err := x.Dial(s.ctx)
	if err != nil {
		return nil, s.cannotOpen(x, err)
	}
	f := &sharedFolder{of: x, mail: mail, conn: conn, r: bufio.NewReaderSize(conn, relayBuffer)}
	f.unhook = context.AfterFunc(s.ctx, func() { conn.Close() })
	tagged, err := f.readResponses(SharedTag, func([]byte) error { return nil })
	if err := statusError(tagged, err); err != nil {
		f.close()
		return nil, s.cannotOpen(x, err)
	}
	return f, nil
}

// cannotOpen returns the refusal of a SELECT that failed at the home or on the way there.
func (s *session) cannotOpen(x *Shared, err error) error {
	if _, isRefusal := errors.AsType[*imap.Error](err); isRefusal || s.conn.err != nil {
		return err
	}
	s.srv.log.Warn("a shared mailbox cannot be opened", "user", s.user, "name", x.Name, "err", err)
	if fault, ok := errors.AsType[*transport.Fault](err); ok {
		return no(imap.ResponseCodeUnavailable, fault.Text)
	}
	return no(imap.ResponseCodeUnavailable, "The mailbox is temporarily unavailable, try again later")
}

// enable turns on extensions at the home.
func (f *sharedFolder) enable(e extensions, each func([]byte) error) error {
	if e == (extensions{}) {
		return nil
	}
	return f.do("ENABLE "+strings.Join(e.names(), " "), each)
}

// enableAtHome passes on the extensions that were enabled while a shared folder is selected.
func (s *session) enableAtHome() error {
	isEnabled := func(response []byte) bool { return bytes.HasPrefix(response, []byte("* ENABLED")) }
	if err := s.shared.enable(s.enabled, s.forwardExcept(isEnabled)); err != nil {
		return s.lostShared(err)
	}
	return nil
}

// relay has the home execute the client's command, which has been read completely.
func (s *session) relay(c *command) error {
	if err := s.shared.send(append(c.recorded, "\r\n"...)); err != nil {
		return s.lostShared(err)
	}
	tagged, err := s.shared.readResponses(c.tag, s.forwardExcept(nil))
	if err != nil {
		return s.lostShared(err)
	}
	c.relayed = bytes.Clone(tagged)
	return nil
}

// askHome sends a command of our own, and returns the home's refusal as an *imap.Error. Untagged
// responses go to the client, whose view they change, unless consume takes them.
func (s *session) askHome(command string, consume func(response []byte) bool) error {
	err := s.shared.do(command, s.forwardExcept(consume))
	if _, isRefusal := errors.AsType[*imap.Error](err); err != nil && !isRefusal {
		return s.lostShared(err)
	}
	return err
}

// pollShared reports the changes of the selected shared folder.
func (s *session) pollShared() error {
	if err := s.shared.do("NOOP", s.forwardExcept(nil)); err != nil {
		return s.lostShared(err)
	}
	return nil
}

// lostShared ends a connection whose shared folder can no longer be followed.
func (s *session) lostShared(err error) error {
	if s.conn.err != nil {
		return s.conn.err
	}
	s.srv.log.Info("a shared mailbox cannot be read any more", "user", s.user, "name", s.shared.of.Name, "err", err)
	if errors.Is(err, errCutOff) { // BYE would be read as part of a message
		return s.conn.abort()
	}
	return s.conn.bye("The shared mailbox " + s.shared.of.Name + " is no longer available, reconnect")
}

// forwardExcept returns a function for readResponses that writes to the client. consume, if not nil,
// sees the first line of each response, and may take only responses without literals.
func (s *session) forwardExcept(consume func(response []byte) bool) func([]byte) error {
	return func(piece []byte) error {
		if s.shared.isFirstPiece {
			if consume != nil && consume(piece) {
				return nil
			}
			s.isRenumbered = s.isRenumbered || isExpungeResponse(piece)
		}
		_, err := s.conn.Write(piece)
		return err
	}
}

var uidResponse = regexp.MustCompile(`^\* \d+ FETCH \(UID (\d+)\)\r\n$`)

// sharedMessageIDs has the home resolve a client's set.
func (s *session) sharedMessageIDs(set imap.NumSet, byUID bool) (ids []access.ID, err error) {
	command := "FETCH " + set.String() + " (UID)"
	if byUID {
		command = "UID " + command
	}
	// The FETCH response for a new message would be mistaken for a member of the set.
	if err := s.stopNotifyAtHome(); err != nil {
		return nil, err
	}
	if s.isRenumbered && !byUID {
		return nil, cmp.Or(s.startNotifyAtHome(), errRenumbered)
	}
	err = s.askHome(command, func(response []byte) bool {
		m := uidResponse.FindSubmatch(response)
		if m == nil {
			return false
		}
		if uid, err := strconv.ParseUint(string(m[1]), 10, 32); err == nil && len(ids) <= maxRelayCopy {
			ids = append(ids, access.ID{Folder: s.shared.validity, UID: mailstore.UID(uid)})
		}
		return true
	})
	if err == nil && len(ids) > maxRelayCopy {
		err = no(imap.ResponseCodeLimit, overLimit("Too many messages", maxRelayCopy, "at a time"))
	}
	return ids, cmp.Or(s.startNotifyAtHome(), err)
}

// startFollowing puts the home into IDLE. Until stopFollowing, the session is woken when the home
// sends something, and may only call forwardFollowed.
func (s *session) startFollowing() error {
	f := s.shared
	err := f.send([]byte(ownTag + " IDLE\r\n"))
	for isIdling := false; err == nil && !isIdling; {
		err = f.readUntagged(s.forwardExcept(func(response []byte) bool {
			isIdling = bytes.HasPrefix(response, []byte("+ "))
			return isIdling
		}))
	}
	if err != nil {
		return s.lostShared(err)
	}
	f.watch(s.conn.wake)
	return nil
}

func (f *sharedFolder) watch(wake func()) {
	readable := make(chan error, 1)
	f.readable = readable
	go func() {
		_, err := f.r.Peek(1)
		readable <- err
		wake()
	}()
}

// forwardFollowed forwards what the idling home has sent.
func (s *session) forwardFollowed() error {
	f := s.shared
	select {
	case err := <-f.readable:
		for err == nil && f.r.Buffered() > 0 {
			err = f.readUntagged(s.forwardExcept(nil))
		}
		if err != nil {
			return s.lostShared(err)
		}
		f.watch(s.conn.wake)
	default:
	}
	return nil
}

// stopFollowing ends the home's IDLE, if there is one.
func (s *session) stopFollowing() error {
	f := s.shared
	if f == nil || f.readable == nil {
		return nil
	}
	// The home may have to finish writing before it reads. If this write fails, so does the read.
	go io.WriteString(f.conn, "DONE\r\n")
	err := <-f.readable
	if f.readable = nil; err == nil {
		err = statusError(f.readResponses(ownTag, s.forwardExcept(nil)))
	}
	if err != nil {
		return s.lostShared(err)
	}
	return nil
}
