package preferences

import (
	"errors"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/compose"
	"posthouse/appliance/users/autoconfig"
	"posthouse/appliance/users/portal"
)

func TestPeopleSeeHowToSetUpTheirDevices(t *testing.T) {
	servers := autoconfig.Servers{Domain: "company.com", Host: "mail.company.com", IMAPPort: 993, SubmissionPort: 465, HTTPSPort: 443,
		DAVPath: "/dav/"}
	page := func() string {
		s := openSite(t)
		s.servers = servers
		return s.get(200, "/me?tab=devices", nil)
	}
	public := page()
	for _, want := range []string{
		`href="/me?profile"`, `href="davx5://anna%40company.test@mail.company.com/dav/"`,
		"mail.company.com, IMAP, port 993", "mail.company.com, SMTP, port 465", "<td>https://mail.company.com/dav/</td>",
	} {
		if !strings.Contains(public, want) {
			t.Errorf("no %s", want)
		}
	}
	servers.CACert = []byte("a certificate")
	if link := `href="/authority.crt">Download company certificate<`; strings.Contains(public, link) || !strings.Contains(page(), link) {
		t.Error("the authority is offered where a public one signs, or not where it has to be trusted")
	}
}

func TestDevicesPageHasOutlookSettings(t *testing.T) {
	s := openSite(t)
	s.servers = autoconfig.Servers{Host: "mail.company.com", HTTPSPort: 443, DAVPath: "/dav/"}
	s.has(s.get(200, "/me?tab=devices", nil), `href="/me?outlook"`, "https://mail.company.com/freebusy/%NAME%@%SERVER%.vfb",
		"not been tested on Windows")

	settings := s.get(200, "/me?outlook", nil)
	if !strings.Contains(settings, "https://mail.company.com/dav/calendars/anna@company.test/calendar/") {
		t.Errorf("the settings lack the calendar:\n%s", settings)
	}
}

