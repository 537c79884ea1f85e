package mailboxmove

import (
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/takeover"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/journal/journaltest"
	"posthouse/mailstore/move"
	"posthouse/mailstore/rows"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestFindSeparation(t *testing.T) {
	const epoch = 4
	j, m := journaltest.NewDisk(t).Open(t), mesh.MailboxID{1}
	mail, store := mailstore.New(j, mailstore.Options{}), rows.New(j, time.Now)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(j.Start(t.Context()))
	must(mail.Create(t.Context(), m, epoch))
	box, err := mail.Mailbox(m)
	must(err)
	record := func(from mesh.NodeID, version uint64, epoch uint32) *takeover.Record {
		return &takeover.Record{From: from, Version: version, Position: mailstore.Position{Epoch: epoch, Record: 100}}
	}
	for _, r := range []*takeover.Record{record(1, 2, epoch), record(1, 4, epoch), record(2, 5, epoch)} {
		must(store.Update(t.Context(), "test", func(tx *rows.Tx) error { return takeover.Put(tx, m, r) }))
	}
	for name, test := range map[string]struct {
		formerHome  mesh.NodeID
		theirs      *takeover.Record
		wantVersion uint64 // 0 for no separation
		isReversed  bool
	}{
		"the office's latest failover":     {1, nil, 4, false},
		"their record is older":            {2, record(1, 4, epoch), 5, false},
		"no failover":                      {3, nil, 0, false},
		"they took over later":             {1, record(3, 6, epoch), 6, true},
		"they took over from another copy": {3, record(1, 6, epoch-1), 0, false},
	} {
		got, err := findSeparation(store, box, test.formerHome, test.theirs)
		must(err)
		switch {
		case got == nil && test.wantVersion == 0:
		case got == nil || got.Version != test.wantVersion || got.isReversed != test.isReversed || got.From != test.formerHome ||
			got.isReversed != (got.Position.Record == 0):
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestOnlyAFormerHomeMayHandOver(t *testing.T) {
	u, record := &domain.User{Before: []mesh.NodeID{1}}, &takeover.Record{}
	for name, test := range map[string]struct {
		office       *domain.Node
		claimed      *takeover.Record
		trusted      *takeover.Record
		isFormerHome bool
	}{
		"branch-only former home":  {&domain.Node{ID: 1}, record, nil, true},
		"other branch-only office": {&domain.Node{ID: 2}, record, nil, false},
		"candidate that took over": {&domain.Node{ID: 2, Voter: true}, record, record, true},
		"candidate after a move":   {&domain.Node{ID: 2, Voter: true}, nil, nil, true},
		"revoked candidate":        {&domain.Node{ID: 2, Voter: true, Removed: 1}, record, nil, false},
		"unknown office":           {nil, record, nil, false},
	} {
		if trusted, ok := checkFormerHome(u, test.office, test.claimed); trusted != test.trusted || ok != test.isFormerHome {
			t.Errorf("%s: got %v, %t", name, trusted, ok)
		}
	}
}

func TestDecideFiling(t *testing.T) {
	own := takeover.Record{Version: 4, RevokedKeys: 1}
	diverged := takeover.Record{Version: 4, RevokedKeys: 1, Epoch: 9}
	for name, test := range map[string]struct {
		split       separation
		revokedKeys int
		latest      uint64
		want        apitypes.FilingOutcome
	}{
		"revoked long before":  {separation{Record: own}, 1, 4, apitypes.FilingKept},
		"revoked and rejoined": {separation{Record: own}, 2, 4, apitypes.FilingRevoked},
		"diverged":             {separation{Record: diverged}, 1, 4, apitypes.FilingRestored},
		"failed over again":    {separation{Record: own}, 1, 5, apitypes.FilingSuperseded},
		"undone":               {separation{Record: own, isReversed: true}, 1, 2, apitypes.FilingSuperseded},
	} {
		office := &domain.Node{RevokedKeys: make([]mesh.KeyHash, test.revokedKeys)}
		if got := test.split.decideFiling(office, []takeover.Record{{Version: 2}, {Version: test.latest}}); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestMayChangeSettings(t *testing.T) {
	share := func(_ *separation, u *domain.User) {
		u.Disabled = true
		u.Attributes = sharing.Mailbox{}.Attributes()
	}
	offboard := func(s *separation, u *domain.User) {
		share(s, u)
		u.Attributes[sharing.OffboardedAttribute.Name] = "{}"
	}
	for name, test := range map[string]struct {
		change func(*separation, *domain.User)
		want   bool
	}{
		"nothing has happened": {func(*separation, *domain.User) {}, true},
		"revoked":              {func(s *separation, _ *domain.User) { s.filing = apitypes.FilingRevoked }, false},
		"1.6 took over":        {func(s *separation, _ *domain.User) { s.FolderNames = nil }, false},
		"secured before":       {func(s *separation, _ *domain.User) { s.IsUnderReview = true }, false},
		"new password":         {func(_ *separation, u *domain.User) { u.CredVersion++ }, false},
		"disabled":             {func(_ *separation, u *domain.User) { u.Disabled = true }, false},
		"shared mailbox":       {share, true},
		"offboarded":           {offboard, false},
	} {
		record := takeover.Record{FolderNames: map[uint32]string{1: "INBOX"}, CredVersion: 3}
		split, u := &separation{Record: record, filing: apitypes.FilingKept}, &domain.User{CredVersion: 3}
		test.change(split, u)
		if got := split.mayChangeSettings(u); got != test.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestReportSaysWhatBecameOfTheFiling(t *testing.T) {
	for _, test := range []struct {
		offer  apitypes.FilingOutcome
		filing *move.Filing
		want   string
	}{
		{apitypes.FilingKept, &move.Filing{Refiled: 3, Trashed: 2}, "not changed at the office hq (updated: 3, moved to Trash: 2)."},
		{apitypes.FilingKept, nil, "discarded. The office plzen was restored or reverted."},
		{apitypes.FilingRevoked, nil, "discarded. The office plzen had been revoked."},
		{apitypes.FilingSuperseded, nil, "discarded. The failover was undone, or another one has followed."},
	} {
		m := apitypes.Move{User: "eva@example.com", From: "plzen", To: "hq", State: apitypes.MoveDone, IsAfterFailover: true}
		noteFiling(&m, test.offer, test.filing)
		got := m.DescribeResult()
		if !strings.HasSuffix(got, test.want) {
			t.Errorf("got %q, want it to end with %q", got, test.want)
		}
	}
}
