package appliance

import (
	"log/slog"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
)

func TestEveryOperationSaysWhoMayCallIt(t *testing.T) {
	cfg, _ := config.Parse(`host = "hq.company.test"`)
	cfg.DataDir = t.TempDir()
	n, err := New(cfg, environment.System("", slog.New(slog.DiscardHandler)), "test")
	if err != nil {
		t.Fatal(err)
	}
	h := api.Handler(n.operations(), n.status.Watch)
	var stand []api.Operation
	for _, ops := range api.RoleOperations {
		stand = append(stand, ops...)
	}
	for _, o := range n.operations() {
		i := slices.Index(stand, o.Operation)
		if i < 0 {
			t.Errorf("%s: api.Allowed has to say who may call it", o.Pattern())
		}
		if slices.Contains(api.RoleOperations[apitypes.CompanyAdmin], o.Operation) && slices.Index(stand[i+1:], o.Operation) >= 0 {
			t.Errorf("%s is for mesh admins alone, and for others", o.Pattern())
		}
		for _, role := range []apitypes.Role{"", "unknown", apitypes.Auditor, apitypes.OfficeAdmin, apitypes.DomainAdmin} {
			if slices.Contains(api.RoleOperations[role], o.Operation) {
				continue // nothing may be done here by trying
			}
			method, path, _ := strings.Cut(o.Pattern(), " ")
			r := httptest.NewRequest(method, path, strings.NewReader("{}"))
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r.WithContext(apitypes.WithActor(r.Context(), apitypes.Actor{Name: "eva", Role: role})))
			denied := "Your role (" + role.DisplayName() + ") does not allow this action."
			if want := map[bool]string{true: "Sign in first.", false: denied}[role == ""]; w.Code != 403 ||
				!strings.Contains(w.Body.String(), want) {
				t.Errorf("%s as %q: %d %s", o.Pattern(), role, w.Code, w.Body)
			}
		}
	}
	for _, o := range stand {
		if !slices.ContainsFunc(n.operations(), func(s api.Route) bool { return s.Operation == o }) {
			t.Errorf("%s is no operation of a node", o.Pattern())
		}
	}
}
