package processes

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// help is the parsed help text of one command.
type help struct {
	commands []string
	flags    map[string]string // by name: the kind of value, or "" if it takes none
	examples []string
}

var flagLine = regexp.MustCompile(`^ +(?:-\w, )?(--[\w-]+)(?: (\S+))?(?:   |$)`)

func askHelp(t *testing.T, program string, path []string) help {
	t.Helper()
	out := help{flags: map[string]string{}}
	section := ""
	for line := range strings.Lines(run(t, program, append(slices.Clone(path), "--help")...)) {
		line = strings.TrimRight(line, "\n")
		if line != "" && line[0] != ' ' {
			section = line
			continue
		}
		switch f := strings.Fields(line); {
		case len(f) == 0:
		case section == "Available Commands:" && f[0] != "help":
			out.commands = append(out.commands, f[0])
		case section == "Examples:" && f[0] == "posthouse":
			out.examples = append(out.examples, strings.TrimSpace(line))
		case section == "Flags:" || section == "Global Flags:":
			if m := flagLine.FindStringSubmatch(line); m != nil {
				out.flags[m[1]] = m[2]
			}
		}
	}
	return out
}

// onMachine lists the commands that act on this machine rather than through a node.
var onMachine = []string{"posthouse serve", "posthouse demo", "posthouse store", "posthouse filter setup", "posthouse doctor",
	"posthouse sendmail"}

// renamedPlaceholders maps a flag as a released version's help shows it to the current name of its value.
var renamedPlaceholders = map[string]string{`posthouse domain dns --zone now[="all"]`: `group[="all"]`}

// commandLines checks that the current program accepts the commands, flags and examples in an older version's help. No
// node runs, so they are only parsed.
func commandLines(t *testing.T, old, current string) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"password.txt": "correct horse", "new-password.txt": "correct horse",
		"mail.eml": "Subject: x\r\n\r\nx", "people.csv": "anna@company.test,correct horse",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	code := func(program, line string) int {
		c := exec.Command("bash", "-c", "posthouse() { "+program+` "$@"; }; `+line)
		c.Dir, c.Env = dir, append(os.Environ(), "POSTHOUSE_SOCKET="+filepath.Join(dir, "none"))
		c.Stdin = strings.NewReader("correct horse\n")
		c.Run()
		return c.ProcessState.ExitCode()
	}
	const wrongLine = 64
	commands, flags, examples := 0, 0, 0
	var walk func(path []string)
	walk = func(path []string) {
		was, is := askHelp(t, old, path), askHelp(t, current, path)
		name := strings.Join(append([]string{"posthouse"}, path...), " ")
		for f, kind := range was.flags {
			now, ok := is.flags[f]
			if !ok && kind == "" { // the help lists each flag once, but this may still work as another flag's former name
				ok = code(current, name+" --help "+f) == 0
			}
			if !ok || now != cmp.Or(renamedPlaceholders[name+" "+f+" "+kind], kind) {
				t.Errorf("%s %s %s is gone, or has another kind of value: %q", name, f, kind, now)
			}
		}
		for _, line := range was.examples {
			line, _, _ = strings.Cut(line, " | ")
			if slices.ContainsFunc(onMachine, func(s string) bool { return strings.HasPrefix(line, s) }) {
				continue
			}
			line = strings.ReplaceAll(line, " /", " ./") // avoid real paths, such as this machine's control socket
			if examples++; code(current, line) == wrongLine && code(old, line) != wrongLine {
				t.Errorf("not understood any more: %s", line)
			}
		}
		commands, flags = commands+1, flags+len(was.flags)
		for _, sub := range was.commands {
			if !slices.Contains(is.commands, sub) {
				t.Errorf("%s %s is gone", name, sub)
				continue
			}
			walk(append(slices.Clone(path), sub))
		}
	}
	walk(nil)
	if commands < 100 || examples < 100 {
		t.Errorf("only %d commands with %d flags and %d examples were found", commands, flags, examples)
	}
	t.Logf("%d commands with %d flags and %d examples", commands, flags, examples)
}
