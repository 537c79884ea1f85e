package packaging

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

// TestPreinst runs the script in a temporary root, with the node and systemd replaced.
func TestPreinst(t *testing.T) {
	need.Programs(t, "dpkg")
	const (
		office     = `{"name": "hq", "state": "serving", "rtt_ms": 0}`
		oneOffice  = `{"state": "serving", "conditions": [{"name": "x", "text": "\"rtt_ms\": 1"}], "members": [` + office + `]}`
		twoOffices = `{"state": "serving", "members": [` + office + `, {"name": "brno", "state": "joining", "rtt_ms": 0}]}`
		hasOthers  = "its company has 2 offices"
		isUnknown  = "did not report how many offices"
	)
	for _, tc := range []struct {
		name, args, status, unit string
		isUnattended             bool
		wantRefusal              string
	}{
		{name: "new installation", args: "install", status: twoOffices},
		{name: "failed upgrade", args: "abort-upgrade 1.5", status: twoOffices},
		{name: "dpkg-reconfigure", args: "upgrade 1.5", status: twoOffices},
		{name: "build of this release", args: "upgrade 1.5 1.7~4124.g0304882c", status: twoOffices, wantRefusal: hasOthers},
		{name: "previous release", args: "upgrade 1.6 1.7", status: twoOffices},
		{name: "build of the previous release", args: "upgrade 1.6~3965.g48fb0234 1.7", status: twoOffices},
		{name: "earlier build", args: "upgrade 1.6~3964.ga44826f1 1.7", status: twoOffices, wantRefusal: hasOthers},
		{name: "1.5", args: "upgrade 1.5 1.7", status: twoOffices, wantRefusal: hasOthers},
		{name: "1.3", args: "upgrade 0~2655.ga489c6a0 1.7", status: twoOffices, wantRefusal: hasOthers},
		{name: "nightly update", args: "upgrade 1.5 1.7", status: twoOffices, isUnattended: true, wantRefusal: hasOthers},
		{name: "started without systemd", args: "upgrade 1.5 1.7", status: twoOffices, unit: "inactive", wantRefusal: hasOthers},
		{name: "one office", args: "upgrade 1.5 1.7", status: oneOffice, isUnattended: true},
		{name: "not set up", args: "upgrade 1.5 1.7", status: `{"state": "fresh", "members": []}`},
		{name: "not admitted", args: "upgrade 1.5 1.7", status: `{"state": "joining", "members": null}`},
		{name: "stopped", args: "upgrade 1.5 1.7", unit: "inactive"},
		{name: "failed", args: "upgrade 1.5 1.7", unit: "failed"},
		{name: "no response", args: "upgrade 1.5 1.7", unit: "active", wantRefusal: isUnknown},
		{name: "restarting", args: "upgrade 1.5 1.7", unit: "activating", wantRefusal: isUnknown},
		{name: "not ready", args: "upgrade 1.5 1.7", status: `{"state": "serving", "members": []}`, wantRefusal: isUnknown},
	} {
		t.Run(tc.name, func(t *testing.T) {
			root := t.TempDir()
			files := map[string]string{
				"posthouse": `#!/bin/sh
if [ "$1" = sendmail ]; then cat >"$DPKG_ROOT/mail"; exit; fi
[ -n "$STATUS" ] && printf '%s\n' "$STATUS"`,
				"systemctl":                    "#!/bin/sh\necho ${UNIT:-active}; test ${UNIT:-active} = active",
				"run/systemd/system/x":         "",
				"run/posthouse-update/install": "step failed-installing\n",
			}
			if tc.isUnattended {
				files["run/posthouse-update/install"] = "step installing\n"
			}
			for name, text := range files {
				path := filepath.Join(root, name)
				if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
					t.Fatal(err)
				}
			}

			cmd := exec.Command("sh", append([]string{"debian/posthouse.preinst"}, strings.Fields(tc.args)...)...)
			cmd.Env = append(os.Environ(), "DPKG_ROOT="+root, "PATH="+root+":"+os.Getenv("PATH"), "STATUS="+tc.status, "UNIT="+tc.unit)
			out, err := cmd.CombinedOutput()
			isRefused := err != nil
			if isRefused != (tc.wantRefusal != "") || !isRefused && len(out) > 0 {
				t.Fatalf("got %v, want the refusal %q:\n%s", err, tc.wantRefusal, out)
			}
			if isRefused {
				wantText(t, string(out), tc.wantRefusal, "apt-get install 'posthouse=1.6*'", "systemctl stop posthouse")
			}

			mail, _ := os.ReadFile(root + "/mail")
			isMailed := len(mail) > 0 && strings.HasSuffix(string(mail), string(out))
			if isMailed != (isRefused && tc.isUnattended) {
				t.Errorf("the postmaster got %q", mail)
			}
		})
	}
}

// checkRefusedUpdate has the updater and apt try to install a version at an office that runs one before 1.6 beside other offices.
func checkRefusedUpdate(m *machine, running string) {
	m.t.Helper()
	const reason = "its company has 2 offices"
	m.waitForOutput("(serving)", "posthouse", "status")
	wantText(m.t, m.shell("apt-get update; if apt-get upgrade -y; then exit 1; fi"), reason)

	m.waitForOutput("(serving)", "posthouse", "status") // the old postinst has restarted the node
	m.run("touch", "/run/posthouse/update-install")
	m.waitForOutput("step failed-installing", "cat", "/run/posthouse-update/install")
	m.waitForOutput(reason, "journalctl", "-u", "posthouse-update")

	m.waitForOutput("(serving)", "posthouse", "status")
	wantEqual(m.t, "the package", m.run("dpkg-query", "-W", "-f=${db:Status-Status} ${Version}", "posthouse"), "installed "+running)
	m.run("systemctl", "--quiet", "is-active", "posthouse-extract.socket") // prerm has stopped it
}
