package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestTooLittleSpaceIsReportedAtTheStart(t *testing.T) {
	for _, c := range []struct {
		freeMiB   int
		isCold    bool
		isRefused bool
	}{
		{freeMiB: 5000, isCold: true},
		{freeMiB: 3500, isCold: true, isRefused: true},
		{freeMiB: 3500},
		{freeMiB: 2000, isRefused: true},
	} {
		dir := t.TempDir()
		for name, script := range map[string]string{
			"df": fmt.Sprintf("echo Avail %dM", c.freeMiB),
			"go": fmt.Sprintf(`if [ $1 = env ]; then echo "$TMPDIR/cache"; else echo %v; fi`, c.isCold),
		} {
			if err := os.WriteFile(dir+"/"+name, []byte("#!/bin/sh\n"+script), 0o755); err != nil {
				t.Fatal(err)
			}
		}

		cmd := exec.Command("../../.ci/space")
		cmd.Env = append(os.Environ(), "GO=go", "TMPDIR="+dir, "PATH="+dir+":"+os.Getenv("PATH"))
		out, err := cmd.CombinedOutput()
		namesFreeSpace := strings.Contains(string(out), fmt.Sprintf("%s, which has %d MiB", dir, c.freeMiB))
		if (err != nil) != c.isRefused || namesFreeSpace != c.isRefused {
			t.Errorf("%+v: %v: %s", c, err, out)
		}
	}
}
