package processes

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/demo"
)

func TestIntegrationDefaultDemoHasMeetingsAndNoRspamd(t *testing.T) {
	t.Parallel()
	m := upWith(t, Binary(t), []string{"hq"}, "--random-ports")
	m.WaitFor("the demo's room accepts", 20*time.Second, func() bool {
		return strings.Contains(m.events(m.User("hq", 0)), "PARTSTAT=ACCEPTED:mailto:"+m.State().Rooms[0].Address)
	})
	f, err := api.Filter.Call(t.Context(), m.API("hq"))
	if err != nil || !strings.HasPrefix(f.Rspamd, m.Node("hq").Address+":") {
		t.Errorf("the demo uses rspamd at %q, want an address of its own: %v", f.Rspamd, err)
	}
}

func TestIntegrationDemoStepsWorkInThePrintedOrder(t *testing.T) {
	t.Parallel()
	m := Up(t, "hq", "plzen", "praha")
	expect := func(want string, args ...string) {
		t.Helper()
		out, _ := m.Command(append(args, "--dir", m.Dir)...)
		if !strings.Contains(out, want) {
			t.Errorf("%v: got %q, want %q", args, out, want)
		}
	}

	var done []string
	for line := range strings.Lines(m.printed) {
		command, _, _ := strings.Cut(line, "#")
		words := strings.Fields(command)
		if len(words) == 0 || words[0] != m.bin {
			continue
		}
		if out, err := m.Command(words[1:]...); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
		done = append(done, words[2])
		if words[2] == "kill" {
			expect("Sent.\nQueued for ida@company.test", "demo", "send", "--from", "anna@company.test", "--to", "ida@company.test")
			expect("first run posthouse demo start praha", "demo", "add", "brno")
		}
	}
	if got := strings.Join(done, " "); got != "--socket send kill start meet cut cut heal" {
		t.Errorf("the printed commands are %s", got)
	}
	if !regexp.MustCompile(`watch the Overview as admin at https://\S+/login\n`).MatchString(m.printed) {
		t.Errorf("the link to the Overview would lead a signed-in user to the webmail:\n%s", m.printed)
	}

	expect("not a valid office name", "demo", "add", "../brno")
	expect("already has an office", "demo", "add", "praha")
	expect("Its first user is jan@company.test", "demo", "add", "brno")
	expect(m.User("brno", 0).Password, "demo", "info")

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	if _, err := demo.Add(ctx, m.Dir, m.bin, "linz", func(string) { interrupt() }); err == nil {
		t.Error("adding an office was not interrupted")
	}
	expect("karla@company.test", "demo", "up", "--detach")

	m.WaitFor("demo send reports a delivery", time.Minute, func() bool { // on a busy machine, it rightly reports a queued message
		out, _ := m.Command("demo", "send", "--dir", m.Dir, "--from", "jan@company.test", "--to", "friend@example.net")
		return out == "Sent.\nDelivered to friend@example.net.\n"
	})
}
