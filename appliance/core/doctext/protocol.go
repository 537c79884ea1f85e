package doctext

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	"posthouse/mesh/panics"
)

const (
	socketPath = "/run/posthouse-extract.sock"
	// requestTimeout allows for the start of the unit and its RuntimeMaxSec.
	requestTimeout = 45 * time.Second
	// attempts is more than one, because a shutdown or a lack of memory also kills the extractor of a good file.
	attempts = 2
)

// header precedes the data of a frame.
type header struct {
	Flag      bool
	SizeBytes uint32
}

func writeFrame(w io.Writer, h header, data io.Reader) error {
	if err := binary.Write(w, binary.BigEndian, h); err != nil {
		return err
	}
	_, err := io.CopyN(w, data, int64(h.SizeBytes))
	return err
}

func readFrame(r io.Reader, maxBytes uint32) (h header, data []byte, err error) {
	if err := binary.Read(r, binary.BigEndian, &h); err != nil {
		return h, nil, err
	}
	if h.SizeBytes > maxBytes {
		return h, nil, errLimit
	}

	data = make([]byte, h.SizeBytes)
	_, err = io.ReadFull(r, data)
	return h, data, err
}

// Serve answers one Request.
func Serve(ctx context.Context, r io.Reader, w io.Writer) error {
	if err := binary.Write(w, binary.BigEndian, header{}); err != nil {
		return fmt.Errorf("send the greeting: %w", err)
	}
	_, file, err := readFrame(r, MaxFileBytes)
	if err != nil {
		return fmt.Errorf("receive the file: %w", err)
	}

	text := extract(ctx, file)
	if err := writeFrame(w, header{text.IsPartial, uint32(len(text.Content))}, strings.NewReader(text.Content)); err != nil {
		return err
	}
	return writeFrame(w, header{text.HasTrackedChanges, uint32(len(text.OtherSpellings))}, strings.NewReader(text.OtherSpellings))
}

// Dialer connects to an extractor.
type Dialer = func(context.Context) (net.Conn, error)

// DialUnit connects to posthouse-extract.socket.
func DialUnit(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "unix", socketPath)
}

// Unconfined returns a Dialer that extracts within this process. It is only for the demo and for tests.
func Unconfined(log *slog.Logger) Dialer {
	return func(ctx context.Context) (net.Conn, error) {
		client, server := net.Pipe()
		go panics.Catch(log, "text extraction", func() error {
			defer server.Close()
			return Serve(ctx, server, server)
		})
		return client, nil
	}
}

// Request returns the text of a file. An error means that the caller may try again later; the file's content never causes one.
func Request(ctx context.Context, dial Dialer, file io.ReadSeeker) (Text, error) {
	size, err := file.Seek(0, io.SeekEnd)
	if err != nil || size > MaxFileBytes {
		return Text{IsPartial: true}, err
	}

	for range attempts {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return Text{}, err
		}
		text, isAnswered, err := exchange(ctx, dial, file, uint32(size))
		if isAnswered || err != nil {
			return text, err
		}
	}
	return Text{IsPartial: true}, context.Cause(ctx)
}

// exchange returns an error only until the greeting. After that, the file may control the extractor.
func exchange(ctx context.Context, dial Dialer, file io.Reader, size uint32) (_ Text, isAnswered bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	conn, err := dial(ctx)
	if err != nil {
		return Text{}, false, fmt.Errorf("connect to the text extractor: %w", err)
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	if _, _, err := readFrame(conn, 0); err != nil {
		return Text{}, false, fmt.Errorf("start the text extractor: %w", err)
	}

	if writeFrame(conn, header{SizeBytes: size}, file) != nil {
		return Text{}, false, nil
	}
	h, content, err := readFrame(conn, MaxTextBytes)
	if err != nil {
		return Text{}, false, nil
	}
	text := Text{Content: strings.ToValidUTF8(string(content), ""), IsPartial: h.Flag}

	if h, spellings, err := readFrame(conn, MaxTextBytes); err == nil { // the text is useful without this frame
		text.OtherSpellings = strings.ToValidUTF8(string(spellings), "")
		text.HasTrackedChanges = h.Flag
	}
	return text, true, nil
}
