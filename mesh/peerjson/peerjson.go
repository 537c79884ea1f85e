// Package peerjson bounds the memory that JSON from another office can use. That office may have been
// stolen.
//
// A limit on the length is not enough: in an array of large structs, each "0," decodes to hundreds of
// bytes. So the reader also keeps an upper estimate of the decoded size, and fails before a
// json.Decoder has allocated any of it.
package peerjson

import (
	"errors"
	"io"
	"reflect"
)

const (
	// maxBytes leaves room for the longest legitimate value, an archived message of 128 MiB in base64.
	maxBytes = 192 << 20
	// maxDecodedBytes bounds slices, maps and pointers. Strings are bounded by maxBytes.
	maxDecodedBytes = 256 << 20
)

// ErrTooLarge means that the JSON exceeds one of the two limits.
var ErrTooLarge = errors.New("the data exceeds the limit of 192 MiB, or would need more than 256 MiB of memory")

// NewReader returns a reader of JSON that will be decoded into target, a pointer. Read fails with
// ErrTooLarge once the JSON exceeds a limit.
func NewReader(r io.Reader, target any) io.Reader {
	return &reader{r: r, costs: costsOf(reflect.TypeOf(target).Elem())}
}

// reader tracks only strings and nesting. The decoder checks the syntax and limits the depth.
type reader struct {
	r     io.Reader
	costs costs

	bytes, decodedBytes int64
	open                []byte // the opening brackets of the enclosing arrays and objects
	inString, isEscaped bool
}

// Read implements io.Reader.
func (r *reader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	for _, c := range p[:n] {
		r.scan(c)
	}
	if r.bytes += int64(n); r.bytes > maxBytes || r.decodedBytes > maxDecodedBytes {
		return 0, ErrTooLarge
	}
	return n, err
}

func (r *reader) scan(c byte) {
	switch {
	case r.isEscaped:
		r.isEscaped = false
	case r.inString:
		r.isEscaped, r.inString = c == '\\', c != '"'
	case c == '"':
		r.inString = true
	case c == '[' || c == '{':
		r.open = append(r.open, c)
		r.addItem()
	case len(r.open) == 0:
	case c == ',':
		r.addItem()
	case c == ']' || c == '}':
		r.open = r.open[:len(r.open)-1]
	}
}

// addItem counts one item of the innermost array or object.
func (r *reader) addItem() {
	if r.open[len(r.open)-1] == '[' {
		r.decodedBytes += r.costs.element
	} else {
		r.decodedBytes += r.costs.member
	}
}
