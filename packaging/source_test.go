package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

func TestMakeInstallHonorsPrefixAndDestdir(t *testing.T) {
	need.Programs(t, "make")
	tree := t.TempDir()
	run(t, "sh", "-ec", `cp ../Makefile "$0"; mkdir "$0/bin"; printf '#!/bin/sh\necho built' >"$0/bin/posthouse"`, tree)

	prefix := filepath.Join(t.TempDir(), "my programs")
	stage := t.TempDir()
	for installed, variables := range map[string][]string{
		prefix + "/bin/posthouse":          {"PREFIX=" + prefix},
		stage + "/usr/local/bin/posthouse": {"DESTDIR=" + stage},
		stage + "/opt/bin/posthouse":       {"DESTDIR=" + stage, "PREFIX=/opt"},
	} {
		command := append([]string{"-u", "PREFIX", "-u", "DESTDIR", "-u", "MAKEFLAGS", "make", "-C", tree, "--old-file=build"}, variables...)
		// A mistake in the Makefile must not reach this machine's folders.
		if plan := run(t, "env", append(command, "--dry-run", "install", "uninstall")...); strings.Count(plan, installed) != 2 {
			t.Fatalf("%v would run:\n%s", variables, plan)
		}

		run(t, "env", append(command, "install")...)
		wantText(t, run(t, installed), "built")
		run(t, "env", append(command, "uninstall")...)
		if _, err := os.Stat(installed); err == nil {
			t.Errorf("%s is left", installed)
		}
	}
}

func TestRenamingTheModuleChangesOnlyThePathsOfPackages(t *testing.T) {
	need.Programs(t, "git")
	const module = "git.company.test/it/mail"
	const name = "posthouse" // spelled apart, so that the script leaves this test alone
	// For each file, what it must contain afterward.
	files := map[string]string{
		"go.mod":                                  "module " + module + "\n",
		"cmd/posthouse/main.go":                   `"` + module + `/appliance/admin/cli"`,
		"appliance/webapp/manual/manual.go":       `"` + module + `/docs"`,
		"docs/docs.go":                            "package docs",
		"simtest/imports_test.go":                 `(imp, "` + module + `/")`,
		"simtest/level.go":                        module + "/transport/link.(*Endpoint)",
		"mesh/mesh.go":                            "package mesh",
		"transport/link/link.go":                  "package link",
		"packaging/contents/bundled.json":         module + "/appliance/users/layout",
		"packaging/contents/output.go":            `"` + name + `/"+p.name`,
		"appliance/cluster/unattended/preseed.go": `"` + name + `/mesh"`,
		"packaging/rename-module":                 "#!",
	}
	tree := t.TempDir()
	for file := range files {
		run(t, "env", "-C", "..", "cp", "--parents", file, tree)
	}
	run(t, "sh", "-ec", `cd "$0"; git init; git add .`, tree)

	script := filepath.Join(tree, "packaging", "rename-module")
	if exec.Command(script, "https://"+module).Run() == nil {
		t.Error("a URL was accepted")
	}
	run(t, script, "first.company.test/mail")
	run(t, script, module)
	for file, want := range files {
		if text, err := os.ReadFile(filepath.Join(tree, file)); !strings.Contains(string(text), want) {
			t.Errorf("%s lacks %s: %v", file, want, err)
		}
	}
}
