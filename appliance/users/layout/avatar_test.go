package layout

import "testing"

func TestInitials(t *testing.T) {
	for _, c := range []struct{ name, address, want string }{
		{"Eva Malá", "eva@example.com", "EM"},
		{"čeněk z Želiva", "c@example.com", "ČŽ"},
		{"Madonna", "x@example.com", "M"},
		{`"Petra" (Sales) <>`, "x@example.com", "PS"},
		{"", "info@example.com", "I"},
		{"<&>", "_x@example.com", "X"},
		{"", "", "?"},
	} {
		if got := Initials(c.name, c.address); got != c.want {
			t.Errorf("Initials(%q, %q) = %q, want %q", c.name, c.address, got, c.want)
		}
	}
}

func TestAvatarColorIgnoresTheCaseOfTheAddress(t *testing.T) {
	if a, b := Avatar("Eva", "eva@example.com"), Avatar("Eva", "EVA@example.com"); a != b {
		t.Errorf("%s differs from %s", a, b)
	}
}
