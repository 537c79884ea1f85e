package compose

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	xhtml "golang.org/x/net/html"
	"golang.org/x/net/html/atom"
)

// attribution matches the line that introduces a quotation: it has a time of day and ends in a colon.
var attribution = regexp.MustCompile(`\d:\d\d.*:$`)

// bodyBlock is a top-level node of a body, typically one line.
type bodyBlock struct {
	node   *xhtml.Node
	text   string   // with single spaces between its words
	images []string // sources
}

func (b bodyBlock) isBlank() bool { return b.text == "" && len(b.images) == 0 }

// IsResponse reports whether the draft is a reply or a forward.
func (d *Draft) IsResponse() bool { return d.IsForward || d.InReplyTo != "" || d.Original.ID.UID != 0 }

// OwnContent returns a draft with only the user's own content: the text that the user wrote, its
// images, and the attachments. Quotations in a reply, a forwarded message and an unedited signature
// are left out. To recognize the signature, it uses the argument, which must be an empty draft with
// the signature, as New returns it.
func (d *Draft) OwnContent(signed Draft) (Draft, error) {
	blocks, err := d.bodyBlocks()
	if err != nil {
		return Draft{}, err
	}
	if d.HTML == "" { // plain text spells out the targets of links
		signed = Draft{Text: signed.PlainBody()}
	}
	signature, err := signed.bodyBlocks()
	if err != nil {
		return Draft{}, err
	}
	if d.IsForward {
		if i := slices.IndexFunc(blocks, func(b bodyBlock) bool { return strings.HasPrefix(b.text, forwardRule+" ") }); i >= 0 {
			blocks = blocks[:i]
		}
	} else if d.IsResponse() {
		blocks = withoutQuotations(blocks)
	}
	var body strings.Builder
	shown := map[string]bool{}
	for _, b := range trimBlankBlocks(withoutSignature(blocks, signature)) {
		if err := xhtml.Render(&body, b.node); err != nil {
			return Draft{}, err
		}
		for _, source := range b.images {
			id, _ := ContentIDOf(source)
			shown[id] = true
		}
	}
	own := Draft{Files: slices.DeleteFunc(slices.Clone(d.Files), func(f File) bool { return f.IsInline() && !shown[f.ContentID] })}
	own.SetHTML(body.String())
	return own, nil
}

// RichBody returns the body as HTML.
func (d *Draft) RichBody() string { return cmp.Or(d.HTML, RichText(d.Text)) }

func (d *Draft) bodyBlocks() ([]bodyBlock, error) {
	nodes, err := xhtml.ParseFragment(strings.NewReader(d.RichBody()), &xhtml.Node{Type: xhtml.ElementNode, Data: "div", DataAtom: atom.Div})
	blocks := make([]bodyBlock, len(nodes))
	for i, node := range nodes {
		var text strings.Builder
		for _, n := range slices.AppendSeq([]*xhtml.Node{node}, node.Descendants()) {
			if n.Type == xhtml.TextNode {
				text.WriteString(n.Data)
			}
			for _, a := range n.Attr {
				if n.DataAtom == atom.Img && a.Key == "src" {
					blocks[i].images = append(blocks[i].images, a.Val)
				}
			}
		}
		blocks[i].node, blocks[i].text = node, strings.Join(strings.Fields(text.String()), " ")
	}
	return blocks, err
}

// trimBlankBlocks removes the empty lines at both ends.
func trimBlankBlocks(blocks []bodyBlock) []bodyBlock {
	isEmptyLine := func(b bodyBlock) bool {
		return b.isBlank() && b.node.DataAtom != atom.Table && b.node.DataAtom != atom.Hr
	}
	for len(blocks) > 0 && isEmptyLine(blocks[0]) {
		blocks = blocks[1:]
	}
	for len(blocks) > 0 && isEmptyLine(blocks[len(blocks)-1]) {
		blocks = blocks[:len(blocks)-1]
	}
	return blocks
}

func withoutQuotations(blocks []bodyBlock) (kept []bodyBlock) {
	for i, b := range blocks {
		introducesQuotation := i+1 < len(blocks) && blocks[i+1].node.DataAtom == atom.Blockquote && attribution.MatchString(b.text)
		if b.node.DataAtom != atom.Blockquote && !introducesQuotation {
			kept = append(kept, b)
		}
	}
	return kept
}

// withoutSignature removes the last run of blocks that reads like the signature, and its separator.
// The signature may have lost its formatting and its logo, so line breaks and images are not compared.
func withoutSignature(blocks, signature []bodyBlock) []bodyBlock {
	isSeparator := func(b bodyBlock) bool { return b.text == strings.TrimSpace(signatureSeparator) }
	if signature = trimBlankBlocks(signature); len(signature) > 0 && isSeparator(signature[0]) {
		signature = signature[1:]
	}
	if len(signature) == 0 {
		return blocks
	}
	var want, text strings.Builder
	for _, b := range signature {
		want.WriteString(strings.ReplaceAll(b.text, " ", ""))
	}
	starts, ends := map[int]int{}, make([]int, len(blocks)) // offsets in text; starts maps them to blocks
	for i, b := range blocks {
		starts[text.Len()] = i
		text.WriteString(strings.ReplaceAll(b.text, " ", ""))
		ends[i] = text.Len()
	}
	for last, b := range slices.Backward(blocks) {
		start := ends[last] - want.Len()
		first, isAligned := starts[start]
		isMatch := isAligned && b.text != "" && text.String()[start:ends[last]] == want.String()
		if want.Len() == 0 { // only a logo, which nothing but the separator tells from other images
			first, isMatch = last, last > 0 && b.text == "" && len(b.images) > 0 && isSeparator(blocks[last-1])
		}
		if !isMatch {
			continue
		}
		if first > 0 && isSeparator(blocks[first-1]) {
			first--
		}
		return slices.Concat(trimBlankBlocks(blocks[:first]), blocks[last+1:])
	}
	return blocks
}
