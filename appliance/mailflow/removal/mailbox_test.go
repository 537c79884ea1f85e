package removal

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/mailstore"
	"posthouse/transport"
)

// The receipt is a former home's. The only copy was delivered again at the new home, and has moved with its mailbox since.
func TestUndoPutsBackACopyThatAHandoverMovedToTrash(t *testing.T) {
	for folder, wantInInbox := range map[string]int{"Trash": 1, "Drafts": 0} {
		office := parttest.NewOffice(t)
		office.Open()
		m := office.User("anna").Mailbox
		must(t, office.Mail.Create(t.Context(), m, 0))
		box, err := office.Mail.Mailbox(m)
		must(t, err)

		const text = "From: it@example.net\r\nSubject: Your password\r\n\r\nText\r\n"
		draft, structure, err := officemail.NewDraft(t.Context(), office.Journal, strings.NewReader(text))
		must(t, err)
		f, err := box.Folder(folder)
		must(t, err)
		_, _, err = f.Append(t.Context(), []mailstore.AppendMessage{{Draft: draft, Structure: structure, Received: time.Unix(2000, 0)}})
		must(t, err)
		found, err := newScanner(time.Time{}, func(*header, time.Time) bool { return true }).everywhere(box)
		must(t, err)

		removed := removedCopy{stamp: found[0].stamp(), Delivery: transport.MessageID{1}, Folder: inbox}
		removed.Received = 1000
		sources := copySources{unused: found}
		_, err = sources.restore(t.Context(), box, &removed)
		must(t, err)

		f, err = box.Folder(inbox)
		must(t, err)
		_, messages, err := f.List()
		must(t, err)
		if len(messages) != wantInInbox {
			t.Errorf("with a copy in %s, the inbox has %d messages, want %d", folder, len(messages), wantInInbox)
		}
	}
}
