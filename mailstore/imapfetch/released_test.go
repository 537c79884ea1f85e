package imapfetch

import (
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/google/go-cmp/cmp"
)

// If an old row were not understood, messages that users have deleted since would be imported again.
func TestImportStateOfTheFirstReleasesIsReadable(t *testing.T) {
	var got memory
	if err := cbor.Unmarshal([]byte{0x84, 1, 0x19, 0x12, 0x34, 9, 0x82, 3, 5}, &got); err != nil {
		t.Fatal(err)
	}
	if d := cmp.Diff(memory{Version: 1, Validity: 0x1234, UpTo: 9, Left: []uint32{3, 5}}, got, cmp.AllowUnexported(memory{})); d != "" {
		t.Error(d)
	}
}
