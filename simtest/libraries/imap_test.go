package libraries_test

import (
	"fmt"
	"io"
	"log"
	"strings"
	"testing"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"
	"github.com/emersion/go-imap/v2/imapserver"
	"github.com/emersion/go-imap/v2/imapserver/imapmemserver"
)

// runSession sends the commands to go-imap's server as a user who has selected her inbox, and returns the responses.
func runSession(t *testing.T, commands string) string {
	t.Helper()
	user := imapmemserver.NewUser("anna", "secret")
	check(t, user.Create("INBOX", nil))
	backend := imapmemserver.New()
	backend.AddUser(user)

	server := imapserver.New(&imapserver.Options{
		NewSession: func(*imapserver.Conn) (imapserver.Session, *imapserver.GreetingData, error) {
			return backend.NewSession(), nil, nil
		},
		Caps: imap.CapSet{
			imap.CapIMAP4rev1:   {},
			imap.CapLiteralPlus: {},
			imap.CapCondStore:   {},
			imap.CapQResync:     {},
			imap.CapSort:        {},
			"THREAD=REFERENCES": {},
		},
		InsecureAuth: true,
		Logger:       log.New(io.Discard, "", 0),
	})
	listener := listen(t)
	go server.Serve(listener)
	defer server.Close()

	responses := exchange(t, listener, "login LOGIN anna secret\r\nselect SELECT INBOX\r\n"+commands+"logout LOGOUT\r\n")
	if !strings.Contains(responses, "select OK") {
		t.Fatalf("the inbox was not selected: %q", responses)
	}
	return responses
}

// A server that refuses a non-synchronizing literal must skip it or close the connection (RFC 7888 section 4).
func TestIMAPServerRunsACommandInsideARefusedLiteral(t *testing.T) {
	text := "first line\r\ninside CREATE Planted\r\n" + strings.Repeat("\r\n", 2500)
	responses := runSession(t, fmt.Sprintf("search SEARCH TEXT {%d+}\r\n%s\r\n", len(text), text))
	if !strings.Contains(responses, "inside OK") {
		reasonEnded(t, "the responses were %q", responses)
	}
}

// The server's parser refuses these commands before a backend sees them, even if the capabilities are configured.
func TestIMAPServerCannotBeExtended(t *testing.T) {
	commands := map[string]string{
		"CONDSTORE": "SELECT INBOX (CONDSTORE)",
		"QRESYNC":   "SELECT INBOX (QRESYNC (1 1))",
		"SORT":      "SORT (DATE) UTF-8 ALL",
		"THREAD":    "THREAD REFERENCES UTF-8 ALL",
	}
	for extension, command := range commands {
		responses := runSession(t, "enable ENABLE QRESYNC\r\ntry "+command+"\r\n")
		isUnparsed := strings.Contains(responses, "try BAD Unknown command") || strings.Contains(responses, "try BAD [CLIENTBUG] Syntax error")
		if !isUnparsed {
			reasonEnded(t, "the server knows %s: %q", extension, responses)
		}
	}
}

// survives reports whether go-imap's client completes a command during which the server sends the response.
func survives(t *testing.T, response string) bool {
	t.Helper()
	conn, _ := dialScript(t, "* PREAUTH [CAPABILITY IMAP4rev1] ready\r\n", func(line string) string {
		tag, _, _ := strings.Cut(line, " ")
		return response + "\r\n" + tag + " OK done\r\n"
	})
	client := imapclient.New(conn, nil)
	defer client.Close()
	check(t, client.WaitGreeting())
	return client.Noop().Wait() == nil
}

// One such folder or message would stop a user's migration, or the collection from a provider.
func TestIMAPClientDisconnectsAtAnUnusualResponse(t *testing.T) {
	tests := []struct{ name, usual, unusual string }{
		{"Gmail's message ID", `* 1 FETCH (UID 1)`, `* 1 FETCH (UID 1 X-GM-MSGID 1278455344230334865)`},
		{"an unencoded ampersand", `* LIST () "/" "R&-D"`, `* LIST () "/" "R&D"`},
		{"a name in Latin-1", `* LIST () "/" "Entw&APw-rfe"`, "* LIST () \"/\" \"Entw\xfcrfe\""},
		{"an invalid date", `* 1 FETCH (INTERNALDATE "01-Jan-2020 00:00:00 +0000")`, `* 1 FETCH (INTERNALDATE "00-Jan-2020 00:00:00 +0000")`},
		{"a flag in brackets", `* 1 FETCH (FLAGS (Work))`, `* 1 FETCH (FLAGS ([Work]))`},
	}
	for _, test := range tests {
		if !survives(t, test.usual) {
			t.Fatalf("the client fails even at %q", test.usual)
		}
		if survives(t, test.unusual) {
			reasonEnded(t, "the client tolerates %s", test.name)
		}
	}
}
