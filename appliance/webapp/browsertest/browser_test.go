package browsertest

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// serve returns the URL of a page with the given body.
func serve(t *testing.T, body string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `<!doctype html><html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">`+
			`<title>Test</title><body>`+body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

// recorder collects the errors that would fail a test.
type recorder struct {
	testing.TB
	errors []string
}

func (r *recorder) Error(args ...any) { r.errors = append(r.errors, fmt.Sprint(args...)) }

func (r *recorder) Errorf(format string, args ...any) { r.Error(fmt.Sprintf(format, args...)) }

func TestPartBrowser(t *testing.T) {
	browser := Start(t)

	t.Run("Open lets a form's navigation finish", func(t *testing.T) {
		var isSaved atomic.Bool
		slow := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			select {
			case <-time.After(300 * time.Millisecond):
				isSaved.Store(true)
			case <-r.Context().Done():
			}
		}))
		defer slow.Close()
		b := browser.For(t)
		b.Open(serve(t, `<form action="`+slow.URL+`"><button>Save</button></form>`))
		b.Click("button")
		b.Open(serve(t, "<h1>Next</h1>"))
		if b.WaitText("h1", "Next"); !isSaved.Load() {
			t.Error("the form's request was aborted")
		}
	})

	t.Run("input is real", func(t *testing.T) {
		b := browser.For(t)
		b.Open(serve(t, `<textarea>old</textarea><input type="file"><p style="height: 200vh"></p><button>One</button><button>On</button>
			<script>
			var seen = [];
			addEventListener("click", (e) => e.target.matches("button") && seen.push(e.isTrusted && e.pointerType + " " + e.target.innerText));
			addEventListener("keydown", (e) => e.key === "#" && e.preventDefault());
			</script>`))
		b.Fill("textarea", "Žluť #1\n")
		b.Paste("a\tb")
		b.Press("Shift+ArrowLeft")
		b.Press("Backspace")
		if got := b.Text("textarea"); got != "Žluť 1\na\t" {
			t.Errorf("typed %q", got)
		}
		path := filepath.Join(t.TempDir(), "a.txt")
		if err := os.WriteFile(path, []byte("abc"), 0o600); err != nil {
			t.Fatal(err)
		}
		b.ChooseFiles("input", path)
		b.Wait(`document.querySelector("input").files[0].size === 3`)
		b.ClickText("button", "On")
		b.Phone()
		b.Click("button")
		b.Wait(`seen.join() === "mouse On,touch One"`)
		b.Offline(true)
		b.Wait(`!navigator.onLine && await fetch("/").then(() => false, () => true)`)
		b.Offline(false)
		b.Wait(`navigator.onLine && await fetch("/")`)
	})

	for name, viewport := range map[string]func(*Browser){"desktop": (*Browser).Desktop, "phone": (*Browser).Phone} {
		t.Run("audit on "+name, func(t *testing.T) {
			r := &recorder{TB: t}
			b := browser.For(r)
			viewport(b)
			b.Open(serve(t, `<a href="/elsewhere" style="color: navy">Fine</a><select aria-label="Fine"><option>A</select>
				<details><summary>Menu</summary><p style="position: relative"><button>Covered</button><i style="position: absolute; inset: 0"></i>
				</details>
				<div style="height: 30px; overflow: hidden"><p style="height: 90px"></p><button>Clipped</button></div>
				<input id="unnamed"><main style="overflow: auto"><p style="width: 2000px">Wide</main><script>missing()</script>`))
			b.Audit()
			got := strings.Join(r.errors, "\n")
			for _, want := range []string{`"Covered" is covered by`, `"Clipped" is covered by`, "2000 pixels wide", "axe label: input#unnamed",
				"missing is not defined"} {
				if !strings.Contains(got, want) {
					t.Errorf("no report of %q in:\n%s", want, got)
				}
			}
			if strings.Contains(got, `"Fine"`) || Eval[string](b, "location.pathname") != "/" {
				t.Errorf("a working control was reported or activated:\n%s", got)
			}
		})
	}

	t.Run("audit during a live update", func(t *testing.T) {
		b := browser.For(t).NewTab()
		b.Open(serve(t, `<details ontoggle="list.innerHTML = list.innerHTML; this.ontoggle = null"><summary>First</summary></details>
			<div id="list"><details ontoggle="window.isAudited = true"><summary>Second</summary></details></div>`))
		b.Audit()
		b.Wait(`window.isAudited`)
	})

	t.Run("without scripts", func(t *testing.T) {
		b := browser.For(t).NewTab()
		b.DisableScripts()
		b.Open(serve(t, `<form><input name="q"><button>Go</button></form><script>document.body.remove()</script>`))
		b.Fill("input", "x")
		b.Click("button")
		b.Wait(`location.search === "?q=x"`)
	})
}
