package signins

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/passwords"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

type search = apitypes.SignInSearch

func TestRepeatsShareAnEntryAcrossARestart(t *testing.T) {
	o := newOffice(t)
	for range 600 {
		o.attempt(o.eva, signin.DAV, "192.0.2.1", nil)
		o.must(o.save(t.Context(), saveSoon))
	}
	if o.writes["signi"] != 1 {
		t.Errorf("600 equal attempts caused %d writes before the checkpoint", o.writes["signi"])
	}
	o.checkpoint()
	o.restart()
	o.attempt(o.eva, signin.DAV, "192.0.2.1", nil)
	for range 2 { // from memory and the store together, and then from the store alone
		got := o.search(search{}).SignIns
		if len(got) != 1 || got[0].Count != 601 || got[0].LastAt.Sub(got[0].At) != 600*time.Second {
			t.Fatalf("got %+v", got)
		}
		o.checkpoint()
		o.restart()
	}
}

func TestAFloodIsBoundedAndDisplacesNothing(t *testing.T) {
	o := newOffice(t)
	phone := o.addAppPassword("Phone")
	const guesses = 5000
	for i := range guesses {
		protocol := []signin.Protocol{signin.IMAP, signin.Protocol(fmt.Sprint("invented-", i))}[i%2]
		o.attempt(o.eva, protocol, fmt.Sprintf("10.1.%d.%d", i/256, i%256), signin.ErrWrongPassword)
		o.must(o.save(t.Context(), saveSoon))
	}
	if o.writes["signi"] != promptWrongPasswords {
		t.Errorf("the flood caused %d writes", o.writes["signi"])
	}
	o.attempt(o.eva, signin.Web, "192.0.2.2", signin.ErrWrongFactor)
	o.Record(signin.Attempt{Account: o.eva, Protocol: signin.IMAP, Proof: phone, From: netip.MustParseAddr("192.0.2.1")}, nil)
	got, total := o.search(search{}).SignIns, 0
	for _, x := range got[2:] {
		total += x.Count
	}
	if len(got) != maxWrongPasswords+4 || total != guesses || !got[2].IsSummary || got[1].IsSummary || got[0].AppPassword != "Phone" {
		t.Errorf("got %d entries for %d guesses, starting with %+v", len(got), total, got[:3])
	}
	if use := o.Usage(t.Context(), o.eva.ID).AppPasswords[phone.AppPasswordID]; use.From != "192.0.2.1" {
		t.Errorf("last use: %+v", use)
	}
}

func TestSearch(t *testing.T) {
	o := newOffice(t)
	o.attempt(o.eva, signin.IMAP, "192.0.2.1", nil)
	o.attempt(o.petr, signin.PasswordCheck, "2001:db8::2", signin.ErrWrongPassword)
	o.checkpoint()
	o.now = o.now.AddDate(0, 0, 2)
	midnight := o.now.Truncate(24 * time.Hour)
	o.attempt(o.eva, signin.Submission, "::ffff:198.51.100.3", passwords.AccessDenied)
	o.attempt(o.admin, signin.Admin, "192.0.2.4", signin.ErrWrongFactor)
	o.node.Apply(&domain.UpdateUser{User: o.eva.ID, Address: new("eva.nova@company.test")})
	o.node.Apply(&domain.DeleteUser{User: o.petr.ID})

	company := apitypes.Actor{Role: apitypes.CompanyAdmin}
	for _, c := range []struct {
		actor apitypes.Actor
		q     search
		want  string // the last digit of each address
	}{
		{company, search{}, "4321"},
		{company, search{Account: "Eva.Nova"}, "31"},
		{company, search{Account: "petr"}, "2"},
		{company, search{Account: "admin"}, "4"},
		{company, search{From: "192.0.2.0/24"}, "41"},
		{company, search{From: "198.51.100.3"}, "3"},
		{company, search{From: "2001:db8::/32", Protocol: "web"}, "2"},
		{company, search{Protocol: "SMTP"}, "3"},
		{company, search{Outcome: apitypes.SignInFailed}, "432"},
		{company, search{Outcome: apitypes.SignInWrongCode}, "4"},
		{company, search{Since: midnight}, "43"},
		{company, search{Until: midnight}, "21"},
		{company, search{Since: time.Date(1, 1, 2, 0, 0, 0, 0, time.UTC), Until: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)}, "4321"},
		{apitypes.Actor{Role: apitypes.DomainAdmin}, search{}, "321"},
		{apitypes.Actor{Role: apitypes.OfficeAdmin, Office: o.node.ID}, search{}, "321"},
		{apitypes.Actor{Role: apitypes.OfficeAdmin, Office: 2}, search{}, ""},
	} {
		got := ""
		for c.q.Limit = 1; ; {
			list, err := o.Search(apitypes.WithActor(t.Context(), c.actor), c.q)
			o.must(err)
			for _, x := range list.SignIns {
				got += x.From[len(x.From)-1:]
			}
			if c.q.Page = list.NextPage; c.q.Page == "" {
				break
			}
		}
		if got != c.want {
			t.Errorf("%s, %+v: got %q, want %q", c.actor.Role, c.q, got, c.want)
		}
	}
	if x := o.search(search{Outcome: apitypes.SignInRefused}).SignIns[0]; x.Account != "eva.nova@company.test" || x.Reason != "access-rule" {
		t.Errorf("got %+v", x)
	}
	for _, q := range []search{{Account: "admin"}, {Account: "nobody"}, {From: "10.0.0"}, {Protocol: "nntp"}, {Outcome: "x"}, {Limit: -1},
		{Limit: 5001}, {Page: "x"}, {Since: midnight, Until: midnight}} {
		if _, err := o.Search(apitypes.WithActor(t.Context(), apitypes.Actor{Role: apitypes.DomainAdmin}), q); err == nil {
			t.Errorf("%+v was accepted", q)
		}
	}
}

