package domain

import (
	"testing"

	"posthouse/mesh"
)

// Every kind of node proposes every kind of command. The test fails for a kind that has no case here.
func TestCommandPermissionsByNodeKind(t *testing.T) {
	const stranger = mesh.NodeID(0x99)
	m := theOffices(t) // candidates founder and second; plain, a plain member, home of user 12
	key := m.machines[founder].s.candidateKey().Number
	us, them := id(12), id(13)
	type try struct {
		body  Body
		plain bool // a plain member may propose it
	}
	tries := map[Kind][]try{
		KindFound:       {{&Found{}, false}},
		KindPromote:     {{&Promote{Lineage: id(5), Generation: 2}, false}},
		KindAdmitNode:   {{&AdmitNode{ID: 0x77, Name: "x", Key: mesh.KeyHash{1}, Seal: mesh.SealKey{1}, Voter: true}, false}},
		KindRevokeNode:  {{&RevokeNode{Node: founder}, false}, {&RevokeNode{Node: plain}, false}},
		KindReplaceNode: {{&ReplaceNode{founder, plain}, false}},
		KindUpdateNode: {
			{&UpdateNode{Node: plain, Addresses: &[]string{"192.0.2.9:44337"}}, true},
			{&UpdateNode{Node: founder, Addresses: &[]string{"192.0.2.9:44337"}}, false},
			{&UpdateNode{Node: plain, Voter: p(true)}, false},
			{&UpdateNode{Node: plain, MX: p(true)}, false},
			{&UpdateNode{Node: plain, Priority: p(999)}, false},
			{&UpdateNode{Node: plain, Name: p("hq")}, false},
			{&UpdateNode{Node: plain, Host: p("hq.company.com")}, false},
			{&UpdateNode{Node: plain, ClientName: p("mail.company.com")}, false},
			{&UpdateNode{Node: plain, Addresses: &[]string{"192.0.2.9:44337"}, Voter: p(true)}, false},
		},
		KindReportVersion: {{&ReportVersion{Node: plain, Version: "1", Level: 1}, true},
			{&ReportVersion{Node: founder, Version: "1", Level: 9}, false}},
		KindRenewNode:   {{&RenewNode{Node: plain, Incarnation: 1}, true}, {&RenewNode{Node: founder, Incarnation: 1}, false}},
		KindCreateUser:  {{&CreateUser{User{ID: id(90), Mailbox: box(90), Address: "x@company.com", Home: plain}}, false}},
		KindUpdateUser:  {{&UpdateUser{User: us, Name: p("x")}, false}},
		KindDeleteUser:  {{&DeleteUser{us}, false}},
		KindRestoreUser: {{&RestoreUser{us}, false}},
		KindSetPassword: {
			{&SetPassword{User: us, Verifier: boxed(plain, "x")}, true},
			{&SetPassword{User: them, Verifier: boxed(plain, "x")}, false},
		},
		KindSetHome:       {{&SetHome{User: them, Home: plain}, false}},
		KindCreateAdmin:   {{&CreateAdmin{Admin{ID: id(91), Name: "thief", Verifier: Sealed{Candidates: []byte("x"), Key: key}}}, false}},
		KindAdminPassword: {{&SetAdminPassword{theAdmin.ID, Sealed{Candidates: []byte("x"), Key: key}}, false}},
		KindDeleteAdmin:   {{&DeleteAdmin{theAdmin.ID}, false}},
		KindPutGroup:      {{&PutGroup{Group{ID: id(92), Address: "g@company.com"}}, false}},
		KindDeleteGroup:   {{&DeleteGroup{id(92)}, false}},
		KindChangeMembers: {{&ChangeMembers{Group: id(92)}, false}},
		KindPutAlias:      {{&PutAlias{Alias{ID: id(93), Address: "a@company.com", Targets: []Target{{ID: us}}}}, false}},
		KindDeleteAlias:   {{&DeleteAlias{id(93)}, false}},
		KindPutDomain:     {{&PutDomain{Domain{ID: id(94), Name: "x.org"}}, false}},
		KindDeleteDomain:  {{&DeleteDomain{id(94)}, false}},
		KindCreateToken:   {{&CreateToken{ID: id(95), Public: make([]byte, 32)}, false}},
		KindRevokeToken:   {{&RevokeToken{id(95)}, false}},
		KindAskAdmission:  {{&AskAdmission{ID: id(96), Key: mesh.KeyHash{2}, Seal: mesh.SealKey{1}, Name: "x"}, false}},
		KindFinalize:      {{&Finalize{}, false}},
		KindRefusePending: {{&RefusePending{id(96)}, false}},
		KindSetSettings:   {{&SetSettings{Smarthost: p("thief.example:25")}, false}},
		KindPutDevice:     {{&PutDevice{Device{ID: id(97), CIDR: "192.0.2.0/24"}}, false}},
		KindDeleteDevice:  {{&DeleteDevice{id(97)}, false}},
		KindReseal: {
			{&Reseal{Key: key, Users: []ResealUser{{User: us, Version: 1, Candidates: []byte("x")}}}, true},
			{&Reseal{Key: key, Users: []ResealUser{{User: them, Version: 1, Candidates: []byte("x")}}}, false},
			{&Reseal{Key: key, Admins: []ResealUser{{User: theAdmin.ID, Version: 1, Candidates: []byte("x")}}}, false},
			{&Reseal{Key: key, Authority: []byte("x")}, false},
			{&Reseal{Key: key, Secrets: []ResealSecret{{"dkim", 1, []byte("x")}}}, false},
			{&Reseal{Key: key, Wraps: []Wrap{{plain, []byte("x")}}}, false},
		},
	}
	s := m.machines[founder].s
	for k, info := range kinds {
		if info.plain == nil || len(tries[k]) == 0 {
			t.Errorf("%s: nothing says which nodes may ask for it", k)
			continue
		}
		for _, x := range tries[k] {
			if r := s.allows(x.body, plain); (r.Code == OK) != x.plain || r.Code != OK && r.Code != Forbidden {
				t.Errorf("%s %+v from a plain member: %s %s", k, x.body, r.Code, r.Text)
			}
			if r := s.allows(x.body, second); r.Code != OK {
				t.Errorf("%s from a candidate: %s %s", k, r.Code, r.Text)
			}
			if r := s.allows(x.body, stranger); r.Code != Forbidden {
				t.Errorf("%s from nobody's node: %s %s", k, r.Code, r.Text)
			}
		}
	}
	// A command that the master rejects never reaches the log, and the journal ignores the actor that a plain member
	// claims.
	before := len(m.log)
	if r := m.from(plain, &UpdateNode{Node: plain, Voter: p(true)}); r.Code != Forbidden || len(m.log) != before {
		t.Errorf("a plain member gave itself a vote: %s %s", r.Code, r.Text)
	}
	if r := m.from(plain, &ReportVersion{Node: plain, Version: "2", Level: 1}); r.Code != OK {
		t.Fatalf("%s %s", r.Code, r.Text)
	}
	entries, _ := m.machines[founder].CommandsSince(uint64(before))
	if len(entries) != 1 || entries[0].Actor == "admin" {
		t.Errorf("journal %+v", entries)
	}
}

