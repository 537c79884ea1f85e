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

func TestEveryOperationEnforcesRoles(t *testing.T) {
	cfg, _ := config.Parse(`host = "hq.company.test"`)
	cfg.DataDir = t.TempDir()
	n, err := New(cfg, environment.System("", slog.New(slog.DiscardHandler)), "test")
	if err != nil {
		t.Fatal(err)
	}
	h := api.Handler(n.operations(), n.status.Watch)
	var listed []api.Operation
	for _, ops := range api.RoleOperations {
		listed = append(listed, ops...)
	}
	for _, o := range n.operations() {
		i := slices.Index(listed, o.Operation)
		if i < 0 {
			t.Errorf("%s: missing from api.RoleOperations", o.Pattern())
		}
		if slices.Contains(api.RoleOperations[apitypes.CompanyAdmin], o.Operation) && slices.Index(listed[i+1:], o.Operation) >= 0 {
			t.Errorf("%s is listed both as company-admin-only and for another role", o.Pattern())
		}
		for _, role := range []apitypes.Role{"", "unknown", apitypes.Auditor, apitypes.OfficeAdmin, apitypes.DomainAdmin} {
			if slices.Contains(api.RoleOperations[role], o.Operation) {
				continue // an allowed call would run the operation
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
	for _, o := range listed {
		if !slices.ContainsFunc(n.operations(), func(s api.Route) bool { return s.Operation == o }) {
			t.Errorf("%s is in api.RoleOperations but has no route", o.Pattern())
		}
	}
}
