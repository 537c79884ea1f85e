package appliance

import (
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/config"
	"posthouse/appliance/core/environment"
)

func TestEveryOperationConfirmsOrIsExempt(t *testing.T) {
	cfg, _ := config.Parse(`host = "hq.company.test"`)
	cfg.DataDir = t.TempDir()
	n, err := New(cfg, environment.System("", slog.New(slog.DiscardHandler)), "test")
	if err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob("admin/cli/testdata/*/*.txtar")
	if err != nil {
		t.Fatal(err)
	}
	var scripts []byte
	for _, name := range names {
		script, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		scripts = append(scripts, script...)
	}
	for _, o := range n.operations() {
		harmless := slices.Contains(api.WithoutConfirmation, o.Operation)
		switch reads := strings.HasPrefix(o.Pattern(), "GET "); {
		case reads && harmless:
			t.Errorf("%s is read-only: remove it from api.WithoutConfirmation", o.Pattern())
		case !reads && harmless == o.HasConfirmation:
			t.Errorf("%s: confirms %v, in api.WithoutConfirmation %v; want exactly one", o.Pattern(), o.HasConfirmation, harmless)
		case o.HasConfirmation:
			path := strings.TrimPrefix(o.Pattern(), "POST "+api.Prefix)
			if !regexp.MustCompile(`(?m)^asks '[^']*' ` + path + ` `).Match(scripts) {
				t.Errorf("%s: no script in admin/cli/testdata has an asks line for its confirmation", o.Pattern())
			}
		}
	}
}
