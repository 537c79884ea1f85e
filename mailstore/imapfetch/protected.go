package imapfetch

import (
	"bytes"
	"fmt"

	"posthouse/mailstore/mime"
)

// IsRightsProtected reports whether a header is that of a message in the format of [MS-OXORMMS].
func IsRightsProtected(header []byte) bool {
	for field := range mime.Fields(header) {
		if bytes.EqualFold(field.Name, []byte("Content-Class")) {
			return bytes.EqualFold(bytes.TrimSpace(field.Value), []byte("rpmsg.message"))
		}
	}
	return false
}

// protectedMail describes the rights-protected messages that were imported from a folder. It is stored, because each run replaces
// the report but downloads only new messages.
type protectedMail struct {
	Count int    `cbor:"1,keyasint,omitempty"`
	Names string `cbor:"2,keyasint,omitempty"` // of the first few
}

func (p *protectedMail) add(d *download) {
	p.Count++
	name := fmt.Sprintf("“%.80s” (%s)", printable(d.structure.Envelope.Subject), formatDate(d.received()))
	switch {
	case p.Count == 1:
		p.Names = name
	case p.Count <= fewItems:
		p.Names += ", " + name
	case p.Count == fewItems+1:
		p.Names += " and others"
	}
}
