package packaging

import (
	"path/filepath"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

// listFiles prints the package's files with their modes, link targets and checksums, and those of its scripts.
const listFiles = `
	files="$(dpkg-query --listfiles posthouse | sort) $(dpkg-query --control-path posthouse | sort)"
	find $files -maxdepth 0 -printf '%p %m %u %l\n' -type f -exec md5sum {} +`

// interruptInstallation continues a command for modify. The package's script kills the update service once if /interrupt-SCRIPT exists.
const interruptInstallation = `
	printf '#!/bin/sh\n:\n' >>DEBIAN/preinst
	chmod 755 DEBIAN/preinst
	for script in preinst postinst; do
		sed -i "2i if rm /interrupt-$script 2>/dev/null; then systemctl kill --signal=KILL posthouse-update; fi" DEBIAN/$script
	done`

// addReleaseNote continues a command for modify.
const addReleaseNote = `
	echo '- **Mail** is faster.' | gzip >>usr/share/doc/posthouse/CHANGELOG.md.gz`

// TestPartOfficesAreUpdatedFromAFile updates three offices that have no repository, while users send mail.
func TestPartOfficesAreUpdatedFromAFile(t *testing.T) {
	t.Parallel()
	need.Programs(t, "mmdebstrap", "systemd-nspawn", "ip", "dh", "apt-ftparchive", "python3")
	need.Root(t)
	step := stepLogger(t)

	// The versions have one length, because they are replaced in the binary.
	const older, first, next, broken, foreign = "1.0~file", "2.0~file", "3.0~file", "4.0~file", "5.0~file"
	const mislabeled = "2.5~file" // its program reports the first version
	repo := newRepository(t, "")
	otherKeys := "KEYS=" + filepath.Join(t.TempDir(), "keys")
	repo.run([]string{otherKeys}, "sh", "-ec", `mkdir -p "$DIST"; ./key public >"$DIST/other.asc"`)
	repo.publish(first)
	const replaceKey = `; cp "$DIST/other.asc" usr/share/posthouse/posthouse.asc`
	repo.modify(first, next, "sed -i s/"+first+"/"+next+"/g usr/bin/posthouse"+replaceKey+addReleaseNote)
	for _, version := range []string{older, broken, foreign} {
		repo.modify(first, version, breakProgram+interruptInstallation)
	}
	repo.modify(first, mislabeled, "true")
	for _, version := range []string{older, mislabeled, next, broken} {
		repo.run([]string{"VERSION=" + version}, "./update-file", "amd64")
	}
	repo.run([]string{"VERSION=" + foreign, otherKeys}, "./update-file", "amd64")
	repo.run(nil, "sh", "-ec", `cd "$DIST"; sed s/debian-binary/Debian-binary/ posthouse_`+next+`.update >posthouse_changed.update`)
	fileOf := func(version string) string { return "/srv/dist/posthouse_" + version + ".update" }

	all := bootOffices(t, repo.dist, "bookworm", "trixie", "bookworm")
	hq, plzen, praha := all[0], all[1], all[2]
	formCompany(all, "dpkg --install /srv/dist/posthouse_"+first+"_amd64.deb")
	key := hq.run("posthouse", "update", "key")
	step("a company runs version %s, with the key %s", first, key)

	for version, reason := range map[string]string{foreign: "not signed with the key", "changed": "damaged", older: "not newer"} {
		wantText(t, hq.shell("! posthouse update upload "+fileOf(version)), reason)
		wantText(t, plantUpdateFile(praha, "cp "+fileOf(version)), reason)
	}
	wantText(t, plantUpdateFile(praha, "ln -s "+fileOf(next)), "symbolic links")
	wantEqual(t, "installed version", praha.run("dpkg-query", "-W", "-f", "${Version}", "posthouse"), first)
	step("the upload and root have each refused another key, a changed package and an older version")

	// The first update fails, so the package for the rollback can only come from the installed files.
	hq.run("posthouse", "update", "upload", fileOf(broken))
	for _, m := range []*machine{plzen, praha} {
		before := m.shell(listFiles)
		m.waitForOutput("newest "+broken, "cat", "/run/posthouse-update/look")
		wantText(t, hq.shell("! posthouse update now "+m.name), "failed to start. The previous version is running again.")
		m.waitForVersion(first)
		wantEqual(t, "files after the rollback", m.shell(listFiles), before)
		step("%s is rolled back; longest outage: %s", m.name, longestOutage(t, m))
	}

	// The updater and dpkg die halfway, as in a power failure. The next run, normally the one after the boot, undoes it.
	for _, c := range []struct{ script, state, report string }{
		{"preinst", "half-installed", "The installation was interrupted"},
		{"postinst", "half-configured", "failed to start"}, // the next run completes the installation, and then tries the version
	} {
		plzen.run("touch", "/interrupt-"+c.script)
		plzen.run("touch", "/run/posthouse/update-install")
		plzen.shell("while [ -e /interrupt-" + c.script + " ] || ! systemctl --quiet is-failed posthouse-update; do sleep 0.2; done")
		wantText(t, plzen.run("dpkg", "--status", "posthouse"), c.state)
		plzen.shell("! systemctl start posthouse-update")
		plzen.waitForVersion(first)
		wantEqual(t, "dpkg's complaints", plzen.run("dpkg", "--audit"), "")
		hq.waitForOutput(c.report, "sh", "-c", "posthouse update status | grep ^plzen")
		step("an update that was interrupted in %s is rolled back; longest outage: %s", c.script, longestOutage(t, plzen))
	}

	hq.run("posthouse", "update", "upload", fileOf(mislabeled))
	wantText(t, hq.shell("! posthouse update now praha"), "Version "+mislabeled+" failed to start.")
	wantEqual(t, "installed version", praha.run("dpkg-query", "-W", "-f", "${Version}", "posthouse"), first)
	step("a package with another version's program is rolled back")

	wantText(t, hq.run("posthouse", "update", "upload", fileOf(next)), "Release notes:\n- Mail is faster.\n")
	praha.shell("printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d") // packages must not restart services
	hq.run("posthouse", "update", "now", "--all")
	for _, m := range []*machine{plzen, praha, hq} {
		m.waitForVersion(next)
		m.waitForOutput("step done", "cat", "/run/posthouse-update/install")
		wantEqual(t, "key after a package with another one", m.run("posthouse", "update", "key"), key)
		step("%s is updated; longest outage: %s", m.name, longestOutage(t, m))
	}

	// Its policy-rc.d leaves the former program running after root's own installation.
	const isCurrent = `[ /proc/$(systemctl show --property MainPID --value posthouse)/exe -ef /usr/bin/posthouse ]`
	praha.shell("dpkg --install /srv/dist/posthouse_" + next + "_amd64.deb; ! " + isCurrent)
	hq.run("posthouse", "update", "now", "praha")
	praha.shell(isCurrent)

	// A package without a URL also leaves a source and its key alone.
	const source = "/etc/apt/sources.list.d/posthouse.sources"
	repo.run([]string{"URL=file:/nowhere"}, "sh", "-ec", "./sources >"+praha.root+source)
	praha.shell("rm /etc/posthouse/update-key.asc; cp " + source + " /before; dpkg --install /srv/dist/posthouse_" + next + "_amd64.deb")
	wantEqual(t, "key in the source", praha.shell("cmp /before "+source+"; posthouse update key"), key)

	hq.run("rm", "/etc/posthouse/update-key.asc")
	hq.waitForOutput("hq gets no updates", "posthouse", "status")
	hq.shell("echo yes | posthouse update key /srv/dist/other.asc")
	hq.run("posthouse", "update", "upload", fileOf(foreign))
	step("%s", hq.waitForOutput("not signed with the key", "posthouse", "update", "status"))
	step("%d messages have arrived, each once", checkWorkload(t, all))
}

// plantUpdateFile does what a compromised node could: it creates the stored file with a command, and requests an
// installation. It returns root's refusal.
func plantUpdateFile(m *machine, command string) string {
	const stored = "/var/lib/posthouse/update/posthouse.update"
	m.run("systemctl", "stop", "posthouse") // it would delete the file
	m.shell("install -d -o posthouse /run/posthouse " + filepath.Dir(stored) + "; rm -f /run/posthouse-update/install")
	m.run("runuser", "-u", "posthouse", "--", "sh", "-ec", command+" "+stored+"; touch /run/posthouse/update-install")
	m.waitForOutput("step", "grep", "-E", "step (unconnected|failed-unpacking)", "/run/posthouse-update/install")
	refusal := m.run("cat", "/run/posthouse-update/refusal")
	m.shell("rm " + stored + "; systemctl reset-failed; systemctl start posthouse")
	return strings.TrimSpace(refusal)
}
