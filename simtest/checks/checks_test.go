package main

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"posthouse/simtest/need"
)

func loadRealTable(t *testing.T) []*group {
	files, err := listFiles("../..")
	if err != nil {
		t.Fatal(err)
	}
	groups, err := loadTable(os.DirFS("../.."), files)
	if err != nil {
		t.Fatal(err)
	}
	return groups
}

func TestEveryTestAndPackageIsInAGroup(t *testing.T) {
	loadRealTable(t)
}

func TestChangesMakeTheRightGroupsDue(t *testing.T) {
	const stories = "scenarios lifecycles data-stories mesh-stories mail-stories"
	groups := loadRealTable(t)
	for file, want := range map[string]string{
		"appliance/core/gate/gate.go": stories,
		"appliance/core/peer/peer.go": stories,
		"simtest/verdict.go":          stories,
		"simtest/audit_test.go":       "",
		"go.mod":                      "engines race " + stories,
		"packaging/screen_test.go":    "package",
		"packaging/released":          "package skipped-release old-data",
	} {
		var due []string
		for _, g := range groups {
			if !g.Core && !g.Release && g.dependsOn(file) {
				due = append(due, g.Name)
			}
		}
		if got := strings.Join(due, " "); got != want {
			t.Errorf("%s makes %q due, want %q", file, got, want)
		}
	}
}

const smallTable = `
[[group]]
name = "slow"
tests = ["queue TestIntegration*"]
folders = ["queue", "store"]
command = ["sh", "-c", "test $POSTHOUSE_NO_SKIP = 1 && eval \"$SCRIPT\""]

[[group]]
name = "core"
core = true
tests = ["queue"]
`

func smallTree() fstest.MapFS {
	tree := fstest.MapFS{}
	for name, text := range map[string]string{
		tableFile:             smallTable,
		frozenFile:            "# comment\n1.5 200000000-200000069 800000-800029\n",
		"packaging/version":   "#!/bin/sh\necho 1.5~7.g12345678\n",
		"queue/queue.go":      "package queue",
		"queue/queue_test.go": "func TestQuick(t *testing.T)\nfunc TestIntegrationCrash(t *testing.T)\nfunc TestPartPostfix(t *testing.T)",
		"store/store.go":      "package store",
	} {
		tree[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o755}
	}
	return tree
}

