package card

import (
	"bytes"
	"slices"
	"strings"
	"testing"
)

func TestExportedTableKeepsWhatTheImportReads(t *testing.T) {
	properties := []string{"N:Novák;Jan;Karel;Ing.;Ph.D.", `ORG:Acme;Sales\; Export`, "NICKNAME:=Honza", "TITLE:Buyer",
		"URL:https://example.org/a,b", "URL:https://example.net"}
	x := read(t, "BEGIN:VCARD\nVERSION:3.0\nUID:1\nFN:Jan Novák\n"+strings.Join(properties, "\n")+"\nEND:VCARD\n")
	var b bytes.Buffer
	if err := WriteTable(&b, []Card{x, read(t, iphone)}); err != nil {
		t.Fatal(err)
	}
	const releasedHeadings = "\ufeffFirst Name,Last Name,Company,Job Title,E-mail Address,E-mail 2 Address,Mobile Phone,Business Phone," +
		"Home Phone,Business Fax,Other Phone,Birthday,Notes,"
	if !strings.HasPrefix(b.String(), releasedHeadings) || !strings.Contains(b.String(), ",'=Honza,") {
		t.Errorf("exported %s", &b)
	}
	found, left, err := readFile(b.Bytes(), Options{})
	if err != nil || len(left) > 0 || len(found) != 2 {
		t.Fatalf("%d contacts, %v, left out %q", len(found), err, left)
	}
	lines := strings.Split(string(found[1].Card.Bytes()), "\r\n")
	for _, p := range properties {
		if !slices.Contains(lines, p) {
			t.Errorf("%s is missing from %q", p, lines)
		}
	}
}
