package processes

import (
	"slices"

	cdpnetwork "github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"posthouse/appliance/webapp/browsertest"
)

// chooseDisplaySettings sets each theme against the device's own, and leaves a 12-hour clock and weeks that start on Sunday.
func chooseDisplaySettings(_ *pageFixture, b *browsertest.Browser) {
	const light, dark = `"rgb(245, 247, 249)"`, `"rgb(16, 21, 27)"`
	choose := func(keys ...string) {
		b.Click("#display h2") // Tab continues from here
		for _, key := range keys {
			b.Press(key)
		}
	}
	save := func(selected, background string) {
		b.Click("#display button")
		b.Wait(`[...document.querySelectorAll("#display [selected]")].map((x) => x.value).join(" ") === "` + selected + `"`)
		b.Wait(`getComputedStyle(document.body).backgroundColor === ` + background)
	}
	choose("Tab", "End", "Tab", "ArrowDown", "Tab", "End")
	save("12 sunday dark", dark)
	b.Phone()
	b.Dark(true)
	choose("Tab", "Tab", "Tab", "ArrowUp")
	save("12 sunday light", light)
	choose("Tab", "Tab", "Tab", "Home")
	save("12 sunday", dark)
	b.Desktop()
	b.Dark(false)
}

// listDevices sets up a phone, and asks to remove it.
func listDevices(_ *pageFixture, b *browsertest.Browser) {
	b.ClickText(".index a", "Devices")
	b.Fill("#phone-setup [name=name]", "Phone <1>\n")
	b.WaitVisible(".qr[data-url]")
	b.ClickText("button", "Done")
	b.ClickText("a", "Back to settings")
	b.WaitText("#your-devices", "This browser")
	b.WaitText("#your-devices", "Phone <1>")
	b.Click(".device[action*=app-passwords] .btn")
}

func removeDevice(_ *pageFixture, b *browsertest.Browser) {
	b.Click("#removing .danger")
	b.WaitText(".done", "Device removed")
	b.WaitGone(".device[action*=app-passwords]")
}

// submitAutoReplyAfterSignOut fills every field, and expects to find the values after signing in again and after an error.
func submitAutoReplyAfterSignOut(f *pageFixture, b *browsertest.Browser) {
	b.Fill("#away [name=text]", "Back in <March>")
	b.Click("#away [value=others]")
	b.Fill("#away [name=colleagues]", "Call me")
	browsertest.Eval[string](b, `document.querySelector("#away [name=from]").value = "2099-03-02"`) // the typed form depends on the locale
	browsertest.Eval[string](b, `document.querySelector("#away [name=until]").value = "2099-03-01"`)
	check := func(message string) {
		b.WaitText("#away [role=alert]", message)
		got := browsertest.Eval[[]string](b, `[...new FormData(document.querySelector("#away form")).values()]`)
		if want := []string{"yes", "colleagues", "contacts", "Back in <March>", "Call me", "2099-03-02", "2099-03-01"}; !slices.Equal(got, want) {
			f.t.Errorf("after %q, the form has %q", message, got)
		}
	}
	cookie := cdpnetwork.DeleteCookiesParams{Name: "__Host-posthouse-person", URL: f.origin}
	_, err := chromedp.Call(b.Context(), cdpnetwork.DeleteCookies, cookie)
	f.check(err)
	b.Click("#away .main")
	b.Fill("[name=name]", f.user.Address)
	b.Fill("[name=password]", f.user.Password+"\n")
	check("not completed")
	b.AllowErrors("422")
	b.Click("#away .main")
	check("before the start date")
}
