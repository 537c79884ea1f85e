package cli

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

func TestReleasedNamesStillResolve(t *testing.T) {
	released, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	root, commands := newRoot("v", Streams{}), 0
	for line := range strings.Lines(string(released)) {
		if line[0] == '#' {
			continue
		}
		commands++
		parts := strings.Split(strings.TrimSpace(line), " --")
		c, rest, _ := root.Find(strings.Fields(parts[0]))
		if len(rest) > 0 || !c.Runnable() {
			t.Errorf("posthouse %s is gone", parts[0])
			continue
		}
		for _, flag := range parts[1:] {
			name, hasValue := strings.CutSuffix(flag, "=")
			if f := c.Flags().Lookup(name); f == nil || hasValue == (f.Value.Type() == "bool") {
				t.Errorf("posthouse %s --%s is gone, or takes another kind of value", parts[0], name)
			}
		}
	}
	if commands < 364 {
		t.Errorf("only %d commands are listed", commands)
	}
}

// serveAPI serves a handler on a control socket, whose path it returns.
func serveAPI(t *testing.T, handler http.Handler) string {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: handler, BaseContext: func(net.Listener) context.Context {
		return apitypes.WithActor(t.Context(), apitypes.Actor{Role: apitypes.CompanyAdmin})
	}}
	t.Cleanup(func() { server.Close() })
	go server.Serve(l)
	return socket
}

// record returns a route that reports each request and answers with the zero value.
func record[Q, R any](op api.Op[Q, R], requests chan<- string) api.Route {
	return op.Handle(func(_ context.Context, q Q) (r R, err error) {
		text, err := json.Marshal(q)
		requests <- string(text)
		return r, err
	})
}

func TestCommandsSendTheirRequests(t *testing.T) {
	requests := make(chan string, 1)
	socket := serveAPI(t, api.Handler([]api.Route{
		api.Status.Handle(func(context.Context) (apitypes.Status, error) { return apitypes.Status{Domain: "company.test"}, nil }),
		api.OfficesBehind.Handle(func(context.Context) ([]string, error) { return nil, nil }),
		record(api.ChangeMembers, requests), record(api.ChangeSharedMailbox, requests), record(api.ChangeUpdates, requests),
		record(api.CreateToken, requests), record(api.CreateAPIToken, requests), record(api.FreeBusy, requests),
		record(api.ApproveJoin, requests), record(api.ChangeFilter, requests),
	}, nil))
	for _, c := range []struct{ line, request string }{
		{"group member add sales eva", `"add":["eva@company.test"]`},
		{"group member remove sales eva", `"remove":["eva@company.test"]`},
		{"shared member add info eva petr", `"add":["eva@company.test","petr@company.test"]`},
		{"shared member remove info eva", `"remove":["eva@company.test"]`},
		{"update now --all", `"now":true`},
		{"update schedule 3", `"hour":3`},
		{"token add", `"hours":24`},
		{"token add --valid-for 2d --branch-only", `"hours":48`},
		{"admin token add anna hr --valid-for 90d", `"days":90`},
		{"freebusy eva --since 2027-01-11 --until 2027-01-11", `"to":"2027-01-12T00:00`},
		{"office approve plzen --candidate", `"candidate":true`},
		{"filter set --check yes --force --json", `"check":"yes"`},
		{"filter on --force --json", `"check":"yes"`},
		{"filter set --check no --json", `"check":"no"`},
		{"filter off --json", `"check":"no"`},
	} {
		code, _, stderr := runLine(t, socket, c.line)
		if code != exOK || stderr != "" {
			t.Fatalf("%s: exit code %d: %s", c.line, code, stderr)
		}
		if request := <-requests; !strings.Contains(request, c.request) {
			t.Errorf("%s: want %s in %s", c.line, c.request, request)
		}
	}
}

func TestUnknownNamesAreRefused(t *testing.T) {
	for line, want := range map[string]string{
		"node list":                  `did you mean "office"?`,
		"user delete eva":            `did you mean "remove"?`,
		"filter enable":              `did you mean "on"?`,
		"group add-member sales eva": `has no command "add-member"`,
		"user leaves eva":            `has no command "leaves"`,
		"queue remove --at hq --all": "unknown flag: --at",
		"token add --member":         "unknown flag: --member",
	} {
		if code, _, stderr := runLine(t, "", line); code != exUsage || !strings.Contains(stderr, want) {
			t.Errorf("%s: want %q, got exit code %d: %s", line, want, code, stderr)
		}
	}
}

func TestNamesAreCompleted(t *testing.T) {
	for line, want := range map[string]string{"us": "user\t", "group add": "add\t", "token add --": "--valid-for\t"} {
		if _, stdout, _ := runLine(t, "", "__complete "+line); !strings.Contains(stdout, want) {
			t.Errorf("%s: want %q in:\n%s", line, want, stdout)
		}
	}
}

func TestNoCommandHidesAnother(t *testing.T) {
	walk(newRoot("v", Streams{}), func(c *cobra.Command) {
		var names []string
		for _, sub := range c.Commands() {
			names = append(names, sub.Name())
		}
		if slices.Sort(names); len(slices.Compact(slices.Clone(names))) != len(names) {
			t.Errorf("%s has a name twice: %v", c.CommandPath(), names)
		}
	})
}

func TestOnlyAWithdrawalWarnsThatTheOfficesWereNotChecked(t *testing.T) {
	socket := serveAPI(t, api.Handler([]api.Route{record(api.ChangeSharedMailbox, make(chan string, 2))}, nil))
	for verb, isWithdrawal := range map[string]bool{"add": false, "remove": true} {
		code, _, stderr := runLine(t, socket, "shared member "+verb+" info@company.test eva@company.test")
		if code != exOK || strings.Contains(stderr, "Could not check") != isWithdrawal {
			t.Errorf("%s: exit code %d: %s", verb, code, stderr)
		}
	}
}
