package simtest

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/migration/oldservertest"
	"posthouse/mailstore/imapfetch/oauth/oauthtest"
)

// migration is a company of the candidates hq and praha and the branch-only office plzen, which migrates from an old server.
type migration struct {
	*World
	t  *testing.T
	hq *api.Client
}

// migrationStory runs f in a world in which serve answers at the given addresses. The branch-only office must never connect to them.
func migrationStory(t *testing.T, prepare func(*World) (serve func(net.Conn, string), addresses []string), f func(m migration)) {
	synctest.Test(t, func(t *testing.T) {
		var servers sync.WaitGroup
		defer servers.Wait()
		w := NewWorld(t, three...)
		defer w.Close()
		serve, addresses := prepare(w)
		w.otherHosts = map[string]netip.Addr{}
		for _, address := range addresses {
			host, port, _ := net.SplitHostPort(address)
			if !w.otherHosts[host].IsValid() {
				w.otherHosts[host] = netip.AddrFrom4([4]byte{198, 18, 0, byte(1 + len(w.otherHosts))})
			}
			l, err := w.listen(net.JoinHostPort(w.otherHosts[host].String(), port))
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			servers.Go(func() {
				for c, err := l.Accept(); err == nil; c, err = l.Accept() {
					if strings.HasPrefix(c.RemoteAddr().String(), w.Office("plzen").Addr.String()+":") {
						t.Errorf("the branch-only office connected to %s", address)
					}
					servers.Go(func() { serve(c, address) })
				}
			})
		}
		w.Found()
		m := migration{w, t, w.Office("hq").API()}
		m.must(api.ChangeNode.Do(Ctx(), m.hq, apitypes.NodeChange{Name: "plzen", Candidate: new(false)}))
		m.untilConnected()
		f(m)
	})
}

func (m migration) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m migration) untilConnected() {
	m.t.Helper()
	m.Until("all offices agree and are connected", 5*time.Minute, func() bool {
		return !slices.ContainsFunc(m.Offices, func(o *Office) bool {
			s := o.Status()
			return s.State != serving || s.Master != "hq" ||
				slices.ContainsFunc(s.Members, func(x apitypes.Member) bool { return x.State != serving })
		}) && m.Equal()
	})
}

// untilImported waits until a user's import is complete with the given number of messages, and returns the report.
func (m migration) untilImported(at, user string, messages int, limit time.Duration) (report apitypes.ImportReport) {
	m.t.Helper()
	m.Until(user+" is imported", limit, func() bool {
		var err error
		report, err = api.ImportReport.Call(Ctx(), m.Office(at).API(), apitypes.ImportRequest{User: user + "@" + Domain})
		return err == nil && !report.State.Running && report.State.Error == "" && report.Imported.Messages == messages
	})
	return report
}

func (m migration) untilCutover(state string, limit time.Duration) (all apitypes.MailImport) {
	m.t.Helper()
	m.Until("the cutover is "+state, limit, func() bool {
		var err error
		all, err = api.Imports.Call(Ctx(), m.hq)
		return err == nil && all.Cutover.State == state
	})
	return all
}

