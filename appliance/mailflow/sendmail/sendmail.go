// Package sendmail accepts mail from local programs such as cron, scripts and monitoring tools. The
// sendmail command submits a message with Send, and the node receives it with a Server, which
// identifies the Unix user from the socket's peer credentials.
//
// A name without a domain, such as root, refers to the company's user of that name if there is one,
// and to the postmaster otherwise. The postmaster is therefore also the sender of mail from root
// and other local accounts. Only root and the node's own account may name any sender.
//
// The package does not route or queue messages; Deps.QueueMessage does.
package sendmail

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/mail"
	"os"
	"os/user"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"posthouse/appliance/core/apitypes"
	"posthouse/mailstore/mime"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/intake"
)

// Deps holds the dependencies of a Server.
type Deps struct {
	Host func() string // this machine's fully qualified host name
	// Domain returns the company's mail domain, or "" if the node has not joined a mesh.
	Domain func() string
	// AddressExists reports whether the address belongs to a recipient in the company.
	AddressExists func(mesh.Address) bool
	// QueueMessage queues a message with CRLF line endings and returns the queue ID once the message is
	// on disk. The from address is zero for the null sender. It ignores a repeated id, unless that is zero.
	QueueMessage func(ctx context.Context, id transport.MessageID, from mesh.Address, to []mesh.Address, body io.Reader) (string, error)
	// OnBehalf is optional. It is asked about the company's user who has the name of the Unix user.
	OnBehalf intake.OnBehalfFunc
	// MayName reports whether an unprivileged account, which stands for the address own, may name a sender.
	MayName func(own, sender mesh.Address) bool
	// OfficeMayUse reports whether other offices accept a sender from this office.
	OfficeMayUse func(address string) bool
	// MaxMessageBytes returns the maximum message size.
	MaxMessageBytes func() int64
	Log             *slog.Logger
}

// Server is the http.Handler for the Unix socket through which any local program may submit mail.
// The http.Server that runs it must use ConnContext.
type Server struct{ d Deps }

// New returns a Server that passes the messages it receives to d.QueueMessage.
func New(d Deps) *Server { return &Server{d} }

type userKey struct{}

// ConnContext stores the name of the Unix user at the other end of c in the context. Use it as
// http.Server.ConnContext.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	name := "root" // only this process can make another kind of connection
	if u, ok := c.(*net.UnixConn); ok {
		name = "nobody"
		if raw, err := u.SyscallConn(); err == nil {
			raw.Control(func(fd uintptr) {
				if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
					name = userName(cred.Uid)
				}
			})
		}
	}
	return context.WithValue(ctx, userKey{}, name)
}

func userName(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return "user" + id
}

// ServeHTTP accepts one message. The query parameters correspond to the fields of Options.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	queued, err := s.take(r)
	if err != nil {
		f, kind := transport.AsFault(err), apitypes.Unavailable
		switch {
		case err == errNoMesh:
			kind = apitypes.Conflict
		case !f.Temporary():
			kind = apitypes.NotFound
		}
		s.d.Log.Warn("rejected message from local program", "user", r.Context().Value(userKey{}), "err", err)
		http.Error(w, f.Text, kind.HTTPStatus())
		return
	}
	io.WriteString(w, queued)
}

// errNoMesh is the refusal that retrying does not resolve.
var errNoMesh error = transport.Faultf(451, "4.3.2", "This office has not joined a company yet")

func (s *Server) take(r *http.Request) (string, error) {
	domain := s.d.Domain()
	if domain == "" {
		return "", errNoMesh
	}
	user, _ := r.Context().Value(userKey{}).(string)
	q := r.URL.Query()
	head, rest, err := split(newText(r.Body, s.d.MaxMessageBytes()))
	if err != nil {
		return "", err
	}
	var lists [][]byte
	for _, x := range q["to"] {
		lists = append(lists, []byte(x))
	}
	if q.Has("header") {
		for f := range mime.Fields(head) {
			if isRecipientField(f) {
				lists = append(lists, f.Value)
			}
		}
	}
	var names []string
	for _, list := range lists {
		more, err := named(list)
		if err != nil {
			return "", err
		}
		names = append(names, more...)
	}
	var to []mesh.Address
	for _, x := range names {
		a, err := s.address(domain, x)
		if err != nil {
			return "", err
		}
		to = append(to, a)
	}
	if len(to) == 0 {
		return "", transport.Faultf(550, "5.1.3", "The message has no recipients")
	}
	own, err := s.address(domain, user)
	if err != nil || !s.d.OfficeMayUse(own.String()) { // the name is invalid, or that of a user of another office
		own = mesh.Address{Local: "postmaster", Domain: domain}
	}
	from := own
	if q.Has("from") {
		from = mesh.Address{}
		if f := strings.Trim(q.Get("from"), "<>"); f == user {
			from = own
		} else if f != "" {
			if from, err = s.address(domain, f); err != nil {
				return "", err
			}
		}
	}
	author := mail.Address{Name: q.Get("name"), Address: own.String()}
	if from != (mesh.Address{}) {
		author.Address = from.String()
	}
	if author.Name == "" {
		author.Name = user + " at " + s.d.Host()
	}
	var id transport.MessageID
	if q.Get("id") != "" {
		hash := sha256.Sum256([]byte("sendmail\x00" + user + "\x00" + q.Get("id"))) // so that it cannot be another message's
		copy(id[:], hash[:])
	}
	head = signed(head, author)
	if err := s.checkSenders(user, own, from, head); err != nil {
		return "", err
	}
	head, _ = intake.SetSender(head, own.String(), s.d.OnBehalf)
	queued, err := s.d.QueueMessage(r.Context(), id, from, to, io.MultiReader(bytes.NewReader(head), rest))
	if err == nil {
		s.d.Log.Info("accepted message from local program", "user", user, "msg_id", queued, "from", from.String(), "rcpts", len(to))
	}
	return queued, err
}

