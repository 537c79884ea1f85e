package maintenance

import (
	"strings"
	"testing"

	"posthouse/mesh/domain"
)

func TestWarningsAboutEncryptedOffices(t *testing.T) {
	canLock := func(office *domain.Node) bool { return office.Name == "safe" }
	for _, c := range []struct {
		offices []string // the first is drained
		want    []string
	}{
		{[]string{"safe branch", "hq master"}, []string{"safe is encrypted"}},
		{[]string{"hq master", "safe branch"}, []string{"While hq is off"}},
		{[]string{"hq master", "plzen voter", "praha voter down", "safe branch"}, []string{"While hq is off"}},
		{[]string{"hq master", "plzen voter", "praha voter", "safe branch"}, nil},
		{[]string{"hq master", "brno branch"}, nil},
		{[]string{"brno branch", "hq master", "safe branch"}, nil},
	} {
		v, nodes := company(c.offices...)
		expectLines(t, strings.Join(c.offices, ", "), lockWarnings(v, nodes, nodes[0], canLock), c.want...)
	}
}
