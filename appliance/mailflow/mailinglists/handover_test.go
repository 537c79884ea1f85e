package mailinglists

import (
	"testing"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/part"
	"posthouse/mailstore/rows"
	"posthouse/transport"
)

func TestHeldPostFromAFormerHome(t *testing.T) {
	for name, tc := range map[string]struct {
		isFromCandidate, isHandled bool
		fields                     int
		wantHeld                   bool
		wantLogin                  string
	}{
		"from a candidate":          {isFromCandidate: true, wantHeld: true, wantLogin: moderator},
		"from a branch-only office": {wantHeld: true},
		"already moderated here":    {isHandled: true},
		"invalid":                   {fields: -1},
	} {
		t.Run(name, func(t *testing.T) {
			o, id := newOffice(t, PolicyModerated), transport.MessageID{1}
			value, err := cbor.Marshal(heldRow{Envelope: transport.Envelope{ID: id, Login: moderator, Origin: transport.OriginSubmission},
				IsAuthorVerified: true, Header: fingerprint{Fields: tc.fields}})
			o.must(err)
			c := part.RowChange{Mailbox: o.list.Mailbox, Key: o.list.key(heldRows, id.String()), Theirs: value, IsFromCandidate: tc.isFromCandidate}
			o.must(o.h.Store.Rows().Update(t.Context(), "test", func(tx *rows.Tx) error {
				if tc.isHandled {
					o.must(put(tx, o.list.key(postRows, id.String()), &postRow{Folder: archiveFolder}))
				}
				return o.acceptHeldPost(tx, c)
			}))
			row, err := get[heldRow](o.h.Store.Rows(), c.Key)
			o.must(err)
			if (row != nil) != tc.wantHeld || row != nil && (row.Envelope.Login != tc.wantLogin || row.IsAuthorVerified != tc.isFromCandidate) {
				t.Errorf("the held post is %+v", row)
			}
		})
	}
}
