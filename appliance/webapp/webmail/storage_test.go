package webmail

import (
	"errors"
	"testing"

	"posthouse/appliance/users/portal"
)

func TestStorageMeter(t *testing.T) {
	for name, tc := range map[string]struct {
		quota int64
		err   error
		want  string
	}{
		"quota":    {5 << 30, nil, "1.6 GB of 5.0 GB"},
		"no quota": {0, nil, ""},
		"failure":  {5 << 30, errors.New("closed"), ""},
	} {
		base, _, _ := newWebmail(t, func(d *fakes) {
			d.Usage = func(portal.User) (int64, int64, error) { return 1600 << 20, tc.quota, tc.err }
		})
		if got := (mailPageFixture{t: t, url: base}).get("/webmail", "en").find("aside", ".storage").text(); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}
