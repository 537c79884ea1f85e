package packaging

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/simtest/need"
)

// fakeProgram replaces posthouse for the installer's scripts. Package cli tests the real commands.
const fakeProgram = `#!/bin/sh
case $2 in
host) case ${4-$3} in "" | localhost) exit 64 ;; *.*) echo "$4" ;; *) echo "${4-$3}${5:+.$5}" ;; esac ;;
suggest) echo suggested.company.test ;;
is-new) [ ! -e "$DPKG_ROOT/member" ] ;;
esac
`

const configFile = "etc/posthouse/posthouse.toml"

// endOfInput answers the prompts that a test does not expect, each with Ctrl-D.
var endOfInput = strings.Repeat("\x04", 30)

// inTerminal returns the arguments that run a command line in a terminal, which debconf requires for its prompts.
func inTerminal(command string) []string {
	return []string{"script", "--quiet", "--return", "--echo=never", "--command", command, "/dev/null"}
}

// scriptRoot is a directory in which the installer's scripts run without changing the host. They and debconf find it in DPKG_ROOT.
type scriptRoot struct {
	t   *testing.T
	dir string
}

func newScriptRoot(t *testing.T, files map[string]string) scriptRoot {
	r := scriptRoot{t, t.TempDir()}
	r.write("bin/posthouse", fakeProgram)
	r.write("bin/hostname", "#!/bin/sh\necho plzen\n")
	r.write("bin/chgrp", "#!/bin/sh\n")
	r.write("bin/chown", "#!/bin/sh\n")
	r.write("var/lib/posthouse/node.json", "")
	database := func(name, options string) string {
		return "\nName: " + name + "\nDriver: File\nFilename: /" + name + ".dat\n" + options
	}
	r.write("etc/debconf.conf", "Config: all\nTemplates: templates\n"+database("public", "Reject-Type: password\n")+
		database("secret", "Accept-Type: password\n")+database("templates", "")+"\nName: all\nDriver: Stack\nStack: public, secret\n")
	for name, text := range files {
		r.write(name, text)
	}
	return r
}

func (r scriptRoot) write(name, text string) {
	r.t.Helper()
	file := filepath.Join(r.dir, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text), 0o755); err != nil {
		r.t.Fatal(err)
	}
}

// read returns "" for a missing file.
func (r scriptRoot) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(r.dir, name))
	return string(text)
}

func (r scriptRoot) run(input string, env []string, args ...string) string {
	r.t.Helper()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(env, "PATH="+r.dir+"/bin:/usr/bin:/bin", "HOME="+r.dir, "DPKG_ROOT="+r.dir)
	cmd.Stdin = strings.NewReader(input)
	out, err := cmd.CombinedOutput()
	if err != nil {
		r.t.Fatalf("%s: %v\n%s", args, err, out)
	}
	return string(out)
}

// answer returns the value that a database of debconf stores for a question.
func (r scriptRoot) answer(database, question string) string {
	for entry := range strings.SplitSeq(r.read(database+".dat"), "\n\n") {
		if strings.HasPrefix(entry, "Name: posthouse/"+question+"\n") {
			_, value, _ := strings.Cut(entry, "\nValue: ")
			value, _, _ = strings.Cut(value, "\n")
			return value
		}
	}
	return ""
}

// installQuestions adds the script posthouse.config and its templates.
func (r scriptRoot) installQuestions() {
	if _, err := os.Stat("/usr/share/debconf/frontend"); err != nil {
		need.Missing(r.t, "debconf")
	}

	source := scriptRoot{r.t, "debian"}
	r.write("posthouse.config", source.read("posthouse.config"))
	r.write("posthouse.templates", strings.NewReplacer("\n__", "\n", "\n_", "\n").Replace(source.read("posthouse.templates")))
}

func TestPreseededAnswersAreTrimmed(t *testing.T) {
	for _, tc := range []struct{ lines, want string }{
		{"mesh select join |host string plzen |at string  hq\t|token password PH1-A ", "join|plzen|hq|||PH1-A|"},
		{"mesh select found \r|domain string a.test\u00a0|admin string anna |password password two words ",
			"found|plzen.a.test||a.test|anna||two words"},
		{"mesh select found |password password two  spaces ", "found|plzen|||||two  spaces "},
		{"mesh select found|password password two words ", "found|plzen|||||two words "},
	} {
		r := newScriptRoot(t, nil)
		r.installQuestions()
		r.run("posthouse posthouse/"+strings.ReplaceAll(tc.lines, "|", "\nposthouse posthouse/")+"\n", nil, "debconf-set-selections")
		r.run("", []string{"DEBIAN_FRONTEND=noninteractive"}, r.dir+"/posthouse.config", "configure")

		var answers []string
		for _, question := range []string{"mesh", "host", "at", "domain", "admin", "token", "password"} {
			answers = append(answers, r.answer("public", question)+r.answer("secret", question))
		}
		if got := strings.Join(answers, "|"); got != tc.want {
			t.Errorf("%q: got %q, want %q", tc.lines, got, tc.want)
		}
	}
}

