package hosted

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/part/parttest"
	"posthouse/mailstore"
	"posthouse/mailstore/mime"
)

func TestOneNoticeNamesTheLabelsThatDidNotFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		o := parttest.NewOffice(t)
		anna := o.User("anna")
		o.Start(LabelNoticesPart(o.Host()))
		check(o.Mail.Create(t.Context(), anna.Mailbox, 0))
		box, err := o.Mail.Mailbox(anna.Mailbox)
		check(err)

		add := func(name string, flags ...mailstore.Flag) *mailstore.Folder {
			const text = "Subject: a\r\n\r\nText\r\n"
			draft := o.Journal.NewDraft()
			draft.WriteString(text)
			check(draft.Seal(t.Context()))
			structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
			check(err)
			folder, err := box.Folder(name)
			check(err)
			_, _, err = folder.Append(t.Context(), []mailstore.AppendMessage{{Draft: draft, Structure: structure, Flags: flags}})
			check(err)
			return folder
		}
		var used []mailstore.Flag
		for i := range mailstore.MaxKeywords {
			used = append(used, mailstore.Flag(fmt.Sprint("k", i)))
		}
		add("Trash", used...)
		add("INBOX", "k1", "Big=20deal", "$Forwarded")
		inbox := add("INBOX", "$label1")
		copyEach := func(wantNotices int) {
			t.Helper()
			for _, uid := range []mailstore.UID{1, 2} {
				_, err := inbox.Copy(t.Context(), []mailstore.UID{uid}, "Trash")
				check(err)
				time.Sleep(time.Second)
			}
			time.Sleep(time.Minute)
			if len(o.Sent()) != wantNotices {
				t.Fatalf("want %d notices: %q", wantNotices, o.Sent())
			}
		}

		copyEach(1)
		notice := o.Sent()[0]
		if notice.To != anna.Address || !strings.Contains(notice.Text, "\n\n- Trash: $Forwarded\n- Trash: Big deal\n- Trash: Important\n\n") {
			t.Errorf("got %q", notice)
		}
		copyEach(1)
		time.Sleep(noticeInterval)
		copyEach(2)

		time.Sleep(noticeInterval)
		_, err = inbox.Copy(t.Context(), []mailstore.UID{2}, "Trash")
		check(err)
		time.Sleep(time.Second)
		o.Stop()
		if len(o.Sent()) != 3 {
			t.Errorf("a stop loses the notice that is due: %q", o.Sent())
		}
	})
}
