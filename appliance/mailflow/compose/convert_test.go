package compose

import "testing"

func TestPlainText(t *testing.T) {
	for _, c := range []struct{ name, text, want string }{
		{"lines of an editor", "<div>One<br></div><div><br></div><div>two <b>three</b></div>", "One\n\ntwo three\n"},
		{"paragraphs", "<h1>Plan</h1>\n<p>One\n  two</p>\n<p>three</p>", "Plan\n\nOne two\n\nthree\n"},
		{"lists", "<ul><li>a</li><li><div>b</div><ol><li>c</li><li>d<br>e</li></ol></li></ul><div>f</div>",
			"- a\n- b\n  1. c\n  2. d\n    e\nf\n"},
		{"quotes", "<div>Yes</div><blockquote><div>one</div><div><br></div><blockquote><p>two</p></blockquote></blockquote>no",
			"Yes\n> one\n>\n>> two\n\nno\n"},
		{"links", `<a href="https://a.example/">a.example</a> <a href="https://b.example/x">the plan</a><blockquote><a ` +
			`href="https://c.example">c</a>`,
			"a.example the plan <https://b.example/x>\n> c\n"},
		{"a table", "<table><tr><td>1</td><td>2</td></tr><tr><td>3</td></tr></table>", "1 2\n3\n"},
		{"a program", "<pre>if x {\n  y\n}</pre>", "if x {\n  y\n}\n"},
	} {
		if got := PlainText(c.text, true); got != c.want {
			t.Errorf("%s:\ngot  %q\nwant %q", c.name, got, c.want)
		}
	}
}

func TestPlainTextSurvivesTheEditor(t *testing.T) {
	for _, text := range []string{
		"Hello\n", "\n\nOn Monday, Anna wrote:\n> a <b>\n>\n>> b  c\n> d\n\n", "  x   y \n-- \nAnna\n", "a > b\n >c\n",
	} {
		html := RichText(text)
		if got := PlainText(html, true); got != text || HasFormatting(html) {
			t.Errorf("%q became %s, and then %q; with formatting: %v", text, html, got, HasFormatting(html))
		}
	}
}

func TestHasFormatting(t *testing.T) {
	for text, want := range map[string]bool{
		"": false, `<div dir="ltr">a<br></div><blockquote type="cite"><p>b</p></blockquote>`: false,
		`<a href="https://a.example/">a.example</a>`: false, `<a href="https://a.example/">here</a>`: true,
		"<div>a <b>b</b></div>": true, `<span style="color:red">a</span>`: true, "<ul><li>a</li></ul>": true,
	} {
		if HasFormatting(text) != want {
			t.Errorf("%s: %v", text, !want)
		}
	}
}
