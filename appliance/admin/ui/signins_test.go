package ui

import (
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// signInRoutes serves the sign-in history and a user's devices with hostile texts.
func signInRoutes() []api.Route {
	entry := apitypes.SignIn{At: time.Now(), LastAt: time.Now(), Count: 2, Account: evil, Outcome: apitypes.SignInSuccess, Protocol: evil,
		Method: "app-password", AppPassword: "=1+1;@x", From: "192.0.2.1", Browser: evil, Office: "hq", Via: evil, Session: evil}
	return []api.Route{
		api.SearchSignIns.Handle(func(_ context.Context, q apitypes.SignInSearch) (apitypes.SignInList, error) {
			if q.Page != "" {
				return apitypes.SignInList{SignIns: []apitypes.SignIn{entry}, Unreachable: []string{"praha"}}, nil
			}
			return apitypes.SignInList{SignIns: []apitypes.SignIn{entry}, NextPage: "next"}, nil
		}),
		api.UserSessions.Handle(func(_ context.Context, address string) (apitypes.UserSessions, error) {
			return apitypes.UserSessions{Address: address, HasSecondFactor: true, LastSignIn: entry.At, Sessions: []apitypes.SignIn{entry}}, nil
		}),
		api.Phones.Handle(func(context.Context, string) (apitypes.PhoneList, error) {
			return apitypes.PhoneList{IsOn: true, Phones: []apitypes.Phone{{ID: "A1", Name: evil, State: apitypes.PhoneActive}}}, nil
		}),
		api.Internet.Handle(hostileInternet), api.CheckInternet.Handle(hostileInternetCheck),
		api.LocalUse.Handle(hostileLocalUse),
		api.ProtectionChoices.Handle(undecidedFilter), api.PlanProtection.Handle(hostileProtectionPlan),
		api.CompanyPhones.Handle(func(context.Context) (apitypes.CompanyPhones, error) { return manyPhones(), nil }),
		api.AppPasswords.Handle(func(context.Context, string) (apitypes.AppPasswordList, error) {
			used := &apitypes.CredentialUse{At: entry.At, From: entry.From, Protocols: []string{"dav", "imap"}}
			return apitypes.AppPasswordList{AppPasswords: []apitypes.AppPassword{{ID: "1", Name: evil, LastUsed: used}, {ID: "2", Name: "New"}}}, nil
		}),
	}
}

func TestSignInHistoryAndItsExport(t *testing.T) {
	s, ops := newServer(t)
	ops.leaver = &apitypes.User{Address: "karel@x", Home: "hq"}
	h := s.PublicHandler()
	cookie := login(t, h)
	for path, texts := range map[string][]string{
		signInsPath + "?outcome=failed": {"outcome=failed&amp;page=next"},
		signInsPath + "?page=next":      {"praha did not respond", "Newest entries"},
		signInsPath + "?since=x":        {"is not a valid date", `name="since"`},
		karelsPage:                      {"last sign-in", "Two-factor on", "CalDAV/CardDAV, IMAP", "Never used", "/act/session-end"},
	} {
		page, _ := io.ReadAll(browser(h, "GET", path, "", cookie).Body)
		for _, text := range texts {
			if !strings.Contains(string(page), text) || strings.Contains(string(page), evil) {
				t.Errorf("%s lacks %q or has unescaped text", path, text)
			}
		}
	}
	response := browser(h, "GET", signInsExportPath, "", cookie)
	file, _ := io.ReadAll(response.Body)
	name := response.Header.Get("Content-Disposition")
	if strings.Count(string(file), ",'=1+1;'@x,") != 2 || !strings.HasSuffix(name, "sign-ins-without-praha.csv") {
		t.Errorf("%s:\n%s", name, file)
	}
}