func TestLastUseOutlivesTheHistory(t *testing.T) {
	o := newOffice(t)
	phone := o.addAppPassword("Phone")
	for i := range 10 {
		o.now = o.now.Add(time.Hour)
		for _, protocol := range []signin.Protocol{signin.IMAP, signin.DAV} {
			o.Record(signin.Attempt{Account: o.eva, Protocol: protocol, Proof: phone, From: netip.AddrFrom4([4]byte{10, 0, 0, byte(i)})}, nil)
		}
		o.checkpoint()
	}
	if o.writes["rules"] != 1 {
		t.Errorf("the mailbox's row was written %d times in one day", o.writes["rules"])
	}
	lastUse := o.now
	o.attempt(o.eva, signin.Submission, "192.0.2.1", nil)
	o.attempt(o.eva, signin.IMAP, "192.0.2.1", nil)
	o.attempt(o.eva, signin.IMAP, "192.0.2.9", passwords.AppPasswordRequired)
	o.attempt(o.eva, signin.Web, "192.0.2.8", nil)
	want := apitypes.CredentialUsage{
		AppPasswords: map[string]apitypes.CredentialUse{phone.AppPasswordID: {At: lastUse, From: "10.0.0.9", Protocols: []string{"dav", "imap"}}},
		MainPassword: []apitypes.CredentialUse{{At: lastUse.Add(2 * time.Second), From: "192.0.2.1", Protocols: []string{"imap", "submission"}}},
	}
	if got := o.Usage(t.Context(), o.eva.ID); !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}

	o.now = o.now.AddDate(0, 0, apitypes.SignInRetentionDays)
	if o.checkpoint(); len(o.search(search{}).SignIns) == 0 || len(o.days) != 0 {
		t.Errorf("the history was deleted early, or %d past days are in memory", len(o.days))
	}
	o.now = o.now.AddDate(0, 0, 1)
	o.checkpoint()
	o.must(o.store.Scan(rowPrefix, func(key string, _ []byte) bool { t.Errorf("%s was not deleted", key); return true }))
	got := o.Usage(t.Context(), o.eva.ID)
	if at := got.AppPasswords[phone.AppPasswordID].At; dayOf(at.UnixNano()) != dayOf(lastUse.UnixNano()) || got.MainPassword != nil {
		t.Errorf("after the retention period: %+v", got)
	}
}

func TestAFailedSaveIsRepeated(t *testing.T) {
	o := newOffice(t)
	o.attempt(o.eva, signin.IMAP, "192.0.2.1", nil)
	o.must(o.store.Hold(t.Context(), rowPrefix))
	if o.save(t.Context(), saveSoon) == nil {
		t.Fatal("the save did not fail")
	}
	o.store.Release(rowPrefix)
	o.checkpoint()
	if o.restart(); len(o.search(search{}).SignIns) != 1 {
		t.Error("the entry was lost")
	}
}

