package simtest

import (
	"fmt"
	"html"
	"math"
	"math/rand/v2"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2"
	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const (
	// longRoundTrip dwarfs all other delays, so that a response time divided by it counts round trips.
	longRoundTrip = 500 * time.Millisecond
	salesFolder   = "Shared/sales"
)

// shareSales gives the users of hq and plzen a mailbox at hq.
func shareSales(t *testing.T, w *World) {
	change := apitypes.SharedMailboxChange{Address: "sales@" + Domain, Home: new("hq"), Add: []string{plzenUser, hqUser}}
	if _, err := api.CreateSharedMailbox.Call(Ctx(), w.Office("hq").API(), change); err != nil {
		t.Fatal(err)
	}
	time.Sleep(5 * time.Second)
}

// inquiry returns a message with about 2 kB of header, and the given number of words both as text and as HTML. Every
// tenth message and the two after it form a conversation.
func inquiry(n, words int) string {
	random := rand.New(rand.NewPCG(1, uint64(n)))
	prose := func(words int, lineEnd string) string {
		var b strings.Builder
		for i := range words {
			if fmt.Fprintf(&b, " w%x", random.IntN(1+random.IntN(5000))); i%12 == 11 {
				b.WriteString(lineEnd)
			}
		}
		return b.String()
	}
	header := fmt.Sprintf("From: <customer%d@example.org>\r\nSubject: Inquiry %d.\r\nMessage-ID: <%d@example.org>\r\n", n, n, n)
	if n%10 == 1 || n%10 == 2 {
		header += fmt.Sprintf("In-Reply-To: <%d@example.org>\r\n", n-1)
	}
	return header + "X-Trace:" + prose(380, "\r\n") + "\r\nContent-Type: multipart/mixed; boundary=a\r\n\r\n" +
		"--a\r\nContent-Type: multipart/alternative; boundary=b\r\n\r\n" +
		"--b\r\nContent-Type: text/plain\r\n\r\n" + prose(words, "\r\n") +
		fmt.Sprintf("\r\n--b\r\nContent-Type: text/html\r\n\r\n<p>Start of %d.", n) + prose(words, "<br>\r\n") + fmt.Sprintf(" End of %d.", n) +
		"\r\n--b--\r\n--a\r\nContent-Type: application/octet-stream; name=order.bin\r\n\r\nthe order\r\n--a--\r\n"
}

// addInquiries appends messages to a folder as an office's user, creating the folder if necessary.
func addInquiries(t *testing.T, w *World, office, folder string, first, count, words int) {
	t.Helper()
	c, err := w.Login(office, testPassword)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	c.Create(folder, nil).Wait() // it may exist
	for n := first; n < first+count; n++ {
		text := inquiry(n, words)
		a := c.Append(folder, int64(len(text)), &imap.AppendOptions{Time: time.Now().Add(time.Duration(n-5000) * time.Minute)})
		a.Write([]byte(text))
		a.Close()
		if _, err := a.Wait(); err != nil {
			t.Fatal(err)
		}
	}
}

// checkRoundTrips fails if do takes more than limit round trips, rounded to a whole number.
func checkRoundTrips(t *testing.T, what string, limit float64, do func()) {
	t.Helper()
	start := time.Now()
	do()
	trips := float64(time.Since(start)) / float64(longRoundTrip)
	if math.Round(trips) > limit {
		t.Errorf("%s: %.1f round trips, want at most %.0f", what, trips, limit)
	} else {
		t.Logf("%s: %.1f round trips", what, trips)
	}
}

// clicker follows the links and submits the forms of the mail page, with the requests that a browser adds.
type clicker struct {
	*webmailUser
	where string  // for the log
	limit float64 // round trips per click
	url   string
	page  string // with its frames
}

// find returns the first group of a pattern's first match on the page.
func (c *clicker) find(pattern string) string {
	c.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(c.page)
	if match == nil {
		c.t.Fatalf("%s: %s has no %s", c.where, c.url, pattern)
	}
	return html.UnescapeString(match[1])
}

// row returns the value of the checkbox and the link in the row of a message.
func (c *clicker) row(n int) (refs, link string) {
	c.t.Helper()
	for row := range strings.SplitSeq(c.page, `<input type="checkbox" name="id" `) {
		if row, _, _ = strings.Cut(row, "</a>"); strings.HasPrefix(row, "value=") && strings.Contains(row, fmt.Sprintf("Inquiry %d.", n)) {
			r := clicker{webmailUser: c.webmailUser, page: row}
			return r.find(`value="([^"]*)"`), r.find(`href="([^"]*)"`)
		}
	}
	c.t.Fatalf("%s: %s does not list message %d", c.where, c.url, n)
	return "", ""
}

var bodyFrame = regexp.MustCompile(`(?s)<iframe class="sent".*? src="([^"]*)"`)

// load requests a URL, with a form unless it is nil, and then the target of a redirect and the frames.
func (c *clicker) load(path string, form url.Values) {
	c.t.Helper()
	var r webResponse
	if form != nil {
		r = c.do(http.MethodPost, path, "application/x-www-form-urlencoded", []byte(form.Encode()))
	} else {
		r = c.get(path)
	}
	for r.location != nil {
		path = r.location.RequestURI()
		r = c.get(path)
	}
	if r.status != http.StatusOK {
		c.t.Fatalf("%s: %s: %d %s", c.where, path, r.status, alertText(r.body))
	}
	c.url, c.page = path, r.body
	for _, frame := range bodyFrame.FindAllStringSubmatch(r.body, -1) {
		c.page += c.get(html.UnescapeString(frame[1])).body
	}
}

// click measures a load, and checks that the result contains want.
func (c *clicker) click(what, path string, form url.Values, want string) {
	c.t.Helper()
	time.Sleep(time.Second)
	checkRoundTrips(c.t, c.where+", "+what, c.limit, func() { c.load(path, form) })
	if !strings.Contains(c.page, want) {
		c.t.Errorf("%s, %s: the page lacks %q", c.where, what, want)
	}
}

// act applies an action to the row of a message.
func (c *clicker) act(what string, n int, form url.Values, want string) {
	c.t.Helper()
	refs, _ := c.row(n)
	form.Set("id", refs)
	form.Set("back", c.url)
	form.Set("next", c.find(`name="next" value="([^"]*)"`))
	c.click(what, "/webmail/act", form, want)
}

// actAndUndo applies an action, undoes it, and checks that the list has the message again.
func (c *clicker) actAndUndo(what string, n int, form url.Values, want string) {
	c.t.Helper()
	c.act(what, n, form, want)
	undo := url.Values{"do": {"undo"}, "back": {c.url}, "did": {c.find(`name="did" value="([^"]*)"`)}}
	c.click("undo: "+what, "/webmail/act", undo, "")
	c.row(n)
}

// clickThrough uses a folder that holds the inquiries up to number last, which ends in 9.
func (c *clicker) clickThrough(folder, filed, elsewhere string, last int) {
	c.t.Helper()
	end := func(n int) string { return fmt.Sprintf("End of %d.", n) }
	open := func(what string, n int, want string) {
		c.t.Helper()
		_, link := c.row(n)
		c.click(what, link, nil, want)
	}
	list := "/webmail?" + url.Values{"in": {folder}}.Encode()
	c.click("list", list, nil, fmt.Sprintf("Start of %d.", last))
	c.click("next page", c.find(`href="([^"]*)" rel="next"`), nil, "Start of 5.")
	c.click("search", list+"&find=customer7%40example.org", nil, "Start of 7.")
	c.click("sort by sender", list+"&sort=sender", nil, "Start of 0.")
	c.load(list, nil)
	open("open a conversation", last-7, end(last-9))
	open("open a message", last, end(last))
	page := *c
	c.click("attachment", page.find(`href="(/webmail/file[^"]*part=2)"`), nil, "the order")
	c.click("reply form", page.find(`href="(/webmail/write[^"]*answer=[^"]*)"`), nil, end(last))
	*c = page
	c.actAndUndo("flag", last, url.Values{"do": {"flag"}}, "1 message flagged")
	c.act("flag", last, url.Values{"do": {"flag"}}, "1 message flagged")
	c.act("delete and open the next", last, url.Values{"do": {"delete"}}, end(last-1))
	c.act("move", last-7, url.Values{"into": {filed}}, "3 messages moved")
	c.act("move to another mailbox", last-1, url.Values{"into": {elsewhere}}, "1 message moved")
	c.load("/webmail?"+url.Values{"in": {filed}}.Encode(), nil)
	c.actAndUndo("delete from a subfolder", last-7, url.Values{"do": {"delete"}}, "3 messages deleted")
	c.act("delete from a subfolder", last-7, url.Values{"do": {"delete"}}, "3 messages deleted")
	c.load(list, nil)
	c.actAndUndo("delete", last-2, url.Values{"do": {"delete"}}, "1 message deleted")
	c.actAndUndo("move", last-2, url.Values{"into": {filed}}, "1 message moved")
	c.actAndUndo("move to another mailbox", last-2, url.Values{"into": {elsewhere}}, "1 message moved")
}

// unreadInSales returns the count in the sidebar of the user's own inbox.
func (c *clicker) unreadInSales() string {
	c.t.Helper()
	c.click("unread count", "/webmail", nil, "")
	return c.find(`(?s)href="/webmail\?in=Shared%2Fsales".*?>(\d+)<`)
}

func TestRoundTripsPerClick(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		plzen := w.Office("plzen")
		plzen.enableWeb()
		shareSales(t, w)
		addInquiries(t, w, "hq", salesFolder, 0, 100, 1000)
		addInquiries(t, w, "hq", salesFolder+"/Filed", 0, 0, 0)
		addInquiries(t, w, "hq", salesFolder+"/Warm", 0, 0, 0)
		addInquiries(t, w, "plzen", "Warm", 1000, 150, 1000)
		addInquiries(t, w, "plzen", "INBOX", 0, 100, 1000)
		addInquiries(t, w, "plzen", "Filed", 0, 0, 0)
		addInquiries(t, w, "plzen", "Taken", 0, 0, 0)
		w.SetLine("hq", "plzen", Quality{Latency: longRoundTrip / 2})
		time.Sleep(time.Minute)

		// Other messages warm the connection in both directions.
		warm, err := w.opens("plzen", "Warm")
		if err == nil {
			_, err = warm.Copy(imap.SeqSet{{Start: 1}}, salesFolder+"/Warm").Wait()
			warm.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
		c := &clicker{webmailUser: &webmailUser{t, plzen, plzen.signIn("plzen")}}
		for skip := 0; skip < 150; skip += 50 {
			c.load(fmt.Sprintf("/webmail?in=%s/Warm&skip=%d", salesFolder, skip), nil)
		}

		c.where, c.limit = "shared", 3
		c.clickThrough(salesFolder, salesFolder+"/Filed", "Taken", 99)
		c.act("assign", 96, url.Values{"assign": {hqUser}}, "assigned to ")
		assigned := c.find(`assigned to ([^<]*)<`)
		c.actAndUndo("reassign", 96, url.Values{"assign": {plzenUser}}, "1 message assigned")
		if got := c.find(`assigned to ([^<]*)<`); got != assigned {
			t.Errorf("assigned to %s after the undo, want %s", got, assigned)
		}
		c.where, c.limit = "own", 0
		c.clickThrough("INBOX", "Filed", "Taken", 99)
		if got := c.unreadInSales(); got != "94" {
			t.Errorf("%s unread messages after 5 were removed and another was opened", got)
		}

		c.limit = 3
		c.actAndUndo("move to the shared mailbox", 82, url.Values{"into": {salesFolder}}, "3 messages moved")
		c.act("move unread mail to the shared mailbox", 82, url.Values{"into": {salesFolder}}, "3 messages moved")
		if got := c.find(`(?s)href="/webmail\?in=Shared%2Fsales".*?>(\d+)<`); got != "97" {
			t.Errorf("%s unread messages right after 3 were added", got)
		}
		c.limit = 0
		addInquiries(t, w, "hq", salesFolder, 200, 1, 10)
		time.Sleep(longRoundTrip)
		if got := c.unreadInSales(); got != "98" {
			t.Errorf("%s unread messages after one more arrived", got)
		}

		w.Cut("hq").FromAll()
		c.where = "own, while hq is cut off"
		c.clickThrough("INBOX", "Filed", "Taken", 79)
		time.Sleep(time.Hour)
		if got := c.unreadInSales(); got != "98" {
			t.Errorf("%s unread messages during the outage", got)
		}
	})
}

