package backup

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// A list that is too long for one line is written in pages: a gzip stream with a JSON array on each line.

const (
	// pageLength keeps a page below maxLine, even if JSON escapes every byte of its names.
	pageLength = 8192
	// maxListed ends a list that another office never ends. 2 TB of the smallest body files are a quarter of it.
	maxListed = 32_000_000
	// maxItemBytes bounds the JSON of one item in a page.
	maxItemBytes = maxLine / pageLength
)

// writePages writes a list of any length.
func writePages[T any](w io.Writer, items []T) error {
	buffered := bufio.NewWriterSize(w, pieceSize)
	compressed, err := gzip.NewWriterLevel(buffered, gzip.BestSpeed)
	if err != nil {
		return err
	}

	lines := json.NewEncoder(compressed)
	for page := range slices.Chunk(items, pageLength) {
		if err := lines.Encode(page); err != nil {
			return err
		}
	}
	return cmp.Or(compressed.Close(), buffered.Flush())
}

// readPages reads what one call of writePages wrote, and nothing after it. It returns the whole list, never nil, or an error.
func readPages[T any](r *bufio.Reader, maxItems int) ([]T, error) {
	compressed, err := gzip.NewReader(r)
	if err != nil {
		return nil, cut(err)
	}
	compressed.Multistream(false)

	lines := bufio.NewScanner(compressed)
	lines.Buffer(nil, maxLine)
	items := []T{}
	for lines.Scan() {
		var page []T
		err := json.Unmarshal(lines.Bytes(), &page)
		if err != nil || len(lines.Bytes()) > len(page)*maxItemBytes {
			return nil, cmp.Or(lines.Err(), err, errors.New("invalid page in the list of files"))
		}
		if len(items)+len(page) > maxItems {
			return nil, fmt.Errorf("the list has more than %d files", maxItems)
		}
		items = append(items, page...)
	}
	if err := lines.Err(); err != nil {
		return nil, err
	}
	return items, nil
}

func encodePages[T any](items []T) ([]byte, error) {
	var b bytes.Buffer
	err := writePages(&b, items)
	return b.Bytes(), err
}

func decodePages[T any](b []byte) ([]T, error) {
	return readPages[T](bufio.NewReader(bytes.NewReader(b)), maxListed)
}
