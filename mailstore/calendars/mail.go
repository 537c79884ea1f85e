package calendars

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"mime"
	"mime/quotedprintable"
	"slices"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mesh"
	"posthouse/transport"
	"posthouse/transport/plainmail"
)

// QuietField is the header field of messages that update a colleague's calendar without a notification. It is honored
// only if a calendar has generated the message for an authenticated sender.
const QuietField = "X-Posthouse-Quiet"

// mark is the prefix of the IDs of the messages that this package sends. It is checked for every delivery on the
// node.
const mark = "\xca\x1e\x17"

// copyMark follows mark in the IDs for which Copy is true, and in others only with a probability of 2^-40.
const copyMark = "\x00\x00\x00\x00\x00"

// Ours reports whether the delivery status of a message should be passed to Note.
func Ours(id transport.MessageID) bool { return string(id[:len(mark)]) == mark }

// Copy reports whether a message carries other guests' responses to a colleague's calendar, and duplicates a message
// to another colleague for which Copy is false.
func Copy(id transport.MessageID) bool {
	return string(id[:len(mark)+len(copyMark)]) == mark+copyMark
}

// sent identifies the guest whom a message in transit invites.
type sent struct {
	_       struct{} `cbor:",toarray"`
	Mailbox mesh.MailboxID
	UID     string
	To      string
}

const sentPrefix = "calsent/"

// tell adds outgoing messages to the transaction. A text for several recipients is stored once.
func (x *change) tell(ms []schedule.Message, uid string) {
	ms = slices.DeleteFunc(slices.Clone(ms), func(m schedule.Message) bool { return x.d.Users.IsDeleted(m.To) })
	who, marked := schedule.Calendar{Mine: x.p.Mine}, map[*ical.Component]bool{}
	for _, m := range ms {
		if !m.Answers && !marked[m.Data] { // passing on responses is nobody's action
			who.SetActingUser(m.Data, x.sentBy())
			marked[m.Data] = true
		}
	}
	type content struct {
		data, was              *ical.Component
		method                 string
		quiet, change, answers bool
		in                     Words
		isInternal             bool
	}
	same := func(m schedule.Message) content {
		return content{m.Data, m.Was, m.Method, m.Quiet, m.Change, m.Answers, x.languageOf(m), x.d.Ours(m.To)}
	}
	people := map[content]int{}
	for _, m := range ms {
		people[same(m)]++
	}
	letters := map[content]string{}
	for i, m := range ms {
		c, at := same(m), x.now
		if m.Method == "CANCEL" && i+1 < len(ms) && ms[i+1].To == m.To { // it would also cancel the dates that the next message requests
			at = at.Add(-time.Nanosecond)
		}
		id := x.id(m.To, m.Key(), m.Answers && letters[c] != "")
		if people[c] == 1 {
			x.post(id, m.To, x.signed(x.invitation(m, c.in), false), at)
		} else {
			if letters[c] == "" {
				letters[c] = x.letter(x.signed(x.invitation(m, c.in), false), at)
			}
			put(x.t, toPrefix+letters[c]+"/"+id.String(), addressee{ID: id, To: m.To})
		}
		if m.Method == "REQUEST" && !m.Quiet {
			put(x.t, sentPrefix+id.String(), sent{Mailbox: x.p.Mailbox, UID: uid, To: m.To})
		}
		if why := x.d.Waits(x.p.Address, m.To); why != "" && m.Method == "REQUEST" && !m.Quiet {
			e, in := m.Data.Events()[0], x.d.Words(x.p.Address)
			x.mail(x.p.Address, uid, "waits "+m.Key(), text(in.T("Awaiting response: %s", title(in, e)),
				why+"\r\n\r\n"+x.describe(m.Data, e, in)+"\r\n\r\n"+in.T("The response will appear in your calendar automatically.")))
		}
	}
}

// id derives the ID of a message from its recipient and key, so that the same message is never queued twice.
func (x *change) id(to, key string, isCopy bool) (id transport.MessageID) {
	h := sha256.Sum256([]byte(x.p.Address + "\x00" + to + "\x00" + key))
	n := copy(id[:], mark)
	if isCopy {
		n += copy(id[n:], copyMark)
	}
	copy(id[n:], h[:])
	return id
}

