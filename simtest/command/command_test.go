package command

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// runCommand runs a command and returns its exit code and output.
func runCommand(t *testing.T, args ...string) (int, string) {
	t.Helper()
	var out, err bytes.Buffer
	code := Main(t, args, Terminal{Out: &out, Err: &err})
	return code, out.String() + err.String()
}

func TestInvalidArgumentsExitWith64(t *testing.T) {
	bad := filepath.Join(t.TempDir(), "bad.toml")
	if err := os.WriteFile(bad, []byte("title = \"x\"\nlenght = \"1h\"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		args []string
		want string
	}{
		{nil, "posthouse-sim run"},
		{[]string{"rnu"}, `unknown command "rnu"`},
		{[]string{"run"}, "run: expected 1 argument, got 0"},
		{[]string{"list", "storm"}, `list: unexpected argument "storm"`},
		{[]string{"run", "strom"}, `no built-in scenario "strom"; the built-in scenarios are `},
		{[]string{"run", "nothing.toml"}, "no such file"},
		{[]string{"run", bad}, `bad.toml:2: lenght: unknown key; did you mean "length"?`},
		{[]string{"run", "storm", "--sed", "1"}, "flag provided but not defined"},
		{[]string{"random", "--nodes", "9"}, "--nodes must be 2 to 5"},
		{[]string{"random", "--seeds", "0"}, "must be positive"},
		{[]string{"capacity", "--line", "fast"}, "expected a bandwidth"},
		{[]string{"capacity", "--offices", "1"}, "2 to 10,000 offices"},
		{[]string{"show", "x"}, "no built-in scenario"},
	} {
		code, text := runCommand(t, tc.args...)
		if code != exitUsage || !strings.Contains(text, tc.want) {
			t.Errorf("%q ended with %d: %s", tc.args, code, text)
		}
	}
}

func TestARunPrintsTheTimelineAndTheVerdicts(t *testing.T) {
	dir := t.TempDir()
	file, page := filepath.Join(dir, "two.toml"), filepath.Join(dir, "two.html")
	text := "title = \"Two\"\nlength = \"5 min\"\n[[office]]\nname = \"hq\"\n[[office]]\nname = \"plzen\"\n[mail]\nper_hour = 600\nprobe = " +
		"\"1 min\"\n[[event]]\nat = \"1 min\"\ncut = \"hq\"\nfor = \"2 min\"\n"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	code, out := runCommand(t, "run", file, "--report", page, "--seed", "5")
	for _, want := range []string{"Two\n2 offices, 5 min, seed 5", "00:01:00  cut: connections between hq and plzen",
		"each was delivered exactly once",
		"✓  1  accepted mail is delivered exactly once", "·  9  a revoked node", "not checked"} {
		if !strings.Contains(out, want) {
			t.Errorf("it does not say %q", want)
		}
	}
	if html, err := os.ReadFile(page); err != nil || !bytes.Contains(html, []byte("no guarantee was violated")) {
		t.Errorf("the page: %v", err)
	}
	if code != exitOK || t.Failed() {
		t.Errorf("ended with %d:\n%s", code, out)
	}
}

func TestRandomReportsProgress(t *testing.T) {
	var out, news bytes.Buffer
	code := Main(t, []string{"random", "--seeds", "1", "--seed", "2", "--nodes", "2", "--length", "1m"},
		Terminal{Out: &out, Err: &news, ProgressInterval: 50 * time.Millisecond})
	first, _, _ := strings.Cut(news.String(), "\n")
	if !strings.Contains(news.String(), "  0 seeds done, 1 running, ") || !strings.HasSuffix(first, "; 0 violations") {
		t.Errorf("the news are %q", news.String())
	}
	if !strings.Contains(out.String(), "1 seed, ") || strings.Contains(out.String(), " done, ") {
		t.Errorf("it says %q", out.String())
	}
	if code != exitOK {
		t.Errorf("ended with %d", code)
	}
}

func TestCapacityAnswers(t *testing.T) {
	code, out := runCommand(t, "capacity", "--offices", "12", "--people", "40", "--line", "2 Mbit/s", "--cut", "3h")
	for _, want := range []string{"12 offices with 40 users", "load on the master", "disk space needed", "(fluid limit)",
		"(message-level model)"} {
		if !strings.Contains(out, want) {
			t.Errorf("it does not say %q:\n%s", want, out)
		}
	}
	if code != exitOK {
		t.Errorf("ended with %d", code)
	}
}

func TestStalledSeedIsReportedOnce(t *testing.T) {
	w, now := stalls{}, time.Now()
	for i := range 20 { // minutes
		under := map[uint64]time.Duration{1: time.Duration(i), 2: 7}
		still := w.check(under, now.Add(time.Duration(i)*time.Minute))
		if want := i == 6 || i == 12 || i == 18; want != slices.Equal(still, []uint64{2}) || !want && len(still) > 0 {
			t.Errorf("after %d min: %v", i, still)
		}
	}
	if w.check(nil, now); len(w) != 0 {
		t.Error("what is done is remembered")
	}
}
