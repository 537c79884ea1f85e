package webmail

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"

	"posthouse/appliance/admin/ui"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/browsertest"
	"posthouse/appliance/webapp/outbox/outboxtest"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/rows"
	"posthouse/mailstore/rules"
	"posthouse/mesh"
)

// imageServer serves the remote content of messages and records the requested paths.
type imageServer struct {
	*httptest.Server
	mu        sync.Mutex
	requested []string
}

var sizeInPath = regexp.MustCompile(`-(\d+)x(\d+)\.`)

func newImageServer(t *testing.T) *imageServer {
	e := &imageServer{}
	e.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		e.mu.Lock()
		e.requested = append(e.requested, r.URL.Path)
		e.mu.Unlock()
		width, height := 8, 8
		if m := sizeInPath.FindStringSubmatch(r.URL.Path); m != nil {
			width, _ = strconv.Atoi(m[1])
			height, _ = strconv.Atoi(m[2])
		}
		w.Write(drawn(width, height, uint8(len(r.URL.Path)*3)))
	}))
	t.Cleanup(e.Close)
	return e
}

// take returns the paths requested since its last call.
func (e *imageServer) take() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	requested := e.requested
	e.requested = nil
	return requested
}

// newWebmail serves the pages to Anna, whose mailbox is empty. The options change the default dependencies.
func newWebmail(t testing.TB, options ...func(*fakes)) (at string, mail access.Mail, kept *rows.Store) {
	return newWebmailOn(t, journaltest.NewDisk(t), options...)
}

// newWebmailOn is newWebmail with a given disk.
func newWebmailOn(t testing.TB, disk *journaltest.Disk, options ...func(*fakes)) (at string, mail access.Mail, kept *rows.Store) {
	j := disk.Open(t)
	boxes := mailstore.New(j, mailstore.Options{Quota: func(mesh.MailboxID) int64 { return 1 << 30 }})
	kept = rows.New(j, time.Now)
	ruleStore := rules.New(rules.Deps{Rows: kept})
	if err := j.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(boxes.Close)
	anna := portal.User{Address: "anna@company.test", Name: "Anna Hill", Mailbox: mesh.MailboxID{0: 1}}
	if err := boxes.Create(t.Context(), anna.Mailbox, 0); err != nil {
		t.Fatal(err)
	}
	store := access.New(access.Deps{OpenMailbox: boxes.Mailbox, NewDraft: j.NewDraft, WaitForSpace: j.Admit, LabelRows: kept})
	mail, err := store.Mailbox(anna.Mailbox)
	if err != nil {
		t.Fatal(err)
	}
	var lent []apitypes.SharedFolder
	deps := fakes{
		SharedFolders: func(context.Context, string) ([]apitypes.SharedFolder, error) { return lent, nil },
		ShareFolder: func(_ context.Context, r apitypes.FolderShare) (f apitypes.SharedFolder, err error) {
			if lent = nil; r.Access != apitypes.AccessNone {
				f = apitypes.SharedFolder{Folder: r.Folder, Readers: []string{r.With}}
				lent = append(lent, f)
			}
			return f, nil
		},
		Colleagues: func(portal.User) []Person { return []Person{{Name: "Petr Malý", Address: "petr@company.test"}} },
		Mail:       func(context.Context, portal.User) (access.Mail, error) { return mail, nil },
		Rows:       func() *rows.Store { return kept }, Zone: func() *time.Location { return time.UTC },
		Now: time.Now, Log: slog.New(slog.DiscardHandler), OurHost: func(host string) bool { return host == "hq.company.test" },
		OurAddress: func(string) bool { return true },
		Colleague:  func(string) (string, string, bool) { return "", "", false }, Named: func(string) bool { return false },
		Meeting: func(portal.User, []byte) (*schedule.Meeting, error) {
			return &schedule.Meeting{Method: "REQUEST", Title: "Tasting", Open: true, Answer: "NEEDS-ACTION", AllDay: true}, nil
		},
		Senders:    func(who portal.User) []string { return []string{who.Address} },
		Signature:  func(portal.User) (string, error) { return "Anna Hill", nil },
		People:     func(portal.User, string, int) []Person { return nil },
		MaxMessage: func() int64 { return 10 << 20 },
		Domains:    func() []string { return []string{"company.test"} },
		Outbox:     outboxtest.New(t, kept, mail, time.Now).Outbox,
		Snooze:     newSnooze(t, kept, mail),
		Rules:      func() *rules.Store { return ruleStore },
	}
	for _, option := range options {
		option(&deps)
	}
	s, err := newWithFakes(deps)
	if err != nil {
		t.Fatal(err)
	}
	open := map[string]http.Handler{"GET /webmail/static/": Static(), "GET " + layout.Prefix: layout.Static()}
	for pattern, page := range s.Pages() {
		open[pattern] = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { page(w, r, anna) })
	}
	office, err := ui.New(ui.Deps{PublicRoutes: open})
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewTLSServer(office.PublicHandler())
	t.Cleanup(server.Close)
	return server.URL, mail, kept
}

