package libraries_test

import (
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/emersion/go-smtp"
)

// inbox is a backend's session that accepts every message.
type inbox struct {
	messages chan string
}

func (inbox) Reset()                               {}
func (inbox) Logout() error                        { return nil }
func (inbox) Mail(string, *smtp.MailOptions) error { return nil }
func (inbox) Rcpt(string, *smtp.RcptOptions) error { return nil }

func (in inbox) Data(r io.Reader) error {
	message, err := io.ReadAll(r)
	if err == nil {
		in.messages <- string(message)
	}
	return err
}

// submit sends the commands and then the data to go-smtp's server. It returns the replies, and the message if the backend got one.
func submit(t *testing.T, maxLineBytes int, commands, data string) (replies, message string) {
	t.Helper()
	in := inbox{messages: make(chan string, 1)}
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return in, nil }))
	server.MaxLineLength = maxLineBytes
	listener := listen(t)
	go server.Serve(listener)
	defer server.Close()

	envelope := "MAIL FROM:<anna@example.com>\r\nRCPT TO:<petr@example.com>\r\n"
	replies = exchange(t, listener, "EHLO client.example\r\n"+commands+envelope+"DATA\r\n"+data+".\r\nQUIT\r\n")
	select {
	case message = <-in.messages:
	default:
	}
	return replies, message
}

// A bare CR is forbidden (RFC 5321 section 2.3.8), but a backend cannot reject one that it never sees.
func TestSMTPServerDropsACarriageReturn(t *testing.T) {
	replies, message := submit(t, 2000, "", "one\r\n.\rtwo\r\n")
	if message != "one\r\ntwo\r\n" {
		reasonEnded(t, "the backend got %q, and the replies were %q", message, replies)
	}
}

// Real mail has lines far above the 1,000 bytes of RFC 5321 section 4.5.3.1.6. Commands still need a limit.
func TestSMTPServerHasOneLimitForCommandsAndText(t *testing.T) {
	line := strings.Repeat("x", 100_000) + "\r\n"
	if _, message := submit(t, 2000, "", line); message != "" {
		reasonEnded(t, "a long line of text passes the limit for commands")
	}
	if replies, message := submit(t, 2*len(line), "NOOP "+line, line); message != line || strings.Contains(replies, "\r\n5") {
		reasonEnded(t, "with a limit that suits the text, the replies to a long command were %q", replies)
	}
}

// Receivers compare the name in EHLO with the client's address (RFC 5321 section 4.1.4). go-smtp starts TLS only in its constructors,
// before a name can be set.
func TestSMTPClientGreetsAsLocalhostBeforeSTARTTLS(t *testing.T) {
	conn, received := dialScript(t, "220 ready\r\n", func(line string) string {
		if strings.HasPrefix(line, "EHLO") {
			return "250-mx.example\r\n250 STARTTLS\r\n"
		}
		return "454 not now\r\n"
	})
	smtp.NewClientStartTLS(conn, nil) // fails at the 454, which saves the handshake
	if lines := received(); lines != "EHLO localhost\r\nSTARTTLS\r\n" {
		reasonEnded(t, "the client sent %q", lines)
	}
	if method, ok := reflect.TypeFor[*smtp.Client]().MethodByName("StartTLS"); ok {
		reasonEnded(t, "the client has a method %s, which can follow Hello", method.Name)
	}
}

// Any recipient's server could fill a gateway's memory.
func TestSMTPClientReadsAReplyOfAnyLength(t *testing.T) {
	const replyBytes = 8 << 20
	line := "550-" + strings.Repeat("x", 494) + "\r\n"
	conn, _ := dialScript(t, "220 ready\r\n", func(string) string {
		return strings.Repeat(line, replyBytes/len(line)) + "550 end\r\n"
	})

	err := smtp.NewClient(conn).Hello("client.example")
	reply, ok := errors.AsType[*smtp.SMTPError](err)
	if !ok || !strings.HasSuffix(reply.Message, "end") {
		reasonEnded(t, "the client did not read the reply to its end: %.100v", err)
	}
}
