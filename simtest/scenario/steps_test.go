package scenario

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"posthouse/simtest"
)

// describe returns what decides a run.
func describe(p simtest.Plan) string {
	text := fmt.Sprintln(p.Seed, p.Offices, p.Gateways, p.Latency, p.Length, p.Replicas, p.Archive, p.Backups, p.Groups, len(p.Uplinks))
	for _, name := range p.Offices {
		text += fmt.Sprintln(p.Users(name), p.Sites[name].Rooms, p.Sites[name].IsBranchOnly, p.Sites[name].IsRelay)
	}
	for _, e := range p.Events {
		e.Span = e.Span.Round(time.Millisecond)
		text += e.String() + "\n"
	}
	return text
}

func TestAPrintedPlanIsTheSamePlan(t *testing.T) {
	for _, first := range []uint64{1, 600, 10_000, 1_000_000, simtest.FirstFeatureSeed, 500_000_000, 600_000_000} {
		for seed := first; seed < first+20; seed++ {
			p := simtest.RandomPlan(seed, 0, 2*time.Minute)
			s, problems := Parse(Format(p))
			if len(problems) > 0 {
				t.Fatalf("seed %d: %v", seed, problems)
			}
			if got, want := describe(s.Plan(s.Seed, false)), describe(p); got != want {
				t.Fatalf("got:\n%s\nwant:\n%s", got, want)
			}
		}
	}
}

func TestLowerSeedsKeepTheirPlans(t *testing.T) {
	hash := sha256.New()
	for _, first := range []uint64{1, 600, 10_000, 1_000_000, 7_000_000} {
		for seed := first; seed < first+20; seed++ {
			for _, e := range simtest.RandomPlan(seed, 0, 5*time.Minute).Events {
				fmt.Fprintln(hash, e.At, e.Do, e.A, e.B, e.Way, e.N)
			}
		}
	}
	if got := fmt.Sprintf("%.8x", hash.Sum(nil)); got != "36540eaa9b87c20e" {
		t.Errorf("the plans have the hash %s", got)
	}
}

func TestMistakesWithFeaturesAreNamed(t *testing.T) {
	const use = "[[event]]\nfrom = \"hq\"\nto = \"hq\"\n"
	for text, want := range map[string]string{
		use + `use = "fax"`:                                      "fax: expected one of [smtp",
		use + "use = \"pop3\"\nrule = \"x\"":                     "x: expected one of [copy quarantine]",
		"[[event]]\nprovider = \"renumber\"\nfor = \"1h\"":       "only with \"drop-sessions\"",
		"[[office]]\nname = \"cloud\"\nrelay = true\nusers = 2":  "stores nothing",
		"[[step]]\ndo = \"explode\"":                             "expected a step",
		"[[step]]\ndo = \"destroy\"\noffices = \"hq\"":           "requires a single master candidate",
		"[[step]]\ndo = \"stop\"":                                "also requires \"offices\"",
		"[[step]]\ndo = \"kill\"\noffices = \"hq\"\nway = \"9\"": "such as \"2 0\"",
	} {
		if _, problems := Parse(good + text); !strings.Contains(fmt.Sprint(problems), want) {
			t.Errorf("%s: got %v, want %q", text, problems, want)
		}
	}
}
