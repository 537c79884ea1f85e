package processes

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/demo"
	"posthouse/appliance/webapp/browsertest"
)

func TestIntegrationSampleDataIsLoadedOnce(t *testing.T) {
	t.Parallel()
	m := up(t, []string{"hq", "plzen"}, "--sample", "--users", "5")
	anna := m.User("hq", 0)
	m.WaitFor("the invitation arrives", time.Minute, func() bool {
		subjects, _ := m.Inbox(anna)
		return slices.ContainsFunc(subjects, func(s string) bool { return strings.Contains(s, "Planning the new hall") })
	})
	count := func() map[string]int {
		counts := map[string]int{"events": strings.Count(m.events(anna), "BEGIN:VEVENT")}
		for _, folder := range []string{"INBOX", "Sent", "Drafts", "Templates", "Snoozed", "Scheduled", "Customers", "Shared/sales"} {
			c, box, err := m.folder(anna, folder)
			if err != nil {
				t.Fatalf("%s: %v", folder, err)
			}
			c.Close()
			counts[folder] = int(box.NumMessages)
		}
		return counts
	}
	want := map[string]int{"events": 26, "INBOX": 16, "Sent": 7, "Drafts": 1, "Templates": 1, "Snoozed": 1, "Scheduled": 1, "Customers": 3,
		"Shared/sales": 5}
	check := func(when string) {
		t.Helper()
		if got := count(); !maps.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", when, got, want)
		}
	}
	upAgain := func() string {
		t.Helper()
		out, err := m.Command("demo", "up", "--sample", "--detach", "--dir", m.Dir)
		if err != nil || !strings.Contains(out, "and sign in as "+anna.Address+" with the password "+anna.Password) {
			t.Fatalf("demo up: %v\n%s", err, out)
		}
		return out
	}
	check("after loading")
	if out := upAgain(); strings.Contains(out, "Loading") {
		t.Errorf("the data was loaded again:\n%s", out)
	}
	// The steps after the mail are repeated as if they had been interrupted just before their end.
	if err := os.WriteFile(filepath.Join(m.Dir, "sample.done"), []byte("mail\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	upAgain()
	check("after repeating the steps")

	if err := demo.Send(m.Dir, anna.Address, "petra@linden.example", "", "Friday works"); err != nil {
		t.Fatal(err)
	}
	m.WaitFor("the simulated Internet gets the reply, and nothing else", time.Minute, func() bool {
		return slices.Equal(m.OutsideMail(), []string{"Friday works"})
	})
}

// PICTURES=directory saves the screenshots of the documentation; see DESIGN.md.
func TestPartSampleDemo(t *testing.T) {
	t.Parallel()
	m := up(t, []string{"hq", "plzen", "praha"}, "--sample")
	n := m.Node("hq")
	f := &pageFixture{Mesh: m, t: t, user: m.User("hq", 0), origin: fmt.Sprintf("https://%s:%d", n.Address, n.Ports.HTTPS)}
	b := browsertest.Start(t)
	screenshot := func(name string) {
		if dir := os.Getenv("PICTURES"); dir != "" {
			b.Screenshot(filepath.Join(dir, name))
		}
	}
	f.signIn(b)
	b.WaitText("#list", "Planning the new hall")
	b.ClickText("#list .subject", "Order 4711: delivery date")
	b.WaitText("#read", "drawing.pdf")
	b.Press("a")
	b.WaitVisible("#read #letter.compose-live")
	b.WaitText("#letter", "Head of Sales")
	b.Type("Dear Petra, yes, Friday works. Our van will be there at 9:00.")
	b.WaitText("#letter", "Saved")
	b.Hover("#list .list-name") // hides the buttons of the open row
	screenshot("webmail.png")

	b.ClickText("#list .subject", "This week: oil, wax or lacquer?")
	b.WaitText("#read", "Unsubscribe")
	b.Open(f.origin + "/webmail?in=Shared/sales")
	b.WaitText("#list", "replied to by Gita Rao")

	b.Viewport(1280, 780)
	b.Open(f.origin + "/calendar")
	b.WaitText("main", "Weekly planning")
	screenshot("calendar.png")

	admin := m.State().Admin
	b.Open(f.origin + "/login")
	b.Fill("[name=name]", admin.Name)
	b.Fill("[name=password]", admin.Password+"\n")
	b.Click(`#sidebar a[href="/people"]`)
	b.WaitText("main", "Gita Rao")
	screenshot("console.png")

	b.ClickText("#sidebar a", "Migration")
	b.WaitText("main", "Which system are you moving from?")
	screenshot("migration.png")
}
