package merge

import (
	"encoding/hex"
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/ldapsync"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

func (s *scenario) addToken(isBranchOnly bool) {
	s.caller.Admin, s.caller.Token = "", identity.NewID()
	s.hq.do(&domain.CreateToken{ID: s.caller.Token, Public: make([]byte, 32), Plain: isBranchOnly})
}

func (s *scenario) conditions() (names []string) {
	s.hq.target.conditions(s.hq.now, func(c alerts.Condition) { names = append(names, c.Name) })
	return names
}

func TestTokenOrMembershipAloneCreatesNothing(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.addToken(true)
	s.offer(true, Pending)
	if s.admission() != nil || IsPendingDomain(s.hq.state, separateDomain) || !slices.Equal(s.conditions(), []string{"merge.asks"}) {
		t.Errorf("an offer had an effect before its approval; conditions %v", s.conditions())
	}
	s.hq.do(&domain.AdmitNode{ID: s.plzen.id, Name: "plzen", Key: s.next.Hash(), Seal: s.next.SealKey(), Token: s.caller.Token})
	before := s.hq.state.Hash()
	if _, err := s.complete(); err == nil || s.hq.state.Hash() != before {
		t.Errorf("a branch-only office created users: %v", err)
	}
}

func TestApprovalCoversExactlyTheList(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.addToken(false)
	s.offer(false, Pending)
	reviewed := must(s.hq.target.Preview(t.Context(), "plzen"))
	s.plzen.addUser("late@"+separateDomain, nil)
	s.build()
	s.offer(false, Pending)
	for _, digest := range []string{"", reviewed.Digest} {
		if s.hq.target.Approve(t.Context(), apitypes.MergeApproval{ID: "plzen", Digest: digest}) == nil {
			t.Fatalf("the digest %q approved another list", digest)
		}
	}
	s.approve()
	if token, _ := s.hq.state.Token(s.caller.Token); token.Revoked == 0 || s.admission() != nil {
		t.Error("the token is still usable, or the server is admitted before it commits")
	}
	s.plzen.addUser("later@"+separateDomain, nil)
	s.build()
	s.offer(true, Pending)
	s.approve()
	s.plzen.do(&domain.SetPassword{User: s.plzen.user("late").ID})
	s.build()
	s.hq.restart()
	s.offer(true, Committed)
	s.hq.now = s.hq.now.Add(90 * 24 * time.Hour) // a commitment does not expire
	s.offer(true, Committed)
	s.hq.do(s.admission())
	if !slices.Equal(s.conditions(), []string{"merge.stalled"}) || s.hq.target.Reject(t.Context(), "plzen") == nil {
		t.Errorf("conditions %v, or a member was rejected", s.conditions())
	}
	approved := s.manifest
	s.plzen.addUser("smuggled@"+separateDomain, nil)
	s.build()
	if _, err := s.complete(); err == nil {
		t.Error("a list that was not approved was accepted")
	}
	s.manifest = approved
	s.finish()
}

func TestRejectionAndWithdrawal(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.offer(false, Pending)
	s.approve()
	s.offer(true, Committed)
	if answer, _ := s.send(offerMessage{Withdraw: true}); answer.Stage != Withdrawn || s.admission() != nil ||
		len(must(s.hq.target.List(t.Context()))) > 0 {
		t.Fatal("the withdrawal left something behind")
	}
	s.offer(true, Pending)
	s.approve()
	if err := s.hq.target.Reject(t.Context(), "plzen"); err != nil {
		t.Fatal(err)
	}
	if _, refusal := s.tryOffer(true); refusal == nil || refusal.Code != "join.refused" {
		t.Fatalf("after the rejection: %+v", refusal)
	}
	s.hq.now = s.hq.now.Add(retryAfterRejection)
	s.addToken(false)
	s.hq.do(&domain.RevokeToken{ID: s.caller.Token})
	if _, refusal := s.tryOffer(true); refusal == nil || refusal.Code != "join.token" {
		t.Fatalf("with a revoked token: %+v", refusal)
	}
	s.caller.Token = mesh.ID{}
	s.offer(true, Pending)
}

func TestConflicts(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*scenario)
		want   string
	}{
		"address":    {func(s *scenario) { s.hq.addUser("E@company.test", nil) }, "e@company.test is in use"},
		"deleted":    {func(s *scenario) { s.hq.do(&domain.DeleteUser{User: s.hq.addUser("all@company.test", nil).ID}) }, "all@company.test"},
		"tag":        {func(s *scenario) { s.manifest.Aliases[0].Address = "anna+bank@company.test" }, "anna+bank@"},
		"postmaster": {func(s *scenario) { s.manifest.Aliases[0].Address = "postmaster@company.test" }, "postmaster@"},
		"stranger":   {func(s *scenario) { s.hq.addUser("e@company.test", nil); s.caller.Admin = "" }, "Some addresses"},
		"alias":      {func(s *scenario) { s.manifest.Domains[0].Aliases = []string{"other.test"} }, "different aliases"},
		"mailbox":    {func(s *scenario) { s.manifest.Users[0].Mailbox = s.hq.user("anna").Mailbox }, "same IDs"},
		"admin ID":   {func(s *scenario) { s.manifest.Aliases[0].ID = s.hq.state.Admins()[0].ID }, "same IDs"},
		"derived ID": {func(s *scenario) { s.manifest.Aliases[0].ID = binding.ConvertedID(s.hq.user("anna").ID) }, "same IDs"},
		"node ID":    {func(s *scenario) { s.caller.Request.Node = s.hq.id }, "identity"},
		"name":       {func(s *scenario) { s.caller.Request.Name = "HQ" }, "office named"},
		"host":       {func(s *scenario) { s.caller.Request.Host = "hq.company.test" }, "host name"},
		"limit": {func(s *scenario) {
			for range domain.MaxValues {
				s.manifest.Groups = append(s.manifest.Groups,
					Group{domain.Group{ID: identity.NewID(), Address: identity.NewID().String() + "@company.test"}, true})
			}
		}, "256 settings"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScenario(t, sharedDomain)
			test.change(s)
			if got := s.offer(false, Conflicting).Conflicts; len(got) != 1 || !strings.Contains(got[0], test.want) {
				t.Errorf("conflicts %q, want %q", got, test.want)
			}
		})
	}
}

