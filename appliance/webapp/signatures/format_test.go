package signatures

import (
	"testing"

	"posthouse/appliance/mailflow/compose"
	"posthouse/mailstore/rows"
)

// A row in its first format. Never change it.
const (
	storedKey   = "rules/01000000000000000000000000000000/signatures/key-anna@company.test"
	storedValue = "\xa2\x01\x71anna@company.test\x02\x6b<b>Anna</b>"
)

func TestStoredSignatureKeepsItsMeaning(t *testing.T) {
	f := newFixture(t)
	f.must(f.rows.Update(t.Context(), "test", func(tx *rows.Tx) error {
		tx.Put(storedKey, []byte(storedValue))
		return nil
	}))
	f.wantOwn(annaAddress, compose.Signature{Text: "Anna", HTML: "<div><b>Anna</b></div>"}, true)

	f = newFixture(t)
	f.save(annaAddress, "html", "<b>Anna</b>")
	if got, err := f.rows.Get(storedKey); err != nil || string(got) != storedValue {
		t.Errorf("stored %q, %v", got, err)
	}
}
