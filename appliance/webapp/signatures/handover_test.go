package signatures

import (
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
)

func TestFormerHomesSignatureNeedsTrustAndIsSanitized(t *testing.T) {
	theirs, err := cbor.Marshal(row{Address: annaAddress, HTML: "<b>There</b><script>alert(1)</script>"})
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		change part.RowChange
		want   string
	}{
		"changed":         {part.RowChange{Theirs: theirs, IsTrusted: true}, "There"},
		"removed":         {part.RowChange{IsTrusted: true}, ""},
		"changed at both": {part.RowChange{Theirs: theirs, IsTrusted: true, IsConflict: true}, "Here"},
		"not trusted":     {part.RowChange{Theirs: theirs}, "Here"},
		"unreadable":      {part.RowChange{Theirs: []byte{0xff}, IsTrusted: true}, "Here"},
	} {
		f, m := newFixture(t), mesh.MailboxID{1}
		f.must(f.s.put(t.Context(), m, "key", row{Address: annaAddress, HTML: "<b>Here</b>"}))
		test.change.Mailbox = m
		test.change.Key = rowPrefix(m) + "key"
		f.must(f.rows.Update(t.Context(), "test", func(tx *rows.Tx) error { return acceptFromFormerHome(tx, test.change) }))

		stored, err := f.s.load(m)
		f.must(err)
		if got := stored["key"]; got.signature().Text != test.want || strings.Contains(got.HTML, "script") {
			t.Errorf("%s: the signature is %q", name, got.HTML)
		}
	}
}
