package spelling

import "testing"

func TestDistance(t *testing.T) {
	for other, want := range map[string]int{"plzen": 0, "plzeň": 1, "plezn": 1, "plze": 1, "pilzen": 1, "pilsen": 2, "": 3, "praha": 3} {
		if got := min(Distance("plzen", other, 2), 3); got != want {
			t.Errorf("the distance to %q is %d, want %d", other, got, want)
		}
	}
}
