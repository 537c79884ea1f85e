package searchtext

import (
	"io"
	"strings"
	"testing"
)

func TestHTMLTextOmitsTags(t *testing.T) {
	for in, want := range map[string]string{
		"<p>Dobr&yacute; <b>de</b>n</p>":    " Dobrý den ",
		"a\r\n  b&nbsp;c":                   "a b c",
		"1 < 2 &amp; 3 > 2":                 "1 < 2 & 3 > 2",
		"x<!-- <p> -- -->y<!DOCTYPE html>z": "xy z",
		"<style type=x>a<b</styles>{}</style >b<script>'</p>'</script>c<": " b c",
		"<a title=\"a>b\" href='x>'>link</a><td>1</td><td>2":              "link 1 2",
		"<img alt=don't>x": " x",
		strings.Repeat("x", 4090) + "&eacute;&unknown;<br/" + strings.Repeat(" ", 9000) + ">z": strings.Repeat("x", 4090) + "é&unknown; z",
		"cut <a href=\"": "cut ",
	} {
		got, err := io.ReadAll(HTML(strings.NewReader(in)))
		if err != nil || string(got) != want {
			t.Errorf("%.60q: %q %v, want %q", in, got, err, want)
		}
	}
}

func FuzzAll(f *testing.F) {
	f.Add("From: =?utf-8?q?M=C3=BCller?= <a@b>\r\nContent-Type: text/html\r\n\r\n<b>V</b>ertrag &ouml;")
	f.Add("From x\nContent-Type: multipart/mixed; boundary=a\n\n--a\nContent-Type: message/rfc822; name=x\n\nSubject")
	f.Fuzz(func(t *testing.T, message string) {
		// The archive's index has each text, whereas a search compares them joined.
		texts := All([]byte(message))
		whole := Fold(strings.Join(texts, "\n"))
		for _, text := range texts {
			if !strings.Contains(whole, Fold(text)) {
				t.Errorf("%q is lost in %q", text, whole)
			}
		}
	})
}