func TestInstallerQuestions(t *testing.T) {
	const joins = "posthouse posthouse/mesh select join\n"
	token := "PH1-" + strings.Repeat("A", 70)
	command := "posthouse join " + token + " --at hq.company.test"
	configured := map[string]string{configFile: ""}
	for _, tc := range []struct {
		name, preseed, typed, frontend string
		reconfigures                   bool
		files                          map[string]string
		wantHost, wantAt               string
		wantToken, wantShown           string // nothing may be shown if wantShown is ""
	}{
		{name: "one name", typed: "1\nhq.company.test\n\n", wantHost: "plzen", wantAt: "hq.company.test", wantShown: "master"},
		{name: "name like a token", typed: "1\nph1-hq.company.test\n\n", wantHost: "plzen", wantAt: "ph1-hq.company.test", wantShown: "master"},
		{name: "accepted suggestion", preseed: joins, frontend: "editor", wantHost: "plzen", wantAt: "suggested.company.test",
			wantShown: "suggested.company.test"},
		{name: "unattended suggestion", preseed: joins, frontend: "noninteractive", wantHost: "plzen"},
		{name: "suggestion without input", preseed: joins + "posthouse posthouse/host string plzen\n", wantHost: "plzen", wantShown: "master"},
		{name: "command", typed: "1\n" + command[:40] + "\n" + command + "\n\n", wantHost: "plzen", wantToken: command, wantShown: "cut off"},
		{name: "bare token", typed: "1\n" + token + "\nhq\n\n", wantHost: "plzen", wantAt: "hq", wantToken: token, wantShown: "master"},
		{name: "localhost", typed: "3\nlocalhost\nbrno.company.test\n", wantHost: "brno.company.test", wantShown: "Invalid host name"},
		{name: "first office", typed: "2\ncompany.test\n\nanna\ncorrect horse\n", wantHost: "plzen.company.test", wantShown: "domain"},
		{name: "released preseed", wantHost: "brno.company.test", wantToken: command,
			preseed: joins + "posthouse posthouse/host string brno.company.test\nposthouse posthouse/token password " + command + "\n"},
		{name: "typed spaces", typed: "1\n hq \nbrno \n", wantHost: "brno", wantAt: "hq", wantShown: "master"},
		{name: "unknown setup type", preseed: "posthouse posthouse/mesh select joni\n", frontend: "noninteractive", wantHost: "plzen",
			wantShown: "must be join, found or later"},
		{name: "not unpacked", files: map[string]string{"bin/posthouse": "#!/bin/sh\nexit 127\n"}},
		{name: "update", files: configured},
		{name: "correction", files: configured, reconfigures: true, typed: "1\nhq\nbrno\n", wantHost: "brno", wantAt: "hq", wantShown: "master"},
		{name: "member", files: map[string]string{configFile: "", "member": ""}, reconfigures: true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			r := newScriptRoot(t, tc.files)
			r.installQuestions()
			if tc.preseed != "" {
				r.run(tc.preseed, nil, "debconf-set-selections")
			}
			action := "configure"
			if tc.reconfigures {
				action = "reconfigure"
			}
			env := []string{"DEBIAN_FRONTEND=" + cmp.Or(tc.frontend, "teletype"), "EDITOR=cat"} // cat accepts every default
			shown := r.run(tc.typed+endOfInput, env, inTerminal(`"$DPKG_ROOT"/posthouse.config `+action)...)
			if !strings.Contains(shown, tc.wantShown) || tc.wantShown == "" && shown != "" {
				t.Errorf("want %q to be shown:\n%s", tc.wantShown, shown)
			}
			got := [...]string{r.answer("public", "host"), r.answer("public", "at"), r.answer("secret", "token")}
			if want := [...]string{tc.wantHost, tc.wantAt, tc.wantToken}; got != want {
				t.Errorf("the host, master and token are %q, want %q\n%s", got, want, shown)
			}
			if public := r.read("public.dat") + r.read("public.dat-old"); strings.Contains(public, "PH1-") {
				t.Errorf("everyone can read the token:\n%s", public)
			}
		})
	}
}

func TestInstallerAsksForTheFullNameOnlyWithTheUserName(t *testing.T) {
	const released = `posthouse posthouse/mesh select found
posthouse posthouse/domain string company.test
posthouse posthouse/host string hq.company.test
posthouse posthouse/admin string anna
posthouse posthouse/password password correct horse
`
	for _, tc := range []struct{ preseed, typed, want string }{
		{typed: "2\ncompany.test\n\nanna\ncorrect horse\n Anna Novak \n", want: "Anna Novak"},
		{typed: "2\ncompany.test\n\nanna\ncorrect horse\n"},
		{preseed: released, typed: "unexpected\n"},
		{preseed: released + "posthouse posthouse/full-name string Anna Novak\n", want: "Anna Novak"},
	} {
		r := newScriptRoot(t, nil)
		r.installQuestions()
		if tc.preseed != "" {
			r.run(tc.preseed, nil, "debconf-set-selections")
		}
		shown := r.run(tc.typed+endOfInput, []string{"DEBIAN_FRONTEND=teletype"}, inTerminal(`"$DPKG_ROOT"/posthouse.config configure`)...)
		if got := r.answer("public", "full-name"); got != tc.want || r.answer("secret", "password") != "correct horse" {
			t.Errorf("the full name is %q, want %q\n%s", got, tc.want, shown)
		}
	}
}

