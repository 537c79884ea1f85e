package main

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
)

// frozenFile has a line for each release whose features are complete: its number, and the ranges of seeds for .ci/seeds.
const frozenFile = ".ci/frozen"

// seedRanges are those of the first frozen release. Each later one continues them. The first range has the features, the
// second adds changes of membership, the third has the features with failovers, and the fourth destroys a machine of a
// company with one candidate; see "Faults" in simtest/DESIGN.md.
var seedRanges = []struct{ first, count int }{{200_000_000, 70}, {800_000, 30}, {310_000_000, 30}, {510_000_000, 60}}

// freeze marks the features of the next release as complete, so that no earlier pass counts for it. A release that is
// frozen again keeps its seeds, because new ones could hide a failure.
func freeze(tree fs.FS) error {
	release, frozen, err := readFrozen(tree)
	if err != nil {
		return err
	}

	r, err := readRecord(tree)
	if err != nil {
		return err
	}
	for name, p := range r {
		p.hash = expiredHash
		r[name] = p
	}
	if err := os.WriteFile(recordFile, r.encode(), 0o644); err != nil {
		return err
	}

	if !frozen.has(release) {
		if err := os.WriteFile(frozenFile, []byte(frozen.with(release)), 0o644); err != nil {
			return err
		}
	}
	fmt.Printf("Every group must now pass once for %s. Commit %s and %s, and run make check-release.\n", release, frozenFile, recordFile)
	return nil
}

// checkFrozen fails unless the next release is frozen.
func checkFrozen(tree fs.FS) error {
	release, frozen, err := readFrozen(tree)
	if err != nil {
		return err
	}
	if !frozen.has(release) {
		return fmt.Errorf("every group must pass after the last feature of %s; once that is committed, run make freeze", release)
	}
	return nil
}

// frozenList is the text of frozenFile, which starts with a comment.
type frozenList string

// readFrozen returns the number of the next release and the list of frozen releases.
func readFrozen(tree fs.FS) (release string, frozen frozenList, err error) {
	version, err := readVersion()
	if err != nil {
		return "", "", err
	}
	release, _, _ = strings.Cut(version, "~")

	text, err := fs.ReadFile(tree, frozenFile)
	return release, frozenList(text), err
}

func (l frozenList) has(release string) bool {
	return strings.Contains(string(l), "\n"+release+" ")
}

// with returns the list with a line for release, whose seeds follow those of the earlier lines.
func (l frozenList) with(release string) frozenList {
	earlier := 0
	for line := range strings.Lines(string(l)) {
		if !strings.HasPrefix(line, "#") {
			earlier++
		}
	}

	line := release
	for _, r := range seedRanges {
		first := r.first + earlier*r.count
		line += fmt.Sprintf(" %d-%d", first, first+r.count-1)
	}
	return l + frozenList(line+"\n")
}
