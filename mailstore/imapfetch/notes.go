package imapfetch

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"posthouse/freebusy/ical"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/mime/display"
)

// OpenNotes is like OpenItems, but for the folders in which Exchange and Kerio Connect present notes as messages. It converts them
// to VJOURNAL, with plainText for those in HTML.
func (f *Fetcher) OpenNotes(ctx context.Context, src Source, plainText func(html string) string) (*ItemFolders, error) {
	x, err := f.OpenItems(ctx, src)
	if err == nil {
		x.plainText = plainText
	}
	return x, err
}

// decodeNote converts a message that was stored at a time. Its Message-ID identifies the note across edits.
func (x *ItemFolders) decodeNote(message []byte, stored time.Time) davclient.Object {
	raw := bytes.NewReader(message)
	s, err := x.remote.d.parse(raw, raw.Size())
	if err != nil {
		return davclient.Object{Problem: err.Error(), IsPermanent: true}
	}
	parts, err := display.Read(display.Message{Structure: s, Size: raw.Size(), Open: display.ReaderSource(raw)}, nil)
	if err != nil {
		return davclient.Object{Problem: err.Error(), IsPermanent: true}
	}

	var texts []string
	for _, p := range parts.Texts {
		text, _, err := p.ReadText(maxItemMessageBytes)
		if err != nil {
			return davclient.Object{Problem: err.Error(), IsPermanent: true}
		}
		if p.IsHTML() {
			text = x.plainText(text)
		}
		texts = append(texts, strings.TrimRight(strings.ReplaceAll(text, "\r\n", "\n"), "\n"))
	}

	sum := sha256.Sum256([]byte(cmp.Or(s.Envelope.MessageID, string(message))))
	note := &ical.Component{Name: "VJOURNAL"}
	note.Set("UID", fmt.Sprintf("%x", sum[:16]))
	note.Set("DTSTAMP", ical.UTC(cmp.Or(s.Envelope.Date, stored)))
	note.SetText("SUMMARY", s.Envelope.Subject)
	note.SetText("DESCRIPTION", strings.Join(texts, "\n\n"))
	return davclient.Object{Data: ical.New("", note).Bytes(), HasAttachments: len(parts.Attachments)+len(parts.Images) > 0}
}
