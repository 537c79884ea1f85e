package domain

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestWatchersReceiveOldAndNewValues(t *testing.T) {
	r := founded(t)
	alice, bob := r.user(10, "alice@company.com"), r.user(11, "bob@company.com")
	sales := Group{ID: id(50), Address: "sales@company.com", Members: []Target{{ID: alice}}}
	r.ok(&PutGroup{Group: sales})
	var got []string
	defer r.m.Watch(func(c Change) { got = c.Details })()
	for _, x := range []struct {
		body Body
		want []string
	}{
		{&UpdateUser{User: alice, Quota: p(int64(5 << 30)), Disabled: p(true)}, []string{"log-in: on → off", "quota: none → 5.0 GB"}},
		{&UpdateUser{User: alice, Quota: p(int64(200 << 20)), Aliases: p([]string{"ali@company.com"})},
			[]string{"aliases added: ali@company.com", "quota: 5.0 GB → 200 MB"}},
		{&ChangeMembers{Group: sales.ID, Add: []Target{{ID: bob}}, Remove: []Target{{ID: alice}}},
			[]string{"members added: bob@company.com", "members removed: alice@company.com"}},
		{&SetSettings{Values: map[string]string{"filter.junk": "8"}, Smarthost: p("mail.example.net")},
			[]string{"smarthost: none → mail.example.net", "filter junk: none → 8"}},
		{&UpdateUser{User: bob, Attributes: map[string]string{"left": `{"version":1}`, "title": "Buyer"}},
			[]string{"left: set", "title: none → Buyer"}},
		{&UpdateNode{Node: founder, MX: p(false)}, []string{"MX: yes → no"}},
		{&UpdateUser{User: alice}, nil},
	} {
		r.ok(x.body)
		if d := cmp.Diff(x.want, got); d != "" {
			t.Error(d)
		}
	}
}