// screen sets the width of the viewport and the color scheme.
func screen(width int64, scheme string) chromedp.Action[chromedp.Void] {
	return chromedp.Steps(chromedp.EmulateViewport(width, 900), chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, emulation.SetEmulatedMedia,
			emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: scheme}}})
		return err
	}))
}

// renderedBodyScript returns the text of the open message and the height of its first frame, or null
// while a frame scrolls or the pane scrolls sideways.
const renderedBodyScript = `(() => {
	const plain = [...document.querySelectorAll(".msg .text")], frames = [...document.querySelectorAll("iframe.sent")];
	const pages = frames.map((f) => f.contentDocument);
	const wide = (e) => e.scrollWidth - e.clientWidth > 1;
	const fits = (d, i) => d?.readyState === "complete" && d.body && d.URL !== "about:blank" && frames[i].style.height &&
		!wide(d.documentElement) && d.documentElement.scrollHeight - d.documentElement.clientHeight <= 1;
	if (!plain.length && !frames.length || !pages.every(fits) || wide(document.querySelector(".read"))) return null;
	return { text: [...plain, ...pages.map((d) => d.body)].map((e) => e.innerText).join("\n"), height: frames[0]?.clientHeight ?? 0 };
})()`

type renderedBody struct {
	Text   string `json:"text"`
	Height int    `json:"height"`
}

