package webmail

import (
	"bytes"
	"crypto/tls"
	"html"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"posthouse/appliance/mailflow/content/quoting"
	"posthouse/mailstore/access"
)

func TestRenderPlainText(t *testing.T) {
	for text, want := range map[string]string{
		"> a\n>> b\n> > c\nd": "<blockquote>a\n<blockquote>b\nc\n</blockquote></blockquote>d\n",
		"<b>\r\n-- \r\nAnna":  "&lt;b&gt;\n<span class=\"signature\">-- \nAnna\n</span>",
		"Yes.\nLea wrote:\n> <i>\n-- \nAnna\n": "Yes.\n" + `<details class="quoted"><summary title="Q" aria-label="Q">…</summary>` +
			"Lea wrote:\n<blockquote>&lt;i&gt;\n</blockquote></details><span class=\"signature\">-- \nAnna\n</span>",
	} {
		if got := string(renderPlainText(text, quoting.FoldAll, "Q")); got != want {
			t.Errorf("%q:\ngot  %s\nwant %s", text, got, want)
		}
	}
}

func TestLinksInPlainText(t *testing.T) {
	anchor := regexp.MustCompile(`<a href="([^"]*)" target="_blank" rel="noopener noreferrer">[^<]*</a>`)
	// In the expected text, each link is replaced by its target between bars.
	for text, want := range map[string]string{
		"read https://w.example/Bearing_(machine) first.":   "read |https://w.example/Bearing_(machine)| first.",
		"(see https://w.example/Bearing_(machine)).":        "(see |https://w.example/Bearing_(machine)|).",
		"(https://w.example/a),then":                        "(|https://w.example/a|),then",
		"[https://w.example/?a[]=1&b=2]":                    "[|https://w.example/?a[]=1&b=2|]",
		"„https://w.example/ž“ <HTTP://W.EXAMPLE>":          "„|https://w.example/ž|“ <|HTTP://W.EXAMPLE|>",
		`<script>x</script> https://x.example/a?b=1&c="2".`: `<script>x</script> |https://x.example/a?b=1&c=|"2".`,
		"see www.ross.example.":                             "see |http://www.ross.example|.",
		"https://... javascript:alert(1)":                   "https://... javascript:alert(1)",
		"[mailto:anna+x@company.test]":                      "[mailto:|/webmail/write?to=anna%2Bx%40company.test|]",
		"'o'dwyer@b.example' httpd@b.example":               "'|/webmail/write?to=o%27dwyer%40b.example|' |/webmail/write?to=httpd%40b.example|",
	} {
		page := string(renderPlainText(text, quoting.FoldNothing, ""))
		if got := html.UnescapeString(anchor.ReplaceAllString(page, "|$1|")); got != want+"\n" {
			t.Errorf("%s:\ngot  %swant %s", text, got, want)
		}
	}
}

func TestHasColumns(t *testing.T) {
	for text, want := range map[string]bool{
		"name        size\nlist.txt    12 kB": true, "House\tWater\n12\t\t348,2": true,
		"Hello Anna,\n\n   this is a text.  It has no table.\n\tBye": false, "one   gap is none": false,
	} {
		if got := hasColumns(text); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}

func TestVerifiedDomain(t *testing.T) {
	const here, there = "from mx.shop.example (mx.shop.example [192.0.2.1]) by hq.company.test with ESMTPS id 1",
		"from mx by mx.shop.example with ESMTPS id 2"
	const passed = "hq.company.test;\r\n\tspf=pass smtp.mailfrom=a@shop.example;\r\n\tdmarc=pass (policy=none) header.from=shop.example"
	for name, c := range map[string]struct {
		want   string
		header []string
	}{
		"DMARC has passed":            {"shop.example", []string{"A" + passed, "R" + here, "R" + there}},
		"DMARC has failed":            {"", []string{"A" + strings.Replace(passed, "=pass (", "=fail (", 1), "R" + here}},
		"the result is forged":        {"", []string{"R" + here, "A" + passed}},
		"it came from another server": {"", []string{"A" + passed, "R" + there}},
		"the result is in the sender": {"", []string{"A" +
			strings.Replace(passed, "a@shop", `"; dmarc=pass header.from=bank.example; "@shop`, 1), "R" + here}},
		"the greeting is malformed": {"", []string{"A" + passed, "R" + strings.Replace(here, "mx.shop.example (", "a; b (", 1)}},
	} {
		var header []access.Field
		for _, f := range c.header {
			header = append(header, access.Field{Name: map[byte]string{'A': "Authentication-Results", 'R': "Received"}[f[0]], Value: f[1:]})
		}
		if got := access.VerifiedDomain(header, func(host string) bool { return host == "hq.company.test" }); got != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestTextsAndImagesAppearInOrder(t *testing.T) {
	at, mail, _ := newWebmail(t)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	t.Cleanup(client.CloseIdleConnections)
	want := map[string][]string{
		"iphone":      {"second pipe", `<img src="/webmail/view?`, "call the plumber"},
		"apple-files": {"part=2.1", `<img src="/webmail/view?`, "part=2.3"},
		"forwarded":   {"two letters below", "<b>Fwd: Roof</b>", "part=2.1", "<b>Roof</b>", "We can begin", "Roof.eml"},
		"latin2":      {`class="text fixed"`, "Žádáme"},
	}
	for _, s := range samples(t, "http://outside.example") {
		if want[s.Name] == nil {
			continue
		}
		id, err := mail.Add(t.Context(), "INBOX", access.NewMessage{Content: bytes.NewReader(s.Text), Size: int64(len(s.Text))})
		if err != nil {
			t.Fatal(err)
		}
		r, err := client.Get(at + "/webmail?open=" + id.String())
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(r.Body)
		r.Body.Close()
		_, rest, _ := strings.Cut(string(page), `<article class="msg"`)
		for _, words := range want[s.Name] {
			var found bool
			if _, rest, found = strings.Cut(rest, words); !found {
				t.Errorf("%s: %q is not where it belongs, %v\n%s", s.Name, words, err, page)
				break
			}
		}
	}
}
