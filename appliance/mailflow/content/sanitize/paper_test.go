package sanitize

import (
	"strings"
	"testing"
)

func TestForPaperKeepsThePageStyles(t *testing.T) {
	got := ForPaper(`<style>html>BODY p,:root .body,#body{margin:0}@media (prefers-color-scheme:dark){p{color:#eee}}</style>`+
		`<body bgcolor="#eef" dir=rtl><p>Hello`, options(false)).HTML
	for _, want := range []string{"mail-html>mail-body p,:is(mail-html) .body,#body{", `<mail-body style="background:#eef;"`, `dir="rtl"`} {
		if !strings.Contains(got, want) || strings.Contains(got, "#eee") {
			t.Errorf("want %s and no dark styles in %s", want, got)
		}
	}
}

// No text can end the template element that holds it, or add a style element.
func FuzzForPaper(f *testing.F) {
	f.Add(`</template></div><template shadowrootmode=open></template><script>x()</script><plaintext>`)
	f.Add(`<body text='red"><style>' bgcolor="red;position:fixed"><style>a{font-family:"</template>"}</style><p title="</style>"><xmp>`)
	f.Fuzz(func(t *testing.T, text string) {
		got := strings.ToLower(ForPaper(text, options(false)).HTML)
		for _, tag := range []string{"<template", "</template", "<script", "<noembed", "</noembed", "<plaintext", "<xmp", "<!--"} {
			if strings.Contains(got, tag) {
				t.Errorf("%s in %s", tag, got)
			}
		}
		if strings.Count(got, "<style") != 3 || strings.Count(got, "</style") != 3 {
			t.Errorf("other style elements in %s", got)
		}
	})
}
