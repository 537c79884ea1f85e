package simtest

import (
	"slices"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// usePOP3 puts a message and a copy of it into Eva's inbox, and remembers their IDs.
func (l *lifecycle) usePOP3() {
	l.must(api.ChangeSettings.Do(Ctx(), l.admin(), apitypes.SettingsChange{POP3: new(true)}))
	eva := l.imap(l.eva)
	defer eva.Close()
	l.appendMail(eva, "INBOX", text(customerAddress, l.address(l.eva), testSubject+"pop3"))
	inbox, err := eva.Select("INBOX", nil).Wait()
	l.must(err)
	_, err = eva.Copy(imap.SeqSetNum(inbox.NumMessages), "INBOX").Wait()
	l.must(err)
	l.eva.store("INBOX", testSubject+"pop3")
	l.eva.store("INBOX", testSubject+"pop3")
	l.w.Until("all offices serve POP3", time.Minute, l.w.Equal)
	ids := l.listPOP3()
	if l.pop3IDs = ids[len(ids)-2:]; l.pop3IDs[1] != l.pop3IDs[0]+".1" {
		l.t.Fatalf("a message and its copy have the IDs %q", l.pop3IDs)
	}
}

func (l *lifecycle) listPOP3() (ids []string) {
	c, response := l.w.Office(l.eva.home).pop3(l.address(l.eva), testPassword)
	if c != nil {
		defer c.conn.Close()
	}
	if !strings.HasPrefix(response, "+OK") {
		l.t.Fatalf("Eva cannot sign in by POP3: %s", response)
	}
	for _, line := range c.pop3Lines(l.t, "UIDL") {
		ids = append(ids, strings.Fields(line)[1])
	}
	return ids
}

// checkPOP3 checks that the IDs are unique, and that a client would fetch no earlier message again.
func (l *lifecycle) checkPOP3() {
	ids := l.listPOP3()
	l.compare("Eva's POP3 IDs, compared with the distinct ones", ids, slices.Compact(slices.Sorted(slices.Values(ids))))
	for _, id := range l.pop3IDs {
		if !slices.Contains(ids, id) {
			l.t.Errorf("Eva's inbox lacks the POP3 ID %s: %q", id, ids)
		}
	}
}
