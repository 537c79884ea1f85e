package appliance

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// companyWithUserPage starts an office with the given number of users and returns a function that
// loads one user's page. Every user has an alias and an external forward, and is in a group of ten
// and in the group of all users.
func companyWithUserPage(b *testing.B, users int) (load func()) {
	n, _ := startNode(b, b.TempDir())
	ctx := apitypes.WithActor(b.Context(), apitypes.Actor{Name: apitypes.LocalActor, Role: apitypes.CompanyAdmin})
	check := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	_, err := n.cluster.Members.Init(ctx, apitypes.InitRequest{Domain: "company.test", AdminName: "admin", AdminPassword: "correct horse"})
	check(err)
	var all []string
	for i := range users {
		address, private := fmt.Sprintf("user%d@company.test", i), fmt.Sprintf("private%d@example.org", i)
		check(api.CreateUser.Do(ctx, n.API(), apitypes.UserChange{Address: address}))
		check(api.CreateAlias.Do(ctx, n.API(), apitypes.Alias{Address: "alias-" + address, Target: address}))
		check(api.ChangeMailRules.Do(ctx, n.API(), apitypes.MailRulesChange{Address: address, ForwardTo: &private, KeepCopy: new(true)}))
		if all = append(all, address); i%10 == 9 {
			check(api.PutGroup.Do(ctx, n.API(), apitypes.GroupChange{Group: apitypes.Group{Address: "team-" + address, Members: all[i-9:]}}))
		}
	}
	check(api.PutGroup.Do(ctx, n.API(), apitypes.GroupChange{Group: apitypes.Group{Address: "all@company.test", Members: all}}))

	console, err := n.newConsole()
	check(err)
	handler := console.PublicHandler()
	serve := func(method, path, form string, cookies []*http.Cookie) *httptest.ResponseRecorder {
		r, w := httptest.NewRequest(method, "https://hq.company.test"+path, strings.NewReader(form)), httptest.NewRecorder()
		r.RemoteAddr = "127.0.0.1:4444"
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		for _, c := range cookies {
			r.AddCookie(c)
		}
		handler.ServeHTTP(w, r)
		return w
	}
	cookies := serve("POST", "/login", "name=admin&password=correct+horse", nil).Result().Cookies()
	return func() {
		page := serve("GET", "/people/edit?address=user7@company.test", "", cookies).Body.String()
		if !strings.Contains(page, "external address private7@example.org") || !strings.Contains(page, ">all@company.test</a>") {
			b.Fatalf("the page is incomplete:\n%s", page)
		}
	}
}

// BenchmarkUserPage loads a user's page alternately in companies of 100 and 1,000 users. It fails
// if the median times differ by more than a factor of two.
func BenchmarkUserPage(b *testing.B) {
	pages := []func(){companyWithUserPage(b, 100), companyWithUserPage(b, 1000)}
	var first [2]time.Duration // includes indexing the references, which follows each configuration change
	var times [2][]time.Duration
	timed := func(load func()) time.Duration {
		start := time.Now()
		load()
		return time.Since(start)
	}
	for i, load := range pages {
		first[i] = timed(load)
	}
	for b.Loop() {
		for i, load := range pages {
			times[i] = append(times[i], timed(load))
		}
	}
	var medians [2]float64
	for i, size := range []string{"100", "1000"} {
		slices.Sort(times[i])
		medians[i] = times[i][len(times[i])/2].Seconds() * 1000
		b.ReportMetric(medians[i], "ms/page-"+size)
		b.ReportMetric(first[i].Seconds()*1000, "ms/first-page-"+size)
	}
	ratio := medians[1] / medians[0]
	b.ReportMetric(ratio, "ratio")
	if ratio > 2 {
		b.Errorf("the page takes %.2f ms with 1,000 users and %.2f ms with 100", medians[1], medians[0])
	}
}
