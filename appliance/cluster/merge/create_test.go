package merge

import (
	"crypto/rand"
	"errors"
	"slices"
	"strings"
	"testing"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/references/binding"
	"posthouse/appliance/users/sharing"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
	"posthouse/transport/dkim"
)

const separateDomain, sharedDomain = "plzen.company.test", "company.test"

var localParts = []string{"karel", "eva", "e", "room", "news", "sales", "boss", "all"}

func recipientsOf(r domain.Resolution) (all []string) {
	for _, x := range r.Recipients {
		all = append(all, x.Mailbox.String()+" "+x.Address)
	}
	return all
}

// checkMerged compares the company with the server's former state.
func (s *scenario) checkMerged(name string) {
	s.t.Helper()
	hq, at := s.hq, "@"+name
	for _, local := range localParts {
		if got, want := recipientsOf(hq.resolve(local+at)), recipientsOf(s.plzen.resolve(local+at)); !slices.Equal(got, want) {
			s.t.Errorf("%s leads to %v, want %v", local, got, want)
		}
	}
	eva, former := hq.user("eva"+at), s.plzen.user("eva"+at)
	if eva.ID != former.ID || eva.Home != s.plzen.id || must(hq.state.Verifier(eva)) != must(s.plzen.state.Verifier(former)) ||
		!slices.Equal(eva.SendAs, former.SendAs) || len(eva.Attributes) != 1 || eva.Attributes["list.title"] != "Sales" {
		s.t.Errorf("eva is %+v", eva)
	}
	if sharing.PermissionOf(hq.state, hq.user("anna@company.test"), hq.user("news"+at)) != sharing.NoAccess ||
		sharing.PermissionOf(hq.state, eva, hq.user("news"+at)) != sharing.ReadOnly {
		s.t.Error("the readers of the shared mailbox changed")
	}
	sales, _ := hq.state.GroupAt("sales" + at)
	if sales.Owner != "eva"+at || hq.state.Settings().Values[accounts.GroupScope.Name+sales.ID.String()] != s.plzen.id.String() {
		s.t.Errorf("the group is %+v with the settings %v", sales, hq.state.Settings().Values)
	}
	if d := hq.state.Devices(s.plzen.id); len(d) != 1 || !slices.Equal(d[0].Senders, []string{"e" + at}) || len(hq.state.Devices(hq.id)) > 0 {
		s.t.Errorf("the devices are %+v", d)
	}
	if deleted := hq.state.DeletedUsers(0); len(deleted) != 1 || deleted[0].Address != "eva"+at {
		s.t.Errorf("the deleted users are %+v", deleted)
	}
	s.checkNoTemporaryNames(name)
}

func (s *scenario) checkNoTemporaryNames(name string) {
	s.t.Helper()
	state := s.hq.state
	stored := encode([]any{state.LocalDomains(), state.Users(), state.Groups(), state.Aliases(), state.Devices(s.plzen.id), state.Settings()})
	if strings.Contains(string(stored), ".invalid") || IsPendingDomain(state, name) || state.LocalDomains()[0].Name != "company.test" {
		s.t.Errorf("the merge is not finished: %q", stored)
	}
}

// Each call loses its second command and starts with empty memory, as after a crash or a change of master.
func TestCreationResumesAfterEveryCommandAndNeverBounces(t *testing.T) {
	for _, name := range []string{separateDomain, sharedDomain} {
		s := newScenario(t, name)
		s.join()
		calls := 0
		for progress := (Progress{}); !progress.IsDone; calls++ {
			commands := 0
			s.hq.intercept = func() error {
				if commands++; commands > 1 {
					return errors.New("crash")
				}
				return nil
			}
			s.hq.restart()
			var err error
			if progress, err = s.complete(); err != nil && !strings.HasSuffix(err.Error(), "crash") || calls > 100 {
				t.Fatalf("%s: call %d: %v", name, calls, err)
			}
			for _, local := range localParts {
				got, want := s.hq.resolve(local+"@"+name), s.plzen.resolve(local+"@"+name)
				isDeferred := name == sharedDomain && got.Kind == domain.Unknown && IsPendingDomain(s.hq.state, name)
				if got.Kind != domain.Outside && !isDeferred && len(got.Recipients) != len(want.Recipients) {
					t.Errorf("%s: after call %d, %s leads to %+v", name, calls, local, got)
				}
			}
		}
		s.checkMerged(name)
		before := s.hq.state.Hash()
		if s.finish(); s.hq.state.Hash() != before || calls < 10 {
			t.Errorf("%s: a repeated call changed the state, or only %d calls were needed", name, calls)
		}
	}
}

