package reputation

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/environment"
	"posthouse/appliance/core/part/parttest"
	"posthouse/simtest/need"
)

// startRbldnsd serves datasets, given as "zone:type" and content, on loopback, and returns the address.
func startRbldnsd(t *testing.T, datasets map[string]string) string {
	t.Helper()
	program, err := exec.LookPath("/usr/sbin/rbldnsd")
	if err != nil {
		need.Missing(t, "rbldnsd")
	}
	dir := t.TempDir()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(os.Chmod(dir, 0o755)) // rbldnsd gives up root
	var zones []string
	for name, content := range datasets {
		file := fmt.Sprint("data", len(zones))
		check(os.WriteFile(filepath.Join(dir, file), []byte(content+"\n"), 0o644))
		check(os.Chmod(filepath.Join(dir, file), 0o644))
		zones = append(zones, name+":"+file)
	}
	var output string
	for range 5 { // another process may take the port
		socket, err := net.ListenPacket("udp", "127.0.0.1:0")
		check(err)
		address := socket.LocalAddr().String()
		socket.Close()
		c := exec.CommandContext(t.Context(), program, append([]string{"-n", "-b", strings.Replace(address, ":", "/", 1)}, zones...)...)
		stdout, err := c.StdoutPipe()
		check(err)
		c.Dir, c.Stderr = dir, c.Stdout
		check(c.Start())
		t.Cleanup(func() { c.Wait() })
		for lines := bufio.NewScanner(stdout); lines.Scan(); output += lines.Text() + "\n" {
			if strings.Contains(lines.Text(), " started ") {
				return address
			}
		}
	}
	t.Fatal(output)
	return ""
}

func TestPartBlocklistsAtRbldnsd(t *testing.T) {
	const testEntry = "127.0.0.2\n"
	datasets := map[string]string{
		"listed.test:ip4set":       testEntry + "192.0.2.7 :127.0.0.4:Spam from $",
		"listed.test:ip6trie":      "2001:db8:1:2::/64 :127.0.0.3:Spam from this network",
		"clean.test:ip4set":        testEntry + "192.0.2.8",
		"clean.test:ip6trie":       "2001:db8:1:3::/64",
		"zen.spamhaus.test:ip4set": testEntry + "192.0.2.0/24 :127.0.0.11:End users",
		"dead.test:ip4set":         "198.51.100.1",
	}
	refusals := map[string]string{"code.test": ":127.255.255.254:Open resolver", "uribl.test": ":127.0.0.1:Refused", "refused.test": ":refuse",
		"empty.test": ":empty", "world.test": ":127.0.0.2:Listed", "parked.test": ":198.51.100.1:For sale"}
	for zone, action := range refusals {
		datasets[zone+":ip4set"], datasets[zone+":acl"] = testEntry+"192.0.2.7", "127.0.0.0/8 "+action
	}
	g := newGateway(t, parttest.NewOffice(t), "192.0.2.7", "2001:db8:1:2::25")
	check := func(lists ...string) (states string) {
		t.Helper()
		g.set(true, lists...)
		r, err := g.checkNow(t.Context(), apitypes.ReputationCheck{})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range r.Gateways[0].Checks {
			states += string(c.State) + " "
		}
		return states
	}
	g.Env.Resolver = environment.System(startRbldnsd(t, datasets), nil).Resolver
	if got := check("listed.test", "clean.test", "zen.spamhaus.test"); got != "listed not-listed listed listed not-listed not-listed " {
		t.Error(got)
	}
	text := g.expect("listed", "warning reputation.listed 192.0.2.7 listed.test", "warning reputation.listed 192.0.2.7 zen.spamhaus.test",
		"warning reputation.listed 2001:db8:1:2::25 listed.test")
	for _, want := range []string{"“Spam from 192.0.2.7”", "“Spam from this network”", "“End users”. The address is in a range for end"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %s in:\n%s", want, text)
		}
	}
	refusals["dead.test"] = "has no test entry"
	for zone := range refusals {
		if got := check(zone); got != "refused refused " {
			t.Errorf("%s: %s", zone, got)
		}
		g.expect(zone, "warning reputation.unchecked "+zone)
	}

	check("listed.test")
	g.Env.Resolver = environment.System(startRbldnsd(t, map[string]string{"listed.test:ip4set": testEntry}), nil).Resolver
	if got := check("listed.test"); got != "not-listed not-listed " {
		t.Error(got)
	}
	g.expect("removed")
}
