package webmail

import (
	"fmt"
	"testing"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/browsertest"
)

func (b mailPageBrowser) waitForRows(subjects string) {
	b.t.Helper()
	b.Wait(fmt.Sprintf(`[...document.querySelectorAll(".row .subject")].map((e) => e.textContent).join(" ") === %q &&
		!document.querySelector(".htmx-request, #sort[open]")`, subjects))
}

func (b mailPageBrowser) chooseFromSortMenu(name string) {
	b.t.Helper()
	b.Click("#sort > summary")
	b.ClickText("#sort .menu > *", name)
}

func TestPartSortMenu(t *testing.T) {
	base, mail, _ := newWebmail(t, func(d *fakes) {
		d.Usage = func(portal.User) (int64, int64, error) { return 1.6e9, 5e9, nil }
	})
	f := mailPageFixture{t: t, url: base, mail: mail}
	b := mailPageBrowser{browsertest.Start(t), f, newFaultyLine(t, base)}
	defer b.Open("about:blank")
	b.Desktop()
	b.storeSortable(inbox)
	b.visit("/webmail")
	b.chooseFromSortMenu("Group into conversations")
	b.waitForRows("d c b a")
	b.chooseFromSortMenu("Size")
	b.waitForRows("b d a c")
	b.Audit()

	// The order survives an action and a live update.
	b.Click(".row > a")
	b.waitForConversation("b")
	b.Press("e")
	b.waitForConversation("d")
	b.store(inbox, "Subject: e\n\nHello\n", 2*time.Hour)
	b.waitForRows("d a c e")

	// The keys follow it across pages.
	b.storeNumbered(pageSize)
	b.visit("/webmail?sort=oldest&open=last")
	b.waitForConversation("Mail 45")
	for _, step := range [][2]string{{"j", "Mail 46"}, {"j", "Mail 47"}, {"k", "Mail 46"}, {"k", "Mail 45"}} {
		b.Press(step[0])
		b.waitForConversation(step[1])
	}
	b.CheckErrors()
}
