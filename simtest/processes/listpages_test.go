package processes

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/webapp/browsertest"
)

// The list is hosted at plzen, and the browser only ever talks to hq. PICTURES=directory saves screenshots.
func TestPartMailingListIsModeratedAndUnsubscribed(t *testing.T) {
	t.Parallel()
	const list = "news@company.test"
	m := Up(t, "hq", "plzen")
	hq := m.Node("hq")
	f := &pageFixture{Mesh: m, t: t, user: m.User("hq", 0), origin: fmt.Sprintf("https://%s:%d", hq.Address, hq.Ports.HTTPS)}
	f.commands("mailing-list add "+list+" --office plzen --name Product_news --subscription anyone --moderator "+f.user.Address,
		"mailing-list member add "+list+" petra@example.net tom@example.net")
	sender, err := m.FromOutside("joe@example.net", "hq")
	f.check(err)
	defer sender.Close()
	for _, subject := range []string{"Prices", longName, "Twice"} {
		f.check(sender.SendText(subject, "From: Joe <joe@example.net>\r\nTo: "+list+"\r\nSubject: "+subject+"\r\nContent-Type: text/html\r\n\r\n"+
			"<script>alert(1)</script><p>See <a href=\"https://example.net/prices\">our prices</a>.</p>\r\n", list))
	}
	var held []apitypes.HeldPost
	m.WaitFor("the posts are held", slack, func() bool {
		held, _ = api.HeldPosts.Call(t.Context(), m.API("hq"), list)
		return len(held) == 3
	})
	idOf := func(subject string) string {
		return held[slices.IndexFunc(held, func(p apitypes.HeldPost) bool { return p.Subject == subject })].ID
	}
	members := func() (addresses []string) {
		page, err := api.ListMembers.Call(t.Context(), m.API("hq"), apitypes.ListMemberSearch{List: list})
		f.check(err)
		for _, member := range page.Members {
			addresses = append(addresses, member.Address)
		}
		return addresses
	}
	b := browsertest.Start(t)
	audit := func(name string) {
		t.Helper()
		for _, isPhone := range []bool{true, false} {
			width := "1280"
			if b.Desktop(); isPhone {
				width = "390"
				b.Phone()
			}
			b.Dark(isPhone)
			if dir := os.Getenv("PICTURES"); dir != "" {
				b.Screenshot(filepath.Join(dir, name+"-"+width+".png"))
			}
			b.Audit()
		}
	}

	f.signIn(b)
	b.ClickText("#folders a", "Product news")
	b.ClickText("#list .btn", "Review held posts")
	b.WaitText(".held", "Every post to this list needs approval")
	audit("lists")
	b.Click(".held [href$='" + idOf("Prices") + "']")
	b.WaitText("pre", "https://example.net/prices")
	audit("post")
	b.ClickText("button", "Approve and send to 2 members")
	b.WaitText(".success", "being sent")
	b.Click(".held [href$='" + idOf(longName) + "']")
	b.ClickText("button", "Reject")
	b.WaitText(".success", "rejected")
	b.ClickText("#memberships button", "Join")
	b.WaitText("#memberships", "You are a member")
	b.ClickText("#memberships button", "Leave")
	b.WaitText("#memberships", "You are not a member")

	// A moderator who was removed can no longer use a page that is still open.
	b.Click(".held [href$='" + idOf("Twice") + "']")
	b.WaitVisible("pre")
	f.commands("mailing-list set " + list + " --moderator " + m.User("plzen", 0).Address)
	b.AllowErrors("403")
	b.ClickText("button", "Approve and send")
	b.WaitText("[role=alert]", "You are not a moderator")
	b.WaitGone(".held")

	var wg sync.WaitGroup
	var results [2]error
	for i, office := range []string{"hq", "plzen"} {
		wg.Go(func() {
			results[i] = api.ApprovePost.Do(t.Context(), m.API(office), apitypes.HeldPostRef{List: list, ID: idOf("Twice")})
		})
	}
	if wg.Wait(); (results[0] == nil) == (results[1] == nil) {
		t.Errorf("two approvals at once returned %v, want one success", results)
	}

	links := func(pattern string, count int) (paths []string) {
		m.WaitFor("mail with links to "+pattern, slack, func() bool {
			paths = f.outsideLinks(pattern)
			return len(paths) == count
		})
		return paths
	}
	unsubscribe := links("/lists/unsubscribe/", 2)
	b.Open(f.origin + unsubscribe[0])
	b.WaitText("main", "Do you want to unsubscribe")
	audit("unsubscribe")
	if got := members(); len(got) != 2 {
		t.Errorf("opening the link left the members %v", got)
	}
	b.Click("button.main")
	b.WaitText("h1", "You are unsubscribed")

	// RFC 8058 allows both encodings. The second request is a repetition.
	for contentType, body := range map[string]string{"application/x-www-form-urlencoded": "List-Unsubscribe=One-Click",
		"multipart/form-data; boundary=b": "--b\r\nContent-Disposition: form-data; name=\"List-Unsubscribe\"\r\n\r\nOne-Click\r\n--b--\r\n"} {
		if code := f.postAnonymously(unsubscribe[1], contentType, body); code != http.StatusOK || len(members()) != 0 {
			t.Errorf("one-click as %s: status %d, members %v", contentType, code, members())
		}
	}

	b.ClickText(".btn", "Subscribe again")
	b.Fill("[name=address]", "lena@example.net")
	audit("subscribe")
	b.Click("button.main")
	b.WaitText("h1", "Check your inbox")
	b.Open(f.origin + links("/lists/confirm/", 1)[0])
	b.WaitText("main", "Do you want to subscribe lena@example.net")
	if got := members(); len(got) != 0 {
		t.Errorf("opening the link subscribed %v", got)
	}
	b.Click("button.main")
	b.WaitText("h1", "You are subscribed")
	if got := members(); !slices.Equal(got, []string{"lena@example.net"}) {
		t.Errorf("the members are %v", got)
	}
	subscribe := func(address string) int {
		return f.postAnonymously("/lists/subscribe/"+list, "application/x-www-form-urlencoded", "address="+address)
	}
	for _, address := range []string{"lena@example.net", "nobody@company.test"} { // a member, and an address that is refused
		if code := subscribe(address); code != http.StatusOK {
			t.Errorf("subscribing %s: status %d, want the same as for any other address", address, code)
		}
	}
	for i := 0; subscribe("lena@example.net") != http.StatusTooManyRequests; i++ {
		if i > 50 {
			t.Fatal("subscription requests are not limited")
		}
	}
	f.administerList(b, audit)

	m.Kill("plzen")
	if code := f.postAnonymously(unsubscribe[1], "text/plain", ""); code != http.StatusServiceUnavailable {
		t.Errorf("one-click without the list's home: status %d, want 503", code)
	}
	posts := slices.DeleteFunc(m.OutsideMail(), func(s string) bool { return !slices.Contains([]string{"Prices", longName, "Twice"}, s) })
	if slices.Sort(posts); !slices.Equal(posts, []string{"Prices", "Prices", "Twice", "Twice"}) {
		t.Errorf("the two members received %v", posts)
	}
}

