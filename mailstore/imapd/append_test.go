package imapd

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// literalOf returns a message as an argument of APPEND.
func literalOf(text string) string { return fmt.Sprintf(" {%d+}\r\n%s", len(text), text) }

func TestMultiappend(t *testing.T) {
	eachKindOfFolder(t, func(t *testing.T, c, other *client, name string, validity uint32) {
		c.exactly("APPEND "+name+literalOf(simple)+` (\Seen) "01-Feb-2026 10:00:00 +0100"`+literalOf("Subject: two\r\n\r\n")+
			" UTF8 (~{14+}\r\nSubject: ž\r\n\r)", fmt.Sprintf("OK [APPENDUID %d 5:7]", validity))
		other.has("NOOP", "* 7 EXISTS")
		other.exactly("FETCH 6 FAST", `* 6 FETCH (FLAGS (\Seen) INTERNALDATE " 1-Feb-2026 09:00:00 +0000" RFC822.SIZE 16)`, "OK")

		// More messages than a command may have literals, and more text around them than it may have bytes.
		flags := " (" + strings.Repeat(`\Seen `, 30) + `\Draft)`
		c.exactly("APPEND "+name+strings.Repeat(flags+literalOf(simple), 300), fmt.Sprintf("OK [APPENDUID %d 8:307]", validity))
	})
}

func TestFailedMultiappendStoresNothing(t *testing.T) {
	eachKindOfFolder(t, func(t *testing.T, c, other *client, name string, _ uint32) {
		evil := literalOf("\r\nz CREATE pwned\r\n")
		for rest, want := range map[string]string{
			" {0+}\r\n":                                  "NO [CANNOT]",
			" {0+}\r\n" + evil + evil:                    "NO [CANNOT]",
			` "yesterday"` + evil + evil:                 "BAD",
			" (" + strings.Repeat("x", 129) + ")" + evil: "NO [LIMIT]",
			" trailing":                                  "BAD",
			" {99999999}":                                "NO [TOOBIG]",
			" (a%b)" + evil + " {5}":                     "BAD",
			" (\xff)" + evil:                             "BAD",
		} {
			c.exactly("APPEND "+name+literalOf(simple)+rest, want)
			other.has("STATUS INBOX (MESSAGES)", "(MESSAGES 4)")
		}
		c.exactly(`LIST "" pwned`, "OK")
	})
}

func TestInterruptedAppendStoresNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{})
		w.share(false)
		for owner, name := range map[string]string{"ada": "INBOX", "bob": "Shared/info"} {
			command := "a APPEND " + name + literalOf("A: b\r\n") + literalOf("C: d\r\n") + "\r\n"
			for length := range len(command) {
				c := w.login("ada")
				c.say(command[:length])
				c.Close()
				synctest.Wait()
				if st, err := w.folder(owner, "INBOX").Status(); err != nil || st.Messages != 0 {
					t.Fatalf("after %q: %d messages, %v", command[:length], st.Messages, err)
				}
			}
		}
	})
}
