package contacts

import (
	"strings"
	"testing"

	"posthouse/appliance/webapp/browsertest"
)

func TestPartPostalAddressesAndPhoneLayout(t *testing.T) {
	b := browsertest.Start(t)
	o := newOffice(t)
	o.putCard("1.vcf", "VERSION:3.0", "UID:1", "N:B;A;;;", "FN:A B", "EMAIL:gita+jiri@company.test", "ADR:;;Old;Brno;;;")
	origin := o.serve(b)
	b.Open(origin + "/contacts/edit?contact=contacts/1.vcf")
	for _, street := range []string{"First", "Second", "Third", "Fourth"} {
		b.Click(".new-address:not([open]) > summary")
		b.Wait(`document.activeElement.name === "postal-street"`)
		b.Type(street)
		b.Wait(`[...document.querySelectorAll(".new-address > summary")].filter((x) => x.checkVisibility()).length === 1`)
	}
	b.Click(".new-address .remove-address button")
	b.Click("fieldset > .postal .remove-address button")
	b.Audit()
	b.Fill("[name=address]", "not an address")
	b.Click("button.main")
	b.WaitVisible("[role=alert]")
	b.Fill("[name=address]", "gita+jiri@company.test")
	b.Click("button.main")
	b.WaitText("#shown dl", "Fourth")
	stored := o.storedCard("1.vcf")
	wantInPage(t, stored, ";Second;", ";Third;", ";Fourth;")
	if strings.Count(stored, "\nADR") != 3 {
		t.Errorf("want three addresses in\n%s", stored)
	}

	b.Phone()
	b.Wait(`document.querySelector("#shown dd a").getClientRects().length === 1`)
	b.Open(origin + "/contacts")
	b.Wait(`document.querySelector(".files").getBoundingClientRect().bottom <= document.querySelector("#list").getBoundingClientRect().top`)
}
