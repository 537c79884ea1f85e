package access

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"posthouse/mailstore"
	"posthouse/mesh/panics"
)

// streamHeader precedes each message in a stream of messages between offices, as one line of JSON. Size bytes
// of content follow. A header without a size ends the stream, so that a truncated one cannot look complete.
type streamHeader struct {
	ID       ID               `json:"ID,omitzero"`
	Size     int64            `json:"Size,omitempty"`
	Flags    []mailstore.Flag `json:"Flags,omitempty"`
	Received time.Time        `json:"Received,omitzero"`
}

// streamBuffer is also the limit of a streamHeader, in bytes.
const streamBuffer = 64 << 10

// writeStream returns the number of messages that it has written. It writes nothing if the first cannot be opened.
func writeStream(w io.Writer, messages rawMessages) (count int, err error) {
	out := bufio.NewWriterSize(w, streamBuffer)
	headers := json.NewEncoder(out)
	for m, err := range messages {
		if err == nil && m.Size <= 0 {
			err = ErrEmptyMessage
		}
		if err != nil {
			return count, err
		}
		count++
		if err := headers.Encode(streamHeader{m.ID, m.Size, m.Flags, m.Received}); err != nil {
			return count, err
		}
		if _, err := io.CopyN(out, m.Content, m.Size); err != nil {
			return count, fmt.Errorf("copy message %s: %w", m.ID, err)
		}
	}
	return count, cmp.Or(headers.Encode(streamHeader{}), out.Flush())
}

// readStream yields the messages that writeStream wrote. It can be iterated only once.
func readStream(r io.Reader) rawMessages {
	return func(yield func(rawMessage, error) bool) {
		for in := bufio.NewReaderSize(r, streamBuffer); ; {
			var h streamHeader
			line, err := in.ReadSlice('\n')
			if err == nil {
				err = json.Unmarshal(line, &h)
			}
			if err == io.EOF || err == nil && h.Size < 0 {
				err = io.ErrUnexpectedEOF
			}
			if err != nil {
				yield(rawMessage{}, fmt.Errorf("read stream of messages: %w", err))
				return
			}
			content := io.LimitReader(in, h.Size)
			if h.Size == 0 || !yield(rawMessage{h.ID, NewMessage{Content: content, Size: h.Size, Flags: h.Flags, Received: h.Received}}, nil) {
				return
			}
			io.Copy(io.Discard, content) // if this fails, so does the next header
		}
	}
}

// readAll fetches messages with one request.
func (c *Client) readAll(ctx context.Context, ids []ID) rawMessages {
	return func(yield func(rawMessage, error) bool) {
		resp, err := c.post(ctx, pathExport, ids)
		if err != nil {
			yield(rawMessage{}, err)
			return
		}
		defer resp.Body.Close()

		rest := ids
		for m, err := range readStream(resp.Body) {
			i := slices.Index(rest, m.ID)
			if err == nil && i < 0 {
				err = fmt.Errorf("%s sent message %s, which was not requested", c.office, m.ID)
			}
			if rest = rest[i+1:]; !yield(m, err) || err != nil {
				return
			}
		}
	}
}

// addAll adds all messages or none with one request.
func (c *Client) addAll(ctx context.Context, folder string, messages rawMessages) (ids []ID, err error) {
	if folder == "" {
		return nil, mailstore.ErrNoFolder
	}

	r, w := io.Pipe()
	var count int
	written := make(chan error, 1)
	go func() {
		err := panics.Catch(slog.Default(), "stream of messages", func() (err error) { count, err = writeStream(w, messages); return err })
		w.CloseWithError(err)
		written <- err
	}()
	err = c.upload(ctx, addRequest{Folder: folder, IsStream: true}, r, 0, &ids)
	r.Close()
	switch writeErr := <-written; {
	case writeErr != nil && (err == nil || !errors.Is(writeErr, io.ErrClosedPipe)):
		return nil, writeErr // it is the reason why the request failed
	case err != nil:
		return nil, err
	case len(ids) != count:
		return nil, fmt.Errorf("%s added %d messages instead of %d", c.office, len(ids), count)
	}
	return ids, nil
}

func (s *server) export(w http.ResponseWriter, r *http.Request, m Mail) error {
	var ids []ID
	if err := decodeRequest(http.MaxBytesReader(w, r.Body, maxRequestBytes), &ids); err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	count, err := writeStream(w, readEach(r.Context(), m, ids))
	if err != nil && count > 0 {
		panic(http.ErrAbortHandler) // the response may have begun
	}
	return err
}
