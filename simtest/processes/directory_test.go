package processes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-imap/v2/imapclient"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
	"posthouse/mesh/directory/slapdtest"
)

// typed runs a command at an office with the given standard input, and requires it to succeed.
func (m *Mesh) typed(office, input string, args ...string) string {
	m.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	c := exec.CommandContext(ctx, m.bin, append(args, "--socket", m.Node(office).ControlSocket)...)
	var out, errs bytes.Buffer
	c.Stdin, c.Stdout, c.Stderr = strings.NewReader(input), &out, &errs
	if err := c.Run(); err != nil {
		m.tb.Fatalf("%v: %v\n%s%s", args, err, out.String(), errs.String())
	}
	if m.OnCommand != nil {
		m.OnCommand(office, input, args)
	}
	m.Barrier(office)
	return out.String()
}

// logsIn logs in over IMAP at an office.
func (m *Mesh) logsIn(name, password, office string) error {
	n := m.Node(office)
	c, err := imapclient.DialTLS(net.JoinHostPort(n.Address, strconv.Itoa(n.Ports.IMAPS)), &imapclient.Options{TLSConfig: m.TLS(n.Address)})
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Login(name, password).Wait()
}

// sync runs a directory sync and returns the report.
func (m *Mesh) sync(office string, args ...string) (r apitypes.DirectoryReport) {
	m.tb.Helper()
	out := m.typed(office, "", append([]string{"directory", "sync", "--json"}, args...)...)
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		m.tb.Fatalf("%v in %s", err, out)
	}
	if len(r.Failed) > 0 {
		m.tb.Errorf("refused: %v", r.Failed)
	}
	return r
}

func (m *Mesh) addDirectory(s *slapdtest.Slapd, office, password string, args ...string) string {
	m.tb.Helper()
	ca := filepath.Join(m.Dir, "directory.pem")
	if err := os.WriteFile(ca, s.CA, 0o600); err != nil {
		m.tb.Fatal(err)
	}
	return m.typed(office, password+"\n",
		append([]string{"directory", "add", "--url", s.URL, "--ca", ca, "--base", slapdtest.Base, "--bind", slapdtest.Reader}, args...)...)
}

