package archiving

import (
	"strings"
	"testing"

	"posthouse/mesh/domain"
)

func TestSearchNamesOnlyOfficesThatAreSilent(t *testing.T) {
	for silent, want := range map[string]string{"": "", "hq": "", "plzen": "plzen", "hq plzen": "hq"} {
		got := lackingSources(&domain.Node{Name: "hq"}, []*domain.Node{{Name: "plzen"}}, strings.Fields(silent))
		if strings.Join(got, " ") != want {
			t.Errorf("without %q: %q, want %q", silent, got, want)
		}
	}
}
