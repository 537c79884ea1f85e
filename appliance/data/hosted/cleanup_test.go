package hosted

import (
	"testing"

	"posthouse/mesh/domain"
)

func TestNightsDeleted(t *testing.T) {
	active, deleted := &domain.User{}, &domain.User{Deleted: 1}
	for name, x := range map[string]struct {
		before int
		user   *domain.User
		want   int
	}{
		"an active user":                             {0, active, 0},
		"a user who was restored":                    {20, active, 0},
		"a deleted user":                             {0, deleted, 1},
		"a deleted user whose record is gone by now": {30, nil, 31},
		"a user lost when another node took over":    {0, nil, 0},
	} {
		if got := nightsDeleted(x.before, x.user, x.user != nil); got != x.want {
			t.Errorf("%s: %d nights, want %d", name, got, x.want)
		}
	}
}
