package main

import (
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"posthouse/simtest/need"
)

func TestEveryTestIsInAGroup(t *testing.T) {
	files, err := listFiles("../..")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := loadTable(os.DirFS("../.."), files); err != nil {
		t.Error(err)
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
		releasesFile:          "292b1ee5 1.4\n",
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
	if err := os.CopyFS(".", smallTree()); err != nil {
		t.Fatal(err)
	}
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
		{file: "storefront.go"},
		{file: releasesFile, text: "292b1ee5 1.4\n12345678 1.5\n", stopsRelease: true},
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
