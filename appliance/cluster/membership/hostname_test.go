package membership

import (
	"testing"

	"posthouse/appliance/cluster/record"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/config"
	"posthouse/mesh/domain"
)

func TestFollowedNames(t *testing.T) {
	// A start has the configured host name, the company's, and the one that the office ends up with.
	type start struct{ configured, company, want string }
	restored := record.Record{Host: "a.test", Names: record.Names{Name: "office", CompanyHost: "a.test"}}
	for name, tc := range map[string]struct {
		rec    record.Record
		starts []start
	}{
		"changed by the command": {starts: []start{
			{"a.test", "a.test", "a.test"}, {"a.test", "b.test", "b.test"}, {"b.test", "c.test", "c.test"}}},
		"renamed on its own": {starts: []start{
			{"a.test", "a.test", "a.test"}, {"b.test", "a.test", "a.test"}, {"b.test", "b.test", "b.test"}}},
		"differs at the update": {starts: []start{
			{"b.test", "a.test", "b.test"}, {"b.test", "a.test", "b.test"}, {"b.test", "c.test", "c.test"}}},
		"difference undone":    {starts: []start{{"b.test", "a.test", "b.test"}, {"a.test", "a.test", "a.test"}}},
		"completed when older": {starts: []start{{"a", "a.test", "a.test"}}},
		"rolled back":          {record.Record{Host: "b.test"}, []start{{"a.test", "b.test", "b.test"}, {"a.test", "b.test", "b.test"}}},
		"older backup":         {restored, []start{{"a.test", "a.test", "a.test"}, {"a.test", "b.test", "b.test"}}},
	} {
		rec := tc.rec
		rec.Member = true
		for i, s := range tc.starts {
			cfg, _ := config.Parse(`host = "` + s.configured + `"`)
			self := &domain.Node{Name: "office", Host: s.company}
			rec = followedNames(rec, rec.Apply(cfg), self)
			running := rec.Apply(cfg)
			if running.Name != "office" || running.Host != s.want {
				t.Errorf("%s, start %d: runs as %s at %s; want %s", name, i, running.Name, running.Host, s.want)
			}
			if again := followedNames(rec, running, self); again.Host != rec.Host || again.Names != rec.Names {
				t.Errorf("%s, start %d: the names change again, to %+v", name, i, again.Names)
			}
		}
	}
}

func TestChooseNames(t *testing.T) {
	for _, tc := range []struct{ oldName, oldHost, name, host, want string }{
		{"praha", "praha.a.test", "Brno", "", "brno brno.a.test"},
		{"praha", "praha.a.test", "", "brno.b.test", "brno brno.b.test"},
		{"praha", "praha.a.test", "brno", "praha.a.test", "brno praha.a.test"},
		{"praha", "mx.a.test", "brno", "", "brno mx.a.test"},
		{"praha", "mx.a.test", "", "brno", "praha brno"},
		{"localhost", "localhost.localdomain", "brno", "", "brno brno"},
		{"localhost", "localhost", "", "", " "},
		{"praha", "praha.a.test", "localhost", "", " "},
		{"praha", "praha.a.test", "a.b", "", " "},
		{"praha", "praha.a.test", "", "10.0.0.1", " "},
	} {
		name, host, err := chooseNames(apitypes.JoinRequest{Name: tc.name, Host: tc.host}, tc.oldName, tc.oldHost)
		if name+" "+host != tc.want || (err != nil) != (tc.want == " ") {
			t.Errorf("%+v: got %q, %q, %v", tc, name, host, err)
		}
	}
}

func TestMatchesHost(t *testing.T) {
	for configured, want := range map[string]bool{"Plzen.a.test": true, "plzen": true, "plzen.a": false, "plzen.b.test": false, "hq": false} {
		if matchesHost(configured, "plzen.a.test") != want {
			t.Errorf("%s: want %v", configured, want)
		}
	}
}