// The company adds the domain and the addresses at every possible moment before the merge has them.
func TestIntegrationAddressTakenAfterApprovalLosesNoMailbox(t *testing.T) {
	for moment := 0; ; moment++ {
		s := newScenario(t, separateDomain)
		s.join()
		var rival *domain.User
		commands := 0
		s.hq.intercept = func() error {
			if commands++; commands == moment+1 && !s.hq.state.IsLocalDomain(separateDomain) {
				s.hq.do(&domain.PutDomain{Domain: domain.Domain{ID: identity.NewID(), Name: separateDomain}})
				rival = s.hq.addUser("eva@"+separateDomain, nil, "sales@"+separateDomain, "e@"+separateDomain)
			}
			return nil
		}
		s.complete() // the command that was under way may be refused
		progress := s.finish()
		if rival == nil {
			if moment < 8 {
				t.Fatalf("only %d moments were tested", moment)
			}
			return
		}
		eva := s.hq.user("eva.plzen@" + separateDomain)
		if eva.Mailbox != s.plzen.user("eva").Mailbox || s.hq.user("eva@"+separateDomain).ID != rival.ID || len(progress.Changes) != 3 ||
			!slices.Equal(eva.SendAs, []string{"sales.plzen@" + separateDomain}) || s.hq.state.Devices(2)[0].Senders[0] != eva.Address {
			t.Errorf("moment %d: eva is %+v; changes %q", moment, eva, progress.Changes)
		}
		s.checkNoTemporaryNames(separateDomain)
	}
}

func TestManifestGainsNoRightsOverTheCompany(t *testing.T) {
	s := newScenario(t, separateDomain)
	anna, group := s.hq.user("anna"), mesh.ID{0xab}
	s.hq.do(&domain.PutGroup{Group: domain.Group{ID: group, Address: "board@company.test"}})
	s.manifest.Groups[0].Group.Owner = anna.Address
	s.manifest.Devices[0].Senders = []string{anna.Address}
	s.manifest.ClientName = "hq.company.test"
	s.join()
	const hidden = `\u0030`
	eva := &s.manifest.Users[0] // attributes and send-as rights may change after the approval
	eva.SendAs = []string{anna.Address, binding.Placeholder(anna.Address, anna.ID)}
	eva.Attributes = map[string]string{"deleted.owned": strings.ToUpper(group.String()), "shared.members": anna.ID.String(),
		"left": `{"version":1,"groups":["` + strings.ReplaceAll(group.String(), "0", hidden) + `"]}`}
	s.finish()
	created := s.hq.user(eva.Address)
	all, _ := s.hq.state.GroupAt("all@" + separateDomain)
	node, _ := s.hq.state.Node(s.plzen.id)
	if len(created.SendAs)+len(created.Attributes)+len(s.hq.state.Devices(s.plzen.id)) > 0 || all.Owner != "" || node.ClientName != "" ||
		node.Voter || len(s.hq.state.Admins()) != 1 {
		t.Errorf("user %+v, group %+v, node %+v", created, all, node)
	}
}

func TestDomainKeepsItsSettingsAndDKIMKeys(t *testing.T) {
	s := newScenario(t, separateDomain)
	keys := must(dkim.NewKeys(rand.Reader, "ph1"))
	d := *s.plzen.state.LocalDomains()[0]
	d.Aliases = []string{"pilsen.test"}
	client := "mail." + separateDomain
	s.plzen.do(&domain.PutDomain{Domain: d})
	s.plzen.do(&domain.SetSettings{ClientName: &client,
		Values: map[string]string{"dkim.ph1": must(dkim.Public{Signs: s.plzen.now}.Text()),
			accounts.CatchAll.Name + d.ID.String(): "e@pilsen.test"},
		Secrets: map[string]*domain.Sealed{"dkim.ph1": must(s.plzen.state.SealSecret("dkim.ph1", []byte(must(keys.Text()))))}})
	s.build()
	if stored := string(s.manifest.Encode()); strings.Contains(stored, "PRIVATE KEY") || strings.Contains(stored, "argon2id") {
		t.Error("the manifest holds a secret in the clear")
	}
	s.join()
	s.finish()
	s.checkMerged(separateDomain)
	if values := s.hq.state.Settings().Values; !strings.HasPrefix(values["domain.dkim."+d.ID.String()], `ph1 {"made":`) {
		t.Errorf("stored format: %v", values)
	}
	var signers Signers
	brought := must(signers.Keys(s.hq.state, "pilsen.test"))
	if brought == nil || !slices.Equal(must(brought.Records()), must(keys.Records())) || must(signers.Keys(s.hq.state, sharedDomain)) != nil {
		t.Error("the keys must sign for the server's domain and no other")
	}
	node, _ := s.hq.state.Node(s.plzen.id)
	if got := s.hq.state.Settings().Values[accounts.CatchAll.Name+d.ID.String()]; got != "e@pilsen.test" || node.ClientName != client ||
		s.hq.resolve("postmaster@pilsen.test").Recipients[0].User != s.plzen.user("karel").ID {
		t.Errorf("catch-all %q, node %+v", got, node)
	}
}

