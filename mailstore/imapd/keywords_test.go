package imapd

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/mailstore"
)

// numberedKeywords returns a flag list with k00, k01 and so on.
func numberedKeywords(count int) string {
	var keywords []string
	for i := range count {
		keywords = append(keywords, fmt.Sprintf("k%02d", i))
	}
	return "(" + strings.Join(keywords, " ") + ")"
}

func TestAppendKeepsItsKeywordsInAFullFolder(t *testing.T) {
	eachKindOfFolder(t, func(t *testing.T, c, other *client, name string, _ uint32) {
		other.ok("STORE 1 +FLAGS " + numberedKeywords(mailstore.MaxKeywords-1))
		c.ok("APPEND " + name + ` (\Seen k00 last extra)` + literalOf(simple))
		c.ok("APPEND " + name + " " + numberedKeywords(mailstore.MaxKeywords) + literalOf(simple) + " (more k01)" + literalOf(simple))
		c.has("SELECT "+name, "* 7 EXISTS")
		c.has("SELECT "+name, ` \*)] Permanent`) // Thunderbird needs it even to remove a tag
		c.exactly("FETCH 5,7 FLAGS", `* 5 FETCH (FLAGS (\Seen k00 last extra))`, "* 7 FETCH (FLAGS (k01 more))", "OK")
	})
}
