package processes

import (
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
	text     string
	commands []string
	flags    map[string]string // by name: the kind of value, or "" if it takes none
	examples []string
}

var flagLine = regexp.MustCompile(`^ +(?:-\w, )?(--[\w-]+)(?: (\S+))?(?:   |$)`)

func askHelp(t *testing.T, program string, path []string) help {
	t.Helper()
	out := help{text: run(t, program, append(slices.Clone(path), "--help")...), flags: map[string]string{}}
	section := ""
	for line := range strings.Lines(out.text) {
		line = strings.TrimRight(line, "\n")
		if line != "" && line[0] != ' ' {
			section = line
			continue
		}
		switch f := strings.Fields(line); {
		case len(f) == 0:
		case listsCommands(section, path) && f[0] != "help":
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

// listsCommands reports whether a section of a command's help lists subcommands. The top level has one for each group.
func listsCommands(section string, path []string) bool {
	return section == "Available Commands:" || len(path) == 0 && slices.Contains(commandGroups, section)
}

var commandGroups = []string{"Overview, offices and history:", "Directory:", "Mail:", "Data:", "Company:", "Getting started:"}

// onMachine lists the commands that act on this machine rather than through a node.
var onMachine = []string{"posthouse serve", "posthouse demo", "posthouse store", "posthouse filter setup", "posthouse doctor",
	"posthouse sendmail", "posthouse update source"}

// commandLines checks that the current program accepts the commands, flags and examples in a release's help. No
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
			if !ok { // the flag may be hidden; without a value, a flag that needs one is a usage error of its own
				out, err := exec.Command(current, slices.Concat(path, []string{"--help", f})...).CombinedOutput()
				now, ok = kind, kind == "" && err == nil || kind != "" && strings.Contains(string(out), "flag needs an argument")
			}
			if !ok || now != kind {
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
			// A hidden command is not listed, but has a help of its own. An unknown word gets the help of its parent.
			if !slices.Contains(is.commands, sub) && askHelp(t, current, append(slices.Clone(path), sub)).text == is.text {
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