func TestConflictAfterTheOfferBlocksApprovalAndCommit(t *testing.T) {
	s := newScenario(t, sharedDomain)
	s.offer(false, Pending)
	rival := s.hq.addUser("eva@company.test", nil)
	preview := must(s.hq.target.Preview(t.Context(), "plzen"))
	if s.hq.target.Approve(t.Context(), apitypes.MergeApproval{ID: "plzen", Digest: preview.Digest}) == nil {
		t.Fatal("a list with a conflict was approved")
	}
	renamed := "eva2@company.test"
	s.hq.do(&domain.UpdateUser{User: rival.ID, Address: &renamed})
	s.approve()
	s.hq.addUser("eva@company.test", nil)
	s.offer(true, Conflicting)
}

func TestPreviewNamesEverything(t *testing.T) {
	s := newScenario(t, separateDomain)
	s.plzen.addUser("anna@"+separateDomain, map[string]string{"signin.factors": "x", ldapsync.EntryAttribute.Name: "x"})
	s.hq.do(&domain.SetSettings{Values: map[string]string{"two-factor": "required", "external-forwarding": "forbid"}})
	s.build()
	s.offer(false, Pending)
	preview := s.approve()
	var kinds []string
	for _, item := range preview.Items {
		kinds = append(kinds, item.Kind)
	}
	if got := strings.Join(kinds, ","); got != "domain,user,user,user,shared mailbox,room,deleted user,group,group,alias,device" {
		t.Errorf("kinds: %s", got)
	}
	text := strings.Join(append(preview.NotCarriedOver, preview.Notes...), "\n")
	for _, want := range []string{"new certificate", "recovery codes again: 1", "directory: 1", "two-factor policy", "external forwarding",
		"same short sign-in name", "separate domain"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

func TestInvalidManifests(t *testing.T) {
	valid := newScenario(t, separateDomain).manifest.Encode()
	for name, change := range map[string]func(*Manifest){
		"version":          func(m *Manifest) { m.Version = 2 },
		"attribute":        func(m *Manifest) { m.Users[0].Attributes["administrator"] = "x" },
		"foreign address":  func(m *Manifest) { m.Users[0].Aliases = []string{"ceo@company.test"} },
		"repeated address": func(m *Manifest) { m.Aliases[0].Address = strings.ToUpper(m.Users[0].Address) },
		"repeated ID":      func(m *Manifest) { m.Aliases[0].ID = m.Users[0].ID },
		"shared mailbox":   func(m *Manifest) { m.Users[1].Mailbox = m.Users[0].Mailbox },
		"foreign member":   func(m *Manifest) { m.Groups[0].Group.Members[0].ID = mesh.ID{7} },
		"postmaster":       func(m *Manifest) { m.Domains[0].Postmaster = mesh.ID{7} },
		"control text":     func(m *Manifest) { m.Users[0].Name = "\x1b[2J" },
		"reserved domain":  func(m *Manifest) { m.Domains[0].Aliases = []string{"x.deleted.invalid"} },
		"selector":         func(m *Manifest) { m.DKIMName = "a.b\r\nc" },
		"too many":         func(m *Manifest) { m.Aliases = make([]domain.Alias, maxItems+1) },
	} {
		m := must(Decode(valid, declared))
		change(m)
		if _, err := Decode(m.Encode(), declared); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestStoredFormats(t *testing.T) {
	m := &Manifest{Version: 1, Domains: []Domain{{ID: mesh.ID{1}, Name: "a.test"}},
		Users: []User{{ID: mesh.ID{2}, Mailbox: mesh.MailboxID{3}, Address: "u@a.test", Verifier: []byte{4}}}}
	const stored = "a401010281a30150010000000000000000000000000000000266612e746573740450000000000000000000000000000000000381" +
		"a401500200000000000000000000000000000002500300000000000000000000000000000003687540612e746573740641040aa0"
	const digest = "b2432cd7f063c388d2a9202aa6c095d4"
	decoded := must(Decode(must(hex.DecodeString(stored)), declared))
	if got := hex.EncodeToString(m.Encode()); got != stored || decoded.Digest() != digest {
		t.Errorf("manifest %s with the digest %s", got, m.Digest())
	}
	c := newCompany(t, 1, "hq", "anna@company.test")
	c.do(&domain.SetSettings{Values: map[string]string{"merge.0000000000000002": `{"version":1,"stage":"committed",` +
		`"node":"0000000000000002","name":"plzen","host":"h.test","key":"aa","next_key":"bb","next_seal":"cc","candidate":true,` +
		`"digest":"dd","domains":["a.test"],"by":"anna","since":"2026-12-01T09:00:00Z","lost":["u@a.test"],"lost_count":1}`}})
	want := record{1, Committed, 2, "plzen", "h.test", "aa", "bb", "cc", true, "dd", []string{"a.test"}, "anna", c.now,
		[]string{"u@a.test"}, 1}
	if got := records(c.state); !slices.Equal(encode(got), encode([]record{want})) {
		t.Errorf("records %+v", got)
	}
}

// Whatever a company accepts must be created completely, and must leave its own user alone.
func FuzzManifest(f *testing.F) {
	f.Add(newScenario(f, separateDomain).manifest.Encode())
	f.Add(newScenario(f, sharedDomain).manifest.Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := Decode(data, declared)
		if err != nil {
			return
		}
		hq, server := newCompany(t, 1, "hq", "anna@company.test"), record{Node: 2, Name: "plzen"}
		if len(hq.target.conflictsFor(m, server, domain.Level, true)) > 0 {
			return
		}
		m.items()
		notes(hq.state, m, server)
		anna := hq.user("anna")
		hq.do(&domain.AdmitNode{ID: 2, Name: "plzen", Key: mesh.KeyHash{2}, Seal: hq.key.SealKey()})
		if err := newCreator(hq.state, m, server, func(b domain.Body) error {
			_,
				err := hq.apply(domain.Command{Actor: "admin", Body: b})
			return err
		}).run(); err != nil {
			t.Fatal(err)
		}
		for _, u := range hq.state.Users() {
			if u.ID != anna.ID && hq.state.MaySend(u.ID, must(mesh.ParseAddress(anna.Address))) {
				t.Errorf("%s may send as anna", u.Address)
			}
		}
		if got := hq.user("anna"); got.Mailbox != anna.Mailbox || hq.target.countCreated(m) != len(m.Users) {
			t.Errorf("anna is %+v, or a user is missing", got)
		}
	})
}