func TestFirstSettingsReplacesOnlyTheAnswers(t *testing.T) {
	const (
		own      = "data = \"/srv/mail\"\n[listen]\nhttps = \":8443\"\n"
		oldJoin  = "join = \"PH1-OLD\"\njoin_at = \"old\"\n"
		existing = "host = \"praha\"\n" + oldJoin + own
	)
	for _, tc := range []struct{ name, before, env, want, wantWish, wantShown string }{
		{name: "first office", env: "HOST=hq DOMAIN=company.test PASSWORD=secret", want: "host = \"hq.company.test\"\n",
			wantWish: "company.test\nadmin\nsecret\n"},
		{name: "full name", env: "DOMAIN=company.test PASSWORD=secret FULL_NAME=Nováková",
			wantWish: "company.test\nadmin\nsecret\nNováková\n"},
		{name: "addresses", env: "JOIN=PH1-A AT=[2001:db8::1]:44337,https://hq:8443",
			want: "join = \"PH1-A\"\njoin_at = \"[2001:db8::1]:44337,https://hq:8443\"\n"},
		{name: "no password", env: "DOMAIN=company.test", wantShown: "password is missing"},
		{name: "invalid host", env: "HOST=localhost JOIN=hq DOMAIN=company.test PASSWORD=secret", wantShown: "not applied"},
		{name: "correction", before: existing, env: "HOST=brno JOIN=hq", want: "host = \"brno\"\njoin = \"hq\"\n" + own,
			wantShown: "no longer used"},
		{name: "same token", before: existing, env: "HOST=brno KEEP_JOIN=yes", want: "host = \"brno\"\n" + oldJoin + own},
		{name: "invalid correction", before: existing, env: "HOST=localhost JOIN=hq", want: existing, wantShown: "not applied"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newScriptRoot(t, nil)
			r.run("", nil, "sh", "debian/first-settings")
			header := r.read(configFile)
			if tc.before != "" {
				r.write(configFile, header+tc.before)
			} else if err := os.Remove(filepath.Join(r.dir, configFile)); err != nil {
				t.Fatal(err)
			}
			shown := r.run("", strings.Fields(tc.env), "sh", "debian/first-settings")
			if got := r.read(configFile); got != header+tc.want {
				t.Errorf("the file has\n%swant\n%s", got, header+tc.want)
			}
			if got := r.read("var/lib/posthouse/found"); got != tc.wantWish {
				t.Errorf("the new company is %q, want %q", got, tc.wantWish)
			}
			if !strings.Contains(shown, tc.wantShown) || tc.wantShown == "" && shown != "" {
				t.Errorf("printed %q, want %q", shown, tc.wantShown)
			}
		})
	}
}

func TestFirstSettingsWarnsOfASpaceAfterThePassword(t *testing.T) {
	shown := newScriptRoot(t, nil).run("", []string{"DOMAIN=company.test", "PASSWORD=secret "}, "sh", "debian/first-settings")
	wantText(t, shown, "ends with a space")
}

func TestFirstSettingsFollowsNoLinkOfTheNode(t *testing.T) {
	const plantsLink = `#!/bin/sh
/bin/rm "$@"
[ -e "$DPKG_ROOT/var/lib/posthouse/found" ] || ln -s "$DPKG_ROOT/etc/shadow" "$DPKG_ROOT/var/lib/posthouse/found"
`
	r := newScriptRoot(t, map[string]string{"bin/rm": plantsLink, "etc/shadow": "root"})
	r.run("", []string{"DOMAIN=company.test", "PASSWORD=secret"}, "sh", "debian/first-settings")
	if shadow, wish := r.read("etc/shadow"), r.read("var/lib/posthouse/found"); shadow != "root" || wish != "company.test\nadmin\nsecret\n" {
		t.Errorf("the link's target has %q, and the new company is %q", shadow, wish)
	}
}

func TestNodesErrorIsReadAsTheNodeAndShownAsText(t *testing.T) {
	r := newScriptRoot(t, map[string]string{"bin/setpriv": "#!/bin/sh\necho \"$1\"\nshift 4\nexec \"$@\"\n",
		"run/posthouse/found-error": "too\x1b[2J\u009b short\r\n"})
	const want = "--reuid=posthouse\ntoo?[2J?? short?\nTo change the installer's answers"
	if shown := r.run("", nil, "sh", "debian/where-to-go-on"); !strings.HasPrefix(shown, want) {
		t.Errorf("printed %q, want %q", shown, want)
	}
}