func TestStoredFormat(t *testing.T) {
	text := func(s string) string { return fmt.Sprintf("%02x%x", 0x60+len(s), s) }
	stored := "a3" + "0101" + "02" + text("eva@x") + "0381" + "b1" + "01" + text("refused") + "02" + text("access-rule") + "03" + text("web") +
		"04" + text("sso") + "05" + text("code") + "06" + text("id") + "0702" + "08" + text("Edge") + "09" + text("s") + "0af5" +
		"0b44c0000201" + "0c03" + "0d04" + "0e05" + "0f" + text("Phone") + "1006" + "1107"
	want := row{1, "eva@x", []entry{{traits{"refused", "access-rule", "web", "sso", "code", "id", 2, "Edge", "s", true},
		netip.MustParseAddr("192.0.2.1"), 3, 4, 5, "Phone", 6, 7}}}
	value, _ := hex.DecodeString(stored)
	if got := newOffice(t).decode("", value); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
	id := mesh.ID{1}
	if key := (dayKey{20788, credentials.Account{ID: id, IsAdmin: true}}).rowKey(); key != "signins/2026-12-01/a/"+id.String() {
		t.Errorf("got the key %s", key)
	}
}

func TestAnotherOfficeIsTrustedOnlySoFar(t *testing.T) {
	o := newOffice(t)
	branch := &domain.Node{ID: 2, Name: "praha"}
	valid := entry{traits: traits{Outcome: apitypes.SignInSuccess}, First: 1, Last: o.now.AddDate(1, 0, 0).UnixNano(), Count: 1}
	read := func(q query, hits ...hit) ([]hit, error) {
		b, err := cbor.Marshal(hits)
		o.must(err)
		return o.readHits(b, branch, &q)
	}
	got, err := read(query{Accounts: []credentials.Account{o.eva, o.admin}, WithAdmins: true},
		hit{Account: o.eva, Entry: valid}, hit{Account: o.petr, Entry: valid}, hit{Account: o.admin, Entry: valid})
	if err != nil || len(got) != 1 || got[0].Account != o.eva || got[0].office != branch.ID || got[0].Entry.Last != o.now.UnixNano() {
		t.Errorf("got %+v, %v", got, err)
	}
	for _, hits := range [][]hit{{{Name: "\x1b[2J", Entry: valid}}, {{Name: strings.Repeat("x", 255), Entry: valid}}, {{}},
		slices.Repeat([]hit{{Entry: valid}}, maxHits+1)} {
		if _, err := read(query{}, hits...); err == nil {
			t.Errorf("accepted %+v", hits[0])
		}
	}
	if o.mayAsk(branch.ID, &query{Accounts: []credentials.Account{o.eva}}) {
		t.Error("an office that is not a member may ask")
	}
}

func FuzzOfficeMessages(f *testing.F) {
	o := newOffice(f)
	o.attempt(o.eva, signin.IMAP, "192.0.2.1", nil)
	for _, seed := range []any{query{Limit: 1, Network: netip.MustParsePrefix("192.0.2.0/24")},
		query{Accounts: []credentials.Account{o.eva}, IsSummary: true}, []hit{{Entry: entry{First: 1, Last: 1, Count: 1}}}} {
		b, err := cbor.Marshal(seed)
		o.must(err)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		hits, _ := o.readHits(b, &domain.Node{ID: 2}, &query{})
		var q query
		if cbor.Unmarshal(b, &q) == nil && q.isWellFormed() {
			own, err := o.answer(t.Context(), &q)
			if hits = append(hits, own...); err != nil {
				t.Fatal(err)
			}
		}
		for i := range hits {
			if x := o.describe(&hits[i]); x.Count < 1 || x.LastAt.Before(x.At) {
				t.Errorf("got %+v", x)
			}
		}
	})
}

func BenchmarkRecordRepeat(b *testing.B) {
	o := newOffice(b)
	a := signin.Attempt{Account: o.eva, Protocol: signin.DAV, Proof: o.addAppPassword("Phone"), From: netip.MustParseAddr("192.0.2.1")}
	for b.ReportAllocs(); b.Loop(); {
		o.Record(a, nil)
	}
}
