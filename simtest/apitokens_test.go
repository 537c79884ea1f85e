package simtest

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const revokedToken = "api-token.invalid"

// tokenScript is a script that has an API token.
type tokenScript struct {
	office *Office
	from   netip.Addr
	token  string
}

// addAPIToken creates a token at hq and returns a script in hq's network.
func (w *World) addAPIToken(admin, name string, days int) tokenScript {
	w.tb.Helper()
	created, err := api.CreateAPIToken.Call(Ctx(), w.Office("hq").API(),
		apitypes.APITokenRequest{APITokenRef: apitypes.APITokenRef{Administrator: admin, Name: name}, Days: &days})
	if err != nil {
		w.tb.Fatal(err)
	}
	w.Until("all offices know the token", time.Minute, w.Equal)
	return tokenScript{w.Office("hq"), officeClient, created.Token}
}

// send sends a GET request, or a POST if there is a body.
func (s tokenScript) send(path, body string) *http.Response {
	o := s.office
	o.w.tb.Helper()
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	r, err := http.NewRequest(method, "https://"+o.cfg.Host+path, strings.NewReader(body))
	if err != nil {
		o.w.tb.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+s.token)
	response, err := (&http.Transport{DisableKeepAlives: true, TLSClientConfig: clientTLS,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return o.w.dial(ctx, netip.AddrPortFrom(s.from, 50000), o.cfg.Listen.HTTPS)
		}}).RoundTrip(r)
	if err != nil {
		o.w.tb.Fatal(err)
	}
	return response
}

// expect calls an operation and checks the status and a part of the response.
func (s tokenScript) expect(operation, body string, status int, text string) {
	s.office.w.tb.Helper()
	response := s.send(api.Prefix+operation, body)
	defer response.Body.Close()
	if got, _ := io.ReadAll(response.Body); response.StatusCode != status || !strings.Contains(string(got), text) {
		s.office.w.tb.Fatalf("%s at %s: %d %.300s, want %d and %q", operation, s.office.Name, response.StatusCode, got, status, text)
	}
}

func (s tokenScript) at(o *Office) tokenScript {
	s.office = o
	return s
}

