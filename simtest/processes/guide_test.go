package processes

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

// guideVisitor has the guide of a new demo open.
type guideVisitor struct {
	*browsertest.Browser
	t           *testing.T
	mesh        *Mesh
	link, width string
	film        *animation // nil unless it is being recorded
}

func visitGuide(t *testing.T, width string) *guideVisitor {
	m := up(t, []string{"hq", "plzen", "praha"}, "--guide")
	links := regexp.MustCompile(`https?://\S+`).FindAllString(m.printed, -1)
	// make adds one line, and a demo in the foreground another.
	if len(links) != 1 || strings.Count(m.printed, "\n") > 10 {
		t.Fatalf("want one link in at most 10 lines:\n%s", m.printed)
	}

	v := &guideVisitor{Browser: browsertest.Start(t), t: t, mesh: m, link: links[0], width: width}
	v.openGuide(v.Browser)
	v.Wait(`document.getElementById("delivered").textContent > 2`)
	v.Audit()
	v.picture(v.Browser, "start")
	return v
}

func (v *guideVisitor) openGuide(b *browsertest.Browser) {
	if v.width == "390" {
		b.Phone()
	}
	b.Open(v.link)
}

func (v *guideVisitor) picture(b *browsertest.Browser, name string) {
	if dir := os.Getenv("PICTURES"); dir != "" {
		b.Screenshot(filepath.Join(dir, "guide-"+name+"-"+v.width+".png"))
	}
}

// follow clicks a link of the guide in another tab, which takes the name of the link's target so that the page opens there.
func (v *guideVisitor) follow(label string, use func(*browsertest.Browser)) {
	b := v.NewTab()
	v.openGuide(b)
	b.Wait(fmt.Sprintf(`window.name = [...document.links].findLast((a) => a.textContent === %q).target`, label))
	b.ClickText("a.btn, #method a", label)
	b.Wait(`location.hostname.endsWith(".demo.localhost")`)
	// The webmail's first page reloads itself in the browser's time zone.
	b.Wait(`document.readyState === "complete" && !document.querySelector('[data-zone]:not([data-zone="Europe/Prague"], #state)')`)
	use(b)
	v.picture(b, strings.ReplaceAll(label, " ", "-"))
	b.Open("about:blank")
}

// await waits until a step has reported a text and nothing is under way.
func (v *guideVisitor) await(number int, want string) {
	v.t.Helper()
	var text string
	v.mesh.WaitFor(fmt.Sprintf("step %d reports %q", number, want), 5*time.Minute, func() bool {
		v.film.record(v.t, v.Browser)
		text = v.Text(fmt.Sprint("#step-", number))
		if strings.Contains(text, "This failed") || v.Text("#lost") != "0" {
			v.t.Fatal(v.Text("main"))
		}
		return strings.Contains(text, want) && !strings.Contains(text, "…")
	})
	v.film.hold(v.t, v.Browser)
	v.t.Log(strings.Fields(text))
}

func (v *guideVisitor) runStep(number int) {
	v.t.Helper()
	results := []string{"Headquarters reached Plzeň through", "was still accepted", "David has no response yet",
		"was elected in place of", "showed the mail of Gita", "Brno had sent and received mail", "its disk was deleted"}
	v.Click(fmt.Sprintf(`#steps .step[value="%d"]`, number))
	if v.width == "1280" {
		v.ClickAgain() // a double click runs the step once
	}
	v.WaitVisible(fmt.Sprintf("#step-%d .activity", number)) // until then, a repeated step shows its earlier result
	v.await(number, results[number-1])
	v.picture(v.Browser, fmt.Sprint("step", number))

	switch number {
	case 2:
		v.WaitText("#mesh .waiting", "for Plzeň")
		v.WaitText("#mesh a.down", "Plzeň")
		v.follow("Webmail as David", v.writeWithinOffice)
		v.ClickText("button", "Reconnect")
		v.await(number, "waiting messages arrived")
	case 3:
		v.follow("Rooms as David", func(b *browsertest.Browser) { b.WaitText("main", "as of ") })
		v.ClickText("button", "Reconnect")
		v.await(number, "Anna has the room. David was declined, and got the message “Big room is unavailable")
	case 4:
		v.WaitText("#mesh a", "★")
		if text := v.Text("#step-4"); !strings.Contains(text, "Plzeň was elected") && !strings.Contains(text, "handed over to Plzeň") {
			v.t.Errorf("the result does not name the master: %s", text)
		}
	case 5:
		v.WaitVisible("#unknown")
		v.follow("Webmail as Gita", func(b *browsertest.Browser) {
			b.WaitText("#outage", "This is a read-only copy")
			b.Click(".row > a")
			b.WaitVisible("#messages")
		})
	case 6:
		v.WaitText("#mesh", "Brno")
		v.Wait(`document.querySelectorAll("#mesh .map-wide a").length === 4`)
		user, _ := v.mesh.State().UserAt("brno")
		v.follow("Webmail as "+user.FirstName(), func(b *browsertest.Browser) { b.WaitVisible("#list") })
	case 7:
		v.WaitVisible("#unknown")
		v.ClickText("button", "Recover the office")
		v.await(number, "continue at Headquarters")
		v.checkRecovery()
	}
	v.Wait(`(({top, bottom}) => top >= 0 && bottom <= innerHeight)(document.getElementById("mesh").getBoundingClientRect())`)
}