// The server's mailboxes have bound the company's addresses to the ID that the domain had on the server.
func TestBindingsSurviveInASharedDomain(t *testing.T) {
	s := newScenario(t, sharedDomain)
	bound, _ := binding.Bind(s.plzen.state, "anna@company.test")
	s.plzen.do(&domain.SetSettings{Values: map[string]string{routing.UnknownTo.Name + bound.Domain.String(): "hq.company.test"}})
	relay := routing.UnknownTo.Name + s.hq.state.LocalDomains()[0].ID.String()
	s.hq.do(&domain.SetSettings{Values: map[string]string{relay: "plzen.company.test:25"}})
	s.build()
	s.join()
	s.finish()
	if address, status := bound.Follow(s.hq.state, "anna@company.test"); status != binding.Unchanged {
		t.Errorf("the address became %s", address)
	}
	if values := s.hq.state.Settings().Values; values["domain.merged."+bound.Domain.String()] != s.hq.state.LocalDomains()[0].ID.String() {
		t.Errorf("stored format: %v", values)
	}
	if s.hq.state.Settings().Values[relay] != "" {
		t.Error("mail for unknown addresses is still relayed to the server, which is a loop")
	}
}

func TestMainAddresses(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.join()
	s.finish()
	hq := s.hq
	hq.addUser("karel@company.test", nil)
	hq.do(&domain.DeleteUser{User: hq.addUser("room@company.test", nil).ID})
	request := apitypes.MainAddressRequest{Domain: separateDomain, AsAliases: true}
	conflicts := func(results []apitypes.MainAddress) (locals []string) {
		for _, r := range results {
			if local, _ := split(r.New); r.Conflict != "" {
				locals = append(locals, local)
			}
		}
		return locals
	}
	preview := must(hq.target.PreviewMainAddresses(t.Context(), request))
	if len(preview) != len(localParts) || !slices.Equal(conflicts(preview), []string{"karel", "room"}) || !hq.state.Free("eva@company.test") {
		t.Fatalf("preview: %+v", preview)
	}
	if results := must(hq.target.AddMainAddresses(t.Context(), request)); !slices.Equal(results, preview) ||
		hq.user("eva@company.test").Address != "eva@"+separateDomain {
		t.Errorf("as aliases: %+v", results)
	}
	request.AsAliases = false
	must(hq.target.AddMainAddresses(t.Context(), request))
	for _, login := range []string{"eva", "e", "eva@" + separateDomain, "e@" + separateDomain, "e@company.test"} {
		if u := hq.user(login); u.Address != "eva@company.test" || len(u.Aliases) != 3 {
			t.Errorf("%s is %+v", login, u)
		}
	}
	for _, local := range []string{"sales", "boss", "all"} {
		old, added := recipientsOf(hq.resolve(local+"@"+separateDomain)), recipientsOf(hq.resolve(local+"@company.test"))
		if len(old) == 0 || !slices.Equal(old, added) {
			t.Errorf("%s leads to %v and %v", local, old, added)
		}
	}
	if !hq.state.MaySend(hq.user("eva").ID, must(mesh.ParseAddress("eva@"+separateDomain))) {
		t.Error("a mail client can no longer send with the old address")
	}
	if rest := must(hq.target.PreviewMainAddresses(t.Context(), request)); len(rest) != 2 || len(conflicts(rest)) != 2 {
		t.Errorf("a second run would do %+v", rest)
	}
}
