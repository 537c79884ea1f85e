package imapd

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"posthouse/simtest/bufpipe"
)

// scriptHome replaces the home of the shared mailbox with a script. respond returns
// the untagged responses to a command; if they end without a line ending, the home fails there.
func (w *world) scriptHome(respond func(command string) string) {
	w.share(false)
	w.shared[0].Dial = func(context.Context) (io.ReadWriteCloser, error) {
		front, home := bufpipe.New(&net.TCPAddr{}, &net.TCPAddr{})
		go func() {
			defer home.Close()
			io.WriteString(home, SharedTag+" OK [CAPABILITY IMAP4rev2 IMAP4rev1 ENABLE IDLE] ready\r\n")
			for lines := bufio.NewScanner(home); lines.Scan(); {
				tag, command, _ := strings.Cut(lines.Text(), " ")
				responses := respond(command)
				if io.WriteString(home, responses); responses != "" && !strings.HasSuffix(responses, "\r\n") {
					return
				}
				io.WriteString(home, tag+" OK done\r\n")
			}
		}()
		return front, nil
	}
}

func TestHomeThatFailsWithinALiteral(t *testing.T) {
	const partial = "* 1 FETCH (BODY[] {70}\r\nSubject: "
	w := newWorld(t, Config{})
	w.scriptHome(func(command string) string {
		if strings.HasPrefix(command, "FETCH") {
			return partial
		}
		return ""
	})
	c := w.login("ada")
	c.ok("SELECT Shared/info")
	c.say("a FETCH 1 BODY[]\r\n")
	if got, _ := io.ReadAll(c.r); !strings.HasPrefix(partial, string(got)) {
		t.Errorf("the message was filled up with other text: %q", got)
	}
}

// The home's responses to our own commands change the client's sequence numbers too.
func TestCopyFromASharedFolderPassesOnItsUpdates(t *testing.T) {
	eachKindOfFolder(t, func(t *testing.T, c, other *client, name string, _ uint32) {
		c.ok("SELECT " + name)
		other.ok("MOVE 1 Trash")
		other.ok("APPEND INBOX" + literalOf(simple))
		c.has("UID COPY 2 Archive", "* 1 EXPUNGE", "* 4 EXISTS")
		c.no("COPY 5 Archive", "BAD")
	})
}

func TestSharedFolderSpeaksTheClientsRevision(t *testing.T) {
	eachKindOfFolder(t, func(t *testing.T, c, _ *client, name string, _ uint32) {
		c.ok("ENABLE UTF8=ACCEPT")
		c.has("SELECT "+name, "* 0 RECENT")
		c.exactly("SEARCH 1:2", "* SEARCH 1 2", "OK")
	})
}

func TestExaminedSharedFolderIsNotChanged(t *testing.T) {
	eachKindOfFolder(t, func(t *testing.T, c, other *client, name string, _ uint32) {
		other.ok(`STORE 1 +FLAGS (\Deleted)`)
		c.no("EXAMINE "+name, "OK [READ-ONLY]")
		c.no("MOVE 2 Archive", "NO [NOPERM]")
		c.ok("CLOSE")
		other.exactly("NOOP", "OK")
	})
}
