package imapd

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/emersion/go-imap/v2"
)

// state is a set of protocol states (RFC 9051 section 3).
type state uint8

const (
	withoutTLS state = 1 << iota // on port 143, before STARTTLS
	beforeLogin
	authenticated // no folder is selected
	selected

	afterLogin = authenticated | selected
	anyState   = withoutTLS | beforeLogin | afterLogin
)

// updates says which changes of the selected folder are reported before a command completes.
type updates uint8

const (
	allUpdates updates = iota
	// noExpunges is for commands whose sequence numbers an EXPUNGE would change (RFC 9051 section
	// 7.5.1). Their UID forms report all updates.
	noExpunges
	noUpdates
)

// commandSpec is an entry of the command table.
type commandSpec struct {
	// run parses the arguments, calls command.end, executes the command and writes its untagged
	// responses. An *imap.Error becomes the tagged response.
	run     func(*session, *command) error
	states  state
	updates updates
	hasUID  bool // there is a form with UID in front
	// inGrant allows the command in a session that is limited to granted folders. Another office
	// sends no others: it lists, copies and moves through access.Mail.
	inGrant bool
}

var commands map[string]commandSpec

// The table is filled here because some commands lead back to it.
func init() {
	commands = map[string]commandSpec{
		"CAPABILITY":   {run: (*session).capability, states: anyState, inGrant: true},
		"ID":           {run: (*session).id, states: anyState, inGrant: true},
		"NOOP":         {run: (*session).noop, states: anyState, inGrant: true},
		"LOGOUT":       {run: (*session).logout, states: anyState, updates: noUpdates, inGrant: true},
		"STARTTLS":     {run: (*session).startTLS, states: anyState},
		"LOGIN":        {run: (*session).login, states: withoutTLS | beforeLogin},
		"AUTHENTICATE": {run: (*session).authenticate, states: withoutTLS | beforeLogin},

		"ENABLE":       {run: (*session).enable, states: afterLogin, inGrant: true},
		"SELECT":       {run: (*session).selectFolder, states: afterLogin, updates: noUpdates, inGrant: true},
		"EXAMINE":      {run: (*session).selectFolder, states: afterLogin, updates: noUpdates, inGrant: true},
		"NOTIFY":       {run: (*session).notify, states: afterLogin, updates: noUpdates, inGrant: true},
		"IDLE":         {run: (*session).idle, states: afterLogin, inGrant: true},
		"CHECK":        {run: (*session).noop, states: afterLogin, inGrant: true},
		"CREATE":       {run: (*session).create, states: afterLogin},
		"DELETE":       {run: (*session).delete, states: afterLogin},
		"RENAME":       {run: (*session).rename, states: afterLogin},
		"SUBSCRIBE":    {run: (*session).subscribe, states: afterLogin},
		"UNSUBSCRIBE":  {run: (*session).subscribe, states: afterLogin},
		"LIST":         {run: (*session).list, states: afterLogin},
		"LSUB":         {run: (*session).list, states: afterLogin},
		"NAMESPACE":    {run: (*session).namespace, states: afterLogin},
		"STATUS":       {run: (*session).status, states: afterLogin},
		"APPEND":       {run: (*session).append, states: afterLogin},
		"GETQUOTA":     {run: (*session).getQuota, states: afterLogin},
		"GETQUOTAROOT": {run: (*session).getQuota, states: afterLogin},
		"MYRIGHTS":     {run: (*session).getMyRights, states: afterLogin},
		"GETACL":       {run: (*session).getACL, states: afterLogin},
		"LISTRIGHTS":   {run: (*session).listRights, states: afterLogin},
		"SETACL":       {run: (*session).setACL, states: afterLogin},
		"DELETEACL":    {run: (*session).setACL, states: afterLogin},

		"CLOSE":    {run: (*session).closeFolder, states: selected, inGrant: true},
		"UNSELECT": {run: (*session).closeFolder, states: selected, inGrant: true},
		"EXPUNGE":  {run: (*session).expunge, states: selected, hasUID: true, inGrant: true},
		"FETCH":    {run: (*session).fetch, states: selected, updates: noExpunges, hasUID: true, inGrant: true},
		"STORE":    {run: (*session).store, states: selected, updates: noExpunges, hasUID: true, inGrant: true},
		"SEARCH":   {run: (*session).search, states: selected, updates: noExpunges, hasUID: true, inGrant: true},
		"SORT":     {run: (*session).sort, states: selected, updates: noExpunges, hasUID: true, inGrant: true},
		"THREAD":   {run: (*session).thread, states: selected, updates: noExpunges, hasUID: true, inGrant: true},
		"COPY":     {run: (*session).copy, states: selected, hasUID: true},
		"MOVE":     {run: (*session).copy, states: selected, hasUID: true},
	}
}

