package activesync

import (
	"bytes"
	"strings"
	"testing"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore/mime"
)

func FuzzRequestTexts(f *testing.F) {
	f.Add("jAAJBAp2MTQwRGV2aWNlAApTbWFydFBob25l")
	f.Add("To: \"a;\\\"\" <a@b>; g: c@d;\nContent-Type: text/calendar; method=REPLY\n\nBEGIN:VCALENDAR")
	f.Add(`from:"a b" OR c*`)
	for _, end := range []string{"x", "\r", "\r\n", "\r\r\nx"} { // at the end of the read buffer
		f.Add("To: a@b\n\n" + strings.Repeat("x", 4095) + end)
	}
	f.Fuzz(func(t *testing.T, text string) {
		r := &request{Server: &Server{d: Deps{Webmail: ownName{}}}, who: portal.User{Address: "eva@company.test"}}
		r.parseBase64Query(text)
		translateKQL(text)

		var out bytes.Buffer
		if err := r.writeCompleted(&out, strings.NewReader(text), map[string]string{messageIDField: "<id@company.test>"}); err != nil {
			t.Fatal(err)
		}
		message := wbxml.Opaque("Mime", out.String()).Open()
		if _, err := readFingerprint(message); err != nil {
			t.Error(err)
		}
		if object := schedulingPart(message); object != nil {
			hasOwnContent(object, message)
		}
		_, body, _ := bytes.Cut(mime.WithCRLF([]byte(text)), []byte("\r\n\r\n"))
		if !strings.HasSuffix(out.String(), "Message-ID: <id@company.test>\r\n\r\n"+string(body)) {
			t.Errorf("no ID or another body in %q", out.String())
		}
	})
}
