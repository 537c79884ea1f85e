// Package wbxml encodes and decodes the binary XML of Exchange ActiveSync (MS-ASWBXML). That subset of WBXML has no
// attributes, entities or string table. The package knows the tags but no schema.
package wbxml

import (
	"cmp"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Node is an element. Its reading methods accept a nil Node, which stands for a missing element.
type Node struct {
	// Space is the namespace, such as "AirSync". Encode takes an empty one from the parent.
	Space    string
	Name     string
	Value    string
	IsOpaque bool // Value is a byte array
	Children []*Node

	deferred *io.SectionReader // replaces Value; see DecodeFrom
}

// New returns an element with those children that are not nil. The name may have a namespace, as in "AirSync:Sync".
func New(name string, children ...*Node) *Node {
	n := &Node{Name: name}
	if space, local, ok := strings.Cut(name, ":"); ok {
		n.Space = space
		n.Name = local
	}
	return n.Add(children...)
}

// Text returns an element with text. It replaces the characters that XML cannot hold.
func Text(name, text string) *Node {
	return Raw(name, strings.Map(replaceInvalid, text))
}

func replaceInvalid(r rune) rune {
	isControl := r < ' ' && !strings.ContainsRune("\t\r\n", r)
	if isControl || r == 0xfffe || r == 0xffff {
		return utf8.RuneError
	}
	return r
}

// Raw returns an element with a string in any character set, such as a MIME message. A string cannot hold NUL.
func Raw(name, text string) *Node {
	n := New(name)
	n.Value = strings.ReplaceAll(text, "\x00", " ")
	return n
}

// Optional is like Text, but returns nil for an empty text.
func Optional(name, text string) *Node {
	if text == "" {
		return nil
	}
	return Text(name, text)
}

// Opaque returns an element with a byte array.
func Opaque(name, data string) *Node {
	n := New(name)
	n.Value = data
	n.IsOpaque = true
	return n
}

// Int returns an element with a number.
func Int[T ~int | ~int64](name string, value T) *Node {
	return Raw(name, strconv.FormatInt(int64(value), 10))
}

// Bool returns an element with 1 or 0.
func Bool(name string, value bool) *Node {
	if value {
		return Raw(name, "1")
	}
	return Raw(name, "0")
}

// Add appends those children that are not nil, and returns n.
func (n *Node) Add(children ...*Node) *Node {
	for _, child := range children {
		if child != nil {
			n.Children = append(n.Children, child)
		}
	}
	return n
}

// UnlessEmpty returns n if it has children, and otherwise nil.
func (n *Node) UnlessEmpty() *Node {
	if len(n.Elements()) == 0 {
		return nil
	}
	return n
}

// Elements returns the children.
func (n *Node) Elements() []*Node {
	if n == nil {
		return nil
	}
	return n.Children
}

// Qualified returns the children, with n's namespace where they have none, for use in another parent.
func (n *Node) Qualified() []*Node {
	for _, child := range n.Elements() {
		child.Space = cmp.Or(child.Space, n.Space)
	}
	return n.Elements()
}

// All returns the children with a name, in any namespace.
func (n *Node) All(name string) (found []*Node) {
	for _, child := range n.Elements() {
		if child.Name == name {
			found = append(found, child)
		}
	}
	return found
}

// Find follows a path of names, in any namespace. It returns nil if an element is missing.
func (n *Node) Find(path ...string) *Node {
	for _, name := range path {
		i := slices.IndexFunc(n.Elements(), func(child *Node) bool { return child.Name == name })
		if i < 0 {
			return nil
		}
		n = n.Children[i]
	}
	return n
}

// Has reports whether the element at a path exists.
func (n *Node) Has(path ...string) bool { return n.Find(path...) != nil }

// Text returns the value of the element at a path, or "".
func (n *Node) Text(path ...string) string {
	if found := n.Find(path...); found != nil {
		return found.Value
	}
	return ""
}

// Open returns a reader of the value of the element at a path, which may be deferred.
func (n *Node) Open(path ...string) *io.SectionReader {
	found := n.Find(path...)
	if found != nil && found.deferred != nil {
		return io.NewSectionReader(found.deferred, 0, found.deferred.Size())
	}
	text := strings.NewReader(found.Text())
	return io.NewSectionReader(text, 0, text.Size())
}

// Load reads the deferred values of n and its descendants into memory.
func (n *Node) Load() (err error) {
	for _, child := range n.Elements() {
		if err := child.Load(); err != nil {
			return err
		}
	}
	if n == nil || n.deferred == nil {
		return nil
	}
	n.Value, err = readSpans(n.deferred, []span{{0, n.deferred.Size()}})
	if err == nil {
		n.deferred = nil
	}
	return err
}

// Int returns the value of a child, or fallback if that is not a number from 0 to 2^31-1.
func (n *Node) Int(name string, fallback int) int {
	value, err := strconv.ParseUint(n.Text(name), 10, 31)
	if err != nil {
		return fallback
	}
	return int(value)
}

// String returns the element in a form like XML, for diagnostics.
func (n *Node) String() string {
	if n == nil {
		return ""
	}
	var b strings.Builder
	for _, child := range n.Children {
		b.WriteString(child.String())
	}
	return "<" + n.Name + ">" + n.Value + b.String() + "</" + n.Name + ">"
}
