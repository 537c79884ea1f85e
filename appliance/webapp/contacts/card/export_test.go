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

func TestExportedTableKeepsPhoneNumbers(t *testing.T) {
	for number, cell := range map[string]string{
		"+49 (0) 221 123-45": "+49 (0) 221 123-45",
		"+49(0)221/123-45":   "+49(0) 221 123 45",
		"+420555000000":      "+420 555 000 000",
		"+420 555 000 000":   "+420 555 000 000",
		"0170123456":         "0170 123 456",
		"603123456":          "603123456",
		"12-11":              "12 11",
		"(030) 123/45":       "(030) 123/45",
		"0800":               "'0800",
		"+1+1":               "'+1+1",
		"+1 2+SUM(1)":        "'+1 2+SUM(1)",
	} {
		var b bytes.Buffer
		err := WriteTable(&b, []Card{read(t, "BEGIN:VCARD\nVERSION:3.0\nUID:1\nFN:Jan\nTEL:"+number+"\nEND:VCARD\n")})
		if err != nil || !strings.Contains(b.String(), ","+cell+",") {
			t.Errorf("%s is exported as %s (%v)", number, &b, err)
		}

		found, _, err := readFile(b.Bytes(), Options{})
		if err != nil || len(found) != 1 {
			t.Fatalf("%s: %d contacts, %v", number, len(found), err)
		}
		if phones := found[0].Card.Contact().Phones; len(phones) != 1 || phones[0].Value != strings.TrimPrefix(cell, "'") {
			t.Errorf("%s is imported as %v", number, phones)
		}
	}
}
