package imapd

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRefusalsNameTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Config{MaxMessage: 1000, PerUser: 100})
		w.put(w.folder("ada", "INBOX"), "Subject: one\r\n\r\ntext\r\n")
		w.quota = 30
		var tags string
		for i := range 60 {
			tags += fmt.Sprintf(" tag%d", i)
		}
		for command, want := range map[string]string{
			"STORE 1 +FLAGS (" + strings.Repeat("x", 129) + ")": "Keyword too long: the limit is 128 bytes",
			"STORE 1 +FLAGS (" + tags[1:] + ")":                 "59 tags per folder",
			`LIST "" ` + strings.Repeat("x", 1025):              "Pattern too long: the limit is 1024 bytes",
			"CREATE " + strings.Repeat("x/", 51):                "1000 bytes and 50 levels",
			"SEARCH" + strings.Repeat(" TEXT x", 501):           "too many terms. The limit is 500",
			"SEARCH TEXT {5000}":                                "Literal too large: the limit is 4096 bytes each and 65536 bytes per command",
			"APPEND INBOX {1001}":                               "limited to 1000 bytes",
			"APPEND INBOX {1001+}":                              "Message too large: the limit is 1000 bytes",
			"APPEND INBOX {10+}\r\nTo: a\r\n\r\nx":              "The quota is 30 bytes",
		} {
			c := w.login("ada")
			c.ok("SELECT INBOX")
			c.say("a " + command + "\r\n")
			if got := c.line(); !strings.Contains(got, want) {
				t.Errorf("%.40s: got %q, want %q", command, got, want)
			}
		}
		c := w.login("bob")
		time.Sleep(35*time.Minute - time.Second)
		if got, want := c.line(), "Idle for too long: the limit is 2100 seconds"; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