// browser starts Chromium. show opens a page with a message and waits for its frames; screenshot
// saves an image in the directory that go test -artifacts keeps.
func browser(t *testing.T, at string) (ctx context.Context, show func(address string) renderedBody, screenshot func(name string)) {
	ctx, cancel := chromedp.NewExecAllocator(t.Context(),
		append(chromedp.DefaultExecAllocatorOptions[:], chromedp.NoSandbox, chromedp.IgnoreCertErrors)...)
	t.Cleanup(cancel)
	ctx = browsertest.NewContext(t, ctx)
	if err := chromedp.Do(ctx, screen(1280, "light")); err != nil {
		t.Fatal(err)
	}
	browser := ctx
	show = func(address string) renderedBody {
		t.Helper()
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		if err := chromedp.Do(ctx, chromedp.Navigate(at+address)); err != nil {
			t.Fatal(err)
		}
		f, err := chromedp.Run(ctx, chromedp.Poll[renderedBody](renderedBodyScript))
		if err != nil {
			why, _ := chromedp.Run(browser, chromedp.Evaluate[string](`(() => {
				const f = document.querySelector("iframe.sent"), d = f?.contentDocument, r = d?.documentElement;
				return [d?.readyState, d?.URL, f?.style.height, r?.style.zoom, r?.scrollWidth, r?.clientWidth, r?.scrollHeight, r?.clientHeight].join()
			})()`))
			t.Fatalf("%s: %v: %s", address, err, why)
		}
		return f
	}
	screenshot = func(name string) {
		t.Helper()
		b, err := chromedp.Run(ctx, chromedp.CaptureScreenshot())
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(t.ArtifactDir(), name+".png"), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return ctx, show, screenshot
}

// TestPartMessagesRenderWithoutRemoteRequests opens fifty messages from newsletters, shops and mail clients
// in Chromium, on a wide screen and on a phone. None may scroll sideways (see renderedBodyScript).
func TestPartMessagesRenderWithoutRemoteRequests(t *testing.T) {
	outside := newImageServer(t)
	at, mail, _ := newWebmail(t)
	ctx, show, screenshot := browser(t, at)
	all := samples(t, outside.URL)
	if len(all) != 50 {
		t.Fatalf("%d messages", len(all))
	}
	var opened []string
	for _, s := range all {
		id, err := mail.Add(t.Context(), "INBOX", access.NewMessage{Content: bytes.NewReader(s.Text), Size: int64(len(s.Text))})
		if err != nil {
			t.Fatal(err)
		}
		opened = append(opened, "/webmail?open="+id.String())
	}
	for i, s := range all {
		f := show(opened[i])
		if said := strings.Join(strings.Fields(f.Text), " "); s.Reads == "" || !strings.Contains(said, s.Reads) {
			t.Errorf("%s: %q is not in the text: %q", s.Name, s.Reads, said)
		}
		if marked := strings.Contains(f.Text, "(links to "); marked != (s.Name == "trap") {
			t.Errorf("%s: a link is marked: %v", s.Name, marked)
		}
		if requested := outside.take(); len(requested) > 0 {
			t.Errorf("%s: before the click the browser requested %v", s.Name, requested)
		}
	}

	// When the user asks for the images on a phone, they are loaded, and nothing else is.
	if err := chromedp.Do(ctx, screen(390, "dark")); err != nil {
		t.Fatal(err)
	}
	picture := regexp.MustCompile(`\.(png|gif)$|^/pixel2?$|^/gp/r.html$`)
	for i, s := range all {
		show(opened[i] + "&pictures=yes")
		screenshot(s.Name)
		for _, path := range outside.take() {
			if !picture.MatchString(path) || slices.Contains([]string{"/preload.png", "/content.png", "/insvg.png"}, path) {
				t.Errorf("%s: after the click the browser requested %s", s.Name, path)
			}
		}
	}
}

// TestPartRemoteImagesLoadOnClick also checks that this, like opening a message, adds one history entry.
func TestPartRemoteImagesLoadOnClick(t *testing.T) {
	outside := newImageServer(t)
	at, mail, _ := newWebmail(t)
	var last access.ID
	for _, name := range []string{"first", "second"} {
		var err error
		text := "From: news@shop.example\r\nSubject: " + name + "\r\nContent-Type: text/html\r\n\r\n" + name + "<img src=" + outside.URL +
			"/a-60x40.png>"
		if last, err = mail.Add(t.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(text)}); err != nil {
			t.Fatal(err)
		}
	}
	ctx, show, _ := browser(t, at)
	show("/webmail?open=" + last.String())
	const picture = `document.querySelector("iframe.sent").contentDocument?.querySelector("img")?.naturalWidth === 60`
	const first = `document.querySelector("iframe.sent").contentDocument?.body?.innerText.includes("first")`
	for _, step := range []struct{ click, until string }{{".outside a", picture}, {".row:not(.open) > a", first}} {
		before, err := chromedp.Run(ctx, chromedp.Evaluate[int]("history.length"))
		if err != nil {
			t.Fatal(err)
		}
		if err := chromedp.Do(ctx, chromedp.Click(chromedp.CSS(step.click))); err != nil {
			t.Fatal(err)
		}
		if _, err := chromedp.Run(ctx, chromedp.Poll[bool](step.until)); err != nil {
			t.Errorf("after a click on %s: %v", step.click, err)
		}
		if after, err := chromedp.Run(ctx, chromedp.Evaluate[int]("history.length")); err != nil || after != before+1 {
			t.Errorf("a click on %s is %d steps, %v", step.click, after-before, err)
		}
	}
	if requested := outside.take(); !slices.Equal(requested, []string{"/a-60x40.png"}) {
		t.Errorf("the browser requested %v", requested)
	}
}