func TestAPITokens(t *testing.T) {
	runWithBranchOffice(t, func(t *testing.T, w *World) {
		for _, o := range w.Offices {
			o.enableWeb()
		}
		w.Until("the offices agree", time.Minute, w.Equal)
		root := w.Office("hq").API()
		for _, a := range []apitypes.AdministratorChange{{Name: "chief"}, {Name: "ida", Office: "praha", User: new("praha@" + Domain)}} {
			a.Password = testPassword
			succeeds(t, api.CreateAdministrator.Do(Ctx(), root, a))
		}
		w.setTwoFactor("required", 0)
		chief, ida := w.addAPIToken("chief", "deploy", 30), w.addAPIToken("ida", "hr", 30)

		// A token needs no second factor, works only at candidates, and opens no pages.
		chief.expect("users", "", 200, "hq@")
		chief.at(w.Office("plzen")).expect("users/create", `{"address":"nova@`+Domain+`"}`, 200, "nova@")
		chief.at(w.Office("praha")).expect("users", "", 403, "")
		for path, body := range map[string]string{"/people": "", "/account/tokens": "", "/account/two-factor": "", "/me/two-factor": "",
			"/act/api-token-add": "administrator=chief&name=x&days=1"} {
			response := chief.send(path, body)
			if response.Body.Close(); !strings.Contains(response.Header.Get("Location"), "/login") {
				t.Errorf("a token gets %d for %s", response.StatusCode, path)
			}
		}
		w.Until("all offices know the new user", time.Minute, w.Equal)
		overview, err := api.Overview.Call(Ctx(), root)
		if succeeds(t, err); !slices.ContainsFunc(overview.Events, func(e apitypes.Event) bool { return e.By == "chief (token deploy)" }) {
			t.Errorf("the audit log does not name the token: %+v", overview.Events)
		}
		list, err := api.APITokens.Call(Ctx(), root, apitypes.APITokenQuery{})
		if succeeds(t, err); len(list.Tokens) != 2 || list.Tokens[0].LastUsed == nil || list.Tokens[1].LastUsed != nil {
			t.Fatalf("only the first token was used: %+v", list)
		}

		// It has the account's current role and office, and no access to credentials.
		for operation, body := range map[string]string{"administrators/tokens/create": `{"administrator":"chief","name":"more"}`,
			"administrators/password": `{"old":"` + testPassword + `","new":"another long secret"}`,
			"administrators/change":   `{"name":"chief","password":"another long secret"}`,
			"administrators/create":   `{"name":"second","password":"another long secret"}`, "two-factor/reset": `{"administrator":"ida"}`} {
			chief.expect(operation, body, 403, "denied.token")
		}
		ida.expect("users/show", `"hq@`+Domain+`"`, 403, "denied.office")
		ida.expect("administrators/tokens/revoke", `{"administrator":"chief","name":"deploy"}`, 403, "another account")
		succeeds(t, api.ChangeAdministrator.Do(Ctx(), root, apitypes.AdministratorChange{Name: "ida", Role: apitypes.DomainAdmin}))
		ida.expect("users/show", `"hq@`+Domain+`"`, 200, "")
		time.Sleep(2 * time.Second)
		ida.at(w.Office("plzen")).expect("status", "", 200, "")
		usedAt := time.Now()
		list, err = api.APITokens.Call(Ctx(), root, apitypes.APITokenQuery{Administrator: "ida"})
		if succeeds(t, err); usedAt.Sub(list.Tokens[0].LastUsed.At) > 1500*time.Millisecond {
			t.Errorf("hq does not know the last use at plzen at %v: %+v", usedAt, list.Tokens[0].LastUsed)
		}

		// The administrators' networks and the access rules apply.
		remote := tokenScript{chief.office, remoteClient, chief.token}
		remote.expect("status", "", 403, "only from its own network")
		succeeds(t, api.ChangeSettings.Do(Ctx(), root, apitypes.SettingsChange{AdminsFrom: new("anywhere")}))
		remote.expect("status", "", 200, "")
		succeeds(t, api.AddAccessRule.Do(Ctx(), root, apitypes.NewAccessRule{Action: apitypes.AccessDeny,
			When: apitypes.AccessConditions{Protocols: []string{"admin"}, Networks: []string{remoteClient.String()}}}))
		remote.expect("status", "", 403, "denied.access-rule")

		// Each wrong token waits twice as long, and is in the sign-in history.
		for _, delay := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
			began := time.Now()
			if (tokenScript{chief.office, officeClient, chief.token + "x"}).expect("status", "", 403, revokedToken); time.Since(began) < delay {
				t.Errorf("a wrong token was refused after %v, want %v", time.Since(began), delay)
			}
		}
		history, err := api.SearchSignIns.Call(Ctx(), root, apitypes.SignInSearch{Account: "chief", Outcome: apitypes.SignInWrongPassword})
		if succeeds(t, err); len(history.SignIns) != 1 || history.SignIns[0].Count != 3 || history.SignIns[0].AppPassword != "deploy" {
			t.Errorf("the history has %+v", history.SignIns)
		}

		// Enrolling keeps the tokens, and a reset revokes them.
		b := chief.office.newBrowser()
		b.from = officeClient
		b.open("/login", url.Values{"name": {"chief"}, "password": {testPassword}}).setUpApp("chief")
		chief.expect("status", "", 200, "")
		succeeds(t, api.ResetTwoFactor.Do(Ctx(), root, apitypes.TwoFactorReset{Administrator: "chief"}))
		chief.expect("status", "", 403, revokedToken)
		chief = w.addAPIToken("chief", "deploy", 30)
		succeeds(t, api.ChangeAdministrator.Do(Ctx(), root, apitypes.AdministratorChange{Name: "chief", Password: "another long secret"}))
		chief.expect("status", "", 403, revokedToken)

		// Revoking a token ends its status stream at the next event.
		chief = w.addAPIToken("chief", "deploy", 30)
		stream := chief.send(api.Prefix+"events", "")
		defer stream.Body.Close()
		chief.expect("administrators/tokens/revoke", `{"administrator":"chief","name":"Deploy"}`, 200, "")
		chief.expect("status", "", 403, revokedToken)
		chief = w.addAPIToken("chief", "deploy", 30)
		w.Kill("praha")
		deadline := time.AfterFunc(2*time.Minute, func() { stream.Body.Close() })
		if _, err := io.Copy(io.Discard, stream.Body); !deadline.Stop() || stream.StatusCode != 200 {
			t.Errorf("the status stream (%d) outlives its token: %v", stream.StatusCode, err)
		}

		// The theft of a branch-only office revokes only the tokens of administrators whose mail it had.
		succeeds(t, api.ReportStolen.Do(Ctx(), root, "praha"))
		w.awaitNoAPIToken("ida")
		ida.expect("status", "", 403, revokedToken)
		chief.expect("status", "", 200, "")
	})
}

func (w *World) awaitNoAPIToken(admin string) {
	w.tb.Helper()
	w.Until("the tokens of "+admin+" are revoked", 2*time.Minute, func() bool {
		list, err := api.APITokens.Call(Ctx(), w.Office("hq").API(), apitypes.APITokenQuery{Administrator: admin})
		return err == nil && len(list.Tokens) == 0
	})
}
