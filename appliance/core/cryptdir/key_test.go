package cryptdir

import (
	"encoding/hex"
	"os"
	"reflect"
	"strings"
	"testing"

	"posthouse/appliance/core/config"
)

// The expected values were computed independently, with Python's hashlib and hmac.
const (
	exampleText      = "000G-40R4-0M30-E209-185G-R38E-1YZ4-BJS6"
	exampleKernelKey = "fe1125f599209d8de4d04a25c1dce16d1f874197ea0c73a7256989aa3f88c1b7" +
		"d2a5b3e4fafea45a4cf8cfe878100884a1ecd5f76e8eefd925d82884d7aeb087"
)

var exampleKey = Key{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15}

func TestPrintedKeysKeepTheirMeaning(t *testing.T) {
	kernelKey := exampleKey.kernelKey()
	if got := hex.EncodeToString(kernelKey[:]); got != exampleKernelKey {
		t.Errorf("the kernel's key is %s", got)
	}
	if got := exampleKey.Format(); got != exampleText {
		t.Errorf("the key is printed as %s", got)
	}
}

func TestParseKeyAcceptsWhatUsersType(t *testing.T) {
	for _, text := range []string{
		exampleText,
		strings.ToLower(exampleText),
		"\ufeff" + exampleText + "\r\n",
		strings.ReplaceAll(exampleText, "-", ""),
		strings.ReplaceAll(exampleText, "-", "\u00a0\u2013 "),
		strings.NewReplacer("0", "o", "1", "l").Replace(exampleText),
	} {
		if key, err := ParseKey(text); err != nil || key != exampleKey {
			t.Errorf("ParseKey(%q) = %v, %v", text, key, err)
		}
	}
}

func TestParseKeyRejectsEveryWrongCharacter(t *testing.T) {
	for i := range exampleText {
		for _, c := range alphabet + "U=" {
			text := exampleText[:i] + string(c) + exampleText[i+1:]
			if _, err := ParseKey(text); err == nil && text != exampleText {
				t.Errorf("ParseKey accepts %s", text)
			}
		}
	}
}

func FuzzParseKey(f *testing.F) {
	for _, seed := range []string{"", exampleText, exampleText[:20], exampleText + "====", "\xff"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		key, err := ParseKey(text)
		if err == nil && strings.Map(normalize, key.Format()) != strings.Map(normalize, text) {
			t.Errorf("%q is read as %s", text, key.Format())
		}
	})
}

// The format is frozen; see docs/stored.md.
func TestOriginalFileIsRead(t *testing.T) {
	const original = `{"disk_half":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],` +
		`"unlock_seed":[2,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],` +
		`"stored_half":[3,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0],"name":"plzen",` +
		`"candidates":[{"name":"hq","addresses":["hq.company.test:44337"],"https_port":443}]}`
	want := File{
		DiskHalf:   Half{1},
		UnlockSeed: [32]byte{2},
		StoredHalf: &Half{3},
		Name:       "plzen",
		Candidates: []Candidate{{Name: "hq", Addresses: []string{"hq.company.test:44337"}, HTTPSPort: 443}},
	}

	dir := OnMachine(&config.Config{DataDir: t.TempDir()})
	if err := os.WriteFile(dir.outside(fileName), []byte(original), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := dir.Read(); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("Read = %+v, %v", got, err)
	}
}
