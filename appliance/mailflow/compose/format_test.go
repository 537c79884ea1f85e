package compose

import (
	"encoding/hex"
	"reflect"
	"testing"

	"posthouse/mailstore/access"
)

// storedDraft is a row in its first format. Never change it.
const storedDraft = "" +
	"aa01b0016e6440636f6d70616e792e746573740271616e6e6140636f6d70616e792e746573740364416e6e6104667065747261400561630661620761" +
	"7308617409683c623e743c2f623e0af50ba2624944a266466f6c64657201635549440568537461626c65494452000000000000000000000000000000" +
	"0000000cf50d61690e8161720f81a60165372d332f320265612e7064660304046363696405a2624944a366466f6c64657207635549440363426f7802" +
	"68537461626c6549445201000000000000000000000000000000000906613210814d5265706c792d546f3a20780d0a020b03a2624944a366466f6c64" +
	"657207635549440363426f780268537461626c6549445201000000000000000000000000000000000904f50563746162060c070d08f50981616d0a81" +
	"a266466f6c646572076355494402"

func TestStoredDraftKeepsItsMeaning(t *testing.T) {
	message := access.Ref{ID: access.ID{Folder: 7, UID: 3, SharedNumber: 2}, StableID: access.StableID{1, 17: 9}}
	want := &Saved{
		Draft: Draft{ID: "d@company.test", From: "anna@company.test", FromName: "Anna", To: "petra@", Cc: "c", Bcc: "b", Subject: "s",
			Text: "t", HTML: "<b>t</b>", IsPlain: true, Original: access.Ref{ID: access.ID{Folder: 1, UID: 5}}, IsForward: true,
			InReplyTo: "i", References: []string{"r"}, Header: [][]byte{[]byte("Reply-To: x\r\n")},
			Files: []File{{Key: "7-3/2", Name: "a.pdf", Size: 4, ContentID: "cid", Message: message, Part: "2"}}},
		Revision: 11, Message: message, HasUnwrittenChanges: true, Tab: "tab", Sequence: 12, UnixMilli: 13, IsReturned: true,
		Missing: []string{"m"}, Replaced: []access.ID{{Folder: 7, UID: 2}},
	}
	value, err := hex.DecodeString(storedDraft)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeRow(value); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
