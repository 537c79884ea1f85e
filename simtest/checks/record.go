package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

const (
	recordFile   = ".ci/passed"
	recordHeader = "# Written by make check. Each group's last pass: the hash of its folders, the version, the time and the CPU seconds.\n"

	// expiredHash replaces the hash of a pass from before the last freeze.
	expiredHash = "expired"
)

// pass is a line of the record.
type pass struct{ hash, version, took, cpuSeconds string }

// record holds the last pass of each group, by name.
type record map[string]pass

// readRecord ignores the lines that it cannot read, such as the markers of a merge conflict.
func readRecord(tree fs.FS) (record, error) {
	text, err := fs.ReadFile(tree, recordFile)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	r := record{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) == 5 && words[0] != "#" {
			r[words[0]] = pass{words[1], words[2], words[3], words[4]}
		}
	}
	return r, nil
}

func (r record) encode() []byte {
	text := []byte(recordHeader)
	for _, name := range slices.Sorted(maps.Keys(r)) {
		p := r[name]
		text = fmt.Appendf(text, "%-16s %s %s %s %s\n", name, p.hash, p.version, p.took, p.cpuSeconds)
	}
	return text
}

// dependsOn reports whether a change to file makes the group due: it has one of the group's tests, or is in its folders or
// sources. Markdown files and the tests of other packages count only if its folders name them.
func (g *group) dependsOn(file string) bool {
	switch {
	case slices.Contains(g.Folders, file), slices.ContainsFunc(g.tests, func(t test) bool { return t.file == file }):
		return true
	case strings.HasSuffix(file, ".md"):
		return false
	case !strings.HasSuffix(file, "_test.go"):
		return containsAny(g.Folders, file) || containsAny(g.Sources, file)
	case len(g.tests) > 0 && !slices.Contains(g.packages(), "./"+path.Dir(file)):
		return false
	}
	return containsAny(g.Folders, file)
}

// hash covers the names of the group's tests and the files that it depends on, whether or not they are committed.
func (g *group) hash(tree fs.FS, files []string) (string, error) {
	h := sha256.New()
	fmt.Fprintln(h, namePattern(g))
	for _, file := range files {
		if !g.dependsOn(file) {
			continue
		}
		content, err := fs.ReadFile(tree, file)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(h, file, len(content))
		h.Write(content)
	}
	return fmt.Sprintf("%.8x", h.Sum(nil)), nil
}

// dueGroup is a group that has to run, and why.
type dueGroup struct {
	*group
	reason string
}

// findDue returns the groups that have changed since their last pass. Those that run only for a release are left out
// unless isForRelease is set.
func findDue(tree fs.FS, files []string, groups []*group, isForRelease bool) (due []dueGroup, err error) {
	r, err := readRecord(tree)
	if err != nil {
		return nil, err
	}

	for _, g := range groups {
		if g.Core || g.Release && !isForRelease {
			continue
		}
		hash, err := g.hash(tree, files)
		if err != nil {
			return nil, err
		}

		last, hasPassed := r[g.Name]
		switch {
		case !hasPassed:
			due = append(due, dueGroup{g, "has never passed"})
		case last.hash == expiredHash:
			due = append(due, dueGroup{g, "has not passed since the freeze; it last took " + last.took})
		case last.hash != hash:
			due = append(due, dueGroup{g, fmt.Sprintf("changed since %s, which took %s", last.version, last.took)})
		}
	}
	return due, nil
}
