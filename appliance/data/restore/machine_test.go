package restore

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part/parttest"
	"posthouse/appliance/data/backup"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

// The machines that were named plzen, in order. The last one is a member.
const firstPlzen, secondPlzen, thirdPlzen mesh.NodeID = 2, 3, 4

// replacedTwice returns the restorer of a company in which plzen, the home of eva, was lost and replaced twice. Each machine
// has made a backup, and neither lost one has been restored.
func replacedTwice(t *testing.T) *Restorer {
	c := parttest.NewOffice(t)
	c.Apply(&domain.SetSettings{Values: map[string]string{
		"backup.restored." + firstPlzen.String(): "pending", "backup.restored." + secondPlzen.String(): "pending"}})
	backupTimes := map[string]time.Time{}
	for id := firstPlzen; id <= thirdPlzen; id++ {
		if id > firstPlzen {
			c.Apply(&domain.RevokeNode{Node: id - 1})
		}
		c.AddOffice("plzen", false)
		if id > firstPlzen {
			c.Apply(&domain.ReplaceNode{Old: id - 1, New: id})
		} else {
			c.Apply(&domain.CreateUser{User: domain.User{ID: identity.NewID(), Mailbox: mesh.MailboxID{2}, Address: "eva@company.test",
				Home: id}})
		}
		backupTimes["list "+id.String()+" brief\n"] = time.Now()
		time.Sleep(time.Hour)
	}
	dial := func(context.Context) (net.Conn, error) {
		here, there := net.Pipe()
		go func() {
			defer there.Close()
			request, _ := bufio.NewReader(there).ReadString('\n')
			if strings.HasPrefix(request, "points ") {
				json.NewEncoder(there).Encode([]backup.Point{})
				return
			}
			json.NewEncoder(there).Encode(backup.Summary{Office: "plzen", At: backupTimes[request], Files: []string{"segment"}})
		}()
		return here, nil
	}
	return New(c.Host(), Deps{Backups: fixedBackups{dial: dial}})
}

// fixedBackups reaches the same storage at every office.
type fixedBackups struct {
	Backups
	dial backup.Dial
}

func (b fixedBackups) Dialer(mesh.NodeID) backup.Dial { return b.dial }
func (fixedBackups) BackUpSoon()                      {}

func TestSeveralReplacedMachinesNeedAnID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type request = apitypes.RestoreRequest
		rs, first, second := replacedTwice(t), firstPlzen.String(), secondPlzen.String()
		wantRefused := func(r request) {
			t.Helper()
			got, err := rs.chooseMachine(t.Context(), r)
			e, ok := errors.AsType[*apitypes.Error](err)
			if !ok || e.Code != "backup.which" || !strings.Contains(e.Text, first) || !strings.Contains(e.Text, second) ||
				strings.Contains(e.Text, thirdPlzen.String()) {
				t.Errorf("%+v selects %q, %v; want an error that names both replaced machines", r, got, err)
			}
		}
		wantChosen := func(r request, want string) {
			t.Helper()
			if got, err := rs.chooseMachine(t.Context(), r); got != want || err != nil {
				t.Errorf("%+v selects %q, %v; want %s", r, got, err, want)
			}
		}
		wantRefused(request{Office: "plzen"})
		wantRefused(request{Office: "Plzen", User: "eva@company.test"})
		wantRefused(request{User: "eva@company.test", AsOf: time.Now().Format(time.DateOnly)})
		for _, id := range []string{first, second, thirdPlzen.String()} {
			wantChosen(request{Office: id}, id)
		}

		rs.markRestored(t.Context(), firstPlzen)
		wantChosen(request{Office: "plzen"}, second)
		rs.markRestored(t.Context(), secondPlzen)
		wantRefused(request{Office: "plzen"}) // the newest backup was made before both restores
	})
}

func TestMissingMailboxesAreSelectedByMachineID(t *testing.T) {
	key, _, err := backup.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	for office, want := range map[string]string{"plzen": "anna eva", firstPlzen.String(): "anna", secondPlzen.String(): "eva",
		thirdPlzen.String(): "", "00000000000000ff": ""} {
		synctest.Test(t, func(t *testing.T) {
			rs := replacedTwice(t)
			backupTimes := map[string]time.Time{"anna": time.Unix(1, 0), "eva": time.Unix(2, 0)}
			if err := errors.Join(
				rs.records.put(restoreRecord{Owner: 1, Node: firstPlzen, BackupTime: backupTimes["anna"], Missing: []mesh.MailboxID{{1}}}),
				rs.records.put(restoreRecord{Owner: 1, Node: secondPlzen, BackupTime: backupTimes["eva"], Missing: []mesh.MailboxID{{2}}}),
			); err != nil {
				t.Fatal(err)
			}
			begun, err := rs.beginMissing(t.Context(), apitypes.RestoreRequest{Office: office, Missing: true, Key: key})
			if want == "" {
				if e, ok := errors.AsType[*apitypes.Error](err); !ok || e.Code != "restore.none" || !strings.Contains(e.Text, office) {
					t.Errorf("%s: got %v, want an error that names the machine", office, err)
				}
				return
			}
			if err == nil {
				err = (<-rs.job.begun)(t.Context())
			}
			var searched []string // no backup has these mailboxes, so each is skipped
			for _, text := range rs.job.get().Skipped {
				name, _, _ := strings.Cut(text, "@")
				searched = append(searched, name)
			}
			if got := strings.Join(searched, " "); got != want || err != nil {
				t.Errorf("%s: searched for %q, %v; want %s", office, got, err, want)
			}
			// The command finds the report to print by these two fields.
			if begun.Office != "plzen" || !begun.BackupTime.Equal(backupTimes[want]) {
				t.Errorf("%s: the state names the backup of %s from %v", office, begun.Office, begun.BackupTime)
			}
		})
	}
}