func TestPartDirectoryUsersWorkAtAllOffices(t *testing.T) {
	t.Parallel()
	s := slapdtest.Start(t, slapdtest.RFC2307("Plzen", 200))
	m := Up(t, "hq", "plzen")
	out := m.addDirectory(s, "plzen", slapdtest.ReaderPassword, "--home-rule", "ou:Plzen=plzen", "--dry-run")
	t.Log(out)
	if !strings.Contains(out, "Found 200 users, 2 groups, 0 without an address, and 0 addresses already in use.") {
		t.Error("the dry run does not say what it found")
	}
	if out = m.typed("hq", "", "directory", "list", "--json"); strings.TrimSpace(out) != "[]" {
		t.Errorf("the dry run has kept something: %s", out)
	}
	began := time.Now()
	m.addDirectory(s, "plzen", slapdtest.ReaderPassword, "--home-rule", "ou:Plzen=plzen", "--yes")
	t.Logf("200 people in %v", time.Since(began))
	if u := m.typed("hq", "", "user", "show", "u7"); !strings.Contains(u, "plzen") || !strings.Contains(u, "Person 7") {
		t.Error(u)
	}

	person := func(i int) demo.User {
		return demo.User{Address: fmt.Sprintf("u%d@company.test", i), Password: slapdtest.Password(i), Home: "plzen"}
	}
	for _, office := range []string{"hq", "plzen"} {
		if err := m.logsIn("u7@company.test", slapdtest.Password(7), office); err != nil {
			t.Errorf("the right password at %s: %v", office, err)
		}
		for _, wrong := range []string{"something else", ""} {
			if m.logsIn("u7@company.test", wrong, office) == nil {
				t.Errorf("%q lets in at %s", wrong, office)
			}
		}
		for _, name := range []string{"*", "u7)(uid=*"} {
			if m.logsIn(name, slapdtest.Password(7), office) == nil {
				t.Errorf("%s lets in at %s", name, office)
			}
		}
	}
	// Mail to a directory group, sent at another office.
	from, err := m.Submit(person(1), "hq")
	if err != nil {
		t.Fatal(err)
	}
	defer from.Close()
	id := NewID()
	if err := from.Send(id, "leaders@company.test"); err != nil {
		t.Fatal(err)
	}
	has := func(i int, id string) bool {
		there, err := m.Inbox(person(i))
		return err == nil && slices.Contains(there, id)
	}
	m.WaitFor("mail to the group", time.Minute, func() bool { return has(0, id) && has(1, id) && has(2, id) })

	t.Run("app passwords", func(t *testing.T) { checkAppPasswordsStayOutOfDirectory(t, m, s, "u42") })
	t.Run("what changes there", func(t *testing.T) {
		dn := func(i int) string { return fmt.Sprintf("uid=u%d,ou=Plzen,%s", i, slapdtest.Base) }
		s.Change("dn: " + dn(0) +
			"\nchangetype: modify\nreplace: mail\nmail: novakova@company.test\n-\nreplace: cn\ncn: Anna Novakova\n\n" + // renamed
			"dn: " + dn(0) + "\nchangetype: modrdn\nnewrdn: uid=novakova\ndeleteoldrdn: 1\n\n" +
			"dn: " + dn(2) + "\nchangetype: modify\nreplace: shadowExpire\nshadowExpire: 1\n\n" + // disabled
			"dn: " + dn(3) + "\nchangetype: delete\n\n" +
			"dn: cn=leaders," + slapdtest.Base + "\nchangetype: modify\nadd: member\nmember: " + dn(5) + "\n-\ndelete: member\nmember: " +
			dn(1) + "\n\n")
		r := m.sync("plzen")
		t.Log(strings.Join(r.Changes, "\n"))
		anna := demo.User{Address: "novakova@company.test", Password: slapdtest.Password(0), Home: "plzen"}
		if there, err := m.Inbox(anna); err != nil || !slices.Contains(there, id) {
			t.Errorf("who was renamed has lost the mailbox: %v, %v", there, err)
		}
		old := NewID()
		if err := from.Send(old, "u0@company.test"); err != nil {
			t.Errorf("mail to the address before: %v", err)
		}
		m.WaitFor("mail to the address before", time.Minute, func() bool {
			there, err := m.Inbox(anna)
			return err == nil && slices.Contains(there, old)
		})
		for _, i := range []int{2, 3} {
			if m.logsIn(person(i).Address, person(i).Password, "plzen") == nil {
				t.Errorf("person %d still logs in", i)
			}
		}
		if g := m.typed("hq", "", "group", "show", "leaders"); !strings.Contains(g, "u5@") || strings.Contains(g, "u1@") {
			t.Error(g)
		}
		s.Change("dn: " + dn(2) + "\nchangetype: modify\ndelete: shadowExpire\n\n" +
			"dn: " + dn(3) + "\nchangetype: add\nobjectClass: inetOrgPerson\nuid: u3\ncn: Person 3\nsn: 3\nmail: u3@company.test\nuserPassword: " +
			slapdtest.Password(3) + "\n\n")
		t.Log(strings.Join(m.sync("plzen").Changes, "\n"))
		if !has(2, id) {
			t.Error("who was disabled is not back with the mail")
		}
		if _, err := m.Inbox(person(3)); err != nil {
			t.Errorf("who was made again: %v", err)
		}
		if all := m.typed("hq", "", "alias", "list"); !strings.Contains(all, "u0@company.test") || strings.Contains(all, "u1@") {
			t.Errorf("the address before is no alias:\n%s", all)
		}
		m.typed("hq", "", "alias", "remove", "u0@company.test", "--yes")
		if r := m.sync("hq"); len(r.Changes) != 0 {
			t.Errorf("nothing has changed, but: %v", r.Changes)
		}
	})

	t.Run("the directory breaks off, or most of it is gone", func(t *testing.T) {
		s.Limit(strings.Replace(slapdtest.Unlimited, "unlimited", "50", 1))
		if r := m.sync("hq"); !strings.Contains(r.PartialReason, "limits the bind account to 50 entries") || r.Users > 50 || len(r.Changes) != 0 {
			t.Errorf("%+v", r)
		}
		s.Limit(slapdtest.Unlimited)
		m.typed("hq", "", "directory", "set", "company", "--filter", "(uid=u1*)")
		if r := m.sync("hq"); !r.Stopped || len(r.Removed) < 80 || len(r.Changes) != 0 {
			t.Errorf("%+v", r)
		}
		if err := m.logsIn("u9@company.test", slapdtest.Password(9), "plzen"); err != nil {
			t.Error(err)
		}
		m.typed("hq", "", "directory", "set", "company", "--filter", "")
		if r := m.sync("hq"); r.Stopped || len(r.Changes) != 0 {
			t.Errorf("%+v", r)
		}
	})

	t.Run("the directory is away", func(t *testing.T) {
		if err := m.logsIn("u9@company.test", slapdtest.Password(9), "plzen"); err != nil {
			t.Fatal(err)
		}
		s.Stop()
		m.Kill("plzen") // clear its in-memory cache
		m.Start("plzen")
		m.WaitFor("the log-in of who is known", time.Minute,
			func() bool { return m.logsIn("u9@company.test", slapdtest.Password(9), "plzen") == nil })
		if m.logsIn("u9@company.test", "something else", "plzen") == nil {
			t.Error("a wrong password lets in")
		}
		if err := m.logsIn("u10@company.test", slapdtest.Password(10), "plzen"); err == nil ||
			!strings.Contains(err.Error(), "is not responding") {
			t.Errorf("who was never here: %v", err)
		}
		m.WaitFor("the status", time.Minute, func() bool {
			st, err := m.Status("plzen")
			return err == nil && strings.Contains(st.Health.Summary, "passwords last cached")
		})
		if out, err := m.Command("directory", "sync", "--socket", m.Node("hq").ControlSocket); err == nil ||
			!strings.Contains(out, "is unreachable") {
			t.Error(out)
		}
		s.Run()
		if r := m.sync("hq"); len(r.Changes) != 0 {
			t.Errorf("changes after the directory was away: %v", r.Changes)
		}
	})
}

