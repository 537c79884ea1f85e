package processes

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/simtest/need"
)

// poplibScript checks each message against LIST and TOP, and deletes the one with the subject "dots".
const poplibScript = `
import poplib, ssl, sys
host, port, ca, user, password = sys.argv[1:]
c = poplib.POP3_SSL(host, int(port), context=ssl.create_default_context(cafile=ca))
assert {"UIDL", "TOP", "PIPELINING", "SASL"} <= set(c.capa())
c.user(user)
c.pass_(password)
sizes = dict(map(int, line.split()) for line in c.list()[1])
assert c.stat() == (len(sizes), sum(sizes.values()))
assert len({line.split()[1] for line in c.uidl()[1]}) == len(sizes)
for number, size in sizes.items():
    lines = c.retr(number)[1]
    assert sum(len(line) + 2 for line in lines) == size, number
    header = lines[:lines.index(b"") + 1]
    assert c.top(number, 0)[1] == header
    if b"Subject: dots" in header:
        assert lines[len(header):] == [b".", b"..", b".hidden"], lines
        c.dele(number)
c.quit()
`

func TestPartPOP3ClientsFetchThroughAnotherOffice(t *testing.T) {
	t.Parallel()
	need.Programs(t, "mpop", "python3")
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	m := Up(t, "hq", "plzen")
	user, front, ca, dir := m.User("plzen", 0), m.Node("hq"), m.State().CAFile, t.TempDir()
	port := strconv.Itoa(front.Ports.POP3S)
	must(api.ChangeSettings.Do(t.Context(), m.API("hq"), apitypes.SettingsChange{POP3: new(true)}))
	m.WaitFor("hq listens", time.Minute, func() bool {
		conn, err := net.Dial("tcp", net.JoinHostPort(front.Address, port))
		return err == nil && conn.Close() == nil
	})
	count := func() int {
		t.Helper()
		inbox, err := m.Inbox(user)
		must(err)
		return len(inbox)
	}
	sender, err := m.FromOutside("customer@example.net", "plzen")
	must(err)
	defer sender.Close()
	before := count()
	for range 5 {
		must(sender.Send(NewID(), user.Address))
	}
	must(sender.SendText("", "From: <customer@example.net>\r\nSubject: dots\r\n\r\n.\r\n..\r\n.hidden\r\n", user.Address))
	m.WaitFor("the messages have arrived", time.Minute, func() bool { return count() == before+6 })

	config := filepath.Join(dir, "mpoprc")
	must(os.WriteFile(config, fmt.Appendf(nil, "account default\nhost %s\nport %s\ntls on\ntls_starttls off\ntls_trust_file %s\n"+
		"auth plain\nuser %s\npassword %q\npipelining on\nuidls_file %s/uidls\ndelivery maildir %[6]s\n",
		front.Address, port, ca, user.Address, user.Password, dir), 0o600))
	for _, name := range []string{"new", "cur", "tmp"} {
		must(os.Mkdir(filepath.Join(dir, name), 0o700))
	}
	run := func(program string, args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), program, args...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
	}
	mpop := func(keep string, wantOnServer int) {
		t.Helper()
		run("mpop", "--file", config, "--keep="+keep)
		if files, _ := os.ReadDir(filepath.Join(dir, "new")); len(files) != before+6 || count() != wantOnServer {
			t.Fatalf("mpop has %d messages and IMAP shows %d, want %d and %d", len(files), count(), before+6, wantOnServer)
		}
	}
	mpop("on", before+6)
	run("python3", "-c", poplibScript, front.Address, port, ca, user.Address, user.Password)
	mpop("on", before+5)
	mpop("off", 0)
}