func (v *guideVisitor) checkRecovery() {
	v.t.Helper()
	text := v.Text("#step-7")
	counts := regexp.MustCompile(`Of the (\d+) messages on that disk, (\d+) arrived`).FindStringSubmatch(text)
	if counts == nil || counts[1] == "0" || counts[1] != counts[2] {
		v.t.Errorf("the recovery did not bring the waiting mail: %s", text)
	}
	for _, office := range v.mesh.State().Destroyed {
		if _, err := os.Stat(filepath.Join(v.mesh.Dir, office)); err == nil {
			v.t.Errorf("the disk of %s still exists", office)
		}
	}
	v.picture(v.Browser, "recovered")
}

// loseMail destroys an office that was cut off, so that its waiting mail had no second copy.
func (v *guideVisitor) loseMail(office string) {
	v.t.Helper()
	if _, err := demo.CutLine(v.mesh.Dir, office); err != nil {
		v.t.Fatal(err)
	}
	cutAt := time.Now()
	v.mesh.WaitFor("new mail waits at "+office, 2*time.Minute, func() bool {
		entries, _ := api.Queue.Call(v.t.Context(), api.NewSocketClient(filepath.Join(v.mesh.Dir, office+".sock")))
		return slices.ContainsFunc(entries, func(e apitypes.QueueEntry) bool { return e.Accepted.After(cutAt) && e.Destination != "local" })
	})
	if err := demo.Destroy(v.mesh.Dir, office); err != nil {
		v.t.Fatal(err)
	}
	v.WaitVisible("#unknown")
	v.ClickText("button", "Repair everything")
	v.mesh.WaitFor("the repair reports the loss", 5*time.Minute, func() bool { return strings.Contains(v.Text("#steps"), "Lost so far") })
	v.Wait(`document.getElementById("lost").textContent > 0`)
	v.t.Log(strings.Fields(v.Text("#counter")))
}

// readDuringOutage switches off the office of an open webmail, and follows the outage page's link to another office.
func (v *guideVisitor) readDuringOutage(b *browsertest.Browser) {
	b.Wait(`navigator.serviceWorker.getRegistration().then((r) => r?.active?.state === "activated")`)
	v.runStep(4)
	b.Reload()
	b.WaitText("h1", "The server is not responding")
	b.ClickText("a", "plzen")
	b.WaitText("#outage", "This is a read-only copy")
}

func (v *guideVisitor) writeWithinOffice(b *browsertest.Browser) {
	colleague := v.mesh.User("plzen", 1)
	b.WaitVisible("#list")
	b.Click(`a[href^="/webmail/write"]`)
	b.Fill(".compose-live [name=to]", colleague.Address+"\n")
	b.Fill(".compose-live [name=subject]", "During the cut")
	b.Click(".compose [value=send]")
	v.mesh.WaitFor("the colleague has the message", time.Minute, func() bool {
		subjects, _ := v.mesh.Inbox(colleague)
		return strings.Contains(strings.Join(subjects, "\n"), "During the cut")
	})
}

func (v *guideVisitor) checkNothingIsLost() {
	v.t.Helper()
	v.WaitGone("#unknown")
	v.Wait(`document.getElementById("waiting").textContent === "0"`)
	v.t.Log(strings.Fields(v.Text("#counter")))
	if v.Text("#lost") != "0" || v.Text("#doubled") != "0" {
		v.t.Error("want 0 lost and 0 doubled")
	}
	v.Audit()
	v.picture(v.Browser, "end")
}

// PICTURES=directory saves screenshots and the README's animation; see DESIGN.md.
func TestPartGuide(t *testing.T) {
	t.Parallel()
	v := visitGuide(t, "1280")
	v.follow("Webmail as Anna", func(b *browsertest.Browser) {
		b.ClickText("#list .subject", "Order 4711: delivery date")
		b.WaitText("#read", "drawing.pdf")
	})
	v.follow("Admin console", func(b *browsertest.Browser) {
		b.WaitText("#state", "Mail is flowing normally")
		b.Wait(`document.querySelectorAll("#protection .rows > :nth-child(-n+2) .passed").length === 2`) // replicas and backups
	})

	if os.Getenv("PICTURES") != "" {
		v.film = &animation{}
		v.Viewport(1280, 960) // so that the page does not scroll
		v.Open(v.link)
	}
	for number := 1; number <= 7; number++ {
		if number == 4 {
			v.follow("Webmail as Anna", v.readDuringOutage)
		} else {
			v.runStep(number)
		}
	}
	v.checkNothingIsLost()
	v.film.save(t, filepath.Join(os.Getenv("PICTURES"), "guide.gif"))

	v.follow("Praha", func(b *browsertest.Browser) {
		b.Click(".row > a")
		b.WaitVisible("#messages")
		b.Click("#tools [value=delete]")
		v.Wait(`document.getElementById("lost").textContent === "1"`)
	})
	s := v.mesh.State()
	c, _, err := v.mesh.folder(s.Guide.Mailboxes[0], "INBOX")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Copy(imap.SeqSetNum(1), "INBOX").Wait(); err != nil {
		t.Fatal(err)
	}
	v.Wait(`document.getElementById("doubled").textContent === "1"`)

	if err := demo.Down(v.mesh.Dir); err != nil {
		t.Fatal(err)
	}
	v.WaitVisible("#stopped")
}

func TestPartGuideInReverseOnAPhone(t *testing.T) {
	t.Parallel()
	v := visitGuide(t, "390")
	v.Dark(true)
	for _, number := range []int{7, 6, 5, 4, 3, 2, 3, 7, 1} { // the steps that leave something behind are repeated
		v.runStep(number)
	}
	v.ClickText("button", "Repair everything")
	v.await(1, "Repaired")
	v.checkNothingIsLost()
	v.loseMail("brno")
}