// meetingField is the header field of a notice that has the hash of its meeting's UID; see copyNotice.
const meetingField = "X-Posthouse-Meeting"

// mail queues a notice about the meeting with a UID for one recipient. key identifies it; see id.
func (x *change) mail(to, uid, key string, text []byte) {
	text = append([]byte(meetingField+": "+hash(uid)+"\r\n"), text...)
	x.post(x.id(to, key, false), to, x.signed(text, to == x.p.Address), x.now)
}

// signed prepends the header fields that name the sender. auto marks the message as automatic.
func (x *change) signed(text []byte, auto bool) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "From: %s\r\nDate: %s\r\nMIME-Version: 1.0\r\n", plainmail.NameAddr(x.p.Name, x.p.Address),
		x.now.Format("Mon, 02 Jan 2006 15:04:05 -0700"))
	if x.p.Room != nil || auto {
		b.WriteString("Auto-Submitted: auto-replied\r\n") // RFC 3834
	} else if x.sentBy() != "" && x.d.CannotName(x.sentBy()) == "" {
		fmt.Fprintf(&b, "Sender: %s\r\n", plainmail.NameAddr(x.sender.Name, x.sender.Address)) // RFC 5322 section 3.6.2
	}
	b.Write(text)
	return b.Bytes()
}

// addressed prepends the header fields that differ for each recipient to a signed text.
func addressed(id transport.MessageID, from, to string, text []byte) []byte {
	return append(fmt.Appendf(nil, "To: <%s>\r\nMessage-ID: <%x@%s>\r\n", to, id[len(mark):len(mark)+12],
		from[strings.LastIndexByte(from, '@')+1:]), text...)
}

// invitation renders a scheduling message as mail (RFC 6047), with a text part, a calendar part and the event's files.
func (x *change) invitation(m schedule.Message, in Words) []byte {
	e := m.Data.Events()[0]
	subject, says := x.summarize(m, in)
	if x.sentBy() != "" {
		says += "\r\n" + in.T("Sent by %s on behalf of %s.", x.sender.Name, x.p.Name)
	}
	const part = "posthouse-calendar"
	header := "Subject: " + mime.QEncoding.Encode("utf-8", subject) + "\r\n"
	files := m.Data.Files()
	if m.Quiet {
		header += QuietField + ": yes\r\n"
		files = nil // nobody reads the message
	}

	var b bytes.Buffer
	fmt.Fprintf(&b, "Content-Type: multipart/alternative; boundary=%q\r\n\r\n--%s\r\n", part, part)
	writeText(&b, says+"\r\n\r\n"+x.describe(m.Data, e, in)+x.before(m, in)+comment(m, e, in)+x.invited(m, e, in)+notes(m, e))
	fmt.Fprintf(&b, "\r\n--%s\r\nContent-Type: text/calendar; charset=utf-8; method=%s\r\nContent-Transfer-Encoding: base64\r\n\r\n",
		part, m.Method)
	data := m.Data
	if x.d.Ours(m.To) {
		data = x.identify(data)
	} else if len(files) > 0 {
		data = withoutContent(data) // the references name the parts, as in Outlook's invitations
	}
	writeBase64(&b, data.Bytes())
	fmt.Fprintf(&b, "--%s--\r\n", part)
	return append([]byte(header), withFiles(b.Bytes(), files)...)
}

// text renders a plain text message.
func text(subject, text string) []byte {
	var b bytes.Buffer
	b.WriteString("Subject: " + mime.QEncoding.Encode("utf-8", oneLine(subject)) + "\r\n")
	writeText(&b, text)
	return b.Bytes()
}

func oneLine(s string) string {
	s = strings.Join(strings.Fields(s), " ")
	if r := []rune(s); len(r) > 200 {
		s = string(r[:200]) + "…"
	}
	return s
}

func writeText(b *bytes.Buffer, text string) {
	b.WriteString("Content-Type: text/plain; charset=utf-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n")
	w := quotedprintable.NewWriter(b)
	w.Write([]byte(text + "\r\n"))
	w.Close()
}

func writeBase64(b *bytes.Buffer, data []byte) {
	s := base64.StdEncoding.EncodeToString(data)
	for len(s) > 76 {
		b.WriteString(s[:76] + "\r\n")
		s = s[76:]
	}
	b.WriteString(s + "\r\n")
}