func TestPartUsersOfDeletedDirectoryGetNewPasswords(t *testing.T) {
	t.Parallel()
	s := slapdtest.Start(t, slapdtest.RFC2307("Plzen", 3))
	m := Up(t, "hq")
	const here = "made here first"
	m.typed("hq", "", "user", "add", "u0", "--password", here)
	m.addDirectory(s, "hq", slapdtest.ReaderPassword, "--link", "--yes")
	was := map[string]string{"u0@company.test": slapdtest.Password(0), "u1@company.test": slapdtest.Password(1),
		"u2@company.test": slapdtest.Password(2)}
	for who, password := range was {
		if err := m.logsIn(who, password, "hq"); err != nil {
			t.Fatalf("%s before: %v", who, err)
		}
	}
	q, err := api.DeleteDirectory.FetchConfirmation(t.Context(), m.API("hq"), "company")
	if err != nil || !strings.HasPrefix(q.Text, "3 users from directory company will be unable to sign in") {
		t.Errorf("the question: %+v, %v", q, err)
	}
	out := m.typed("hq", "", "directory", "remove", "company", "--new-passwords")
	got := 0
	for line := range strings.Lines(out) {
		who, password, _ := strings.Cut(strings.TrimSpace(line), "  ")
		if was[who] == "" {
			continue
		}
		got++
		if err := m.logsIn(who, password, "hq"); err != nil {
			t.Errorf("%s with the new password: %v", who, err)
		}
		for _, old := range []string{was[who], here} {
			if m.logsIn(who, old, "hq") == nil {
				t.Errorf("%s still logs in with %q", who, old)
			}
		}
	}
	if got != len(was) {
		t.Errorf("%d of %d have a new password:\n%s", got, len(was), out)
	}
}

// Two servers have the same users. The second one, which plzen queries, receives no changes.
func TestPartLaggingDirectoryServer(t *testing.T) {
	t.Parallel()
	const enabled, disabled = "userAccountControl: 512\nuserPassword: ", "userAccountControl: 514\nmsExchRecipientTypeDetails: "
	tree := strings.NewReplacer(enabled+slapdtest.Password(0), disabled+"16", enabled+slapdtest.Password(1), disabled+"4").
		Replace(slapdtest.ActiveDirectory("Sales", 10))
	first, second := slapdtest.Start(t, tree), slapdtest.Start(t, tree)
	first.CA = append(first.CA, second.CA...)
	m := Up(t, "hq", "plzen")
	out := m.addDirectory(first, "hq", slapdtest.ReaderPassword, "--home-rule", "plzen", "--dry-run")
	t.Log(out)
	for _, want := range []string{"<first.0@company.test>, a room\n", "<first.1@company.test>, a shared mailbox\n", "posthouse room add"} {
		if !strings.Contains(out, want) {
			t.Errorf("no %q", want)
		}
	}
	m.addDirectory(first, "hq", slapdtest.ReaderPassword, "--home-rule", "plzen", "--yes")
	m.typed("hq", "", "directory", "set", "company", "--url", first.URL+" "+second.URL)
	m.typed("hq", "", "directory", "set", "company", "--office", "plzen", "--url", second.URL)

	dn := func(i int) string { return fmt.Sprintf("CN=First %d,OU=Sales,%s", i, slapdtest.Base) }
	first.Change("dn: " + dn(3) +
		"\nchangetype: modify\nreplace: mail\nmail: velka@company.test\n\n" +
		"dn: " + dn(3) + "\nchangetype: modrdn\nnewrdn: CN=Eva Velka\ndeleteoldrdn: 1\n\n" +
		"dn: " + dn(4) + "\nchangetype: delete\n\n" +
		"dn: CN=New,OU=Sales," + slapdtest.Base + "\nchangetype: add\nobjectClass: user\nobjectClass: extensibleObject\ncn: New\nsn: New\n" +
		"instanceType: 4\nnTSecurityDescriptor: x\nobjectCategory: CN=user," + slapdtest.Base + "\nobjectGUID:: AAECAwQFBgcICQoLDA0ODw==\n" +
		"sAMAccountName: new\nmail: new@company.test\naccountExpires: 0\nuserAccountControl: 512\nuserPassword: secret of new\n\n")
	t.Log(strings.Join(m.sync("hq").Changes, "\n"))
	if u := m.typed("hq", "", "user", "show", "first.4"); !strings.Contains(u, "disabled") {
		t.Errorf("who is gone from the server that had them keeps the log-in:\n%s", u)
	}
	for _, office := range []string{"hq", "plzen"} {
		if err := m.logsIn("velka@company.test", slapdtest.Password(3), office); err != nil {
			t.Errorf("who was renamed, with the right password at %s: %v", office, err)
		}
		if m.logsIn("velka@company.test", slapdtest.Password(5), office) == nil {
			t.Errorf("who was renamed, with a wrong password at %s", office)
		}
	}

	first.Stop()
	r := m.sync("hq")
	t.Log(strings.Join(r.Changes, "\n"))
	if len(r.Removed) != 0 || len(r.Waiting) != 1 || !strings.Contains(r.Waiting[0], "new@company.test") {
		t.Errorf("%+v", r)
	}
	if u := m.typed("hq", "", "user", "show", "new"); strings.Contains(u, "disabled") {
		t.Errorf("who is not at the second server yet has lost the log-in:\n%s", u)
	}
	first.Run()
	if r := m.sync("hq"); len(r.Waiting) != 0 {
		t.Errorf("%+v", r)
	}
	if u := m.typed("hq", "", "user", "show", "first.4"); !strings.Contains(u, "disabled") {
		t.Errorf("who is gone from the first server has the log-in again:\n%s", u)
	}
}

