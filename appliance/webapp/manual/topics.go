package manual

import (
	"slices"
	"strings"

	"github.com/yuin/goldmark/v2/ast"
	tableast "github.com/yuin/goldmark/v2/extension/ast"

	"posthouse/appliance/core/apitypes"
)

// Topic is a heading of the manual with the text under it, without commands and code blocks.
type Topic struct {
	Chapter, Heading, URL string
	// IsAdminTask is false in the introductory chapters, the references and the chapters for employees.
	IsAdminTask bool
	// Bold lists the texts in bold type, which include the menu paths.
	Bold      []string
	Sentences []Sentence
}

// IsIntroduction reports whether the topic is the first of its chapter.
func (t Topic) IsIntroduction() bool { return !strings.Contains(t.URL, "#") }

// Sentence is a sentence or a table row.
type Sentence struct {
	Text string
	// RowLink is the URL of a table row's last link, or "".
	RowLink string
}

// Topics parses the manual for a search. It leaves out the chapters for contributors, and the command reference.
func Topics() (topics []Topic) {
	for _, page := range Pages() {
		if page.Section != "Evaluate and contribute" && page.Name != "commands" {
			topics = append(topics, topicsOf(page)...)
		}
	}
	return topics
}

func topicsOf(page apitypes.ManualPage) (topics []Topic) {
	source, _ := Source(page.Name)
	root := parse(source)
	isAdminTask := slices.Contains([]string{"Set up", "Move in", "Operate"}, page.Section)
	uses := map[string]int{}

	for block := root.FirstChild(); block != nil; block = block.NextSibling() {
		if block.Kind() == ast.KindHeading {
			topic := Topic{Chapter: page.Title, Heading: plainText(block, source), URL: page.Path, IsAdminTask: isAdminTask}
			id := anchor(topic.Heading, uses)
			if len(topics) > 0 {
				topic.URL += "#" + id
			}
			topics = append(topics, topic)
		} else if len(topics) > 0 {
			topics[len(topics)-1].addBlock(block, source)
		}
	}
	return topics
}

func (t *Topic) addBlock(block ast.Node, source []byte) {
	var p prose
	switch block.Kind() {
	case tableast.KindTableRow:
		p.read(block, source)
		t.Sentences = append(t.Sentences, Sentence{Text: p.text.String(), RowLink: p.lastLink})
	case ast.KindParagraph:
		p.read(block, source)
		for sentence := range strings.SplitSeq(p.text.String(), ". ") {
			t.Sentences = append(t.Sentences, Sentence{Text: sentence})
		}
	default:
		for child := block.FirstChild(); child != nil; child = child.NextSibling() {
			t.addBlock(child, source)
		}
	}
	t.Bold = append(t.Bold, p.bold...)
}

// prose collects the content of a paragraph or a table row.
type prose struct {
	text     strings.Builder
	bold     []string
	lastLink string
}

func (p *prose) read(node ast.Node, source []byte) {
	start := p.text.Len()
	switch n := node.(type) {
	case *ast.CodeSpan:
		if code := plainText(n, source); !strings.HasPrefix(code, "posthouse ") {
			p.text.WriteString(code)
		}
	case *ast.Link:
		p.lastLink = servedURL(n.Destination.Value(source))
	case *tableast.TableCell:
		p.text.WriteByte(' ')
	case *ast.Text:
		p.text.WriteString(plainText(n, source))
		if n.SoftLineBreak() {
			p.text.WriteByte(' ')
		}
	}

	for child := node.FirstChild(); child != nil; child = child.NextSibling() {
		p.read(child, source)
	}
	if node.Kind() == ast.KindStrong {
		p.bold = append(p.bold, p.text.String()[start:])
	}
}
