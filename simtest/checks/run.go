package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// groupLimit is the time above which a group should be split.
const groupLimit = 15 * time.Minute

// runGroups continues after a failure, so that one run finds all of them.
func runGroups(groups []*group) error {
	var failed []string
	for _, g := range groups {
		if err := g.runAlone(); err != nil {
			fmt.Printf("== %s failed: %v\n", g.Name, err)
			failed = append(failed, g.Name)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// runAlone installs the group's tools and runs it, while no other group runs.
func (g *group) runAlone() error {
	lock, err := lockGroups()
	if err != nil {
		return err
	}
	defer lock.Close()

	if len(g.Tools) > 0 {
		if _, err := execute(slices.Concat([]string{".ci/tools"}, g.Tools)); err != nil {
			return err
		}
	}
	if g.Core {
		_, err := execute(g.commandLine())
		return err
	}
	return g.runAndRecord()
}

// runAndRecord records a pass only if the tree was clean at the start, and the group's files did not change meanwhile.
func (g *group) runAndRecord() error {
	fmt.Printf("== %s\n", g.Name)
	before, err := g.describeTree()
	if err != nil {
		return err
	}
	wasClean := isClean()

	began := time.Now()
	cpu, err := execute(g.commandLine())
	if err != nil {
		return err
	}
	took := time.Since(began).Round(time.Second)
	before.took = took.String()
	before.cpuSeconds = fmt.Sprintf("%.0f", cpu.Seconds())
	fmt.Printf("== %s passed after %v and %s CPU seconds\n", g.Name, took, before.cpuSeconds)
	if took > groupLimit && !g.Release {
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
	version, err := readVersion()
	return pass{hash: hash, version: version}, err
}

func readVersion() (string, error) {
	version, err := exec.Command("packaging/version").Output()
	if err != nil {
		return "", fmt.Errorf("packaging/version: %w", err)
	}
	// An uncommitted line of the record does not change the program.
	return strings.TrimSuffix(strings.TrimSpace(string(version)), "+dirty"), nil
}

func (g *group) commandLine() []string {
	command := g.Command
	if command == nil {
		gotest := []string{".ci/gotest", g.Name, "-count=1", "-timeout=45m", "-run", namePattern(g)}
		for _, flag := range g.Flags {
			gotest = append(gotest, os.ExpandEnv(flag))
		}
		command = slices.Concat(gotest, []string{"--"}, g.packages())
	}

	command = slices.Concat([]string{"env"}, g.Env, command)
	if g.Bare {
		command = slices.Concat([]string{"env", "FRESH_GO=host", ".ci/fresh"}, command)
	}
	return command
}
