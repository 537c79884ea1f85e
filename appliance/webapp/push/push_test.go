package push

import (
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/mailstore"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

// keysOf are those of some browser.
const (
	browserKey  = "BCVxsr7N_eNgVRqvHtD0zTZsEc6-VV-JvLexhqUzORcxaOzi6-AYWXvTBHm4bjyPjs7Vd8pZGH6SRpkNtoIAiw4" // RFC 8291 appendix A
	browserAuth = "BTBZMqHH6r4Tts7J_aSIgg"
)

func TestOnlyPushServicesOfTheInternetAreTaken(t *testing.T) {
	for endpoint, good := range map[string]bool{
		"https://fcm.googleapis.com/fcm/send/abc":               true,
		"https://push.example.net:443/x":                        true,
		"http://push.example.net/x":                             false,
		"https://push.example.net:8443/x":                       false,
		"https://me:secret@push.example.net/x":                  false,
		"https:///x":                                            false,
		"javascript:alert(1)":                                   false,
		"https://push.example.net/" + strings.Repeat("x", 2000): false,
	} {
		d := device{Version: version, Endpoint: endpoint, Key: browserKey, Auth: browserAuth}
		if err := d.check(); (err == nil) != good {
			t.Errorf("%.60s: %v", endpoint, err)
		}
	}
	d := device{Version: version, Endpoint: "https://push.example.net/x", Key: browserKey[:80], Auth: browserAuth}
	if d.check() == nil {
		t.Error("a damaged key is taken")
	}
}

func TestWhatThePushServiceAnswers(t *testing.T) {
	for code, want := range map[int]verdict{201: sent, 302: refused, 400: refused, 404: gone, 410: gone, 429: later, 503: later} {
		w := &http.Response{StatusCode: code, Header: http.Header{"Retry-After": {"120"}}}
		got := outcomeOf(w, "")
		if got.verdict != want || want == later && got.wait != 2*time.Minute {
			t.Errorf("%d: %+v", code, got)
		}
	}
}

func TestAPersonHasEightDevicesAtMost(t *testing.T) {
	u := &domain.User{Attributes: map[string]string{}}
	add := func(name string) error {
		d := device{Version: version, Endpoint: "https://push.example.net/" + name, Key: browserKey, Auth: browserAuth}
		change := map[string]string{accounts.PushDevices.Name + d.id(): text(t, d)}
		err := checkChange(u, change)
		if err == nil {
			u.Attributes[accounts.PushDevices.Name+d.id()] = change[accounts.PushDevices.Name+d.id()]
		}
		return err
	}
	for i := range maxDevices {
		if err := add(string(rune('a' + i))); err != nil {
			t.Fatal(err)
		}
	}
	if err := add("a"); err != nil {
		t.Errorf("the same device again: %v", err)
	}
	if err := add("more"); !errors.Is(err, errDevices) {
		t.Errorf("one more: %v", err)
	}
	if checkChange(u, map[string]string{"title": "boss"}) == nil {
		t.Error("another office may change what has nothing to do with notifications")
	}
}

func text(t *testing.T, x any) string {
	t.Helper()
	b, err := json.Marshal(x)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestTheFirstFormsAreRead(t *testing.T) {
	u := &domain.User{Attributes: map[string]string{
		"push.choice": `{"version":1,"mail":"colleagues","meetings":false,"show":true}`,
		"push.device.0123456789ab": `{"version":1,"name":"Chrome, Android","since":1798000000,"language":"cs","password":3,` +
			`"endpoint":"https://push.example.net/x","key":"` + browserKey + `","auth":"` + browserAuth + `"}`}}
	if c := choiceOf(u); c != (choice{1, fromColleagues, false, true}) {
		t.Errorf("%+v", c)
	}
	want := device{1, "Chrome, Android", 1798000000, "cs", 3, 0, "https://push.example.net/x", browserKey, browserAuth}
	if ds := devicesOf(u); len(ds) != 1 || *ds[0] != want || ds[0].check() != nil {
		t.Errorf("%+v", ds)
	}
	var k keys
	if err := json.Unmarshal([]byte(`{"version":1,"public":"a","private":"b"}`), &k); err != nil || k != (keys{1, "a", "b"}) {
		t.Errorf("%+v, %v", k, err)
	}
}

// letter is a transport.Body.
type letter string

type reader struct{ *strings.Reader }

func (reader) Close() error { return nil }

func (l letter) Size() int64 { return int64(len(l)) }
func (l letter) Open() (transport.BodyReader, error) {
	return reader{strings.NewReader(string(l))}, nil
}

func TestWhatRingsIsChosen(t *testing.T) {
	const person, list = letter("Subject: x\r\n\r\nList-Id: no header\r\n"), letter("Subject: x\r\nList-Id: <talk.example.net>\r\n\r\n")
	outside, colleague := transport.Envelope{From: "joe@example.net"}, transport.Envelope{From: "eva@company.test", Login: "eva@company.test"}
	spoofed, junk := transport.Envelope{From: "eva@company.test"}, transport.Envelope{From: "joe@example.net", Junk: true}
	for _, x := range []struct {
		what                       string
		env                        transport.Envelope
		body                       letter
		place                      mailstore.Place
		people, colleagues, nobody bool
	}{
		{"a customer", outside, person, mailstore.Place{}, true, false, false},
		{"a colleague", colleague, person, mailstore.Place{}, true, true, false},
		{"somebody who uses a colleague's address", spoofed, person, mailstore.Place{}, true, false, false},
		{"a mailing list", outside, list, mailstore.Place{}, false, false, false},
		{"a newsletter", outside, "Precedence: Bulk\r\n\r\n", mailstore.Place{}, false, false, false},
		{"junk by the filter", junk, person, mailstore.Place{}, false, false, false},
		{"junk by the person", outside, person, mailstore.Place{Use: mailstore.Junk}, false, false, false},
		{"mail that a rule files", colleague, person, mailstore.Place{Folders: []string{"Projects"}}, false, false, false},
		{"mail that a rule marks as read", colleague, person, mailstore.Place{Flags: []mailstore.Flag{mailstore.Seen}}, false, false, false},
	} {
		a := &part.Arrival{Envelope: &x.env, Body: x.body, Place: x.place}
		for mail, want := range map[string]bool{fromPeople: x.people, fromColleagues: x.colleagues, fromNobody: x.nobody} {
			if got := isWanted(choice{Mail: mail}, a); got != want {
				t.Errorf("%s, with %s: %v", x.what, mail, got)
			}
		}
	}
}

func TestANewPasswordEndsNotifications(t *testing.T) {
	d := device{PasswordVersion: 3}
	for _, x := range []struct {
		u    domain.User
		want bool
	}{{domain.User{CredVersion: 3}, true}, {domain.User{CredVersion: 4}, false}, {domain.User{CredVersion: 3, Disabled: true}, false}} {
		if d.isActive(&x.u) != x.want {
			t.Errorf("%+v: rings %v", x.u, !x.want)
		}
	}
}

func TestSigningOutEverywhereEndsNotifications(t *testing.T) {
	// The stored form of credentials.Factors{NotBefore: 5}.
	u := domain.User{Attributes: map[string]string{credentials.FactorsAttribute.Name: "ogEBAqEEBQ"}}
	if (&device{}).isActive(&u) || !(&device{NotBefore: 5}).isActive(&u) {
		t.Error("only a browser that subscribed after the last sign-out may be notified")
	}
}
