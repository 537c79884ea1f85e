package processes

import (
	"crypto/tls"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
	"posthouse/mesh/directory/slapdtest"
	"posthouse/simtest/need"
)

// domainController is a real Samba acting as Active Directory. It binds its ports on every address, so the test runs in
// a network namespace.
type domainController struct {
	t   *testing.T
	dir string
	cmd *exec.Cmd
}

func (d *domainController) tool(args ...string) {
	d.t.Helper()
	args = append(args, "-H", filepath.Join(d.dir, "private/sam.ldb"), "--configfile="+filepath.Join(d.dir, "etc/smb.conf"))
	if out, err := exec.Command("samba-tool", args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

func (d *domainController) start() {
	d.t.Helper()
	d.cmd = exec.Command("samba", "-i", "-M", "single", "--configfile="+filepath.Join(d.dir, "etc/smb.conf"))
	if err := d.cmd.Start(); err != nil {
		d.t.Fatal(err)
	}
}

func (d *domainController) stop() {
	d.cmd.Process.Kill()
	d.cmd.Wait() // killed
}

// Users are imported from Samba.
func TestPartARealDomainController(t *testing.T) {
	need.Proof(t, "it sets up a domain controller")
	need.Root(t)
	need.Programs(t, "samba-tool")
	if !namespaced(t) {
		return
	}
	hosts := filepath.Join(t.TempDir(), "hosts")
	if err := os.WriteFile(hosts, []byte("127.0.0.1 localhost dc1.company.test dc1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mount", "--bind", hosts, "/etc/hosts").CombinedOutput(); err != nil {
		t.Fatalf("%v %s", err, out)
	}
	d := &domainController{t: t, dir: t.TempDir()}
	if out, err := exec.Command("samba-tool", "domain", "provision", "--realm=COMPANY.TEST", "--domain=COMPANY", "--adminpass=Passw0rd-1",
		"--server-role=dc", "--dns-backend=NONE",
		"--targetdir="+d.dir, "--host-name=dc1", "--host-ip=127.0.0.1").CombinedOutput(); err != nil {
		t.Fatalf("provision: %v\n%s", err, out)
	}
	d.tool("domain", "passwordsettings", "set", "--account-lockout-threshold=5", "--complexity=off", "--min-pwd-age=0", "--history-length=0")
	d.tool("ou", "create", "OU=Plzen")
	for _, name := range []string{"anna", "petr", "jana"} {
		d.tool("user", "create", name, "Secret-of-"+name, "--mail-address="+name+"@company.test", "--userou=OU=Plzen", "--given-name="+name,
			"--surname=Nová")
	}
	d.tool("user", "create", "reader", slapdtest.ReaderPassword)
	d.tool("user", "create", "scanner", "Secret-of-scanner")
	d.tool("group", "add", "sales", "--mail-address=sales@company.test")
	d.tool("group", "add", "field")
	d.tool("group", "addmembers", "field", "anna,petr")
	d.tool("group", "addmembers", "sales", "field,jana")
	d.start()
	t.Cleanup(func() { d.stop() })

	m := Up(t, "hq", "plzen")
	ca := filepath.Join(d.dir, "private/tls/ca.pem")
	m.WaitFor("the domain controller", time.Minute, func() bool { // it generates its certificate first
		pem, err := os.ReadFile(ca)
		if err != nil || !strings.Contains(string(pem), "-----END CERTIFICATE-----") {
			return false
		}
		c, err := tls.Dial("tcp", "127.0.0.1:636", &tls.Config{InsecureSkipVerify: true})
		if err == nil {
			c.Close()
		}
		return err == nil
	})
	add := []string{"directory", "add", "--url", "ldaps://dc1.company.test", "--ca", ca, "--base", "DC=company,DC=test", "--bind",
		"reader@company.test", "--home-rule", "ou:Plzen=plzen", "--filter", "(mail=*)", "--link"}
	out := m.typed("hq", slapdtest.ReaderPassword+"\n", append(add, "--dry-run")...)
	t.Log(out)
	if !strings.Contains(out, "Found 3 users, 1 group, 0 without an address, and 0 addresses already in use") {
		t.Error("the dry run does not say what it found")
	}
	t.Log(m.typed("hq", slapdtest.ReaderPassword+"\n", append(add, "--yes")...))

	person := func(name string) demo.User {
		return demo.User{Address: name + "@company.test", Password: "Secret-of-" + name, Home: "plzen"}
	}
	in := func(name, password string) {
		t.Helper()
		for _, office := range []string{"hq", "plzen"} {
			if err := m.logsIn(name, password, office); err != nil {
				t.Errorf("%s at %s: %v", name, office, err)
			}
		}
	}
	in("anna@company.test", "Secret-of-anna")
	in(`COMPANY\petr`, "Secret-of-petr")
	if g := m.typed("hq", "", "group", "show", "sales"); !strings.Contains(g, "anna@") || !strings.Contains(g, "petr@") ||
		!strings.Contains(g, "jana@") {
		t.Error(g)
	}
	from, err := m.Submit(person("anna"), "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	id := NewID()
	if err := from.Send(id, "sales@company.test"); err != nil {
		t.Fatal(err)
	}
	has := func(u demo.User) bool {
		there, err := m.Inbox(u)
		return err == nil && strings.Contains(strings.Join(there, " "), id)
	}
	m.WaitFor("mail to the group", time.Minute, func() bool { return has(person("petr")) && has(person("jana")) })

	// A phone keeps trying the old password, which must not lock the account.
	for range 7 {
		if m.logsIn("jana@company.test", "the old one", "plzen") == nil {
			t.Error("a wrong password lets in")
		}
	}
	d.tool("user", "setpassword", "petr", "--newpassword=Another-1")
	d.tool("user", "rename", "petr", "--samaccountname=petrnovy", "--mail-address=novy@company.test", "--upn=petrnovy@company.test",
		"--force-new-cn=Petr Novy")
	d.tool("user", "disable", "anna")
	t.Log(strings.Join(m.sync("plzen").Changes, "\n"))
	novy := demo.User{Address: "novy@company.test", Password: "Another-1", Home: "plzen"}
	if !has(novy) {
		t.Error("who was renamed has lost the mailbox")
	}
	if m.logsIn("anna@company.test", "Secret-of-anna", "plzen") == nil {
		t.Error("who is disabled logs in")
	}
	d.stop()
	in("novy@company.test", "Another-1")
	d.start()
	d.tool("user", "enable", "anna")
	d.tool("user", "delete", "jana")
	d.tool("user", "create", "jana", "Secret-of-jana2", "--mail-address=jana@company.test", "--given-name=jana", "--surname=Nová")
	m.WaitFor("the domain controller is back", time.Minute, func() bool {
		_, err := m.Command("directory", "sync", "--dry-run", "--socket", m.Node("hq").ControlSocket)
		return err == nil
	})
	t.Log(strings.Join(m.sync("plzen").Changes, "\n"))
	in("anna@company.test", "Secret-of-anna")
	if !has(demo.User{Address: "jana@company.test", Password: "Secret-of-jana2", Home: "plzen"}) {
		t.Error("who was made again has lost the mailbox")
	}
}
