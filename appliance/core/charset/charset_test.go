package charset

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func encode(t testing.TB, text, name string) []byte {
	data, err := lookup(name).NewEncoder().Bytes([]byte(text))
	if err != nil {
		t.Fatalf("%q in %s: %v", text, name, err)
	}
	return data
}

func TestGuess(t *testing.T) {
	for text, names := range map[string]string{
		"Jiří Šťastný;Růžena Černá;Tomáš Žák":    "windows-1250 iso-8859-2 ibm852",
		"Łukasz Wiśniewski;Małgorzata Dąbrowska": "windows-1250 iso-8859-2",
		"Hélène Muñoz":                    "windows-1252 macintosh",
		"Søren Ågård;Michèle Müller;João": "windows-1252 ibm850",
		"Jürgen Weiß – „Büro“, 5 €":       "windows-1252 windows-1250",
		"Иван Петров;Ольга Смирнова":      "windows-1251 koi8-r",
		"MÍŠA": "windows-1250",
	} {
		for name := range strings.FieldsSeq(names) {
			if got := Decode(encode(t, text, name), ""); got.Text != text || !got.IsGuess {
				t.Errorf("%q in %s: %+v", text, name, got)
			}
		}
	}
}

func TestDeclarationsAndUnicode(t *testing.T) {
	const name = "Name: Hélène"
	for what, c := range map[string]struct {
		data, declared string
		want           Result
	}{
		"UTF-8":             {name, "", Result{name, UTF8, false}},
		"byte order mark":   {utf8BOM + name, "windows-1250", Result{name, UTF8, false}},
		"outdated label":    {name, "ISO-8859-1", Result{name, UTF8, false}},
		"UTF-16":            {string(encode(t, name, UTF16BE)), "", Result{name, UTF16BE, false}},
		"UTF-16, no mark":   {string(encode(t, name, UTF16LE)[2:]), "", Result{name, UTF16LE, false}},
		"declared":          {"H\xe9l\xe8ne", "Windows-1250", Result{"Hélčne", Windows1250, false}},
		"declared by alias": {"\xb9", "latin2", Result{"š", "latin2", false}},
		"false label":       {"H\xe9l\xe8ne", "utf-8", Result{"Hélène", Windows1252, true}},
		"unknown label":     {"H\xe9l\xe8ne", "ansi", Result{"Hélène", Windows1252, true}},
		"folded character":  {"H\xc3\r\n \xa9", "", Result{"H\xc3\r\n \xa9", UTF8, false}},
		"damaged UTF-8":     {"Žluťoučký k\xc5", "", Result{"Žluťoučký k\ufffd", UTF8, true}},
		"empty":             {"", "", Result{"", UTF8, false}},
	} {
		if got := Decode([]byte(c.data), c.declared); got != c.want {
			t.Errorf("%s: %+v, want %+v", what, got, c.want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"H\xe9l\xe8ne", "\xff\xfea\x00\x00\xd8", "\xe2\r\n \x82\n\t\xac", "M\xcd\x8aA"} {
		f.Add([]byte(seed), "")
		f.Add([]byte(seed), "shift_jis")
	}
	f.Fuzz(func(t *testing.T, data []byte, declared string) {
		unfold := strings.NewReplacer("\r\n ", "", "\r\n\t", "", "\n ", "", "\n\t", "")
		if got := Decode(data, declared); !utf8.ValidString(unfold.Replace(got.Text)) {
			t.Errorf("not UTF-8: %+v", got)
		}
	})
}
