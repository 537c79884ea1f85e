package simtest

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	"net/mail"
	"net/textproto"
	"regexp"
	"strings"
	"time"

	"posthouse/appliance/mailflow/collect/providertest"
)

// answer is what an author knows about a message. After several attempts, the highest value counts.
type answer int

const (
	wasRefused answer = iota
	wasUnanswered
	wasAccepted
)

func (a answer) String() string { return [...]string{"refused", "no reply", "accepted"}[a] }

// fate is what became of a message. Of those for its recipients, the highest value counts.
type fate int

const (
	wasDelivered fate = iota
	wasRepeated       // to an external server, as invariant 1 allows
	wasLeft           // in Drafts or at the provider
	wasExcused
	wasLost
)

// markedMail is a message whose text and attachment identify it, however a feature has wrapped or encoded them.
type markedMail struct {
	number     int
	feature    Feature
	rule       Rule
	author     string
	recipients []string  // without the rule's
	entries    []*Office // those that may accept it
	to         *Office
	began      time.Time
	due        time.Time     // when it is sent or collected at the latest, if nothing fails
	met        map[Kind]bool // the faults while it was underway; guarded by featureLoad.mu

	// The sender sets these, and the final checks read them.
	answer      answer
	answered    time.Time
	wasSentAway bool // by an office that did not reach the author's home
	// mayBeUnverified is true if a branch-only office may have sent it for a visitor whose home it did not reach.
	mayBeUnverified bool
	// wasRequestedAgain is true if the client repeated its request.
	wasRequestedAgain bool
	atProvider        *providertest.Message
	// seemsListedBefore is set if it has both the ID and the size of a message that the provider has hidden, in a mailbox
	// without deletion. Only downloading every listed message in every run would find it.
	seemsListedBefore bool
	// retrievedUpTo is that of its inbox when it arrived.
	retrievedUpTo time.Time
	// retrieved is when a collector last retrieved it, and retrievedAsFormerID the last such time before a renumbering.
	retrieved, retrievedAsFormerID time.Time

	idSource *markedMail // the message whose Message-ID it has copied, or nil
	removal  *removal    // nil unless an administrator removes it

	releases int // from the quarantine
	fate     fate
}

func (m *markedMail) name() string { return fmt.Sprint("marked-", m.number) }

func (m *markedMail) subject() string {
	if m.rule == NoRule {
		return m.name()
	}
	return m.name() + " for " + m.rule.String()
}

func (m *markedMail) text() string { return "The text of " + m.name() + " ends here." }

var (
	markedName = regexp.MustCompile(`marked-\d+`)
	markedText = regexp.MustCompile(`The text of (marked-\d+) ends here\.`)
)

// attachment has one of a few sizes, so that a provider's reused ID sometimes has the same size too.
func (m *markedMail) attachment() string {
	if m.feature == Invitation {
		return ""
	}
	return body(m.name(), 100+m.number%5*500)
}

func (m *markedMail) messageID() string { return cmp.Or(m.idSource, m).name() + "@client" }

// header returns the fields before the subject.
func (m *markedMail) header() string {
	return fmt.Sprintf("From: <%s>\r\nTo: %s\r\nDate: %s\r\nMessage-ID: <%s>\r\n"+
		"MIME-Version: 1.0\r\nContent-Type: multipart/mixed; boundary=part\r\n",
		m.author, strings.Join(m.recipients, ",\r\n "), m.began.Format(time.RFC1123Z), m.messageID())
}

// parts returns the body. more is a further part with its header, or "".
func (m *markedMail) parts(more string) string {
	parts := []string{
		"Content-Type: text/plain\r\n\r\n" + m.text(),
		"Content-Type: application/octet-stream\r\nContent-Disposition: attachment; filename=figures.bin\r\n\r\n" + m.attachment(),
	}
	if more != "" {
		parts = append(parts, more)
	}
	return "--part\r\n" + strings.Join(parts, "\r\n--part\r\n") + "\r\n--part--\r\n"
}

func (m *markedMail) message(more string) string {
	return m.header() + "Subject: " + m.subject() + "\r\n\r\n" + m.parts(more)
}

// content is a message as its reader sees it.
type content struct {
	name     string // of the marked text in it, or ""
	decoded  string // all of its parts
	isReport bool   // a delivery status notification
	// isUnverified is true if its home has marked it as not from the colleague.
	isUnverified bool
}

func (m *markedMail) isCopy(c content) bool { return c.name == m.name() && !c.isReport }

// readContent decodes a message with the standard library, which shares no fault with the nodes' parser.
func readContent(text string) (c content) {
	message, err := mail.ReadMessage(strings.NewReader(text))
	if err != nil {
		return c
	}
	var decoded strings.Builder
	decodePart(&decoded, textproto.MIMEHeader(message.Header), message.Body)

	c.decoded = decoded.String()
	c.isReport = strings.HasPrefix(message.Header.Get("Content-Type"), "multipart/report")
	c.isUnverified = message.Header.Get(unverifiedField) != ""
	if match := markedText.FindStringSubmatch(c.decoded); match != nil {
		c.name = match[1]
	}
	return c
}

// decodePart stops at damage, so the checks miss what follows it.
func decodePart(out io.Writer, header textproto.MIMEHeader, body io.Reader) {
	_, parameters, _ := mime.ParseMediaType(header.Get("Content-Type"))
	if boundary := parameters["boundary"]; boundary != "" {
		parts := multipart.NewReader(body, boundary)
		for part, err := parts.NextRawPart(); err == nil; part, err = parts.NextRawPart() {
			decodePart(out, part.Header, part)
		}
		return
	}

	switch strings.ToLower(header.Get("Content-Transfer-Encoding")) {
	case "base64":
		body = base64.NewDecoder(base64.StdEncoding, body)
	case "quoted-printable":
		body = quotedprintable.NewReader(body)
	}
	io.Copy(out, body)
}
