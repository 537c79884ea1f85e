package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

const tableFile = ".ci/groups.toml"

// group is an entry of the table, whose header explains the fields.
type group struct {
	Name     string
	PartOf   string `toml:"part_of"`
	Core     bool
	Release  bool
	Bare     bool
	Tools    []string
	Flags    []string
	Env      []string
	Command  []string
	Folders  []string
	Sources  []string
	Patterns []string `toml:"tests"`

	tests []test
}

// test is a test function, a fuzz target or an example.
type test struct{ file, name string }

var (
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\((?:\w+ \*testing\.[TF])?\)`)
	// These two describe what make test leaves out. They correspond to NOT_QUICK and STORIES in the Makefile.
	slowName      = regexp.MustCompile(`^Test(Integration|Part[A-Z]|Upgrade$|ImageFormsAMesh$|ReleaseForBoth)`)
	storyPackages = []string{"simtest", "simtest/capacity", "simtest/command"}
)

// loadTable reads the groups, and gives each test that make test leaves out to the first group that matches it. It fails
// if a test or a package is in no group, or if an entry matches nothing.
func loadTable(tree fs.FS, files []string) ([]*group, error) {
	var table struct {
		Group         []*group
		CoveredByCore []string `toml:"covered_by_core"`
	}
	meta, err := toml.DecodeFS(tree, tableFile, &table)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", tableFile, err)
	}
	left, err := findSlowTests(tree, files)
	if err != nil {
		return nil, err
	}

	var problems []string
	for _, key := range meta.Undecoded() {
		problems = append(problems, fmt.Sprintf("unknown key %s", key))
	}
	for _, g := range table.Group {
		for _, pattern := range g.Patterns {
			for _, s := range parseSelectors(pattern) {
				before := len(g.tests)
				left = g.take(s, left)
				if len(g.tests) == before {
					problems = append(problems, fmt.Sprintf("%s: no test is left for %s in %s", g.Name, s.name, s.place))
				}
			}
		}
		for _, folder := range slices.Concat(g.Folders, g.Sources) {
			if !slices.ContainsFunc(files, func(file string) bool { return contains(folder, file) }) {
				problems = append(problems, fmt.Sprintf("%s: %s does not exist", g.Name, folder))
			}
		}
	}
	for _, t := range left {
		problems = append(problems, fmt.Sprintf("%s in %s is in no group", t.name, t.file))
	}
	problems = append(problems, checkPackages(files, table.Group, table.CoveredByCore)...)

	if len(problems) > 0 {
		return nil, fmt.Errorf("correct %s:\n  %s", tableFile, strings.Join(problems, "\n  "))
	}
	return table.Group, nil
}

// checkPackages reports each package with a source file whose change makes no group due between releases, unless it is listed
// in coveredByCore. It also reports the entries of that list that are not needed.
func checkPackages(files []string, groups []*group, coveredByCore []string) (problems []string) {
	var ungrouped []string
	for _, file := range files {
		isSource := strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go")
		becomesDue := func(g *group) bool { return !g.Core && !g.Release && g.dependsOn(file) }
		if isSource && !slices.ContainsFunc(groups, becomesDue) {
			ungrouped = append(ungrouped, path.Dir(file))
		}
	}
	slices.Sort(ungrouped)
	ungrouped = slices.Compact(ungrouped)

	for _, dir := range ungrouped {
		if !slices.Contains(coveredByCore, dir) {
			problems = append(problems, fmt.Sprintf("package %s is in no group; add it to a group's folders, or to covered_by_core", dir))
		}
	}
	for _, dir := range coveredByCore {
		if !slices.Contains(ungrouped, dir) {
			problems = append(problems, fmt.Sprintf("covered_by_core: %s is in a group, or is no package", dir))
		}
	}
	return problems
}

// findSlowTests returns the tests that make test leaves out.
func findSlowTests(tree fs.FS, files []string) ([]test, error) {
	var tests []test
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			continue
		}
		source, err := fs.ReadFile(tree, file)
		if err != nil {
			return nil, err
		}

		isStory := slices.Contains(storyPackages, path.Dir(file))
		for _, match := range testFunction.FindAllSubmatch(source, -1) {
			if isStory || slowName.Match(match[1]) {
				tests = append(tests, test{file, string(match[1])})
			}
		}
	}
	return tests, nil
}

// selector is a place and a name, both of which may have wildcards.
type selector struct{ place, name string }

func parseSelectors(pattern string) (selectors []selector) {
	words := strings.Fields(pattern)
	if len(words) == 1 {
		words = append(words, "*")
	}
	for i := 1; i < len(words); i++ {
		selectors = append(selectors, selector{words[0], words[i]})
	}
	return selectors
}

// take moves the selected tests into the group, and returns the others.
func (g *group) take(s selector, tests []test) (left []test) {
	for _, t := range tests {
		hasName, _ := path.Match(s.name, t.name) // a malformed pattern matches nothing, which loadTable reports
		if hasName && contains(s.place, t.file) {
			g.tests = append(g.tests, t)
		} else {
			left = append(left, t)
		}
	}
	return left
}

// contains reports whether place is a folder above file, or a shell pattern that matches it.
func contains(place, file string) bool {
	isMatch, _ := path.Match(place, file) // a malformed pattern matches nothing, which loadTable reports
	return isMatch || strings.HasPrefix(file, place+"/")
}

func containsAny(places []string, file string) bool {
	return slices.ContainsFunc(places, func(place string) bool { return contains(place, file) })
}

// packages returns the packages that have the group's tests, in the order of the table.
func (g *group) packages() (packages []string) {
	for _, t := range g.tests {
		if p := "./" + path.Dir(t.file); !slices.Contains(packages, p) {
			packages = append(packages, p)
		}
	}
	return packages
}

// namePattern returns the argument of go test's -run or -skip that selects the groups' tests.
func namePattern(groups ...*group) string {
	var names []string
	for _, g := range groups {
		for _, t := range g.tests {
			names = append(names, t.name)
		}
	}
	return "^(" + strings.Join(names, "|") + ")$"
}
