package processes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/demo"
)

// replication follows replicas and restore points. The office that rolls back, plzen, stores the replicas of both others.
type replication struct {
	*workload
	point apitypes.RestorePoint // of plzen, made before its rollback
}

// replicaPlace returns the office that stores an office's replicas.
func replicaPlace(office string) string {
	if office == "plzen" {
		return "praha"
	}
	return "plzen"
}

// turnOn turns on replicas and restore points.
func (r *replication) turnOn() {
	r.t.Helper()
	r.eventually("replicas are turned on", func() error { // hq may not have reported its version yet
		return api.ChangeReplicas.Do(r.t.Context(), r.API("hq"), apitypes.ReplicasChange{On: true})
	})
	for _, office := range three {
		r.typed("hq", "", "replica", "set", office, "--to", replicaPlace(office))
	}
	r.typed("hq", "", "backup", "on", "praha", "--keep")
}

// prepareRollback waits until plzen has replicas, pinned mail and a restore point.
func (r *replication) prepareRollback() {
	r.t.Helper()
	r.sendFromPlzen("before the rollback")
	r.awaitReplicas()
	pin := regexp.MustCompile(`resend/[0-9a-f]{16}/`)
	r.eventually("plzen pins relayed mail", func() error {
		segments, err := filepath.Glob(filepath.Join(r.Node("plzen").DataDir, "log", "*.seg"))
		r.must(err)
		for _, name := range segments {
			if data, err := os.ReadFile(name); err == nil && pin.Match(data) {
				return nil
			}
		}
		return errors.New("its log has no pin")
	})
	r.typed("plzen", "", "backup", "now")
	r.eventually("plzen has a restore point", func() error {
		points := r.restorePoints()
		i := slices.IndexFunc(points, func(p apitypes.RestorePoint) bool { return p.IsDaily })
		if i < 0 {
			return fmt.Errorf("no daily point in %+v", points)
		}
		r.point = points[i]
		return nil
	})
}

// sendFromPlzen sends a message to a user at each office, and reads each copy through plzen.
func (r *replication) sendFromPlzen(subject string) {
	r.t.Helper()
	s, err := r.Submit(r.User("plzen", 2), "plzen")
	r.must(err)
	defer s.Close()
	r.must(s.Send(subject, r.User("hq", 1).Address, r.User("plzen", 1).Address, r.User("praha", 1).Address))
	for _, office := range three {
		r.awaitInInbox(r.User(office, 1), office, subject)
		r.awaitInInbox(r.User(office, 1), "plzen", subject)
	}
}

// awaitInInbox waits until a user who connects to an office finds each subject once.
func (r *replication) awaitInInbox(u demo.User, office string, subjects ...string) {
	r.t.Helper()
	u.Home = office
	r.eventually(u.Address+" reads mail at "+office, func() error {
		inbox, err := r.Inbox(u)
		return errors.Join(err, eachOnce(inbox, subjects))
	})
}

// awaitReplicas waits until every mailbox has a complete and current replica at its place.
func (r *replication) awaitReplicas() {
	r.t.Helper()
	r.eventually("all replicas are current", func() error {
		list, err := api.Replicas.Call(r.t.Context(), r.API("hq"))
		if err != nil || len(list.Offices) != len(three) {
			return fmt.Errorf("%d offices are listed: %v", len(list.Offices), err)
		}
		for _, o := range list.Offices {
			isCurrent := o.State == apitypes.ReplicasReplicating && len(o.Incomplete) == 0 && o.LagSeconds == 0 && o.Error == ""
			if !isCurrent || o.At != replicaPlace(o.Office) {
				return fmt.Errorf("%+v", o)
			}
		}
		return nil
	})
}

// restorePoints returns the points of plzen.
func (r *replication) restorePoints() (points []apitypes.RestorePoint) {
	r.t.Helper()
	b, err := api.OfficeBackup.Call(r.t.Context(), r.API("praha"))
	r.must(err)
	for _, stored := range b.Stored {
		if stored.Office == "plzen" {
			points = append(points, stored.Points...)
		}
	}
	return points
}

// checkRolledBack checks that plzen keeps its replicas current, and does not return them as old mail.
func (r *replication) checkRolledBack() {
	r.t.Helper()
	r.sendFromPlzen("during the rollback")
	r.awaitReplicas()
	r.checkNoOldMail()
}

// checkNoOldMail checks that no user has a folder such as "From plzen".
func (r *replication) checkNoOldMail() {
	r.t.Helper()
	for _, u := range r.users() {
		c := r.connect(*u.User)
		defer c.Close()
		list, err := c.List("", "From *", nil).Collect()
		r.must(err)
		for _, folder := range list {
			r.t.Errorf("round %d: %s has the folder %q", r.round, u.Address, folder.Mailbox)
		}
	}
}

// checkResumed checks that replication catches up by itself after plzen is updated again, so that a drill
// has nothing to repair. No mail is being sent.
func (r *replication) checkResumed() {
	r.t.Helper()
	r.awaitReplicas()
	for _, o := range JSON[apitypes.Replicas](r.t, r.typed("hq", "", "replica", "verify", "--json")).Offices {
		if d := o.Drill; d == nil || d.Mailboxes < o.Mailboxes || d.Messages == 0 || d.Repaired > 0 || len(d.Problems) > 0 {
			r.t.Errorf("the drill of the %d mailboxes at %s: %+v", o.Mailboxes, o.Office, d)
		}
	}
	r.checkNoOldMail()
	if points := r.restorePoints(); !slices.ContainsFunc(points, func(p apitypes.RestorePoint) bool {
		return p.ID == r.point.ID && p.At.Equal(r.point.At) && !p.IsDamaged
	}) {
		r.t.Errorf("the restore point %+v is lost or damaged: %+v", r.point, points)
	}
}

// failOverPraha stops praha permanently, and checks its mail in the replicas that went through the rollback.
func (r *replication) failOverPraha(traffic *Traffic) {
	r.t.Helper()
	users := []demo.User{r.User("praha", 0), r.User("praha", 1), r.User("praha", 2)}
	before, err := folders(r.Mesh, users[0])
	r.must(err)
	r.stop("praha")
	r.WaitFor("praha is down", 30*time.Second, func() bool {
		return api.PlanFailover.Do(r.t.Context(), r.API("hq"), "praha") == nil
	})
	r.agree(30*time.Second, "hq", "plzen")
	r.typed("hq", "", "office", "failover", "praha", "--yes")
	for i := range users {
		users[i].Home = "plzen"
	}
	r.awaitInInbox(users[1], "plzen", "before the rollback", "during the rollback")
	if missing := traffic.check(users, 0); missing != "" {
		r.t.Errorf("after the failover:%s", missing)
	}
	after, err := folders(r.Mesh, users[0])
	r.must(err)
	if diff := cmp.Diff(before, after, cmpopts.IgnoreFields(Folder{}, "Next")); diff != "" { // UIDNEXT jumps ahead
		r.t.Errorf("the mail of %s (-before +after):\n%.3000s", users[0].Address, diff)
	}
}
