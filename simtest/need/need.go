// Package need lets a test state what it needs of the machine, such as a third-party program or root. If that is
// missing, the test is skipped. Under .ci/run and make check, which set [Variable], it fails instead, because a test
// that did not run must not count as passed.
package need

import (
	"os"
	"os/exec"
	"testing"
)

// Variable is the environment variable that turns a skip into a failure if it is not empty.
const Variable = "POSTHOUSE_NO_SKIP"

// Missing ends a test that cannot run without what, a noun phrase such as "Debian's Postfix".
func Missing(tb testing.TB, what string) {
	tb.Helper()
	const format = "this test needs %s; as root, make check installs the programs (see .ci/tools)"
	if os.Getenv(Variable) != "" {
		tb.Fatalf(format, what)
	}
	tb.Skipf(format, what)
}

// Programs ends the test unless all programs are installed. Each is a name in PATH or a path.
func Programs(tb testing.TB, programs ...string) {
	tb.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			Missing(tb, program)
		}
	}
}

// PythonModules ends the test unless Debian's Python, /usr/bin/python3, can import all modules.
func PythonModules(tb testing.TB, modules ...string) {
	tb.Helper()
	for _, module := range modules {
		if exec.Command("/usr/bin/python3", "-c", "import "+module).Run() != nil {
			Missing(tb, "the Python module "+module)
		}
	}
}

// Root ends the test unless it runs as root.
func Root(tb testing.TB) {
	tb.Helper()
	if os.Geteuid() != 0 {
		Missing(tb, "root")
	}
}

// Proof ends the test unless PROVE is "full", as in the group proof-tests. The reason says why it does not always run.
func Proof(tb testing.TB, reason string) {
	tb.Helper()
	if os.Getenv("PROVE") == "full" {
		return
	}
	if os.Getenv(Variable) != "" {
		tb.Fatal("this test needs PROVE=full; add it to the group proof-tests in .ci/groups.toml")
	}
	tb.Skipf("set PROVE=full to run this test; %s", reason)
}
