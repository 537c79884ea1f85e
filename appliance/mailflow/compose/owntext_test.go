package compose

import (
	"slices"
	"strings"
	"testing"
)

func TestOwnContent(t *testing.T) {
	const logo = `<div><b>Anna Hill</b><div>Sales</div><img src="cid:logo"></div>`
	const quotation = "On Monday, 4 May 2026 13:58, Petra wrote:\n> Can you deliver?\n"
	plain := Draft{Text: "\n\n-- \nAnna Hill\nSales\n"}
	formatted := Draft{HTML: RichText("\n\n-- \n") + strings.Replace(logo, "cid:logo", "data:image/png;base64,AA==", 1)}
	for _, c := range []struct {
		name          string
		draft, signed Draft
		want          string
		wantFiles     []string
	}{
		{"new message", Draft{Text: "Hello,\n\nthanks.\n\n-- \nAnna Hill\nSales\n"}, plain, "Hello,\n\nthanks.\n", nil},
		{"postscript", Draft{Text: "Hello\n\n-- \nAnna Hill\nSales\n\nPS: bye\n"}, plain, "Hello\n\nPS: bye\n", nil},
		{"edited signature", Draft{Text: "Hello\n-- \nAnna\nSales\n"}, plain, "Hello\n-- \nAnna\nSales\n", nil},
		{"name within a line", Draft{Text: "Ask Anna Hill\nSales\n"}, plain, "Ask Anna Hill\nSales\n", nil},
		{"no signature, own quotation", Draft{Text: "At 9:30 he said:\n> no\n"}, Draft{}, "At 9:30 he said:\n> no\n", nil},
		{"reply", Draft{InReplyTo: "a@b", Text: "Yes.\n\nAnna Hill\nSales\n\n" + quotation}, plain, "Yes.\n", nil},
		{"reply below the quotation", Draft{InReplyTo: "a@b", Text: quotation + "Prices:\n> And?\nLow.\n"}, plain, "Prices:\nLow.\n", nil},
		{"forward", Draft{IsForward: true, Text: "FYI\n\nAnna Hill\nSales\n\n-------- Forwarded message --------\nSecret\n"}, plain,
			"FYI\n", nil},
		{"plain text with a formatted signature", Draft{Text: "Hello\n\n-- \nShop <https://example.net/>\n"},
			Draft{HTML: RichText("\n\n-- \n") + `<div><a href="https://example.net/">Shop</a></div>`}, "Hello\n", nil},
		{"only a signature", plain, plain, "", nil},
		{"images", Draft{InReplyTo: "a@b",
			HTML: `<div><u>Map</u><img src="cid:map"/></div>` + logo + quoteTag + `<img src="cid:quoted"></blockquote>`,
			Files: []File{{Name: "map", ContentID: "map"}, {Name: "logo", ContentID: "logo"}, {Name: "quoted", ContentID: "quoted"},
				{Name: "prices"}}}, formatted, `<div><u>Map</u><img src="cid:map"/></div>`, []string{"map", "prices"}},
	} {
		got, err := c.draft.OwnContent(c.signed)
		var files []string
		for _, f := range got.Files {
			files = append(files, f.Name)
		}
		if err != nil || got.Text+got.HTML != c.want || !slices.Equal(files, c.wantFiles) {
			t.Errorf("%s: %q with %q, %v; want %q with %q", c.name, got.Text+got.HTML, files, err, c.want, c.wantFiles)
		}
	}
}

// FuzzOwnContent checks that a line before the rest of a reply is never taken for a signature or a quotation.
func FuzzOwnContent(f *testing.F) {
	f.Add("\n-- \nAnna\n\nAt 1:00, Tom wrote:\n> x\n", "-- \nAnna")
	f.Add("<img src=x>\n\n", "--")
	f.Fuzz(func(t *testing.T, rest, signature string) {
		const own = "§"
		d := Draft{InReplyTo: "a@b", Text: own + "\n" + rest}
		got, err := d.OwnContent(Draft{Text: signature})
		if err != nil || !strings.Contains(signature, own) && !strings.HasPrefix(got.Text, own) {
			t.Errorf("%q, %v", got.Text, err)
		}
	})
}
