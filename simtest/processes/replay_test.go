package processes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
)

// commandsFile is the part of a release's fixture that has one recordedCommand per line. It is never edited.
const commandsFile = "commands.jsonl"

// shownNames replaces the hidden names in the commandsFile of 1.6 with those that its help shows.
var shownNames = strings.NewReplacer(
	`"--home`, `"--office`,
	`"--outside"`, `"--allow-external"`,
	`"--thing"`, `"--equipment"`,
	`"--hours=100"`, `"--valid-for=100h"`,
	`"--at"`, `"--to"`,
	`"user","delete"`, `"user","remove"`,
	`"mailing-list","members"`, `"mailing-list","member"`,
)

// recordedCommand is a command that a release has run with success.
type recordedCommand struct {
	Office string   `json:"office"`
	Args   []string `json:"args"`
	Input  string   `json:"input,omitempty"`
}

func (c *recordedCommand) is(name string) bool {
	return strings.HasPrefix(strings.Join(c.Args, " "), name+" ")
}

// setFlag replaces the value of a flag that the command has.
func (c *recordedCommand) setFlag(name, value string) {
	c.Args[slices.Index(c.Args, name)+1] = value
}

// recordCommands creates the folder of a fixture, and stores all later commands in it.
func (m *Mesh) recordCommands(t *testing.T, fixture string) {
	t.Helper()
	if err := os.MkdirAll(fixture, 0o755); err != nil {
		t.Fatal(err)
	}
	file, err := os.Create(filepath.Join(fixture, commandsFile))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })

	encoder := json.NewEncoder(file)
	encoder.SetEscapeHTML(false)
	m.OnCommand = func(office, input string, args []string) {
		if err := encoder.Encode(recordedCommand{Office: office, Args: args, Input: input}); err != nil {
			t.Error(err)
		}
	}
}

// The commands with which the latest release has made its fixture must succeed in a new company of the current version.
func TestPartReleasedCommandsAreReplayed(t *testing.T) {
	r := latestRelease(t)
	text, err := os.ReadFile(filepath.Join("..", "..", "appliance", "testdata", "released", r.commit, commandsFile))
	if err != nil || len(text) == 0 {
		t.Fatal("the release has no commands:", err)
	}
	commands := string(text)
	if r.number == "1.6" {
		commands = shownNames.Replace(commands)
	}

	w := &workload{Mesh: upWith(t, Binary(t), three), t: t}
	for line := range strings.Lines(commands) {
		c := JSON[recordedCommand](t, line)
		w.prepareReplay(&c)
		w.typed(c.Office, c.Input, c.Args...)
	}
}

// prepareReplay creates what a command needs from outside the command line, and points it to the servers of this run.
func (w *workload) prepareReplay(c *recordedCommand) {
	w.t.Helper()
	switch {
	case c.is("import"):
		server, fingerprint := w.imapServer("hq")
		c.setFlag("--from", server)
		c.setFlag("--fingerprint", fingerprint)
		c.Input = w.User("hq", 0).Password + "\n"

	case c.is("collect add"):
		provider := newMailProvider(w.Mesh)
		provider.fill("imaps", nil)
		c.setFlag("--server", "imaps://"+provider.addresses["imaps"])
		c.setFlag("--fingerprint", provider.fingerprint)

	case slices.Contains(c.Args, "--endpoint"):
		c.setFlag("--endpoint", startBucket(w.t, slices.Contains(c.Args, "--lock")))

	case c.is("message remove"):
		w.deliverPhishing()

	case c.is("folder share"):
		owner := w.connect(demo.User{Address: c.Args[2], Password: "seven green boats", Home: "hq"})
		defer owner.Close()
		owner.Create(c.Args[3], nil).Wait() // it may exist; if it is missing, the command fails

	case c.is("replica set"):
		w.must(api.ChangeReplicas.Do(w.t.Context(), w.API("hq"), apitypes.ReplicasChange{On: true}))

	case c.is("user phone block"):
		w.connectPhones(mobileUser())
	}
}