const withFiles = "From: ida@company.test\r\nTo: anna@company.test\r\nSubject: Files\r\nMIME-Version: 1.0\r\n" +
	"Content-Type: multipart/mixed; boundary=m\r\n\r\n" +
	"--m\r\nContent-Type: text/html; charset=utf-8\r\n\r\n<p>See <img src=\"cid:in@text\"></p>\r\n" +
	"--m\r\nContent-Type: image/png; name=inside.png\r\nContent-ID: <in@text>\r\nContent-Transfer-Encoding: base64\r\n\r\nPICTURE\r\n" +
	"--m\r\nContent-Type: application/octet-stream; name=Photo.PNG\r\nContent-Transfer-Encoding: base64\r\n\r\nPICTURE\r\n" +
	"--m\r\nContent-Type: application/pdf; name=plan.pdf\r\nContent-Transfer-Encoding: base64\r\n\r\nDOCUMENT\r\n" +
	"--m\r\nContent-Type: text/plain; charset=iso-8859-2; name=notes.txt\r\nContent-Disposition: attachment\r\n\r\n<b>\xbelut\xfd\r\n" +
	"--m\r\nContent-Type: text/html; name=page.html\r\nContent-Disposition: attachment\r\n\r\n<script>parent.x = 1</script><i>page</i>\r\n" +
	"--m\r\nContent-Type: image/svg+xml; name=drawing.svg\r\n\r\n" +
	"<svg xmlns=\"http://www.w3.org/2000/svg\"><script>x()</script></svg>\r\n--m--\r\n"

// document is a PDF with one page that says Hello.
func document() []byte {
	var b bytes.Buffer
	b.WriteString("%PDF-1.4\n")
	var at []int
	const page = "BT /F 48 Tf 60 120 Td (Hello) Tj ET"
	for i, object := range []string{
		"<</Type/Catalog/Pages 2 0 R>>", "<</Type/Pages/Kids[3 0 R]/Count 1>>",
		"<</Type/Page/Parent 2 0 R/MediaBox[0 0 300 200]/Contents 4 0 R/Resources<</Font<</F 5 0 R>>>>>>",
		fmt.Sprintf("<</Length %d>>stream\n%s\nendstream", len(page), page), "<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>",
	} {
		at = append(at, b.Len())
		fmt.Fprintf(&b, "%d 0 obj%s endobj\n", i+1, object)
	}
	table := b.Len()
	fmt.Fprintf(&b, "xref\n0 %d\n0000000000 65535 f \n", len(at)+1)
	for _, x := range at {
		fmt.Fprintf(&b, "%010d 00000 n \n", x)
	}
	fmt.Fprintf(&b, "trailer<</Size %d/Root 1 0 R>>\nstartxref\n%d\n%%%%EOF\n", len(at)+1, table)
	return b.Bytes()
}

func addFiles(t *testing.T, mail access.Mail) (id string) {
	lines := func(data []byte) string { return strings.ReplaceAll(inLines(data), "\n", "\r\n") }
	text := strings.NewReplacer("PICTURE\r\n", lines(drawn(200, 100, 0)), "DOCUMENT\r\n", lines(document())).Replace(withFiles)
	made, err := mail.Add(t.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(text)})
	if err != nil {
		t.Fatal(err)
	}
	return made.String()
}

