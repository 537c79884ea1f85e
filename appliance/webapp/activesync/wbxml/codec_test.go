package wbxml

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
)

// sample has a change of the code page, an empty element, a string and a byte array whose length needs two bytes.
var sample = header + "\x45\x4b\x03ž\x00\x01\x13\x00\x15\x50\xc3\x81\x48" + strings.Repeat("\x00", 200) + "\x01\x01"

func TestEncodeAndDecode(t *testing.T) {
	root := New("AirSync:Sync", Text("SyncKey", "ž"), nil, New("GetChanges"), Opaque("ComposeMail:Mime", strings.Repeat("\x00", 200)))
	if data, err := Encode(root); err != nil || string(data) != sample {
		t.Errorf("encoded as %q, %v", data, err)
	}
	if got, err := Decode(sample); err != nil || got.String() != root.String() {
		t.Errorf("decoded as %s, %v", got, err)
	}
}

func TestTextCannotEndItsElement(t *testing.T) {
	data, _ := Encode(New("Email:Flag", Text("Subject", "a\x00\x01\xff"), Raw("To", "b\x00\x01")))
	got, err := Decode(string(data))
	if err != nil || got.Text("Subject") != "a\ufffd\ufffd\ufffd" || got.Text("To") != "b \x01" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestBadDocumentsAreRefused(t *testing.T) {
	bad := map[string]string{
		"too deep":          header + strings.Repeat("\x45", MaxDepth+1) + strings.Repeat("\x01", MaxDepth+1),
		"too many elements": header + "\x45" + strings.Repeat("\x05", MaxElements) + "\x01",
		"too many strings":  header + "\x45" + strings.Repeat("\x03\x00", MaxElements) + "\x01",
		"huge length":       header + "\x45\xc3" + strings.Repeat("\xff", 12) + "\x01",
		"attributes":        header + "\x85\x01",
		"two roots":         header + "\x05\x05",
	}
	for length := range len(sample) {
		bad[fmt.Sprint("cut at ", length)] = sample[:length]
	}
	for name, document := range bad {
		if _, err := Decode(document); !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(sample)
	f.Add(header + "\x45\x7f\x05\x01\x03a\x00\xc3\x01\x00\x01")
	f.Add(header + "\x45\x03" + strings.Repeat("a", 5000) + "\x00\x01")
	f.Fuzz(func(t *testing.T, document string) {
		root, err := Decode(document)
		if err != nil {
			return
		}
		deferred, err := DecodeFrom(Opaque("", document).Open(), root.Name, "Mime")
		if err != nil {
			t.Fatal(err)
		}
		if value, err := io.ReadAll(deferred.Open()); err != nil || string(value) != root.Value {
			t.Errorf("%q was deferred as %q, %v", root.Value, value, err)
		}
		if err := deferred.Load(); err != nil || deferred.String() != root.String() {
			t.Errorf("%s was loaded as %s, %v", root, deferred, err)
		}

		data, _ := Encode(root)
		if again, err := Decode(string(data)); err != nil || again.String() != root.String() {
			t.Errorf("%s became %s, %v", root, again, err)
		}
	})
}
