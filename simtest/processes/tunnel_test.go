package processes

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/need"
)

// The branch can only dial out, and its router drops all UDP except DNS.
func TestPartOfficeWithoutUDP(t *testing.T) {
	t.Parallel()
	need.Root(t)
	need.Programs(t, "ip", "nft", "unshare")
	if !namespaced(t) {
		return
	}
	in := newInternet(t)
	in.office("hq")
	in.branch("brno", "masquerade")
	in.branch("plzen", "masquerade")
	in.network.Connect("hq", "203.0.113.1")
	in.network.Connect("brno", "203.0.113.2")
	in.network.Connect("plzen", "203.0.113.3")
	in.network.Shell(`ip netns exec plzen-router nft -f - <<-END
			table ip firewall {
				chain passes { type filter hook forward priority 0; udp sport 53 accept; udp dport 53 accept; meta l4proto udp drop; }
			}
		END`)
	all := []string{"hq", "brno", "plzen"}

	t.Log("--- plzen joins, and exchanges mail with hq and through it with brno")
	in.found(all[1:]...)
	in.arrives(in.write(all, all), all)
	in.logsInAnywhere(all)

	t.Log("--- rooms are booked in both directions")
	for _, way := range [][2]string{{"plzen", "hq"}, {"hq", "plzen"}} {
		u, room, id := in.User(way[0], 0), "room-"+way[1]+"@company.test", NewID()
		in.typed("hq", "", "room", "add", room, "--office", way[1])
		path := "calendar/" + id + ".ics"
		if code, text := in.dav(u, u.Home, "PUT", path, meeting(id, meetingDay().Add(9*time.Hour), u.Address, room)); code != 201 {
			t.Fatal(code, text)
		}
		in.WaitFor(room+" accepts", 30*time.Second, func() bool {
			_, event := in.dav(u, u.Home, "GET", path, "")
			return answerOf(event, room) == "ACCEPTED 2.0"
		})
	}

	t.Log("--- status and doctor name the path and the reason")
	const reason = "Traffic to hq uses HTTPS because there is no response over UDP."
	if text := in.typed("plzen", "", "status"); !strings.Contains(text, reason) || !slices.Contains(strings.Fields(text), "https") {
		t.Errorf("status:\n%s", text)
	}
	// Other checks fail, because this Internet has no mail server.
	text, _ := exec.Command("ip", "netns", "exec", "plzen", in.bin, "doctor", "--config", in.Node("plzen").ConfigFile,
		"--at", "hq.company.test", "--test-domain", "nowhere.test").CombinedOutput()
	if !strings.Contains(string(text), reason) || !strings.Contains(string(text), "traffic will use its HTTPS port 443") {
		t.Errorf("doctor:\n%s", text)
	}

	t.Log("--- the router passes UDP")
	in.network.Shell(`ip netns exec plzen-router nft delete table ip firewall`)
	took := in.WaitFor("plzen returns to UDP", 150*time.Second, func() bool {
		s, err := in.Status("plzen")
		return err == nil && slices.ContainsFunc(s.Members, func(m apitypes.Member) bool {
			return m.Name == "hq" && m.Path == "direct" && m.TunnelReason == ""
		})
	})
	t.Logf("on UDP after %v", took.Round(time.Second))
	in.arrives(in.write(all, all), all)
}
