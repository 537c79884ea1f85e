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
		trash := add("Trash", used...)
		label := func(flags ...mailstore.Flag) {
			t.Helper()
			change := mailstore.FlagChange{UIDs: []mailstore.UID{1}, Op: mailstore.FlagsAdd, Flags: flags, AllowsExcess: true}
			_, err := trash.ChangeFlags(t.Context(), change, 0)
			check(err)
			time.Sleep(time.Second)
		}
		labelTwice := func(wantNotices int) {
			t.Helper()
			label("k1", "Big=20deal", "$Forwarded")
			label("$label1")
			time.Sleep(time.Minute)
			if len(o.Sent()) != wantNotices {
				t.Fatalf("want %d notices: %q", wantNotices, o.Sent())
			}
		}

		labelTwice(1)
		notice := o.Sent()[0]
		if notice.To != anna.Address || !strings.Contains(notice.Text, "\n\n- Trash: $Forwarded\n- Trash: Big deal\n- Trash: Important\n\n") {
			t.Errorf("got %q", notice)
		}
		labelTwice(1)
		time.Sleep(noticeInterval)
		labelTwice(2)

		time.Sleep(noticeInterval)
		label("$label1")
		o.Stop()
		if len(o.Sent()) != 3 {
			t.Errorf("a stop loses the notice that is due: %q", o.Sent())
		}
	})
}
