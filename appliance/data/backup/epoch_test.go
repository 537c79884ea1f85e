package backup

import (
	"io/fs"
	"testing"
)

func TestClaimEpoch(t *testing.T) {
	for _, c := range []struct {
		name, stored      string
		readErr, writeErr error
		want              uint32
		wantWritten       string
	}{
		{name: "first", readErr: fs.ErrNotExist, want: 16, wantWritten: "16"},
		{name: "the same loss again", stored: "16", want: 18, wantWritten: "18"},
		{name: "the disk is ahead", stored: "3", want: 16, wantWritten: "16"},
		{name: "damaged", stored: "1\x00", want: 16, wantWritten: "16"},
		{name: "out of range", stored: "4000", want: 16, wantWritten: "16"},
		{name: "unreadable", readErr: fs.ErrPermission, want: 16},
		{name: "read-only", stored: "16", writeErr: fs.ErrPermission, want: 18, wantWritten: "18"},
	} {
		written := ""
		read := func() ([]byte, error) { return []byte(c.stored), c.readErr }
		write := func(text []byte) error {
			written = string(text)
			return c.writeErr
		}

		got, err := claimEpoch(16, read, write)
		wantsError := c.wantWritten == "" || c.writeErr != nil
		if got != c.want || written != c.wantWritten || (err != nil) != wantsError {
			t.Errorf("%s: got %d, %v, and %q was written", c.name, got, err, written)
		}
	}
}