// capabilitiesAfterLogin are announced only by the mailbox's home, because the office that the
// client connected to cannot know which version the home runs. 1.6 also reads them before it relays an extension.
var capabilitiesAfterLogin = []string{
	"ID", "QUOTA", "QUOTA=RES-STORAGE", "IMAP4rev2", "IMAP4rev1", "SASL-IR", "UNSELECT", "ENABLE", "IDLE", "UTF8=ACCEPT", "NAMESPACE",
	"UIDPLUS", "ESEARCH", "SEARCHRES", "LIST-EXTENDED", "LIST-STATUS", "MOVE", "STATUS=SIZE", "BINARY", "CHILDREN", "SPECIAL-USE",
	"CREATE-SPECIAL-USE", "LITERAL+",
	"CONDSTORE", "QRESYNC", "MULTIAPPEND", "NOTIFY", "SORT", "THREAD=REFERENCES", "THREAD=ORDEREDSUBJECT",
}

// capabilities returns the text of the CAPABILITY response or response code.
func (s *session) capabilities() imap.ResponseCode {
	switch s.state() {
	case withoutTLS:
		return "CAPABILITY ID IMAP4rev1 IMAP4rev2 STARTTLS LOGINDISABLED"
	case beforeLogin:
		return "CAPABILITY ID QUOTA QUOTA=RES-STORAGE IMAP4rev2 IMAP4rev1 SASL-IR LITERAL- AUTH=PLAIN"
	}
	names := strings.Join(capabilitiesAfterLogin, " ")
	if s.hasACL() {
		names += " " + aclCapabilities
	}
	return imap.ResponseCode(fmt.Sprintf("CAPABILITY %s APPENDLIMIT=%d", names, s.srv.maxMessage()))
}

// command is the command that is being read and executed.
type command struct {
	parser
	tag   string
	verb  string // in upper case, without UID
	byUID bool

	code imap.ResponseCode // of the tagged OK
	text string            // of the tagged OK, instead of "VERB completed"
	// relayed is the tagged response of a shared mailbox's home, which has also reported the updates.
	relayed []byte
	// reportsModSeq adds HIGHESTMODSEQ to the tagged OK.
	reportsModSeq bool
}

const (
	maxCommandsWithoutTLS  = 10
	maxCommandsBeforeLogin = 50
	maxTag                 = 255 // bytes
)

// serveCommand waits for a command and answers it. An error means that the connection has ended.
func (s *session) serveCommand() error {
	c := &command{parser: parser{conn: s.conn, limits: limitsAfterLogin, utf8: s.usesUTF8(), isRecording: s.shared != nil}}
	timeout := idleTimeout
	switch s.state() {
	case withoutTLS:
		c.limits, timeout = limitsWithoutTLS, signInTimeout
		if s.earlyCommands++; s.earlyCommands > maxCommandsWithoutTLS {
			return s.conn.bye(overLimit("Too many commands without TLS", maxCommandsWithoutTLS, "per connection"))
		}
	case beforeLogin:
		c.limits, timeout = limitsBeforeLogin, signInTimeout
		if s.earlyCommands++; s.earlyCommands > maxCommandsBeforeLogin {
			return s.conn.bye(overLimit("Too many commands before authentication", maxCommandsBeforeLogin, "per connection"))
		}
	}
	if err := s.awaitCommand(timeout); err != nil {
		return err
	}
	s.conn.allow(commandTimeout)
	if c.nextLine(); c.err != nil {
		return c.err
	}
	if err := s.stillGranted(); err != nil {
		return err
	}
	spec, err := s.lookUp(c)
	if err == nil {
		s.checkNumbering(c)
		err = spec.run(s, c)
	}
	return s.complete(c, spec, err)
}

