package imapd

import (
	"slices"
	"strings"
	"testing"
)

// listed returns the names that LIST or LSUB shows, as they are written.
func (c *client) listed(cmd string) (names []string) {
	c.t.Helper()
	for _, l := range c.ok(cmd) {
		_, name, _ := strings.Cut(l, `"/" `)
		names = append(names, strings.Trim(name, `"`))
	}
	slices.Sort(names)
	return names
}

// All clients see the same folders, each in the encoding that it asked for.
func TestFoldersWithAnAmpersand(t *testing.T) {
	for _, enable := range []string{"UTF8=ACCEPT", "IMAP4rev2", "UTF8=ACCEPT IMAP4rev2"} {
		t.Run(enable, func(t *testing.T) {
			w := newWorld(t, Config{})
			old, c := w.login("ada"), w.login("ada")
			old.ok(`CREATE "Smith &- Co"`) // was there before
			old.ok(`SUBSCRIBE "Smith &- Co"`)
			c.ok("ENABLE " + enable)
			shown := func(c *client, cmd string, want ...string) {
				t.Helper()
				if got := c.listed(cmd); !slices.Equal(got, want) {
					t.Errorf("%s: %q, want %q", cmd, got, want)
				}
			}
			shown(c, `LIST "" Smith*`, "Smith & Co")
			shown(c, `LSUB "" "Smith & C%"`, "Smith & Co")

			c.ok(`CREATE "Projekty & účty"`)
			c.ok("CREATE R&D")
			c.ok(`CREATE "R&-D"`) // another one
			c.ok("CREATE {8+}\r\nÚčty &")
			c.say("w&1 RENAME {8}\r\n")
			for _, part := range []string{"Účty & {12}\r\n", "R&D/Účty &\r\n"} {
				if l := c.line(); !strings.HasPrefix(l, "+ ") {
					t.Fatal(l)
				}
				c.say(part)
			}
			if l := c.line(); !strings.HasPrefix(l, "w&1 OK") {
				t.Fatal(l)
			}
			shown(c, `LIST "" R&*`, "R&-D", "R&D", "R&D/Účty &")
			shown(old, `LIST "" R&-*`, "R&--D", "R&-D", "R&-D/&ANoBDQ-ty &-")
			shown(old, `LIST "" Projekty*`, "Projekty &- &APoBDQ-ty")

			// A message and its keyword stay as they are.
			const text = "Subject: R&D\r\n\r\nR&D &- \r\n"
			c.ok("APPEND R&D (k&-w) {26+}\r\n" + text)
			c.say("a APPEND {3}\r\n")
			c.line()
			c.say("R&D (k&-w) {26}\r\n")
			if l := c.line(); !strings.HasPrefix(l, "+ ") {
				t.Fatal(l)
			}
			c.say(text + "\r\n")
			if l := c.line(); !strings.HasPrefix(l, "a OK") {
				t.Fatal(l)
			}
			if u := c.ok("STATUS R&D (MESSAGES)"); len(u) != 1 || u[0] != `* STATUS "R&D" (MESSAGES 2)` {
				t.Errorf("%q", u)
			}
			c.ok("SELECT R&D")
			got := strings.Join(c.ok("FETCH 1:2 (FLAGS BODY[])"), "")
			if strings.Count(got, "k&-w") != 2 || strings.Count(got, text) != 2 {
				t.Errorf("%q", got)
			}
			c.ok(`UID COPY 1 "Smith & Co"`)
			c.ok(`MOVE 1 "Smith & Co"`)
			if u := old.ok(`STATUS "Smith &- Co" (MESSAGES)`); len(u) != 1 || u[0] != `* STATUS "Smith &- Co" (MESSAGES 2)` {
				t.Errorf("%q", u)
			}
			c.ok(`DELETE "Smith & Co"`)
		})
	}
}

// A name in the wrong encoding gets a helpful error.
func TestFolderNameInTheWrongEncoding(t *testing.T) {
	w := newWorld(t, Config{})
	c := w.login("ada")
	c.no(`CREATE "Smith & Co"`, `NO [CANNOT] The name is not valid modified UTF-7`)
	c.no("SELECT {10+}\r\nSmith & Co", `NO [CANNOT]`)
	c.ok(`CREATE "Smith &- Co"`)
	c.ok("ENABLE UTF8=ACCEPT")
	c.no("CREATE \"\xe1\"", `NO [CANNOT] The name is not valid UTF-8`)
}
