package processes

import (
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

const (
	thunderbirdTags = `ChromeUtils.importESModule("resource:///modules/MailServices.sys.mjs").MailServices.tags`
	shownTags       = `list("#expandedtagsBox .tag")`
)

func TestPartThunderbirdTagsAreLabels(t *testing.T) {
	t.Parallel()
	need.Programs(t, "thunderbird", "Xvfb", "ip", "nft", "unshare")
	if !namespaced(t) {
		return
	}
	m := up(t, []string{"hq"})
	u := m.User("hq", 0)
	m.append(t, u, "INBOX", 2)

	browser := m.visitor(t, "hq")
	browser.logIn(u)
	// inRow returns the sorted submatches of a pattern in a message's row.
	inRow := func(subject, pattern string) (found []string) {
		page := browser.ask("GET", "/webmail?find="+url.QueryEscape(`subject:"`+subject+`"`), "", nil)
		row := regexp.MustCompile(`(?s)<div class="row.*?</div>`).FindString(page)
		for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(row, -1) {
			found = append(found, html.UnescapeString(match[1]))
		}
		slices.Sort(found)
		return found
	}
	act := func(subject string, form url.Values) {
		form["id"] = inRow(subject, `name="id" value="([^"]+)"`)
		browser.ask("POST", "/webmail/act", "application/x-www-form-urlencoded", strings.NewReader(form.Encode()))
	}

	d := newDesk(t, m)
	d.setsUp(u)
	custom := []string{"R&D (EU/US)", "Žluté účty", "請求書と領収書の確認"}
	for _, name := range custom {
		ask[any](d, thunderbirdTags+`.addTag(arguments[0], "#008080", "")`, name) // as its New Tag dialog does
	}
	names := append([]string{"Important", "Work", "Personal", "To Do", "Later"}, custom...)
	wantOnBothSides := func(subject string, want []string) {
		t.Helper()
		want = slices.Sorted(slices.Values(want))
		d.until("the webmail shows the labels", func() bool { return slices.Equal(inRow(subject, `>([^<]+)</bdi>`), want) })
		d.until("Thunderbird shows the tags", func() bool {
			return slices.Equal(slices.Sorted(slices.Values(ask[[]string](d, shownTags))), want)
		})
	}
	toggleTags := func() {
		for i := range names { // the commands of the keys 1 to 8
			ask[any](d, `Services.wm.getMostRecentWindow("mail:3pane").goDoCommand("cmd_tag" + arguments[0])`, i+1)
		}
	}

	t.Log("--- added in the webmail, removed in Thunderbird")
	d.chooses(message, "old 0")
	d.reads("The body of old 0")
	for _, name := range names {
		act("old 0", url.Values{"do": {"newlabel"}, "name": {name}})
	}
	wantOnBothSides("old 0", names)
	toggleTags()
	wantOnBothSides("old 0", nil)

	t.Log("--- added in Thunderbird, removed in the webmail")
	d.chooses(message, "old 1")
	d.reads("The body of old 1")
	toggleTags()
	wantOnBothSides("old 1", names)
	sidebar := browser.ask("GET", "/webmail", "", nil)
	for _, match := range regexp.MustCompile(`data-label="([^"]+)"`).FindAllStringSubmatch(sidebar, len(names)) {
		act("old 1", url.Values{"do": {"unlabel " + html.UnescapeString(match[1])}})
	}
	wantOnBothSides("old 1", nil)
}