// lookUp reads the tag and the name of a command, and checks that it is allowed now.
func (s *session) lookUp(c *command) (commandSpec, error) {
	tag, _, _ := bytes.Cut(c.rest, []byte(" "))
	if !isTag(string(tag)) {
		c.tag = "*"
		return commandSpec{}, badRequest("Expected a tag and a command")
	}
	c.tag, c.rest = string(tag), c.rest[len(tag):]
	c.expect(' ')
	if c.byUID = c.acceptWord("UID"); c.byUID {
		c.expect(' ')
	}
	c.verb = c.word()
	spec, ok := commands[c.verb]
	switch current := s.state(); {
	case current == withoutTLS && spec.states&current == 0:
		return spec, badRequest("Use STARTTLS first, or port 993")
	case !ok || c.byUID && !spec.hasUID:
		return spec, badRequest("Unknown command")
	case s.granted != nil && !spec.inGrant:
		return spec, no(imap.ResponseCodeNoPerm, "You have access to only some folders of this mailbox")
	case spec.states&current != 0:
		return spec, nil
	case current == beforeLogin:
		return spec, badRequest("Sign in first")
	case spec.states == selected:
		return spec, badRequest("No folder is selected")
	}
	return spec, badRequest("You are already signed in")
}

// isTag reports whether a client's tag can be repeated in a response. "+" cannot, because it starts
// a continuation request.
func isTag(s string) bool {
	return isAtom(s) && s != "+" && len(s) <= maxTag && !strings.ContainsFunc(s, func(r rune) bool { return r > '~' })
}

// complete reports the updates and writes the tagged response.
func (s *session) complete(c *command, spec commandSpec, err error) error {
	if s.conn.err != nil {
		return s.conn.err
	}
	// A literal that the client sends without waiting must never be read as commands. Neither must
	// one whose refusal the client cannot recognize, because the response has no tag.
	if c.literal.isAnnounced && (!c.literal.waits || c.tag == "*") {
		return s.conn.bye("Command rejected before its literal")
	}
	if c.relayed != nil {
		_, err := s.conn.Write(c.relayed)
		return err
	}
	refusal, isRefusal := errors.AsType[*imap.Error](s.failure(strings.ToLower(c.verb), err))
	if err != nil && !isRefusal {
		return s.conn.bye(goingDown)
	}
	if spec.updates != noUpdates && (err == nil || refusal.Type == imap.StatusResponseTypeNo) {
		// RFC 7162 section 3.2.10.2 also forbids VANISHED during a UID SEARCH with sequence numbers.
		allowsExpunges := spec.updates == allUpdates || c.byUID && !(c.hasSequenceNumbers && s.enabled.qresync)
		if err := s.reportAfter(c, allowsExpunges); err != nil {
			return err
		}
	}
	if isRefusal {
		return s.conn.status(c.tag, refusal.Type, refusal.Code, refusal.Text)
	}
	if c.reportsModSeq && s.view != nil {
		c.code = highestModSeq(s.view.synchronizedUpTo())
	}
	if c.text == "" {
		if c.text = c.verb + " completed"; c.byUID {
			c.text = "UID " + c.text
		}
	}
	return s.conn.status(c.tag, imap.StatusResponseTypeOK, c.code, c.text)
}

func (s *session) capability(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	return s.conn.printf("* %s", s.capabilities())
}

func (s *session) noop(c *command) error { return c.end() }

// id implements RFC 2971. The client's values are not used, so they are not checked either.
func (s *session) id(c *command) error {
	for c.rest = nil; c.peek() == '{'; c.rest = nil {
		c.smallLiteral()
	}
	if err := c.end(); err != nil {
		return err
	}
	return s.conn.printf(`* ID ("name" "Posthouse")`)
}

func (s *session) logout(c *command) error {
	if err := c.end(); err != nil {
		return err
	}
	s.isLoggedOut = true
	return s.conn.status("*", imap.StatusResponseTypeBye, "", "Logging out")
}
