package domain

import "testing"

func TestOfficeIsFoundByDisplayName(t *testing.T) {
	r := founded(t)
	r.ok(&SetSettings{Values: map[string]string{OfficeNameKey + "praha": "Žižkov střed"}})
	if got := r.m.OfficeName(founder); got != "Žižkov střed" {
		t.Errorf("people read %q", got)
	}
	if got := r.m.OfficeDisplayName("liberec"); got != "liberec" {
		t.Errorf("an office without such a name is called %q", got)
	}
	for _, typed := range []string{"Praha", "Žižkov střed", "ŽIŽKOV STŘED", "zizkov stred", "práha"} {
		if x, ok := r.m.NodeByName(typed); !ok || x.ID != founder {
			t.Errorf("%q finds %+v", typed, x)
		}
	}
	for _, typed := range []string{"", "zizkov", "brno"} {
		if x, ok := r.m.NodeByName(typed); ok {
			t.Errorf("%q finds %s", typed, x.Name)
		}
	}
}
