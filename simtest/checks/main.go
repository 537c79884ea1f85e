// Command checks runs the groups of tests in .ci/groups.toml, records their passes in .ci/passed, and finds the groups
// that are due. The Makefile and .ci/run call it in the repository's root; docs/testing.md describes their targets.
//
//	checks due             list the due groups
//	checks gate            fail if a group is due or has not passed since the last release
//	checks run [GROUP...]  run these groups, or else the due ones
//	checks all             run every group that is not marked as slow
//	checks tests GROUP...  print the pattern that selects these groups' tests
package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"posthouse/simtest/need"
)

// groupLimit is the time above which a group should be split.
const groupLimit = 15 * time.Minute

func main() {
	if err := dispatch(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func dispatch(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: checks due|gate|all|run [GROUP...]|tests GROUP")
	}
	tree := os.DirFS(".")
	files, err := listFiles(".")
	if err != nil {
		return err
	}
	groups, err := loadTable(tree, files)
	if err != nil {
		return err
	}
	named, err := selectGroups(groups, args[1:])
	if err != nil {
		return err
	}

	command := args[0]
	switch {
	case command == "tests":
		fmt.Println(namePattern(named...))
		return nil
	case command == "all":
		return runGroups(slices.DeleteFunc(groups, func(g *group) bool { return g.Core || g.Slow }))
	case command == "run" && len(named) > 0:
		return runGroups(named)
	case command != "due" && command != "gate" && command != "run":
		return fmt.Errorf("unknown command %q", command)
	}

	due, err := findDue(tree, files, groups, command == "gate")
	if err != nil {
		return err
	}
	if len(due) == 0 {
		fmt.Println("No group is due.")
		return nil
	}
	var names []string
	for _, d := range due {
		fmt.Printf("%-16s %s\n", d.Name, d.reason)
		named = append(named, d.group)
		names = append(names, d.Name)
	}

	switch command {
	case "gate":
		return fmt.Errorf("a release needs a pass of these groups; run this, and commit %s:\n\n  make check GROUP='%s'",
			recordFile, strings.Join(names, " "))
	case "run":
		return runGroups(named)
	}
	return nil
}

func selectGroups(groups []*group, names []string) (selected []*group, err error) {
	var known []string
	for _, g := range groups {
		known = append(known, g.Name)
	}
	for _, name := range names {
		i := slices.Index(known, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no group %q; the groups are %s", name, strings.Join(known, ", "))
		}
		selected = append(selected, groups[i])
	}
	return selected, nil
}

// runGroups continues after a failure, so that one run finds all of them.
func runGroups(groups []*group) error {
	var failed []string
	for _, g := range groups {
		if err := g.runAndRecord(); err != nil {
			fmt.Printf("== %s failed: %v\n", g.Name, err)
			failed = append(failed, g.Name)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// runAndRecord records a pass only if the tree was clean at the start, and the group's files did not change meanwhile.
func (g *group) runAndRecord() error {
	if g.Core {
		return g.run()
	}
	fmt.Printf("== %s\n", g.Name)
	before, err := g.describeTree()
	if err != nil {
		return err
	}
	wasClean := isClean()

	began := time.Now()
	if err := g.run(); err != nil {
		return err
	}
	took := time.Since(began).Round(time.Second)
	fmt.Printf("== %s passed after %v\n", g.Name, took)
	if took > groupLimit && !g.Slow {
		fmt.Printf("If it takes more than %v with warm caches on an idle machine too, split it in %s.\n", groupLimit, tableFile)
	}

	after, err := g.describeTree()
	if err != nil {
		return err
	}
	if !wasClean || after.hash != before.hash {
		fmt.Println("The pass is not recorded, because the tree was not a clean checkout throughout. Commit, and run it again.")
		return nil
	}
	r, err := readRecord(os.DirFS("."))
	if err != nil {
		return err
	}
	before.took = took.String()
	r[g.Name] = before
	return os.WriteFile(recordFile, r.encode(), 0o644)
}

// describeTree returns the hash and the version that a pass would have.
func (g *group) describeTree() (pass, error) {
	files, err := listFiles(".")
	if err != nil {
		return pass{}, err
	}
	hash, err := g.hash(os.DirFS("."), files)
	if err != nil {
		return pass{}, err
	}
	version, err := exec.Command("packaging/version").Output()
	if err != nil {
		return pass{}, fmt.Errorf("packaging/version: %w", err)
	}
	// An uncommitted line of the record does not change the program.
	return pass{hash: hash, version: strings.TrimSuffix(strings.TrimSpace(string(version)), "+dirty")}, nil
}

func (g *group) run() error {
	if len(g.Tools) > 0 {
		if err := execute(slices.Concat([]string{".ci/tools"}, g.Tools)); err != nil {
			return err
		}
	}

	command := g.Command
	if command == nil {
		gotest := []string{".ci/gotest", g.Name, "-count=1", "-timeout=45m", "-run", namePattern(g)}
		for _, flag := range g.Flags {
			gotest = append(gotest, os.ExpandEnv(flag))
		}
		command = slices.Concat(gotest, []string{"--"}, g.packages())
	}
	if g.Bare {
		command = slices.Concat([]string{"env", "FRESH_GO=host", ".ci/fresh"}, command)
	}
	return execute(command)
}

// execute runs a command without the settings by which a caller could narrow its tests, or give it an older image.
func execute(command []string) error {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Env = append(os.Environ(), need.Variable+"=1", "TESTFLAGS=-count=1", "MAKEFLAGS=", "IMAGE_DIST=", "DEBIAN=")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}