func TestTableIsChecked(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"store/a_test.go", "func TestQuick(t *testing.T)", ""},
		{"store/a_test.go", "func TestPartNew(t *testing.T)", "TestPartNew in store/a_test.go is in no group"},
		{"simtest/a_test.go", "func TestStory(t *testing.T)", "TestStory in simtest/a_test.go is in no group"},
		{tableFile, smallTable + "[[group]]\nname='again'\ntests=['queue']", "again: no test is left for * in queue"},
		{tableFile, smallTable + "folders=['renamed']", "core: renamed does not exist"},
		{"gate/gate.go", "package gate", "package gate is in no group"},
		{tableFile, strings.Replace(smallTable, "folders", "release=true\nfolders", 1), "package store is in no group"},
		{tableFile, "covered_by_core=['store']" + strings.Replace(smallTable, `, "store"`, "", 1), ""},
		{tableFile, "covered_by_core=['store']" + smallTable, "covered_by_core: store is in a group"},
		{tableFile, smallTable + "folder=['queue']", "unknown key group.folder"},
	} {
		tree := smallTree()
		tree[c.file] = &fstest.MapFile{Data: []byte(c.text)}
		_, err := loadTable(tree, slices.Sorted(maps.Keys(tree)))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

// enterRepository makes a committed copy of smallTree the current directory.
func enterRepository(t *testing.T) {
	need.Programs(t, "git")
	t.Chdir(t.TempDir())
	t.Setenv("XDG_CACHE_HOME", t.TempDir()) // a real group may hold the lock
	if err := os.CopyFS(".", smallTree()); err != nil {
		t.Fatal(err)
	}
	commit(t)
}

func commit(t *testing.T) {
	const script = "git init -q && git add . && git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false commit -qm first"
	if out, err := exec.Command("sh", "-c", script).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func write(t *testing.T, name, text string) {
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAPassOnACleanTreeIsRecorded(t *testing.T) {
	for _, c := range []struct {
		name, uncommitted, script string
		fails, isRecorded         bool
	}{
		{name: "a pass", isRecorded: true},
		{name: "a damaged record", uncommitted: recordFile, isRecorded: true},
		{name: "a failure", script: "false", fails: true},
		{name: "an uncommitted file", uncommitted: "notes.txt"},
		{name: "a change during the run", script: "echo >>store/store.go"},
	} {
		t.Run(c.name, func(t *testing.T) {
			enterRepository(t)
			t.Setenv("SCRIPT", c.script)
			if c.uncommitted != "" {
				write(t, c.uncommitted, "<<<<<<< HEAD\n")
			}

			if err := dispatch([]string{"run"}); (err != nil) != c.fails {
				t.Errorf("run: %v", err)
			}
			r, err := readRecord(os.DirFS("."))
			if err != nil || (r["slow"].version == "1.5~7.g12345678") != c.isRecorded {
				t.Errorf("the record is %v, %v", r, err)
			}
			if err := dispatch([]string{"gate"}); (err == nil) != c.isRecorded {
				t.Errorf("gate: %v", err)
			}
			if err := dispatch([]string{"due"}); err != nil {
				t.Errorf("due: %v", err)
			}
		})
	}
}

func TestWhatMakesAGroupDue(t *testing.T) {
	for _, c := range []struct {
		file, text          string
		isDue, stopsRelease bool
	}{
		{file: "store/store.go", isDue: true, stopsRelease: true},
		{file: "store/new.go", isDue: true, stopsRelease: true},
		{file: "queue/fixture_test.go", isDue: true, stopsRelease: true},
		{file: "store/store_test.go"},
		{file: "store/DESIGN.md"},
		{file: "storefront.txt"},
		{file: "packaging/version", text: "#!/bin/sh\necho 1.6~8.g12345678\n", stopsRelease: true},
	} {
		t.Run(c.file, func(t *testing.T) {
			enterRepository(t)
			t.Setenv("SCRIPT", "")
			if err := dispatch([]string{"run", "slow"}); err != nil {
				t.Fatal(err)
			}
			write(t, c.file, c.text)

			if err := dispatch([]string{"gate"}); (err != nil) != c.stopsRelease {
				t.Errorf("gate: %v", err)
			}
			t.Setenv("SCRIPT", "false") // so that run fails if it finds the group due
			if err := dispatch([]string{"run"}); (err != nil) != c.isDue {
				t.Errorf("run: %v", err)
			}
		})
	}
}

const proofTable = `
[[group]]
name = "proof-a"
part_of = "proof"
release = true
command = ["sh", "-c", "printf 'a ' >>$RUNS"]
sources = ["queue"]

[[group]]
name = "proof-b"
part_of = "proof"
release = true
env = ["NAME=b"]
command = ["sh", "-c", "printf '%s ' $NAME >>$RUNS && test -e store/fix.go"]
`

func TestAReleaseRunsEveryGroupOnceAndRepeatsOnlyWhatAFixNeeds(t *testing.T) {
	enterRepository(t)
	runs := t.TempDir() + "/runs"
	t.Setenv("RUNS", runs)
	t.Setenv("SCRIPT", "printf 'slow ' >>$RUNS")
	write(t, tableFile, smallTable+proofTable)
	write(t, "packaging/version", "#!/bin/sh\necho 1.6~8.g12345678\n")

	for i, step := range []struct{ newFile, command, wantRuns, wantError string }{
		{command: "run", wantRuns: "slow "},
		{command: "gate", wantError: "make freeze"},
		{command: "freeze"},
		{command: "release", wantRuns: "slow a b ", wantError: "failed: proof-b"},
		{command: "gate", wantError: "make check-release"},
		{newFile: "store/fix.go", command: "release", wantRuns: "slow b "},
		{newFile: "queue/fix_test.go", command: "release", wantRuns: "slow "},
		{newFile: "queue/fix.go", command: "release", wantRuns: "slow a "},
		{command: "gate"},
		{command: "freeze"},
		{command: "run proof", wantRuns: "a b "},
		{command: "gate", wantError: "make check-release"},
	} {
		if step.newFile != "" {
			write(t, step.newFile, "")
		}
		if !isClean() {
			commit(t)
		}
		write(t, runs, "")

		err := dispatch(strings.Fields(step.command))
		if (err == nil) != (step.wantError == "") || err != nil && !strings.Contains(err.Error(), step.wantError) {
			t.Fatalf("step %d: got %v, want %q", i, err, step.wantError)
		}
		if got, _ := os.ReadFile(runs); string(got) != step.wantRuns {
			t.Fatalf("step %d ran %q, want %q", i, got, step.wantRuns)
		}
	}

	frozen, _ := os.ReadFile(frozenFile)
	if !strings.HasSuffix(string(frozen), "800029\n1.6 200000070-200000139 800030-800059 310000030-310000059 510000060-510000119\n") {
		t.Errorf("1.6 must have one line with the next 190 seeds:\n%s", frozen)
	}
}

func TestAGroupRunsUnderTheLock(t *testing.T) {
	need.Programs(t, "flock")
	enterRepository(t)
	const tryLock = "flock --nonblock $XDG_CACHE_HOME/posthouse/groups.lock true"
	t.Setenv("SCRIPT", "! "+tryLock)

	if err := dispatch([]string{"run"}); err != nil {
		t.Errorf("the lock was free during the run: %v", err)
	}
	if err := exec.Command("sh", "-c", tryLock).Run(); err != nil {
		t.Errorf("the lock is held after the run: %v", err)
	}
}

func TestCPUTimeIncludesDetachedProcesses(t *testing.T) {
	// The kernel ends the detached loop after one CPU second.
	const script = `pid=$( (ulimit -t 1; while :; do :; done) >/dev/null & echo $!); while kill -0 $pid 2>/dev/null; do sleep 0.2; done`
	cpu, err := execute([]string{"sh", "-c", script})
	if err != nil || cpu < time.Second/2 {
		t.Errorf("got %v, %v; want about a second", cpu, err)
	}
}
