package ui

import (
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
)

func manyPhones() apitypes.CompanyPhones {
	all := apitypes.CompanyPhones{IsOn: true, Unreachable: []string{"praha"}}
	for i := range 3000 {
		phone := apitypes.Phone{ID: "A1", Name: "iPhone", State: apitypes.PhoneActive, LastSync: time.Now()}
		all.Phones = append(all.Phones, apitypes.UserPhone{Phone: phone, Address: fmt.Sprintf("user%04d@x", i), Office: "hq"})
	}
	all.Phones[0].Address = "karel@x"
	all.Phones[1].Name = evil
	all.Phones[2].State = apitypes.PhoneBlocked
	return all
}

func TestPhoneList(t *testing.T) {
	s, _ := newServer(t)
	h := s.PublicHandler()
	cookie := login(t, h)
	for _, tc := range []struct{ query, want, unwanted string }{
		{"", "1–100 of 3000", "user0100@x"},
		{"", "praha are unknown", evil},
		{"offset=2900", "user2999@x", "Next page"},
		{"q=blocked", "user0002@x", "user0003@x"},
		{"q=nobody", "praha are unknown", "No results"},
	} {
		page, _ := io.ReadAll(browser(h, "GET", phonesPath+"?"+tc.query, "", cookie).Body)
		if !strings.Contains(string(page), tc.want) || strings.Contains(string(page), tc.unwanted) {
			t.Errorf("%+v:\n%s", tc, page)
		}
	}
}
