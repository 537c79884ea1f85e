package portal

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync"
)

// maxReread is how many bytes of a request body are kept in case the home office does not respond:
// enough for a long message with its formatting. Files come last in a form.
const maxReread = 4 << 20

// rereader is the body of a request that is forwarded to another office. It keeps what has been
// read, so that this office can read it again.
type rereader struct {
	body io.ReadCloser

	mu      sync.Mutex // held while body is read
	seen    bytes.Buffer
	large   bool // more was read than is kept
	whole   bool // all of it was read
	stopped bool
}

var errElsewhere = errors.New("this part of the request was sent to an office that did not respond")

// Read implements io.Reader: it reads the request body and keeps a copy of up to maxReread bytes,
// so that this office can still serve the request if forwarding it fails.
func (b *rereader) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stopped {
		return 0, errElsewhere
	}
	n, err := b.body.Read(p)
	room := maxReread - b.seen.Len()
	b.seen.Write(p[:min(n, room)])
	b.large = b.large || n > room
	b.whole = b.whole || errors.Is(err, io.EOF)
	return n, err
}

// Close does nothing, so that the body stays open for the next reader. The HTTP server closes the
// body.
func (b *rereader) Close() error { return nil }

// stop ends reading through b and returns the body from its beginning. The whole result reports
// whether the other office may have received all of it.
func (b *rereader) stop() (body io.ReadCloser, whole bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stopped = true
	rest := io.Reader(b.body)
	if b.large {
		rest = failing{}
	}
	return io.NopCloser(io.MultiReader(&b.seen, rest)), b.whole
}

type failing struct{}

// Read implements io.Reader: it always fails, in place of the part of a request body that can no
// longer be read.
func (failing) Read([]byte) (int, error) { return 0, errElsewhere }

type brokenKey struct{}

// MayHaveBeenProcessed is for fallback handlers, which serve a request after forwarding it to the
// user's home office has failed. It reports whether that office may have processed the request
// before the connection broke. ctx is the request's context.
func MayHaveBeenProcessed(ctx context.Context) bool {
	broken, _ := ctx.Value(brokenKey{}).(bool)
	return broken
}
