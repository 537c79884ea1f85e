package machine

import (
	"context"
	"fmt"
	"io/fs"
	"os/exec"
	"regexp"
	"strings"
	"time"
)

const (
	// maxListAge is how old the lists of security updates may be to confirm that none is pending.
	maxListAge = 3 * 24 * time.Hour
	// aptLimit bounds a simulated upgrade, which reads only local files.
	aptLimit = 2 * time.Minute
)

// packageCount is the result of a simulated upgrade. It is reused until the installed packages or the lists change.
type packageCount struct {
	IsKnown bool `json:"known"`
	Pending int  `json:"pending"`
	// ListsAt is the date of the oldest security list. apt dates each file as its server does.
	ListsAt time.Time `json:"lists_at"`
	// Inputs identifies the state of the files from which Pending was computed.
	Inputs string `json:"inputs"`
}

// confirmed returns the value of Machine.SecurityUpdates.
func (c packageCount) confirmed(now time.Time) *int {
	if !c.IsKnown || c.Pending == 0 && now.Sub(c.ListsAt).Abs() > maxListAge {
		return nil
	}
	return &c.Pending
}

// securityUpdate matches a line such as "Inst libc6 [2.36-9] (2.36-9+deb12u3 Debian-Security:12/stable-security [amd64])".
var securityUpdate = regexp.MustCompile(`(?mi)^Inst \S+ \[\S+\] \([^)\n]*-security`)

func (p Probe) countSecurityUpdates(ctx context.Context, previous packageCount) (c packageCount) {
	releases, _ := fs.Glob(p.Root, "var/lib/apt/lists/*-security_InRelease") // the pattern is valid
	for _, release := range releases {
		indexes, _ := fs.Glob(p.Root, strings.TrimSuffix(release, "InRelease")+"*_Packages*")
		if at := p.modified(release); len(indexes) > 0 && (c.ListsAt.IsZero() || at.Before(c.ListsAt)) {
			c.ListsAt = at
		}
	}
	if c.ListsAt.IsZero() {
		return c
	}
	for _, name := range []string{"var/lib/dpkg/status", "var/lib/apt/lists", "etc/apt/sources.list", "etc/apt/sources.list.d"} {
		c.Inputs += p.modified(name).Format(time.RFC3339Nano) + " "
	}
	if previous.IsKnown && previous.Inputs == c.Inputs && previous.ListsAt.Equal(c.ListsAt) {
		return previous
	}
	output, err := p.SimulateUpgrade(ctx)
	if err != nil {
		p.Log.Warn("cannot count the security updates", "err", err)
		return c
	}
	c.IsKnown, c.Pending = true, len(securityUpdate.FindAllString(output, -1))
	return c
}

// SimulateUpgrade returns what apt would do in a full upgrade that includes held packages. It prefers the security
// suites, because a later version from a point release would hide a pending fix. It takes no lock and downloads nothing,
// and fails if apt has no security suite.
func SimulateUpgrade(ctx context.Context) (string, error) { return simulateUpgrade(ctx) }

func simulateUpgrade(ctx context.Context, aptOptions ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, aptLimit)
	defer cancel()
	args := append(aptOptions, "--simulate", "--ignore-hold", "--target-release", "/-security$/", "dist-upgrade")
	apt := exec.CommandContext(ctx, "/usr/bin/apt-get", args...)
	apt.Env = []string{"LC_ALL=C", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	var problems strings.Builder
	apt.Stderr = &problems
	output, err := apt.Output()
	if err != nil {
		return "", fmt.Errorf("simulate an upgrade: %w: %s", err, problems.String())
	}
	return string(output), nil
}
