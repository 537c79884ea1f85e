package imapd

import (
	"fmt"
	"strings"
	"testing"

	"posthouse/mailstore"
	"posthouse/mesh"
)

func TestEveryUIDValidityHasTheEpochOffset(t *testing.T) {
	for _, c := range []struct {
		folder, owner, other string
		offset               uint32
	}{
		{"INBOX", "ada", "Shared/info", 3},
		{"Shared/info", "bob", "INBOX", 5},
	} {
		t.Run(c.folder, func(t *testing.T) {
			w := newWorld(t, Config{})
			w.share(false)
			w.shared[0].Mailbox = boxID("bob")
			w.srv.deps.EpochOffset = func(m mesh.MailboxID, _ string) uint32 {
				return map[mesh.MailboxID]uint32{boxID("ada"): 3, boxID("bob"): 5}[m]
			}
			w.put(w.folder(c.owner, "INBOX"), "Subject: a\r\n\r\na\r\n")
			want := 1 + c.offset*mailstore.ValiditiesPerEpoch

			ada := w.loginNamed("ada")
			expect := func(command, text string) {
				t.Helper()
				untagged, answer := ada.do(command)
				if got := strings.Join(append(untagged, answer), "\n"); !strings.Contains(got, text) {
					t.Errorf("%s: %q lacks %q", command, got, text)
				}
			}
			ada.ok("ENABLE QRESYNC")
			expect("STATUS "+c.folder+" (UIDVALIDITY)", fmt.Sprintf("(UIDVALIDITY %d)", want))
			expect(`LIST "" `+c.folder+" RETURN (STATUS (UIDVALIDITY))", fmt.Sprintf("(UIDVALIDITY %d)", want))
			expect("APPEND "+c.folder+" {17+}\r\nSubject: b\r\n\r\nb\r\n", fmt.Sprintf("[APPENDUID %d 2]", want))
			expect("SELECT "+c.folder, fmt.Sprintf("[UIDVALIDITY %d]", want))
			ada.ok("COPY 1 " + c.other)
			ada.ok("SELECT " + c.other)
			expect("COPY 1 "+c.folder, fmt.Sprintf("[COPYUID %d 1 3]", want))

			expect(fmt.Sprintf("SELECT %s (QRESYNC (%d 1))", c.folder, want), " FETCH (")
			for _, stale := range []uint32{1, want - 1} {
				got := strings.Join(ada.ok(fmt.Sprintf("SELECT %s (QRESYNC (%d 1))", c.folder, stale)), "\n")
				if strings.Contains(got, " FETCH (") {
					t.Errorf("the cache of UIDVALIDITY %d was accepted: %q", stale, got)
				}
			}
		})
	}
}
