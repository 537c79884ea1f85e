package calendarserver

import (
	"net/mail"
	"slices"
	"strings"
	"testing"
)

func TestContactsAreFoundByNameOrAddress(t *testing.T) {
	const card = "BEGIN:VCARD\r\nVERSION:3.0\r\nFN:Horák\\, Jan\r\nN:Horák;Jan;;;\r\nitem1.EMAIL;TYPE=WORK:jan@stavby.example\r\n" +
		"EMAIL:hon\r\n za@home.example\r\nEMAIL:nothing\r\nNOTE:met by way of Petra\r\nEND:VCARD\r\n"
	jan := mail.Address{Name: "Horák, Jan", Address: "jan@stavby.example"}
	home := mail.Address{Name: "Horák, Jan", Address: "honza@home.example"}
	for find, want := range map[string][]mail.Address{"horak": {jan, home}, "stavby": {jan}, "honza": {home},
		"horak jan": {jan, home}, "petra": nil, "xyz": nil} {
		if got := contact([]byte(card), strings.Fields(find)); !slices.Equal(got, want) {
			t.Errorf("%s: %v, want %v", find, got, want)
		}
	}
	if got := contact([]byte("FN:horak\r\nnot a card"), []string{"horak"}); got != nil {
		t.Errorf("of no card: %v", got)
	}
}
