package simtest

import (
	"errors"
	"io"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/mailstore/access"
	"posthouse/mesh"
)

// mail opens the mailbox of another office's user on behalf of person, who has signed in at this office.
func (o *Office) mail(person, whose string) (access.Mail, error) {
	o.w.tb.Helper()
	hq := o.w.Office("hq") // it knows all users
	us, err := api.Users.Call(Ctx(), hq.API())
	if err != nil {
		o.w.tb.Fatal(err)
	}
	var id mesh.ID
	for _, u := range us {
		if u.Address == person+"@"+Domain && id.UnmarshalText([]byte(u.ID)) != nil {
			o.w.tb.Fatal(u.ID)
		}
	}
	return o.process().node.OpenMailbox(Ctx(), id, hq.mailbox(whose+"@"+Domain))
}

// praha is a plain member. It could be stolen, so it is not trusted to act for other offices' users.
func TestMailIsShownAtSignInOffice(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		for _, office := range []string{"plzen", "hq"} {
			mail, err := w.Office(office).mail("plzen", "plzen")
			if err != nil {
				t.Fatalf("at %s: %v", office, err)
			}
			now, err := mail.Wait(Ctx(), 0)
			if err != nil {
				t.Fatalf("at %s: %v", office, err)
			}
			large := sizedText("a@example.net", "plzen@"+Domain, "seen at "+office, 3<<20)
			pause := time.Second
			if office == "hq" {
				pause = 6 * time.Minute // longer than one request lasts
			}
			go func() {
				time.Sleep(pause)
				if _, err := mail.Add(Ctx(), "INBOX", access.NewMessage{Content: strings.NewReader(large), Size: int64(len(large))}); err != nil {
					t.Error(err)
				}
			}()
			if next, err := mail.Wait(Ctx(), now); err != nil || next == now {
				t.Errorf("at %s, waiting ended with %v", office, err)
			}
			p, err := mail.Search(Ctx(), "INBOX", access.Query{Subject: []string{"SEEN AT " + office}}, 0, 10)
			if err != nil || len(p.Messages) != 1 {
				t.Fatalf("at %s: %+v %v", office, p, err)
			}
			r, err := mail.Open(Ctx(), p.Messages[0].ID, "")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := r.Seek(1<<20, io.SeekStart); err != nil {
				t.Error(err)
			}
			if b, err := io.ReadAll(r); err != nil || string(b) != large[1<<20:] {
				t.Errorf("at %s: %d bytes, %v", office, len(b), err)
			}
			r.Close()
		}
		if _, err := w.Office("plzen").mail("hq", "plzen"); !errors.Is(err, access.ErrForbidden) {
			t.Errorf("somebody else's mailbox is open at home: %v", err)
		}
		mail, err := w.Office("hq").mail("hq", "plzen")
		if err == nil {
			_, err = mail.Folders(Ctx())
		}
		if !errors.Is(err, access.ErrForbidden) {
			t.Errorf("somebody else's mailbox is open at hq: %v", err)
		}
		mail, err = w.Office("praha").mail("plzen", "plzen")
		if err == nil {
			_, err = mail.Folders(Ctx())
		}
		if !errors.Is(err, access.ErrForbidden) || access.UserMessage(err) == "" {
			t.Errorf("a plain member is believed about others: %v", err)
		}
		if mail, err = w.Office("praha").mail("praha", "praha"); err == nil {
			_, err = mail.Folders(Ctx())
		}
		if err != nil {
			t.Error(err)
		}
		w.Office("plzen").Kill()
		if mail, err = w.Office("hq").mail("plzen", "plzen"); err == nil {
			_, err = mail.Folders(Ctx())
		}
		if !strings.HasPrefix(access.UserMessage(err), "The mailbox is hosted at plzen") {
			t.Errorf("with plzen off: %v", err)
		}
	})
}

// The folder is renamed as webmail and IMAP do it.
func TestRuleFollowsRenamedFolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := NewWorld(t, "hq")
		defer w.Close()
		w.Found()
		hq := w.Office("hq")
		hq.enableWeb()
		mail, err := hq.mail("hq", "hq")
		if err != nil {
			t.Fatal(err)
		}
		page := func(path string, form url.Values, want string) {
			t.Helper()
			if _, text := hq.browse("hq", path, form); !strings.Contains(text, want) {
				t.Errorf("%s has no %q:\n%s", path, want, text)
			}
		}
		if err := mail.CreateFolder(Ctx(), "Shop/Bills"); err != nil {
			t.Fatal(err)
		}
		_, form := hq.browse("hq", "/me/rules/edit", nil)
		seen := regexp.MustCompile(`name="seen" value="(\w+)"`).FindStringSubmatch(form)
		if seen == nil {
			t.Fatal(form)
		}
		hq.browse("hq", "/me/rules/edit", url.Values{"seen": seen[1:], "n": {"-1"}, "what": {"from"}, "text": {"joe"}, "folder": {"Shop/Bills"},
			"do": {"save"}})
		page("/me/rules", nil, "move to Shop/Bills")
		if err := mail.RenameFolder(Ctx(), "Shop", "Work"); err != nil {
			t.Fatal(err)
		}
		page("/me/rules", nil, "move to Work/Bills")
		if err := mail.DeleteFolder(Ctx(), "Work/Bills"); err != nil {
			t.Fatal(err)
		}
		page("/me/rules", nil, "The folder Work/Bills no longer exists, so matching messages stay in the inbox.")
	})
}