// administerList imports a large file in the admin console, and pages through the members.
func (f *pageFixture) administerList(b *browsertest.Browser, audit func(name string)) {
	b.Open(f.origin + "/login?as=")
	b.Fill("[name=name]", f.State().Admin.Name)
	b.Fill("[name=password]", f.State().Admin.Password+"\n")
	b.ClickText("#sidebar a", "Groups and lists")
	b.ClickText(".page-tabs a", "Mailing lists")
	b.Click("details.add summary")
	audit("console-lists")
	b.Click("main a[href$='list=news%40company.test']")
	var file strings.Builder
	for i := range 4999 {
		fmt.Fprintf(&file, "customer%04d@example.net\n", i)
	}
	b.Click("#members summary")
	b.ChooseFiles("[name=file]", f.writeFile("customers.csv", file.String()))
	b.Click("#members button.main")
	b.WaitText(".said", "Members added: 4999")
	b.ClickText(".paging a", "Next page")
	b.WaitText(".paging", "51–100 of 5000")
	b.Fill("#members [name=q]", "customer123\n")
	b.WaitGone(".paging")
	b.WaitText("#members", "customer1239@example.net")
	audit("console-list")

	b.Click("#members summary")
	b.ChooseFiles("[name=file]", f.writeFile("status.csv", "Email,Name,Status\ncustomer0001@example.net,Jitka,unsubscribed\n"))
	b.Click("#members button.main")
	b.WaitText(".said", "marks them as unsubscribed: 1 (customer0001@example.net)")
	b.ClickText("#members a", "Show unsubscribed addresses")
	b.WaitText("#members", "Unsubscribed on")
	audit("console-list-unsubscribed")
	b.ClickText("#members button", "Resubscribe")
	b.WaitText("body", "despite having unsubscribed")
}

// outsideLinks returns the distinct paths that start with prefix in the mail that has left the company.
func (f *pageFixture) outsideLinks(prefix string) (paths []string) {
	names, err := filepath.Glob(filepath.Join(f.State().Outside.MailDir, "*.eml"))
	f.check(err)
	for _, name := range names {
		text, err := os.ReadFile(name)
		f.check(err)
		paths = append(paths, regexp.MustCompile(prefix+`[0-9a-z-]+`).FindAllString(strings.ReplaceAll(string(text), "=\r\n", ""), -1)...)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// postAnonymously posts to hq without cookies or an origin. It follows no redirect and expects no cookie.
func (f *pageFixture) postAnonymously(path, contentType, body string) (code int) {
	request, err := http.NewRequestWithContext(f.t.Context(), http.MethodPost, f.origin+path, strings.NewReader(body))
	f.check(err)
	request.Header.Set("Content-Type", contentType)
	transport := &http.Transport{TLSClientConfig: f.TLS(f.Node("hq").Address), DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	f.check(err)
	defer response.Body.Close()
	_, err = io.Copy(io.Discard, response.Body)
	f.check(err)
	if len(response.Cookies()) > 0 {
		f.t.Errorf("POST %s set the cookies %v", path, response.Cookies())
	}
	return response.StatusCode
}
