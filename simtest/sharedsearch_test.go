package simtest

import (
	"net/url"
	"testing"
	"time"
)

func TestSearchCoversASharedMailboxAtAnotherOffice(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		plzen.enableWeb()
		shareSales(t, w)
		addInquiries(t, w, "hq", salesFolder, 10, 1, 10)
		addInquiries(t, w, "hq", salesFolder+"/Filed", 20, 1, 10)
		addInquiries(t, w, "plzen", "INBOX", 30, 1, 10)
		time.Sleep(time.Minute)
		c := &clicker{webmailUser: &webmailUser{t, plzen, plzen.signIn("plzen")}}
		search := func(scope, want string) {
			t.Helper()
			c.load("/webmail?"+url.Values{"find": {"from:example.org"}, "scope": {scope}}.Encode(), nil)
			if got := c.find(`(\d+) messages? found`); got != want {
				t.Errorf("%s messages were found in %q, want %s", got, scope, want)
			}
		}
		search(salesFolder, "2")
		search("", "1")
		search("*", "3")

		w.Cut("hq").FromAll()
		time.Sleep(time.Minute)
		search("*", "1")
		c.find(`(is unreachable and was not searched)`)
	})
}