// The fourth office is a plain member, which cannot read the bind account's password.
func TestPartActiveDirectoryUsersWorkLikeLocalUsers(t *testing.T) {
	t.Parallel()
	s := slapdtest.Start(t, slapdtest.ActiveDirectory("Sales", 200))
	m := Up(t, "hq", "plzen", "praha", "brno")
	m.addDirectory(s, "plzen", slapdtest.ReaderPassword, "--home-rule", "group:field=brno", "--home-rule", "hq", "--yes")
	m.typed("hq", "", "directory", "set", "company", "--office", "brno", "--url", s.URL)
	out := m.typed("plzen", "", "directory", "test")
	if strings.Count(out, " ok\n") != 4 || !strings.Contains(out, "Nothing to change.") {
		t.Error(out)
	}
	first := demo.User{Address: "first.3@company.test", Password: slapdtest.Password(3), Home: "brno"}
	for _, office := range []string{"hq", "plzen", "praha", "brno"} {
		for _, name := range []string{first.Address, "alias.3@company.test", "a3"} {
			if err := m.logsIn(name, first.Password, office); err != nil {
				t.Errorf("%s at %s: %v", name, office, err)
			}
		}
	}
	if m.logsIn("a3", "something else", "praha") == nil {
		t.Error("a wrong password lets in")
	}

	big := m.State().Rooms[0]
	day := meetingDay()
	if code, text := m.dav(first, "praha", "PUT", "calendar/planning.ics",
		meeting("planning", day.Add(10*time.Hour), first.Address, big.Address)); code != 201 {
		t.Fatal(code, text)
	}
	m.WaitFor("the room's answer", time.Minute, func() bool {
		_, e := m.dav(first, "hq", "GET", "calendar/planning.ics", "")
		return answerOf(e, big.Address) == "ACCEPTED 2.0"
	})
	m.WaitFor("another office knows who is busy", time.Minute, func() bool {
		out, err := m.Command("freebusy", "first.3", "--since", day.Format(time.DateOnly), "--socket", m.Node("plzen").ControlSocket)
		return err == nil && strings.Contains(out, "busy")
	})

	// Fields that the directory controls cannot be changed locally.
	for _, args := range [][]string{{"user", "set", "first.3", "--name", "Somebody"}, {"user", "remove", "first.3", "--yes"},
		{"group", "member", "remove", "sales", "first.3"}, {"group", "remove", "sales", "--yes"}} {
		if out, err := m.Command(append(args, "--socket", m.Node("hq").ControlSocket)...); err == nil ||
			!strings.Contains(out, "in the directory company") {
			t.Errorf("%v: %v %s", args, err, out)
		}
	}
	m.typed("hq", "", "group", "set", "sales", "--allow-external")
	m.typed("hq", "", "user", "disable", "first.3")
	if r := m.sync("hq"); len(r.Changes) != 0 {
		t.Errorf("an administrator's decisions are undone: %v", r.Changes)
	}
	m.WaitFor("the end of the log-in of who was disabled here", time.Minute,
		func() bool { return m.logsIn("a3", first.Password, "brno") != nil })
}
