package webhook

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/core/webproxy"
	"posthouse/appliance/monitor/alertmail"
	"posthouse/mesh/domain"
	"posthouse/simtest/need"
)

// Each case names what the service's documentation requires in the body.
func TestEachServiceGetsItsFields(t *testing.T) {
	p := payload{Text: "escaped", Name: "disk.filling", URL: "https://hq/", plain: "[a](b) <c>"}
	for _, c := range []struct{ url, path, want string }{
		{"https://prod-1.westeurope.logic.azure.com:443/workflows/1", "attachments content body inlines text", p.plain},
		{"https://a.environment.api.powerplatform.com/powerautomate/1", "attachments contentType", "application/vnd.microsoft.card.adaptive"},
		{"https://discord.com/api/webhooks/1/a", "content", "\\[a](b) \\<c>\nhttps://hq/"},
		{"https://discord.com/api/webhooks/1/a", "allowed_mentions", "map[parse:[]]"},
		{"https://discord.com/api/webhooks/1/a/slack", "content", "<nil>"},
		{"https://notdiscord.com/hook", "content", "<nil>"},
		{"https://chat.googleapis.com/v1/spaces/a/messages?key=1&token=2", "", "map[text:[a](b) ‹c›\nhttps://hq/]"},
		{"https://api.telegram.org/bot1:a/sendMessage?chat_id=-5", "chat_id", "-5"},
		{"https://api.pushover.net/1/messages.json?token=a&user=b", "user", "b"},
		{"https://api.pushover.net/1/messages.json?token=a&user=b", "message", p.plain},
		{"https://push.company.test/message?token=a", "message", p.plain + "\nhttps://hq/"},
		{"https://hooks.slack.com/services/1", "text", "escaped"},
	} {
		u := parseURL(c.url)
		format := detectFormat(u)
		body, _, err := encode(format, u, p)
		var value any
		if err := errors.Join(err, json.Unmarshal(body, &value)); err != nil || !slices.Contains(apitypes.WebhookFormats(), format) {
			t.Fatal(format, err)
		}
		if format != formatGoogleChat && value.(object)["name"] != p.Name {
			t.Errorf("%s lacks the released fields: %s", format, body)
		}
		for key := range strings.FieldsSeq(c.path) {
			if list, ok := value.([]any); ok {
				value = list[0]
			}
			value = value.(object)[key]
		}
		if fmt.Sprint(value) != c.want {
			t.Errorf("%s: %s is %q, want %q", c.url, c.path, value, c.want)
		}
	}
}

func TestChosenFormatAppliesUntilTheURLIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, s := start(t)
		for _, c := range []struct{ format, want string }{{"text", "text/plain"}, {"unknown", "text/plain"}, {"", "application/json"}} {
			_, err := s.set(t.Context(), apitypes.WebhookChange{URL: secretURL, Format: c.format})
			if (err != nil) != (c.format == "unknown") || s.test(t.Context(), api.None{}) != nil {
				t.Fatal(c.format, err)
			}
			if got := w.last.Header.Get("Content-Type"); !strings.HasPrefix(got, c.want) {
				t.Errorf("%q: %s", c.format, got)
			}
		}
	})
}

// publicNames resolves every name to a public address. The tests dial in memory.
type publicNames struct{ *world }

func (publicNames) LookupNetIP(context.Context, string, string) ([]netip.Addr, error) {
	return []netip.Addr{netip.MustParseAddr("192.0.2.9")}, nil
}

func TestOnlyPublicServersAreCalledThroughTheProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, offices, s := start(t)
		hq := offices[0]
		proxy, change := new("http://a:b@proxy.test:3128"), new(domain.SetSettings)
		if webproxy.Change(apitypes.WithActor(t.Context(), apitypes.Actor{Role: apitypes.DomainAdmin}), hq.State, proxy, change) == nil {
			t.Error("a domain administrator has set the proxy")
		}
		if err := webproxy.Change(t.Context(), hq.State, proxy, change); err != nil {
			t.Fatal(err)
		}
		hq.Apply(change)
		for _, want := range []string{"", "Basic YTpi"} {
			if err := s.test(t.Context(), api.None{}); err != nil || w.last.Header.Get("Proxy-Authorization") != want {
				t.Errorf("%v, %v; want %q", err, w.last.Header, want)
			}
			hq.Env.SearchResolver = publicNames{w}
		}
		if got := webproxy.Show(hq.State); got != "http://proxy.test:3128" {
			t.Errorf("the proxy is shown as %q", got)
		}
	})
}

func TestHeartbeatFollowsOnlyTheAbilityToAcceptMail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, s := start(t, "plzen")
		_, err := (&heartbeat{h: s.h}).set(t.Context(), apitypes.HeartbeatChange{URL: secretURL})
		if err := errors.Join(err, s.remove(t.Context(), api.None{})); err != nil {
			t.Fatal(err)
		}
		expect(t, "while no mail is accepted", w.raise(10*time.Minute+20*time.Second))
		w.canAccept.Store(true)
		if calls := w.raise(10*time.Minute, "an alert"); len(calls) != 20 {
			t.Errorf("two candidates made %d calls in 10 minutes", len(calls))
		}
		w.with(func() { w.response["hq"] = refused })
		time.Sleep(7 * time.Minute)
		if got := s.h.Alerts.Conditions(); len(got) != 1 || got[0].Name != alerts.HeartbeatFailing || strings.Contains(got[0].Text, "s3cr3t") {
			t.Errorf("alerts: %+v", got)
		}
	})
}

func TestPartNtfyShowsTheAlert(t *testing.T) {
	cache, _ := os.UserCacheDir() // without one, the program is missing
	program, err := exec.LookPath(filepath.Join(cache, "posthouse", "ntfy", "bin", "ntfy"))
	if err != nil {
		need.Missing(t, "ntfy")
	}
	socket := filepath.Join(t.TempDir(), "socket")
	server := exec.CommandContext(t.Context(), program, "serve", "--listen-http", "-", "--listen-unix", socket)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Wait() })
	o := parttest.NewOffice(t)
	o.Env.SearchResolver = new(world)
	o.Env.Dial = func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) }
	alert := alertmail.Alert{Condition: alerts.Warningf("disk.filling", "", "Plzeň <is> {{full}}.")}
	for end := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		if err = New(o.Host(), nil).post(t.Context(), parseURL("http://ntfy.company.test/alerts"), alert); err == nil {
			break
		} else if time.Now().After(end) {
			t.Fatal(err)
		}
	}
	client := http.Client{Transport: &http.Transport{DialContext: o.Env.Dial, DisableKeepAlives: true}}
	response, err := client.Get("http://ntfy.company.test/alerts/json?poll=1")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var shown struct{ Message string }
	if err := json.NewDecoder(response.Body).Decode(&shown); err != nil || !strings.HasPrefix(shown.Message, alert.Text+"\nhttps://") {
		t.Errorf("ntfy shows %q, %v", shown.Message, err)
	}
}
