package archive

import (
	"encoding/base64"
	"testing"
)

func TestSearchDecodesWhatMailProgramsWrite(t *testing.T) {
	greek := base64.StdEncoding.EncodeToString([]byte("τιμολόγιος"))
	page := base64.StdEncoding.EncodeToString([]byte("<p>Pr&#xFC;f&shy;bericht f\xfcr S\xf6ren</p>"))
	dir := writeTexts(t, Record{}, "From: Rūta Petrėnė <ruta@example.net>\r\nTo: alexandra.berg@example.org\r\n"+
		"Subject: =?utf-8?B?"+greek+"?= 2027 =?utf-8?Q?Jahres?=\r\n =?utf-8?Q?abschlu=C3=9F?=\r\n"+
		"Content-Type: multipart/alternative; boundary=a\r\n\r\n"+
		"--a\r\nContent-Type: text/plain; charset=iso-8859-2\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\nza=BF=F3=\r\n=B3=E6\r\n"+
		"--a\r\nContent-Type: text/html; charset=windows-1252\r\nContent-Transfer-Encoding: base64\r\n\r\n"+page+"\r\n--a--\r\n")

	texts := []string{"alex", "berg", "Petrėnė", "ΤΙΜΟΛΟΓΙΟΣ", "τιμολόγιος 2027", "Jahresabschluss", "zażółć", "Prüfbericht", "soren"}
	for _, text := range texts {
		if len(findBothWays(t, dir, Query{Text: text})) != 1 {
			t.Errorf("%s is not found", text)
		}
	}
}