// checkSenders refuses a message in which an unprivileged account names a sender that it may not use.
func (s *Server) checkSenders(user string, own, from mesh.Address, head []byte) error {
	if user == "root" || user == userName(uint32(os.Geteuid())) {
		return nil
	}

	senders := []mesh.Address{from}
	for f := range mime.Fields(head) {
		if !f.Is("From") && !f.Is("Sender") {
			continue
		}
		list, _ := mime.ParseAddresses(f.Value, mime.MaxAddresses) // the intake refuses a longer list, and an invalid address
		for _, a := range list {
			if sender, err := mesh.ParseAddress(a.Mailbox + "@" + a.Host); err == nil {
				senders = append(senders, sender)
			}
		}
	}

	for _, sender := range senders {
		if sender != own && !s.d.MayName(own, sender) {
			return transport.Faultf(553, "5.7.1", "The account %s may not send as %s. An administrator can allow it with: "+
				"posthouse device add NAME --from 127.0.0.1 --as %[2]s --office OFFICE", user, sender)
		}
	}
	return nil
}

// address parses an address as programs write it: with a domain, or as the name of a user of this machine.
func (s *Server) address(domain, text string) (mesh.Address, error) {
	text = strings.TrimSpace(text)
	at := strings.LastIndexByte(text, '@')
	if at >= 0 && !strings.EqualFold(text[at+1:], s.d.Host()) && !strings.EqualFold(text[at+1:], "localhost") {
		a, err := mesh.ParseAddress(text)
		if err != nil {
			return a, transport.Faultf(501, "5.1.3", "%q is not a valid address: %v", text, err)
		}
		return a, nil
	}
	name := text
	if at >= 0 {
		name = text[:at]
	}
	a, err := mesh.ParseAddress(name + "@" + domain)
	if err != nil {
		return a, transport.Faultf(501, "5.1.3", "%q is not a valid address: %v", text, err)
	}
	if s.d.AddressExists(a) {
		return a, nil
	}
	return mesh.ParseAddress("postmaster@" + domain)
}

func isRecipientField(f mime.Field) bool { return f.Is("To") || f.Is("Cc") || f.Is("Bcc") }

// named returns the addresses in an address list. It refuses a list that is too long to parse completely.
func named(value []byte) (names []string, err error) {
	list, cut := mime.ParseAddresses(value, mime.MaxAddresses)
	if cut {
		return nil, transport.Faultf(550, "5.5.3", "A recipient list has more than %d entries; send several messages", mime.MaxAddresses)
	}
	for _, a := range list {
		switch a.Host {
		case "": // the start or end of a group
		case mime.MissingDomain:
			names = append(names, a.Mailbox)
		default:
			names = append(names, a.Mailbox+"@"+a.Host)
		}
	}
	return names, nil
}

// signed returns the header with a From field that recipients can reply to: the existing one if it has an address, and
// otherwise author.
func signed(head []byte, author mail.Address) []byte {
	out := make([]byte, 0, len(head)+128)
	last := 0
	for f := range mime.Fields(head) {
		if !f.Is("From") && !f.Is("Sender") {
			continue
		}
		list, _ := mime.ParseAddresses(f.Value, mime.MaxAddresses)
		list = mime.JoinNames(list)
		switch {
		case len(list) == 0 || list[0].Host == mime.MissingDomain:
			if len(list) > 0 && list[0].Name != "" {
				author.Name = list[0].Name // "From: root (Cron Daemon)"
			}
			out = append(out, head[last:f.Start]...)
			last = f.End
		case f.Is("From"):
			return head
		}
	}
	return fmt.Appendf(append([]byte(nil), "From: "+author.String()+"\r\n"...), "%s%s", out, head[last:])
}
