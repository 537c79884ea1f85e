// Command checks runs the groups of tests in .ci/groups.toml, records their passes in .ci/passed, and finds the groups
// that are due. The Makefile and .ci/run call it in the repository's root; docs/testing.md describes their targets.
//
//	checks due             list the due groups, without those that run only for a release
//	checks run [GROUP...]  run these groups, or else the due ones
//	checks all             run every group except those that run only for a release
//	checks freeze          require a new pass of every group for the next release
//	checks release         run the groups that the next release still needs
//	checks gate            fail if the next release still needs a group
//	checks tests GROUP...  print the pattern that selects these groups' tests
package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

func main() {
	if err := dispatch(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func dispatch(args []string) error {
	if len(args) == 0 {
		return errors.New("usage: checks due|all|freeze|release|gate|run [GROUP...]|tests GROUP")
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
	isForRelease := command == "gate" || command == "release"
	switch {
	case command == "tests":
		fmt.Println(namePattern(named...))
		return nil
	case command == "all":
		return runGroups(slices.DeleteFunc(groups, func(g *group) bool { return g.Core || g.Release }))
	case command == "run" && len(named) > 0:
		return runGroups(named)
	case command == "freeze":
		return freeze(tree)
	case isForRelease:
		if err := checkFrozen(tree); err != nil {
			return err
		}
	case command != "due" && command != "run":
		return fmt.Errorf("unknown command %q", command)
	}

	due, err := findDue(tree, files, groups, isForRelease)
	if err != nil {
		return err
	}
	if len(due) == 0 {
		fmt.Println("No group is due.")
		return nil
	}
	for _, d := range due {
		fmt.Printf("%-16s %s\n", d.Name, d.reason)
		named = append(named, d.group)
	}

	switch command {
	case "gate":
		return fmt.Errorf("a release needs a pass of these groups; run make check-release, and commit %s", recordFile)
	case "run", "release":
		return runGroups(named)
	}
	return nil
}

// selectGroups returns the named groups. A name such as proof selects all its parts.
func selectGroups(groups []*group, names []string) (selected []*group, err error) {
	var known []string
	for _, g := range groups {
		known = append(known, g.Name)
	}
	for _, name := range names {
		before := len(selected)
		for _, g := range groups {
			if g.Name == name || g.PartOf == name {
				selected = append(selected, g)
			}
		}
		if len(selected) == before {
			return nil, fmt.Errorf("there is no group %q; the groups are %s", name, strings.Join(known, ", "))
		}
	}
	return selected, nil
}
