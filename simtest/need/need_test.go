package need

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// recorder notes the first way in which a test was ended.
type recorder struct {
	testing.TB
	ending string
}

func (r *recorder) end(how string) {
	if r.ending == "" {
		r.ending = how
	}
}

func (r *recorder) Fatalf(string, ...any) { r.end("failed") }
func (r *recorder) Skipf(string, ...any)  { r.end("skipped") }

func TestMissingProgramFailsOnlyUnderTheChecks(t *testing.T) {
	for _, c := range []struct{ variable, program, want string }{
		{"", "posthouse-no-such-program", "skipped"},
		{"1", "posthouse-no-such-program", "failed"},
		{"1", "sh", ""},
	} {
		t.Setenv(Variable, c.variable)
		r := &recorder{TB: t}
		Programs(r, "sh", c.program)
		if r.ending != c.want {
			t.Errorf("%s=%q, %s: the test ended as %q, want %q", Variable, c.variable, c.program, r.ending, c.want)
		}
	}
}

func TestNoTestSkipsByItselfForAMissingProgram(t *testing.T) {
	skip := regexp.MustCompile(`\.Skipf?\(".*(needs|install|\broot\b).*`)
	err := filepath.WalkDir("../..", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.Name() == "node_modules" || d.Name() == ".git" || d.Name() == "bin" {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(name, ".go") {
			return nil
		}

		source, err := os.ReadFile(name)
		if call := skip.Find(source); call != nil {
			t.Errorf("%s: use package need instead of %s", name, call)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
