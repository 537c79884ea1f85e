package ical

import (
	"bytes"
	"testing"
)

func FuzzPackFiles(f *testing.F) {
	file := NewFile(`a;"b".txt`, "text/plain", []byte("content"))
	f.Add(file.String(), file.String())
	f.Add(file.String()+"\nRECURRENCE-ID:20270111", file.asReference().String())
	f.Add("ATTACH;ENCODING=base64:cid:!@posthouse.invalid", "ATTACH:cid:@posthouse.invalid\nATTACH:https://x.test/")
	f.Add("ATTACH;ENCODING=BASE64;ENCODING=BASE64:"+file.Value+"\nRECURRENCE-ID:20270111", file.asReference().String())

	f.Fuzz(func(t *testing.T, first, second string) {
		text := "BEGIN:VCALENDAR\nBEGIN:VEVENT\n" + first + "\nEND:VEVENT\nBEGIN:VEVENT\n" + second + "\nEND:VEVENT\nEND:VCALENDAR\n"
		object, err := Parse([]byte(text))
		if err != nil {
			return
		}
		want := object.FileBytes()
		object.PackFiles(nil)
		packed := object.Bytes()

		object.PackFiles(object.Clone())
		if object.FileBytes() != want || !bytes.Equal(object.Bytes(), packed) {
			t.Errorf("packing has lost content or is not stable:\n%s\n%s", packed, object.Bytes())
		}
	})
}
