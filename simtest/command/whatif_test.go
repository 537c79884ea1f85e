package command

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// ours has two master candidates, so only hq has a vote.
const ours = `
title = "Ours <b>"
length = "1h"
replicas = true
archive = true
backups = "hq"
office = [
	{name = "hq", users = 3000, rooms = 2, bandwidth = "100 Mbit/s"},
	{name = "plzen", users = 200},
	{name = "shop", users = 5, branch_only = true},
]
mail = {per_hour = 5000, inside = "30 %", outside = "30 %", sizes = "75 kB"}
event = [{at = "1 min", kill = "plzen"}]
`

func writeOurs(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ours.toml")
	if err := os.WriteFile(file, []byte(ours), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// expect checks a command's exit code, and that its output has each text, however the lines are wrapped.
func expect(t *testing.T, args []string, code int, texts ...string) {
	t.Helper()
	got, out := runCommand(t, args...)
	for _, want := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("the output lacks %q", want)
		}
	}
	if got != code || t.Failed() {
		t.Fatalf("%q ended with %d:\n%s", args, got, out)
	}
}

func TestWhatIfFindsTheSinglePointsOfFailure(t *testing.T) {
	file := writeOurs(t)
	expect(t, []string{"what-if", file, "--office", "hq", "--report", file + ".html"}, exitOK,
		"cutting off hq (1 of 1)", "No accepted mail was lost",
		"Without hq for 1 day - hq is cut off, with 3,000 of the company's 3,205 users. There, local mail,",
		"with 205 users, there is no master.", "Without hq, administrative changes at plzen stop. Next step:",
		"posthouse office set shop --candidate", "Without hq, backups of plzen and shop wait.",
		"Their mail to hq and bookings of rooms at hq wait.", "The queues grow to an estimated",
		"no bandwidth for plzen and shop, so 20 Mbit/s is assumed", "events are ignored")
	page, err := os.ReadFile(file + ".html")
	if html := string(page); err != nil || !strings.Contains(html, "<h1>Ours &lt;b&gt;</h1>") || !strings.Contains(html, `class="stops"`) {
		t.Errorf("the page (%v):\n%s", err, page)
	}
}

func TestWhatIfAndCapacityRefuseInvalidArguments(t *testing.T) {
	file := writeOurs(t)
	expect(t, []string{"what-if"}, exitUsage, "expected 1 argument")
	expect(t, []string{"what-if", file, "--office", "brno"}, exitUsage, `unknown office "brno"; the offices are hq, plzen, shop`)
	expect(t, []string{"what-if", file, "--jobs", "0"}, exitUsage, "a positive number of --jobs")
	expect(t, []string{"what-if", file, "--cut", "61 days"}, exitUsage, "up to 60 days")
	expect(t, []string{"capacity", file, "--replicas"}, exitUsage, "--replicas cannot be combined with a scenario")
	expect(t, []string{"capacity", "--group-mail", "-1"}, exitUsage, "--group-mail")
}

func TestCapacityOfAScenario(t *testing.T) {
	expect(t, []string{"capacity", writeOurs(t), "--cut", "3h"}, exitOK, "3 offices, 3,205 users", "shop sent", "After an outage of 3 h")
}

func TestCapacityFlagsAddCopies(t *testing.T) {
	answer := func(args ...string) (r struct {
		Answer struct{ Line, Waiting float64 }
	}) {
		_, out := runCommand(t, append([]string{"capacity", "--json", "--cut", "1h"}, args...)...)
		if err := json.Unmarshal([]byte(out), &r); err != nil {
			t.Fatal(err, out)
		}
		return r
	}
	plain := answer().Answer
	for _, flag := range []string{"--replicas", "--archive", "--group-mail=50"} {
		if a := answer(flag).Answer; a.Line <= plain.Line || a.Waiting > plain.Waiting != (flag == "--group-mail=50") {
			t.Errorf("%s: %+v; without it: %+v", flag, a, plain)
		}
	}
}
