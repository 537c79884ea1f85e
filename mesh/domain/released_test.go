package domain

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"posthouse/mesh"
)

// Data written by a released version must open in every later one. testdata/released has a folder for each release,
// written by that release:
//
//	fields    one command of each kind and one record of each kind, with every field set
//	log       the commands of a small company, which from 1.4 on ends by finalizing, and from 1.6 on has a refused command
//	snapshot  the state that these commands made
//
// All files but the snapshot are sequences of a 4-byte big-endian length and bytes. A record begins with its kind.
//
// A new release gets its folder with: go test ./mesh/domain -run TestReleased -write-release COMMIT
var writeRelease = flag.String("write-release", "", "write the fixtures of this version under the name of its commit")

func TestReleasedCommandsAndRecordsAreRead(t *testing.T) {
	if *writeRelease != "" {
		writeFixtures(t, filepath.Join("testdata", "released", *writeRelease))
	}
	for _, dir := range releases(t) {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			for _, b := range entries(t, filepath.Join(dir, "fields")) {
				if b[0] == 0 {
					if _, err := Decode(b[1:]); err != nil {
						t.Error(err)
					}
				} else if err := newState().addRecord(recordKind(b[0]), b[1:]); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestReleasedLogsMakeTheSameState(t *testing.T) {
	for _, dir := range releases(t) {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			replayed, restored := NewMachine(), NewMachine()
			for i, b := range entries(t, filepath.Join(dir, "log")) {
				if _, err := replayed.ApplyResult(uint64(i+1), 1, b); err != nil {
					t.Fatalf("command %d: %v", i+1, err)
				}
			}
			b, err := os.ReadFile(filepath.Join(dir, "snapshot"))
			if err != nil {
				t.Fatal(err)
			}
			if err := restored.Restore(bytes.NewReader(b)); err != nil {
				t.Fatal(err)
			}
			for _, m := range []*Machine{replayed, restored} {
				for i := range m.s.journal { // the wording may change between versions
					m.s.journal[i].Text, m.s.journal[i].Res.Text = "", ""
				}
			}
			if replayed.Hash() != restored.Hash() {
				t.Error("the commands make another state than they did")
				for id, n := range restored.s.nodes {
					t.Logf("%+v\nwas %+v", replayed.s.nodes[id], n)
				}
				for i, e := range restored.s.journal {
					if now := replayed.s.journal[i]; now != e {
						t.Logf("%s: %+v, was %+v", e.Kind, now.Res, e.Res)
					}
				}
			}
		})
	}
}

func releases(t *testing.T) []string {
	dirs, err := filepath.Glob(filepath.Join("testdata", "released", "*"))
	if err != nil || len(dirs) < 2 {
		t.Fatal("the fixtures of released versions are missing", err)
	}
	return dirs
}

func entries(t *testing.T, path string) (out [][]byte) {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for len(b) > 0 {
		n := 4 + binary.BigEndian.Uint32(b)
		out, b = append(out, b[4:n]), b[n:]
	}
	return out
}

func writeFixtures(t *testing.T, dir string) {
	var fields, log []byte
	add := func(to *[]byte, b []byte) { *to = append(binary.BigEndian.AppendUint32(*to, uint32(len(b))), b...) }
	for k := range Kind(1000) {
		if info, ok := kinds[k]; ok {
			c := &Command{Body: info.new(), Seal: new(Reseal)}
			fill(reflect.ValueOf(c.Body).Elem())
			fill(reflect.ValueOf(c.Seal).Elem())
			c.ID, c.Actor, c.Via, c.At = id(1), "anna", founder, 1
			add(&fields, append([]byte{0}, c.Encode()...))
		}
	}
	for kind, record := range map[recordKind]any{
		recHead: new(head), recLineage: new(Lineage), recSettings: new(Settings), recDomain: new(Domain), recNode: new(Node),
		recUser: new(User), recGroup: new(Group), recAlias: new(Alias), recDevice: new(Device), recToken: new(Token), recPending: new(Pending),
		recEntry: new(Entry), recCandidateKey: new(CandidateKey), recAuthority: new(Authority), recAdmin: new(Admin),
	} {
		fill(reflect.ValueOf(record).Elem())
		add(&fields, append([]byte{byte(kind)}, mustEncode(record)...))
	}
	m := NewMachine()
	refused := overInitialLimits()
	for i, b := range append(smallCompany(), refused, &Finalize{}) {
		c := Command{ID: id(500 + i), Actor: "anna", Via: founder, At: Time(1_800_000_000_000 + 1000*i), Body: b}
		add(&log, c.Encode())
		if r, err := m.ApplyResult(uint64(i+1), 1, c.Encode()); err != nil || (r.Code != OK) != (b == refused) {
			t.Fatalf("command %d: %+v, %v", i+1, r, err)
		}
	}
	var snapshot bytes.Buffer
	m.Snapshot().WriteTo(&snapshot)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string][]byte{"fields": fields, "log": log, "snapshot": snapshot.Bytes()} {
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// overInitialLimits returns a command that only the limits before Finalize refuse. A replayed log must refuse it again.
func overInitialLimits() Body {
	attributes := map[string]string{}
	for i := range InitialLimits().Attributes + 1 {
		attributes[fmt.Sprintf("test.a%d", i)] = "x"
	}
	return &UpdateUser{User: id(10), Attributes: attributes}
}

// fill sets every field to a value that is not omitted when it is encoded.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			fill(v.Field(i))
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Array:
		for i := range v.Len() {
			fill(v.Index(i))
		}
	case reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		fill(key)
		fill(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int, reflect.Int64:
		v.SetInt(1)
	case reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		v.SetUint(1)
	default:
		panic(v.Type())
	}
}

// smallCompany returns the commands that found a company and change most of it once.
func smallCompany() []Body {
	anna, petr, eva := id(3), id(10), id(11)
	user := func(i int, address string, home mesh.NodeID) *CreateUser {
		return &CreateUser{User{ID: id(i), Mailbox: box(i), Address: address, Name: address[:4], Home: home}}
	}
	const plain = mesh.NodeID(0x33)
	return []Body{
		&Found{
			Lineage: id(1), Node: AdmitNode{ID: founder, Name: "hq", Key: key(1), Voter: true, Priority: 100, Seal: sealKey(founder)},
			Domain: Domain{ID: id(2), Name: "company.com"}, User: User{ID: anna, Mailbox: box(3), Address: "anna@company.com", Home: founder},
			Admin: theAdmin, Key: firstKey, Client: "mail.company.com",
			Authority: &Authority{Certificate: []byte("certificate"), Secret: Sealed{Candidates: []byte("box"), Key: 1}},
		},
		&CreateToken{ID: id(40), Public: bytes.Repeat([]byte{7}, 32), Name: "plzen"},
		&AdmitNode{ID: branch, Name: "plzen", Key: key(2), Seal: sealKey(branch), Addresses: []string{"192.0.2.2:44337"}, Voter: true,
			Token: id(40), Version: "0.1", Level: 1},
		&CreateToken{ID: id(41), Public: bytes.Repeat([]byte{8}, 32), Plain: true},
		&AdmitNode{ID: plain, Name: "brno", Key: key(3), Seal: sealKey(plain), Voter: true, Token: id(41)},
		&AskAdmission{ID: id(60), Key: key(57), Seal: mesh.SealKey{1}, Name: "cheb"},
		&RefusePending{ID: id(60)},
		user(10, "petr@company.com", branch),
		user(11, "eva1@company.com", branch),
		&UpdateUser{User: petr, Aliases: p([]string{"sales@company.com"}), Attributes: map[string]string{"calendar.hidden": "yes"}},
		&PutGroup{Group{ID: id(20), Address: "all@company.com", Members: []Target{{ID: petr}, {Address: "x@else.net"}}, Outside: true}},
		&ChangeMembers{Group: id(20), Add: []Target{{ID: eva}}},
		&PutAlias{Alias{ID: id(30), Address: "info@company.com", Targets: []Target{{ID: petr}, {ID: eva}}}},
		&PutDomain{Domain{ID: id(90), Name: "second.org", Aliases: []string{"zweite.org"}}},
		&PutDomain{Domain{ID: id(90), Name: "third.org"}},
		&PutDevice{Device{ID: id(70), CIDR: "192.168.0.0/16", Senders: []string{"printer@company.com"}}},
		&SetSettings{ClientName: p("imap.company.com"), Quota: p(int64(5 << 30)), Smarthost: p("smart.else.net:587"),
			Values:  map[string]string{"filter.junk": "6"},
			Secrets: map[string]*Sealed{"dkim.a": {Candidates: []byte("k"), Key: 1}}},
		&SetPassword{User: petr, Verifier: boxed(branch, "v")},
		&SetHome{User: petr, Home: founder},
		&DeleteUser{User: eva},
		&RestoreUser{User: eva},
		&CreateAdmin{Admin{ID: id(9002), Name: "karel", Verifier: Sealed{Candidates: []byte("v"), Key: 1}}},
		&UpdateNode{Node: branch, Host: p("plzen.company.com"), Priority: p(7)},
		&ReportVersion{Node: branch, Version: "0.2", Level: 1},
		&Reseal{Key: 1, New: &CandidateKey{Number: 2, Public: mesh.SealKey{2},
			Wraps: []Wrap{{founder, []byte("wrap")}, {branch, []byte("wrap")}}}, Links: []Link{{1, []byte("link")}}, Authority: []byte("box")},
		&RevokeNode{Node: plain},
		&Promote{Lineage: id(5), Generation: 2, Fork: 20},
	}
}

func TestReadOnlyFieldsAreNeverWritten(t *testing.T) {
	r := founded(t)
	prepare := func(b Body) ([]byte, error) {
		return r.m.Prepare((&Command{ID: id(9), Body: b}).Encode(), founder, r.now.Std())
	}
	raw, err := prepare(&AdmitNode{ID: branch, Name: "plzen", Key: key(2), Seal: sealKey(branch), Voter: true, OldMX: true})
	if err != nil {
		t.Fatal(err)
	}
	if c, err := Decode(raw); err != nil || c.Body.(*AdmitNode).OldMX {
		t.Errorf("%+v, %v", c, err)
	}
	if _, err := prepare(&SetSettings{ClientName: p("mailserver")}); err == nil {
		t.Error("mail programs are told half a host name")
	}
}
