package apitokens

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/security/credentials"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

type fixture struct {
	*Service
	t       *testing.T
	hq      *parttest.Office
	notices []string
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, hq: parttest.NewOffice(t)}
	f.Service = New(f.hq.Host(), Deps{
		SessionActor: func(*domain.Admin) apitypes.Actor { return apitypes.Actor{Valid: func() bool { return true }} },
		LastUses:     func(context.Context, mesh.ID) (map[string]*apitypes.CredentialUse, []string) { return nil, nil },
		Notify: func(_ context.Context, _ credentials.Account, _, text string) error {
			f.notices = append(f.notices, text)
			return nil
		}})
	return f
}

func (f *fixture) addAdmin(name string) {
	a := *f.state.Admins()[0]
	a.ID, a.Name = identity.NewID(), name
	f.hq.Apply(&domain.CreateAdmin{Admin: a})
}

// expect creates a token as caller, and checks the error's code.
func (f *fixture) expect(caller apitypes.Actor, admin, name string, days int, code string) string {
	f.t.Helper()
	created, err := f.create(apitypes.WithActor(f.t.Context(), caller),
		apitypes.APITokenRequest{APITokenRef: apitypes.APITokenRef{Administrator: admin, Name: name}, Days: &days})
	if e, _ := errors.AsType[*apitypes.Error](err); (err == nil) != (code == "") || err != nil && (e == nil || e.Code != code) {
		f.t.Fatalf("%q for %s as %s: %v, want %q", name, admin, caller.Name, err, code)
	}
	return created.Token
}

var chief = apitypes.Actor{Name: "chief", Role: apitypes.CompanyAdmin}

func TestCreation(t *testing.T) {
	f := newFixture(t)
	f.addAdmin("ida")
	f.addAdmin("petr")
	ida := apitypes.Actor{Name: "ida", Role: apitypes.Auditor}
	_, letters := credentials.ParseToken(f.expect(ida, "IDA", "report", 730, ""))
	if stored := credentials.Tokens(f.state)[0]; !stored.Matches(letters) || strings.Contains(fmt.Sprint(stored), letters) {
		t.Errorf("stored %+v for %s", stored, letters)
	}
	if len(f.notices) != 1 || !strings.Contains(strings.Join(f.hq.Audit(), "\n"), "Created the API token “report” for ida") {
		t.Errorf("messages %q, audit log %q", f.notices, f.hq.Audit())
	}
	f.expect(chief, "petr", "report", 1, "")
	f.expect(ida, "ida", " Report", 1, "api-token.exists")
	f.expect(ida, "petr", "other", 1, "denied")
	f.expect(chief, "nobody", "other", 1, "admin.unknown")
	f.expect(ida, "ida", "two\nlines", 1, "api-token.name")
	f.expect(ida, "ida", "other", 0, "api-token.days")
	f.expect(ida, "ida", "other", 731, "api-token.days")
	for caller, want := range map[*apitypes.Actor]int{&chief: 2, &ida: 1, new(ida.WithToken("report")): 1} {
		if list, err := f.list(apitypes.WithActor(t.Context(), *caller), apitypes.APITokenQuery{}); err != nil || len(list.Tokens) != want {
			t.Errorf("%s sees %+v, %v", caller.Name, list, err)
		}
	}
	all := credentials.Tokens(f.state)
	renewed := all[1]
	if got, err := add(all, renewed, time.Unix(renewed.Expires, 0)); err != nil || len(got) != 2 {
		t.Errorf("an expired token is not replaced: %+v, %v", got, err)
	}
}

func TestAllTokensFitIntoEightSettings(t *testing.T) {
	f := newFixture(t)
	before, name := f.state.ValueCount(), func(i int) string { return fmt.Sprintf("%080d", i) }
	for i := range credentials.MaxTokens {
		admin := fmt.Sprint("admin", i/maxPerAdmin)
		if i%maxPerAdmin == 0 {
			f.addAdmin(admin)
		}
		if f.expect(chief, admin, name(i), 730, ""); i == maxPerAdmin-1 {
			f.expect(chief, admin, "one more", 1, "api-token.too-many")
		}
	}
	f.addAdmin("late")
	f.expect(chief, "late", "one more", 1, "api-token.too-many")
	if used := f.state.ValueCount() - before; used > 7 { // the eighth is for growing numbers
		t.Errorf("the tokens use %d values", used)
	}
	err := credentials.RevokeTokens(t.Context(), f.h.Company, func(credentials.Token) bool { return true })
	if err != nil || f.state.ValueCount() != before {
		t.Errorf("%d values remain, %v", f.state.ValueCount()-before, err)
	}
}

func TestTokenHasAWarningBeforeItExpires(t *testing.T) {
	f := newFixture(t)
	f.expect(chief, "admin", "long", 365, "")
	f.expect(chief, "admin", "short", 7, "")

	for days, want := range map[int]bool{0: false, 350: false, 352: true, 366: false} {
		hasAlert := false
		f.conditions(time.Now().AddDate(0, 0, days), func(alerts.Condition) { hasAlert = true })
		if hasAlert != want {
			t.Errorf("alert after %d days: %v", days, hasAlert)
		}
	}
}