func TestRoundTripsPerCopy(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		shareSales(t, w)
		addInquiries(t, w, "hq", salesFolder, 0, 1000, 10)
		addInquiries(t, w, "plzen", "INBOX", 0, 1000, 10)
		w.SetLine("hq", "plzen", Quality{Latency: longRoundTrip / 2})
		time.Sleep(time.Minute)
		c, err := w.Login("plzen", testPassword)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		selectFolder := func(c *imapclient.Client, folder string) uint32 {
			t.Helper()
			box, err := c.Select(folder, nil).Wait()
			if err != nil {
				t.Fatal(err)
			}
			return box.NumMessages
		}
		// transfer copies or moves the first messages of a folder to a new folder of the other mailbox.
		transfer := func(verb, from, to string, count uint32, limit float64) {
			t.Helper()
			if err := c.Create(to, nil).Wait(); err != nil {
				t.Fatal(err)
			}
			left, set := selectFolder(c, from), imap.SeqSet{{Start: 1, Stop: count}}
			checkRoundTrips(t, fmt.Sprintf("%s of %d from %s to %s", verb, count, from, to), limit, func() {
				if verb == "COPY" {
					_, err = c.Copy(set, to).Wait()
				} else {
					_, err = c.Move(set, to).Wait()
					left -= count
				}
			})
			if copies, originals := selectFolder(c, to), selectFolder(c, from); err != nil || copies != count || originals != left {
				t.Errorf("%s to %s: %d copies and %d originals, want %d and %d; %v", verb, to, copies, originals, count, left, err)
			}
		}
		for _, way := range [][2]string{{salesFolder, ""}, {"INBOX", salesFolder + "/"}} {
			from, to := way[0], way[1]
			transfer("COPY", from, to+"Warm", 1000, math.Inf(1))
			transfer("COPY", from, to+"A", 10, 3)
			transfer("COPY", from, to+"B", 1000, 20)
			transfer("MOVE", from, to+"C", 1000, 20)
			addInquiries(t, w, "plzen", from, 0, 10, 10)
			transfer("MOVE", from, to+"D", 10, 4)
		}
	})
}
