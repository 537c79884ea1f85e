package restore

import (
	"slices"
	"testing"
	"time"

	"posthouse/appliance/core/part"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas/arrival"
	"posthouse/mailstore/replica"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

func TestEachMailboxComesFromItsNewestBackup(t *testing.T) {
	hour := func(h int) time.Time { return time.Date(2027, 1, 1, h, 0, 0, 0, time.UTC) }
	karel, eva, ota := &domain.User{Mailbox: mesh.MailboxID{1}}, &domain.User{Mailbox: mesh.MailboxID{2}},
		&domain.User{Mailbox: mesh.MailboxID{3}}
	backups := []previousBackup{
		{keptBackup{kept: backup.Summary{At: hour(5)}}, map[mesh.MailboxID]uint64{karel.Mailbox: 1, eva.Mailbox: 1, ota.Mailbox: 1}},
		{keptBackup{kept: backup.Summary{At: hour(4)}}, map[mesh.MailboxID]uint64{karel.Mailbox: 2}}, // this office's clock is slow
	}
	// The restored office has a newer copy of Ota's mailbox, and no backup has the last user's.
	users := []*domain.User{karel, eva, ota, {Mailbox: mesh.MailboxID{4}}}
	got := chooseBackups(users, backups, map[mesh.MailboxID]time.Time{ota.Mailbox: hour(6)})
	if !slices.Equal(got[0], []*domain.User{eva}) || !slices.Equal(got[1], []*domain.User{karel}) {
		t.Errorf("chosen = %v", got)
	}
}

func TestAReplicaInABackupIsNotTheCurrentMailbox(t *testing.T) {
	u, checkpoint := &domain.User{Mailbox: mesh.MailboxID{1}, HomeVersion: 2}, &replica.Checkpoint{}
	for name, c := range map[string]struct {
		arrival               arrival.Record
		wasTakenOver          bool
		hosted                map[mesh.MailboxID]uint64
		isMissing, isOutdated bool
	}{
		"a completed move":        {arrival: arrival.Record{Version: 2, Ready: true, Replica: checkpoint, IsFinal: true}},
		"a replica":               {arrival: arrival.Record{Version: 2, Ready: true, Replica: checkpoint}, isOutdated: true},
		"an incomplete replica":   {arrival: arrival.Record{Version: 2, Replica: checkpoint}, isMissing: true},
		"taken over since":        {arrival: arrival.Record{Version: 2, Ready: true, Served: true}, wasTakenOver: true, isOutdated: true},
		"taken over before, live": {wasTakenOver: true, hosted: map[mesh.MailboxID]uint64{u.Mailbox: 2}},
	} {
		r := restoreRecord{Mailboxes: c.hosted, LostAt: time.Now()}
		if r.classify(u, c.arrival, c.wasTakenOver); (len(r.Missing) > 0) != c.isMissing || (len(r.Outdated) > 0) != c.isOutdated {
			t.Errorf("%s: missing %v, outdated %v", name, r.Missing, r.Outdated)
		}
	}
}

type fixedOffice struct {
	part.Offices
	id mesh.NodeID
}

func (o fixedOffice) Self() mesh.NodeID { return o.id }

func TestRestoreRecordsSurviveARestart(t *testing.T) {
	karel := mesh.MailboxID{1}
	file := []byte(`{"version":1,"restores":[{"owner":"0000000000000007","node":"0000000000000007","office":"plzen",` +
		`"backup_time":"2027-01-01T19:50:00Z","restored_at":"2027-01-02T08:00:00Z","lost_at":"2027-01-02T08:00:00Z","mailboxes":{},` +
		`"missing":["` + karel.String() + `"]}]}`)
	h := parttest.NewOffice(t).Host()
	if err := h.Env.Files.Write((&recordStore{d: h, file: recordsFile}).path(), file, 0o600); err != nil {
		t.Fatal(err)
	}
	start := func(id mesh.NodeID) *recordStore {
		h.Offices = fixedOffice{id: id}
		return &recordStore{d: h, file: recordsFile}
	}
	if got := start(8).list(); len(got) > 0 {
		t.Errorf("a machine that did not become the office has records: %v", got)
	}
	if err := start(7).updateEach(func(r *restoreRecord) { r.markRecovered(karel, backupSource{Office: "praha"}) }); err != nil {
		t.Fatal(err)
	}
	got := start(7).list()
	if len(got) != 1 || got[0].Office != "plzen" || len(got[0].Missing) > 0 || got[0].Recovered[karel].Office != "praha" {
		t.Errorf("records = %+v", got)
	}
}
