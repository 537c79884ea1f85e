package updates

import (
	"bytes"
	"encoding/base64"
	"os"
	"strings"
	"testing"
)

const (
	keyBegins = "-----BEGIN PGP PUBLIC KEY BLOCK-----"
	keyEnds   = "-----END PGP PUBLIC KEY BLOCK-----"
)

func TestTheKeyOfARepositoryIsShownByItsFingerprint(t *testing.T) {
	key, err := os.ReadFile("testdata/posthouse.asc") // as packaging/apt writes it
	if err != nil {
		t.Fatal(err)
	}
	want, err := os.ReadFile("testdata/posthouse.sources")
	if err != nil {
		t.Fatal(err)
	}
	file, fingerprint, err := BuildSource("https://packages.company.test/", string(key))
	if err != nil || fingerprint != "8BA5 C113 B051 4831 CE96 CAE0 96AD 138A 42D5 C96A" || file != string(want) {
		t.Errorf("%s, %v\n%s", fingerprint, err, file)
	}
	again := strings.TrimSpace(strings.Split(string(key), "\n\n")[1])
	again, _, _ = strings.Cut(again, "\n=")
	packets, err := base64.StdEncoding.DecodeString(strings.ReplaceAll(again, "\n", ""))
	if err != nil {
		t.Fatal(err)
	}
	with := func(packet string) string { // appends a packet to the key
		text, err := armorKey(append(packets[:len(packets):len(packets)], packet...))
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	for name, text := range map[string]string{"nothing added": with(""), "CRLF": strings.ReplaceAll(string(key), "\n", "\r\n"),
		"text after the checksum": strings.Replace(string(key), keyEnds, "AAAA\n"+keyEnds, 1)} {
		if file, _, err := BuildSource("https://packages.company.test", text); err != nil || file != string(want) {
			t.Errorf("%s: %v\n%s", name, err, file)
		}
	}
	renamed, err := armorKey(bytes.Replace(packets, []byte("posthouse"), []byte("warehouse"), 1))
	if err != nil {
		t.Fatal(err)
	}
	for name, x := range map[string][2]string{
		"no address":                        {"packages.company.test", string(key)},
		"another line":                      {"https://p\nTrusted: yes", string(key)},
		"a page":                            {"https://p", "<html>Not found"},
		"a secret key that apt would trust": {"https://p", with("\xc5\x02\x04x")},
		"a key within a packet":             {"https://p", with("\xc8\x02\x00x")},
		"two keys":                          {"https://p", with(string(packets))},
		"a truncated packet":                {"https://p", with("\xc6")},
		"a wrong self-signature":            {"https://p", renamed},
		"half a key":                        {"https://p", strings.Replace(string(key), again, again[:64], 1)},
		"nothing in it":                     {"https://p", keyBegins + "\n\n" + keyEnds},
	} {
		if file, _, err := BuildSource(x[0], x[1]); err == nil {
			t.Errorf("%s is taken:\n%s", name, file)
		}
	}
}

func FuzzSource(f *testing.F) {
	key, err := os.ReadFile("testdata/posthouse.asc")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(key))
	f.Fuzz(func(t *testing.T, key string) {
		file, fingerprint, err := BuildSource("https://p", key)
		if err == nil && (fingerprint == "" || strings.Count(file, "\n ") != strings.Count(file, "\n")-5) {
			t.Errorf("%q became\n%s", key, file)
		}
	})
}
