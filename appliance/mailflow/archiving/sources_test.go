package archiving

import (
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
	"posthouse/transport/archive"
)

func TestSearchNamesOnlyOfficesThatAreSilent(t *testing.T) {
	for silent, want := range map[string]string{"": "", "hq": "", "plzen": "plzen", "hq plzen": "hq"} {
		got := lackingSources(&domain.Node{Name: "hq"}, []*domain.Node{{Name: "plzen"}}, strings.Fields(silent))
		if strings.Join(got, " ") != want {
			t.Errorf("without %q: %q, want %q", silent, got, want)
		}
	}
}

func TestArchiveKnowsTheKindsOfHeldItems(t *testing.T) {
	if archive.HeldEvent != apitypes.HeldEvent || archive.HeldContact != apitypes.HeldContact {
		t.Error("the archive would not recognize held calendar entries or contacts")
	}
}

func TestExportNamesOutdatedOfficesAsAGap(t *testing.T) {
	gaps := describeGaps(apitypes.ArchiveSearchResult{Outdated: []string{"plzen"}})
	if len(gaps) != 1 || !strings.Contains(gaps[0], "Update plzen") {
		t.Errorf("got %q", gaps)
	}
}
