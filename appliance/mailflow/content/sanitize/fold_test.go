package sanitize

import (
	"strings"
	"testing"

	"golang.org/x/net/html"

	"posthouse/appliance/mailflow/content/quoting"
)

// outline returns the words of a page as a browser parses it, with brackets around the folded ones.
func outline(n *html.Node) (words []string) {
	switch {
	case n.Type == html.TextNode:
		return strings.Fields(n.Data)
	case n.Data == "head", n.Data == "summary":
		return nil
	}
	for child := range n.ChildNodes() {
		words = append(words, outline(child)...)
	}
	if n.Data == "details" {
		return []string{"[" + strings.Join(words, " ") + "]"}
	}
	return words
}

func TestTrailingQuotesAreFolded(t *testing.T) {
	const (
		gmail   = `<div class="gmail_quote gmail_quote_container"><div class=gmail_attr>Anna <a href=mailto:a@b>a</a> wrote:<br></div>`
		cite    = `<blockquote type=cite>`
		outlook = `<div><div style="border:none;border-top:solid #E1E1E1 1.0pt;padding:3.0pt 0cm 0cm 0cm"><p>From: Anna</p></div></div>`
	)
	for _, c := range []struct{ name, subject, text, want string }{
		{"Gmail", "Re: a", `<div>Yes.</div><br>` + gmail + `<blockquote class=gmail_quote>Eight?` + cite + `Seven?`,
			"Yes. [Anna a wrote: Eight? Seven?]"},
		{"Gmail, signature last", "Re: a", `Yes.` + gmail + `<blockquote class=gmail_quote>Eight?</blockquote></div>` +
			`<span class=gmail_signature_prefix>-- </span><div class=gmail_signature>Lea</div>`, "Yes. [Anna a wrote: Eight?] -- Lea"},
		{"Gmail, interleaved", "Re: a", `Hi.` + gmail + `<blockquote class=gmail_quote>Eight?</blockquote><div>Yes.</div>`,
			"Hi. Anna a wrote: Eight? Yes."},
		{"the rest after an interleaved answer", "Re: a", `Hi.` + cite + `Eight?</blockquote>Yes.` + cite + `Bye`, "Hi. Eight? Yes. [Bye]"},
		{"only a quote", "Re: a", gmail + `<blockquote class=gmail_quote>Eight?`, "Anna a wrote: Eight?"},
		{"an image as the answer", "Re: a", `Hi.` + cite + `Plan?</blockquote><img src=cid:logo@shop>`, "Hi. Plan?"},
		{"iPhone", "a", `<div>Yes.</div><div><br>` + cite + `Anna wrote:</blockquote></div>` + cite + `Eight?`, "Yes. [Anna wrote: Eight?]"},
		{"Apple forward", "a", `<div>FYI</div>` + cite + `<div>Begin forwarded message:</div>Eight?`, "FYI Begin forwarded message: Eight?"},
		{"forward by subject", "[EXT] Fwd: a", `<div>FYI</div>` + cite + `Eight?`, "FYI Eight?"},
		{"Thunderbird", "Re: a", `<p>Yes.</p><div class=moz-cite-prefix>Anna wrote:<br></div>` + cite +
			`Eight?</blockquote><pre class=moz-signature>Lea</pre>`, "Yes. [Anna wrote: Eight?] Lea"},
		{"Thunderbird, typed into the prefix", "Re: a", `<div class=moz-cite-prefix>Yes.<br>Anna wrote:<br></div>` + cite + `Eight?`,
			"Yes. Anna wrote: [Eight?]"},
		{"Outlook", "RE: a", `<div class=WordSection1><p>Yes.</p>` + outlook + `<p>Eight?</p></div>Legal`, "Yes. [From: Anna Eight?] Legal"},
		{"Outlook on the web", "AW: a", `<div>Yes.</div><div id=appendonsend></div><hr><div id=divRplyFwdMsg>From: Anna</div>Eight?`,
			"Yes. [From: Anna Eight?]"},
		{"Outlook, answers within", "RE: a", `<p>See below.</p>` + outlook + `<p>Eight? Yes.</p>`, "See below. From: Anna Eight? Yes."},
		{"Outlook, perhaps a forward", "a", `<p>FYI</p>` + outlook + `<p>Eight?</p>` + cite + `Seven?`, "FYI From: Anna Eight? Seven?"},
		{"an ordinary blockquote", "Re: a", `<p>Yes.</p><blockquote>Indented</blockquote>`, "Yes. Indented"},
	} {
		o := options(false)
		o.Folding = quoting.PolicyFor(c.subject)
		doc, err := html.Parse(strings.NewReader(Clean(c.text, o).HTML))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(outline(doc), " "); got != c.want {
			t.Errorf("%s:\ngot  %s\nwant %s", c.name, got, c.want)
		}
	}
}