// TestMigrationFromFirstImportToCutover follows a user of a branch-only office through a night, a rename, a move and the cutover.
func TestMigrationFromFirstImportToCutover(t *testing.T) {
	old := oldservertest.New()
	migrationStory(t, func(w *World) (func(net.Conn, string), []string) {
		w.oldServerRoots = old.Roots
		return old.Serve, []string{oldservertest.Host + ":993", oldservertest.Host + ":443"}
	}, func(m migration) {
		const login = "plzen@" + Domain
		users := apitypes.StartImportsRequest{Users: []string{"hq@" + Domain, login}}
		old.AddMessages("hq@"+Domain, "first", 2)
		old.AddMessages(login, "first", 3)
		old.AddEvent(login, "Planning")
		tested, err := api.ChangeOldServer.Call(Ctx(), m.hq, apitypes.OldServerChange{Password: oldservertest.MasterPassword,
			OldServer: apitypes.OldServer{From: "imaps://" + oldservertest.Host, MasterAccount: oldservertest.Master}})
		if m.must(err); tested.DAVURL != "https://"+oldservertest.Host {
			t.Fatalf("calendars were not discovered: %+v", tested)
		}
		m.must(api.StartImportDryRun.Do(Ctx(), m.hq, users))
		m.Until("another candidate shows the dry run", time.Minute, func() bool {
			dry, err := api.ImportDryRun.Call(Ctx(), m.Office("praha").API())
			return err == nil && dry.Finished == 2 && dry.Total.Messages == 5 && dry.Total.Events == 1 && dry.Offices[1].FreeBytes > 0
		})
		m.must(api.StartImports.Do(Ctx(), m.hq, users))
		report := m.untilImported("hq", "plzen", 3, time.Minute)
		if report.Imported.Events != 1 || report.State.NextRun.IsZero() {
			t.Fatalf("report after the first run: %+v", report)
		}

		// The offices are off for a night, and only one candidate is left to relay the run that the branch has missed.
		m.must(api.ChangeUser.Do(Ctx(), m.hq, apitypes.UserChange{Address: login, NewAddress: new("renamed@" + Domain)}))
		m.Until("all copies are equal", time.Minute, m.Equal)
		old.AddMessages(login, "second", 1)
		m.Stop(three...)
		time.Sleep(time.Until(report.State.NextRun))
		m.Start("praha", "plzen")
		m.untilImported("praha", "renamed", 4, time.Hour)
		m.Start("hq")
		m.hq = m.Office("hq").API()
		m.untilConnected()

		m.Cut("plzen").FromAll()
		m.must(api.StartCutover.Do(Ctx(), m.hq, apitypes.CutoverRequest{}))
		all := m.untilCutover(apitypes.CutoverIncomplete, 10*time.Minute)
		if all.Server.MasterAccount == "" || all.Cutover.IncompleteUsers != 1 || !slices.Equal(all.Cutover.Unreachable, []string{"plzen"}) {
			t.Errorf("after a cutover without the branch: %+v", all)
		}
		m.HealAll()
		m.untilConnected()

		m.must(api.MoveMailbox.Do(Ctx(), m.hq, apitypes.MoveRequest{User: login, To: "praha"}))
		m.Until("the mailbox has moved", 5*time.Minute, func() bool { return m.lastMove(t, "plzen").State == apitypes.MoveDone })
		old.AddMessages(login, "last", 1)
		m.must(api.StartCutover.Do(Ctx(), m.hq, apitypes.CutoverRequest{}))
		if all = m.untilCutover(apitypes.CutoverDone, 5*time.Minute); all.Server.OpensAllMailboxes() {
			t.Errorf("the credentials outlive the cutover: %+v", all.Server)
		}
		report = m.untilImported("hq", "renamed", 5, time.Minute)
		if report.State.IsNightly || report.Folders[0].Local != 5 || report.Imported.Events != 1 {
			t.Errorf("final report: %+v", report)
		}
	})
}

// TestMigrationFromMicrosoft365 imports with an application credential for a branch-only office, while the provider throttles.
func TestMigrationFromMicrosoft365(t *testing.T) {
	var providers *oauthtest.Providers
	migrationStory(t, func(w *World) (func(net.Conn, string), []string) {
		providers = oauthtest.New()
		w.oldServerRoots = providers.Roots
		return providers.Serve, []string{oauthtest.MicrosoftLogin, oauthtest.MicrosoftIMAP}
	}, func(m migration) {
		const user = "plzen@" + Domain
		providers.AddMessage(user, "Subject: from the cloud\r\n\r\nText\r\n")
		c := providers.Microsoft()
		m.must(api.ChangeOldServer.Do(Ctx(), m.hq, apitypes.OldServerChange{OldServer: apitypes.OldServer{Provider: apitypes.ProviderMicrosoft},
			TenantID: c.TenantID, ClientID: c.ClientID, ClientSecret: c.Secret}))
		providers.Throttle(time.Minute)
		m.must(api.StartImports.Do(Ctx(), m.hq, apitypes.StartImportsRequest{Users: []string{user}}))
		m.Until("the import waits", 30*time.Second, func() bool {
			s, err := api.ImportStatus.Call(Ctx(), m.hq, apitypes.ImportRequest{User: user})
			return err == nil && s.Running && s.IsWaiting
		})
		m.untilImported("hq", "plzen", 1, 5*time.Minute)
		if got := m.subjectsIn("plzen", "INBOX"); strings.Count(got, "from the cloud") != 1 {
			t.Errorf("inbox: %s", got)
		}
	})
}