// TestPartAttachmentPreviews opens the attachments that a browser can display.
func TestPartAttachmentPreviews(t *testing.T) {
	at, mail, _ := newWebmail(t)
	id := addFiles(t, mail)
	ctx, show, screenshot := browser(t, at)
	show("/webmail?open=" + id)
	inside := func(what, js string) {
		t.Helper()
		if _, err := chromedp.Run(ctx, chromedp.Poll[bool](js, chromedp.WithPollingTimeout(20*time.Second))); err != nil {
			t.Errorf("%s: %v", what, err)
		}
	}
	inside("one picture below the text", `document.querySelectorAll("a.seen img").length === 1`)
	inside("it is drawn", `(document.querySelector("a.seen").scrollIntoView(), document.querySelector("a.seen img").naturalWidth === 200)`)
	inside("three files to look at", `document.querySelectorAll("details.seen").length === 3`)
	const open = `document.querySelectorAll("details.seen").forEach((d) => { d.open = true; d.scrollIntoView(); })`
	if _, err := chromedp.Run(ctx, chromedp.Evaluate[any](open)); err != nil {
		t.Fatal(err)
	}
	const frame = `[...document.querySelectorAll("details.seen iframe")]`
	inside("the text", frame+`[1].contentDocument?.body?.innerText.trim() === "<b>žlutý"`)
	inside("the page", frame+`[2].contentDocument?.body?.innerText.trim() === "page" && window.x === undefined`)
	extension := func(x *target.Info) bool { return strings.HasPrefix(x.URL, "chrome-extension://") }
	viewer := func(ctx context.Context, t *chromedp.Target) error { // it is an extension of the browser
		for ctx.Err() == nil {
			r, err := cdp.Call(ctx, t, target.GetTargets, target.GetTargetsParams{})
			if err != nil || slices.ContainsFunc(r.TargetInfos, extension) {
				return err
			}
		}
		return ctx.Err()
	}
	limited, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if err := chromedp.Do(limited, chromedp.Func(viewer)); err != nil {
		t.Errorf("the document: %v", err)
	}
	screenshot("files")
}

func TestWhatIsShownMayDoNothing(t *testing.T) {
	at, mail, _ := newWebmail(t)
	id := addFiles(t, mail)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	t.Cleanup(client.CloseIdleConnections)
	for part, want := range map[string]string{
		"1": "text/html; charset=utf-8", "2": "image/png", "3": "image/png", "4": "application/pdf", "5": "text/html; charset=utf-8",
		"6": "text/html; charset=utf-8", "7": "", "8": "", "": "",
	} {
		r, err := client.Get(at + "/webmail/view?id=" + id + "&part=" + part)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(r.Body)
		r.Body.Close()
		if want == "" {
			if r.StatusCode != http.StatusNotFound {
				t.Errorf("part %q: %s", part, r.Status)
			}
			continue
		}
		rules := r.Header.Get("Content-Security-Policy")
		if r.Header.Get("Content-Type") != want || r.Header.Get("X-Content-Type-Options") != "nosniff" ||
			strings.Contains(string(text), "<script") ||
			!strings.HasPrefix(rules, "default-src 'none'; ") || !strings.Contains(rules, "frame-ancestors 'self'") ||
			strings.Contains(rules, "sandbox") != (want != "application/pdf") || strings.Contains(rules, "allow-scripts") {
			t.Errorf("part %q: %v\n%.200s", part, r.Header, text)
		}
	}
}

func TestPicturesOfASenderAreAlwaysWanted(t *testing.T) {
	at, mail, kept := newWebmail(t)
	const news = "From: News <News@shop.example>\r\nContent-Type: text/html\r\n\r\n<img src=https://shop.example/a.png>"
	id, err := mail.Add(t.Context(), "INBOX", access.NewMessage{Content: strings.NewReader(news)})
	if err != nil {
		t.Fatal(err)
	}
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	t.Cleanup(client.CloseIdleConnections)
	row := imagesKey(mesh.MailboxID{0: 1}, "news@shop.example")
	for _, do := range []string{"", "always", "never"} {
		r, err := client.Get(at + "/webmail?open=" + id.String())
		if do != "" {
			r.Body.Close()
			r, err = client.PostForm(at+"/webmail/pictures",
				url.Values{"sender": {"news@shop.example"}, "do": {do}, "back": {"/webmail?open=" + id.String()}})
		}
		if err != nil {
			t.Fatal(err)
		}
		page, _ := io.ReadAll(r.Body)
		r.Body.Close()
		if shown := strings.Contains(string(page), "part=1&amp;pictures=yes\""); r.StatusCode != http.StatusOK || shown != (do == "always") {
			t.Errorf("%q: %s, pictures %v\n%s", do, r.Status, shown, page)
		}
		if b, err := kept.Get(row); err != nil || string(b) != map[string]string{"always": "1"}[do] {
			t.Errorf("%q: the row has %q, %v", do, b, err)
		}
	}
}