func TestRevokedNodeRejoinsWithNewKeyAndKeepsUsers(t *testing.T) {
	m := theOffices(t)
	m.ok(&RevokeNode{Node: plain})
	old := m.machines[founder].s.nodes[plain]
	back := func(k mesh.KeyHash, name, host string) *AdmitNode {
		return &AdmitNode{ID: plain, Name: name, Host: host, Key: k, Seal: ring(plain + 1).Key.SealKey()}
	}
	for _, c := range []struct {
		what string
		b    *AdmitNode
		want Code
	}{
		{"with the revoked key", back(old.Key, old.Name, ""), KeyRevoked},
		{"under a name that was given away", back(key(501), m.machines[founder].s.nodes[second].Name, ""), NameTaken},
		{"with a new key", back(key(501), old.Name, ""), OK},
		{"a second time with the old key", back(old.Key, "another", ""), KeyRevoked},
		{"somebody else under its id", back(key(502), "another", ""), Conflict},
	} {
		if r := m.do(c.b); r.Code != c.want || r.Code == OK && r.Node != plain {
			t.Errorf("%s: %s %s", c.what, r.Code, r.Text)
		}
	}
	now := m.machines[founder]
	if n, ok := now.NodeByKey(key(501)); !ok || n.ID != plain {
		t.Error("its new key is not admitted")
	}
	if _, ok := now.NodeByKey(old.Key); ok {
		t.Error("its revoked key is admitted")
	}
	u, _ := now.User(id(12))
	if u.Home != plain || u.Verifier.To != plain {
		t.Fatalf("its people live at %s, their passwords are sealed to %s", u.Home, u.Verifier.To)
	}
	if _, err := ring(plain+1).Open(aboutVerifier(u.ID), u.Verifier.Home); err != nil {
		t.Errorf("it cannot open its people's passwords with its new key: %v", err)
	}
}

func TestNoTwoNodesShareAHostName(t *testing.T) {
	r := founded(t)
	r.ok(&UpdateNode{Node: founder, Host: p("hq.company.com")})
	r.no(NameTaken, &AdmitNode{ID: branch, Name: "plzen", Host: "HQ.company.com", Key: key(2), Seal: sealKey(branch)})
	r.ok(&AdmitNode{ID: branch, Name: "plzen", Host: "plzen.company.com", Key: key(2), Seal: sealKey(branch)})
	r.no(NameTaken, &UpdateNode{Node: branch, Host: p("hq.company.com")})
}
