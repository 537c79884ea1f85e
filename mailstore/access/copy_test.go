package access

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/mailstore"
)

func TestCopyBetweenOffices(t *testing.T) {
	const huge = batchSizeBytes/2 + 1
	for _, test := range []struct {
		name            string
		sizes           []int
		quota           int64
		exports, upload string
	}{
		{"one batch", []int{1, 2, 3}, 1 << 20, "export", "add"},
		{"large messages", []int{huge, huge, 1}, 1 << 30, "export export", "add add"},
		{"full in the second batch", []int{huge, huge, 2 << 20}, batchSizeBytes + 1<<20, "export export", "add add delete"},
	} {
		t.Run(test.name, func(t *testing.T) {
			ctx, from, to := t.Context(), newHome(t, 1<<30), newHome(t, test.quota)
			var ids []ID
			for i, size := range test.sizes {
				text := simple(fmt.Sprint(i)) + strings.Repeat("x", size)
				m := NewMessage{Content: strings.NewReader(text), Flags: []mailstore.Flag{mailstore.Flagged}, Received: time.Unix(1e9, 0)}
				ids = append(ids, valueOf(from.Add(ctx, inbox, m)))
			}
			withMissing := slices.Insert(slices.Clone(ids), 1, ID{Folder: ids[0].Folder, UID: 99})
			copies, err := CopyBetween(ctx, from.client(), to.client(), withMissing, inbox)
			if exports, uploads := from.takeRequests(), to.takeRequests(); exports != test.exports || uploads != test.upload {
				t.Errorf("requests: %q and %q", exports, uploads)
			}
			if strings.HasSuffix(test.upload, "delete") {
				if left := subjectsIn(t, to, inbox); !errors.Is(err, mailstore.ErrQuota) || len(left) > 0 {
					t.Errorf("%q remain after %v", left, err)
				}
				return
			}
			if err != nil || len(copies) != len(ids) {
				t.Fatalf("%d copies, %v", len(copies), err)
			}
			for i, m := range valueOf(to.Messages(ctx, copies)) {
				if m.StableID != valueOf(from.Message(ctx, ids[i])).StableID || !m.HasFlag(mailstore.Flagged) {
					t.Errorf("copy %d differs: %+v", i, m)
				}
			}
		})
	}
}

func TestTruncatedStreamAddsNothing(t *testing.T) {
	ctx, from, to := t.Context(), newHome(t, 1<<20), newHome(t, 1<<20)
	var stream bytes.Buffer
	valueOf(writeStream(&stream, readEach(ctx, from, []ID{addText(t, from, inbox, simple("a")).ID, addText(t, from, inbox, simple("b")).ID})))
	for n := range stream.Len() {
		if _, err := to.addAll(ctx, inbox, readStream(bytes.NewReader(stream.Bytes()[:n]))); err == nil {
			t.Fatalf("%d of %d bytes were accepted", n, stream.Len())
		}
	}
	valueOf(to.addAll(ctx, inbox, readStream(&stream)))
	if got := subjectsIn(t, to, inbox); !slices.Equal(got, []string{"a", "b"}) {
		t.Errorf("the folder has %q", got)
	}
}

func TestStreamNeedsWritePermission(t *testing.T) {
	from, to := newHome(t, 1<<20), newHome(t, 1<<20)
	ids, validity := []ID{addText(t, from, inbox, simple("a")).ID}, valueOf(to.Folders(t.Context()))[0].UIDValidity
	granted := to.WithGrants(func() []Grant { return []Grant{{Folder: validity, Name: inbox}} })
	for _, served := range []Mail{nil, ReadOnly(to.Mailbox), granted} {
		to.serve(served)
		if _, err := CopyBetween(t.Context(), from, to.client(), ids, inbox); !errors.Is(err, ErrForbidden) || len(subjectsIn(t, to, inbox)) > 0 {
			t.Errorf("%T: %v", served, err)
		}
	}
}

func FuzzStream(f *testing.F) {
	f.Add([]byte("{\"ID\":\"1-1\",\"Size\":2}\nab{}\n"))
	f.Add([]byte("{\"Size\":-1}\n"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		for m, err := range readStream(bytes.NewReader(stream)) {
			if err != nil {
				return
			}
			if n, _ := io.Copy(io.Discard, m.Content); m.Size <= 0 || n > m.Size {
				t.Errorf("read %d bytes of a message of %d", n, m.Size)
			}
		}
	})
}