func TestRefusalsAreSaidInThePersonsLanguage(t *testing.T) {
	for text, want := range map[string]string{
		"x@y@z is not a valid email address.":               "x@y@z není platná e-mailová adresa.",
		"The password must be at least 10 characters long.": "Heslo musí mít nejméně 10 znaků.",
		"The new passwords do not match.":                   "Nová hesla se neshodují.",
		"Something that nobody has translated.":             "Something that nobody has translated.",
	} {
		if got := TranslateError(i18n.ByCode("cs"), text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

func TestPeopleSayTheirTelephoneNumbers(t *testing.T) {
	s := openSite(t)
	s.setNumbers("+420 555 000", "")
	s.has(s.get(200, "/me", nil), `value="&#43;420 555 000"`)
	s.has(s.get(422, "/me/numbers", url.Values{"phone": {"ask <Ida>"}}), "ask &lt;Ida&gt; is not a valid phone number.",
		`value="ask &lt;Ida&gt;"`)
	s.has(s.get(200, "/me/numbers", url.Values{"phone": {" 12 "}, "mobile": {"+420 777"}}), "Colleagues can see them in Contacts")
	if n := s.pages.phoneNumbers(portal.User{ID: s.office.User("anna").ID}); n != (PhoneNumbers{Phone: "12", Mobile: "+420 777"}) {
		t.Errorf("kept are %+v", n)
	}
	s.directory = "corp"
	if page := s.get(200, "/me", nil); !strings.Contains(page, "This information comes from the directory corp.") ||
		strings.Contains(page, `"/me/numbers"`) {
		t.Error("what a directory decides can be changed here, or nobody says that it does")
	}
}

func TestAVacationReplySaysWhenItBeginsInTheUsersTimeZone(t *testing.T) {
	s := openSite(t)
	s.get(200, "/me/vacation", url.Values{"text": {"Away"}, "from": {"2027-01-04"}})
	s.now = time.Date(2027, 1, 3, 23, 30, 0, 0, time.UTC)
	page := s.get(200, "/me?tab=mail&done=vacation", nil)
	if !strings.Contains(page, "Your automatic reply starts on Monday, 4 January") || strings.Contains(page, "reply is on") {
		t.Error("it does not say when it begins")
	}
	s.now = s.now.In(time.FixedZone("Prague", 3600))
	s.has(s.get(200, "/me?tab=mail&done=vacation", nil), "Your automatic reply is on.")
}

func TestChangingThePasswordRevokesCalendarLinksOnRequest(t *testing.T) {
	s := openSite(t)
	s.links = 2
	s.revokeErr = errors.New("disk full")
	revoke := url.Values{"old": {"correct"}, "revoke-links": {"yes"}}
	s.has(s.get(200, "/me/password", revoke), "could not be revoked")
	s.revokeErr = nil
	s.get(422, "/me/password", url.Values{"old": {"wrong"}, "revoke-links": {"yes"}})
	s.get(200, "/me/password", url.Values{"old": {"correct"}})
	s.has(s.get(200, "/me?tab=security", nil), "Also revoke my 2 public calendar links")
	s.has(s.get(200, "/me/password", revoke), "have been revoked")
	if strings.Contains(s.get(200, "/me?tab=security", nil), "revoke-links") {
		t.Error("the form offers to revoke links that do not exist")
	}
}

func TestChangingThePasswordEndsWhatIsNotKept(t *testing.T) {
	const own, foreign = "anna@private.example", "intruder@example.net"
	s := openSite(t)
	s.external = []string{own, foreign}
	s.has(s.get(200, "/me?tab=security", nil), "Keep forwarding to "+own, "Keep forwarding to "+foreign)

	s.get(422, "/me/password", url.Values{"old": {"wrong"}})
	if len(s.external) != 2 {
		t.Errorf("a refused change leaves %q", s.external)
	}

	s.has(s.get(200, "/me/password", url.Values{"old": {"correct"}, "keep-forward": {own}, "keep-app": {"0a1b2c3d"}}), "have ended")
	if !slices.Equal(s.external, []string{own}) || !slices.Equal(s.keptApps, []string{"0a1b2c3d"}) {
		t.Errorf("the change keeps %q and %q", s.external, s.keptApps)
	}

	s.revokeAppsErr = errors.New("no master")
	s.has(s.get(200, "/me/password", url.Values{"old": {"correct"}}), "could not be ended")
	if len(s.external) > 0 {
		t.Errorf("a failure to revoke app passwords leaves the forwarding to %q", s.external)
	}
}

func TestPausedForwardingIsResumedForOneAddress(t *testing.T) {
	const own, foreign = "anna@private.example", "intruder@example.net"
	s := openSite(t)
	s.external, s.unconfirmed = []string{own, foreign}, []string{own, foreign}
	s.has(s.get(200, "/me?tab=mail", nil), "forwarding to "+own+" is paused", "forwarding to "+foreign+" is paused")

	s.has(s.get(200, "/me/forward", url.Values{"paused": {own}}), "Forwarding is on.")
	if !slices.Equal(s.unconfirmed, []string{foreign}) {
		t.Errorf("forwarding is paused for %q", s.unconfirmed)
	}
}

func TestSettingsShowTheSignaturesInUse(t *testing.T) {
	s := openSite(t)
	s.signatures = map[string]compose.Signature{anna.Address: {Text: "Anna <Sales>", HTML: "<b>Anna</b>"}, "info@company.test": {}}
	s.has(s.get(200, "/me?tab=mail", nil), "Anna &lt;Sales&gt;",
		`href="/me?signature=anna%40company.test"`, "No signature", "Default signature")
}

func TestAPasswordIsCalledUnchangedOnlyIfThatIsCertain(t *testing.T) {
	s := openSite(t)
	s.settingsErr = apitypes.Errorf(apitypes.Unavailable, "mesh.no-master", "No master is currently reachable.")
	s.has(s.get(422, "/me/password", url.Values{"old": {"correct"}}), "could not be confirmed")

	s.catchUpErr, s.settingsErr = s.settingsErr, nil
	s.has(s.get(422, "/me/password", url.Values{"old": {"correct"}}), "Your password was not changed")
}

func TestTurningOffTheAutomaticReplyKeepsWhatWasTyped(t *testing.T) {
	s := openSite(t)
	s.get(200, "/me/vacation", url.Values{"text": {"Away"}})
	s.get(200, "/me/vacation", url.Values{"text": {"Back in May"}, "end": {"yes"}})
	if reply, err := s.AutoReply(anna); err != nil || !reply.IsOff || reply.Text != "Back in May" {
		t.Errorf("the reply is %+v, %v", reply, err)
	}
}
