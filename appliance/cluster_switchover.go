package appliance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"strings"
	"time"

	"posthouse/appliance/cluster/join"
	"posthouse/appliance/cluster/merge"
	"posthouse/appliance/cluster/switchover"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/election"
	"posthouse/mesh/identity"
	"posthouse/transport/link"
)

// joiningOffice implements switchover.Office.
type joiningOffice struct {
	n *Node
	// joiner remembers which office has the offer. The switchover makes one call at a time.
	joiner *join.Joiner
}

// nextKeyFile holds the key that the other company approves and this node adopts.
func (o *joiningOffice) nextKeyFile() string { return filepath.Join(o.n.cfg.DataDir, "node.key.next") }

// checkAlone returns a *join.Failure if the company has other offices.
func (o *joiningOffice) checkAlone() error {
	var others []string
	for _, x := range o.n.state.Members() {
		if x.ID != o.n.id {
			others = append(others, x.Name)
		}
	}
	if len(others) == 0 {
		return nil
	}
	return &join.Failure{Code: "join.several-offices", Permanent: true,
		Text: fmt.Sprintf("Only a company with one office can join another company, but this one also has %s.", apitypes.FormatList(others)),
		NextStep: fmt.Sprintf("Close the other offices first, starting with: posthouse node leave %s --move-to %s.", others[0],
			o.n.cfg.Name)}
}

// manifest returns the current users, with their secrets sealed to key.
func (o *joiningOffice) manifest(key *identity.Key) (*merge.Manifest, error) {
	if err := o.checkAlone(); err != nil {
		return nil, err
	}
	m, err := merge.Build(o.n.state, o.n.id, key.SealKey(), o.n.now())
	if err != nil {
		return nil, &join.Failure{Code: "join.manifest", Text: sentence(err.Error()), Permanent: true, Cause: err}
	}
	return m, nil
}

func (o *joiningOffice) client(p switchover.Plan) merge.Client {
	if o.joiner == nil {
		o.joiner = o.n.members.joiner(p.Intent.BranchOnly)
		newRequest := o.joiner.NewRequest
		o.joiner.NewRequest = func() join.Request {
			q := newRequest()
			q.DisplayName = p.Intent.DisplayName
			return q
		}
	}
	return merge.Client{Joiner: o.joiner, Intent: p.Intent}
}

// send offers the current users. Conflicts are a permanent *join.Failure.
func (o *joiningOffice) send(ctx context.Context, p switchover.Plan, isFinal bool) (*merge.Manifest, merge.Answer, error) {
	key, err := identity.Load(o.nextKeyFile())
	if err != nil {
		return nil, merge.Answer{}, &join.Failure{Code: "join.key", Text: sentence(err.Error()), Permanent: true, Cause: err}
	}
	m, err := o.manifest(key)
	if err != nil {
		return nil, merge.Answer{}, err
	}
	answer, err := o.client(p).Offer(ctx, merge.Offer{Manifest: m, NextKey: key.Hash(), NextSeal: key.SealKey(), Commit: isFinal})
	if err == nil && answer.Stage == merge.Conflicting {
		err = &join.Failure{Code: "join.conflicts", Permanent: true,
			Text:     fmt.Sprintf("This server's users cannot join %s yet.", p.Company) + "\n" + strings.Join(answer.Conflicts, "\n") + "\n",
			NextStep: "Resolve these conflicts in either company, then run the command again."}
	}
	return m, answer, err
}

// Offer implements switchover.Office: it offers this office's users to the company being joined. It
// returns the encoded list of users if that company has approved the list, and an error until then.
func (o *joiningOffice) Offer(ctx context.Context, p switchover.Plan, isFinal bool) ([]byte, error) {
	m, answer, err := o.send(ctx, p, isFinal)
	if err != nil {
		return nil, err
	}
	for _, note := range answer.Notes {
		o.n.members.joinLine(note)
	}
	if answer.Stage == merge.Committed || answer.Stage == merge.Approved && !isFinal {
		return m.Encode(), nil
	}
	return nil, &join.Failure{Code: "join.pending",
		Text: fmt.Sprintf("This office is waiting for an administrator to approve %s; its code is %s.",
			apitypes.Pluralize(m.UserCount(), "user", "users"), answer.Code),
		NextStep: fmt.Sprintf("The administrator must verify the code and then run at the other company: posthouse merge approve %s.",
			o.n.cfg.Name)}
}

// Withdraw implements switchover.Office: it cancels this office's request to join another company.
func (o *joiningOffice) Withdraw(ctx context.Context, p switchover.Plan) error {
	return o.client(p).Withdraw(ctx)
}

// BackUp implements switchover.Office: it backs up this office to p.BackupFolder before the office
// joins another company.
func (o *joiningOffice) BackUp(ctx context.Context, p switchover.Plan) error {
	return o.n.backups.BackUpTo(ctx, p.BackupFolder, p.BackupKey)
}

// Freeze implements switchover.Office: it refuses changes to the company configuration until thaw
// is called, and waits for the changes in progress.
func (o *joiningOffice) Freeze(ctx context.Context) (thaw func(), err error) {
	if err = o.n.changes.freeze(ctx); err == nil {
		err = o.n.elections.WaitUntilCaughtUp(ctx) // a proposal whose caller gave up may still be applied
	}
	return o.n.changes.thaw, err
}

// Discard implements switchover.Office: it deletes the backup and the new node key that were
// prepared for a canceled attempt to join another company.
func (o *joiningOffice) Discard(p switchover.Plan) error {
	if err := o.n.backups.RemoveFrom(p.BackupFolder); err != nil { // the directory may be the reason for canceling
		o.n.logger("join").Warn("could not delete the backup of a canceled join", "dir", p.BackupFolder, "err", err)
	}
	return o.n.env.Files.Remove(o.nextKeyFile())
}

// Restart implements switchover.Office: it stops this Node, so that the running process starts a new
// Node in its place.
func (o *joiningOffice) Restart() { machine{o.n}.Restart() }

// formerCompanyFiles would be wrong in another company. An admin console session, for example, names its account.
var formerCompanyFiles = []string{"sessions.json", "factors.json", "access-hits.json", "reunion.json", "restore.json"}

// Leave implements switchover.Office: it deletes the former company's configuration and election
// state, and installs the node key that the new company has approved.
func (o *joiningOffice) Leave(p switchover.Plan) error {
	n := o.n
	m, err := merge.Decode(p.Manifest)
	if err != nil {
		return err
	}
	key, err := identity.Load(o.nextKeyFile())
	if err != nil {
		return err
	}
	storage, err := n.env.OpenElection(filepath.Join(n.cfg.DataDir, "election"))
	if err == nil {
		err = election.Reset(storage)
	}
	for _, name := range formerCompanyFiles {
		err = errors.Join(err, n.env.Files.Remove(filepath.Join(n.cfg.DataDir, name)))
	}
	if err != nil {
		return err
	}
	n.logger("join").Info("discarded the former company")
	if err := key.Install(filepath.Join(n.cfg.DataDir, "node.key")); err != nil {
		return err
	}
	n.logger("join").Info("adopted the new key")
	return n.record.Update(func(r *record) {
		nights := maps.Clone(r.OwnerlessNights)
		for _, u := range m.Users {
			delete(nights, u.Mailbox) // the other company starts a new period for restoring deleted users
		}
		*r = record{Version: r.Version, Node: r.Node, BootCount: r.BootCount, Host: r.Host, JoinAddresses: r.JoinAddresses,
			OwnerlessNights: nights}
	})
}

// Complete implements switchover.Office: it asks another office of the new company to create this
// office's users, and returns nil once they exist.
func (o *joiningOffice) Complete(ctx context.Context, p switchover.Plan) error {
	n := o.n
	m, err := merge.Decode(p.Manifest)
	if err != nil {
		return err
	}
	if !n.elections.WaitUntilFounded(ctx) {
		return context.Cause(ctx)
	}
	if err := n.elections.WaitUntilCaughtUp(ctx); err != nil {
		return err
	}
	n.members.joinLine("waiting for the users to be created")
	err = errors.New("no other master candidate is reachable")
	for _, x := range n.state.Members() {
		if x.ID == n.id || !x.Candidate() || !n.peers.IsReachable(x.ID) {
			continue
		}
		if err = o.completeAt(ctx, x.ID, m); err == nil {
			return errors.Join(n.elections.WaitUntilCaughtUp(ctx), n.env.Files.Remove(o.nextKeyFile()))
		}
	}
	return err
}

// completeAt has one master candidate create the users.
func (o *joiningOffice) completeAt(ctx context.Context, candidate mesh.NodeID, m *merge.Manifest) error {
	for {
		stream, err := o.n.link.Dial(ctx, candidate, merge.Service, link.Control)
		if err != nil {
			return err
		}
		progress, err := merge.Complete(ctx, stream, m, o.n.key)
		if err != nil {
			return err
		}
		o.n.members.joinLine(fmt.Sprintf("created %d of %d mailboxes", progress.Created, len(m.Users)))
		for _, change := range progress.Changes {
			o.n.members.joinLine(change)
		}
		if progress.IsDone {
			return nil
		}
	}
}

// isArriving reports whether this node has left its company, and its users may not exist in the other one yet.
func (n *Node) isArriving() bool { return n.switchover.Plan().Stage == switchover.Arriving }

// arrivalParts is what an arriving node runs instead of its parts. Its queue and its mail listeners stay closed
// too, so that no delivery, rule or cleanup mistakes a user who has not been created yet for a deleted one.
func arrivalParts(n *Node) parts {
	return parts{{Name: "mesh", Services: []Service{{Name: serviceCall, Serve: calls{n}.answer}}}}
}

// arriveInCompany waits until the users exist, and then asks for an ordinary start.
func (n *Node) arriveInCompany(ctx context.Context) error {
	n.life.SetStage("this office is joining " + n.switchover.Plan().Company + " with its users")
	if err := n.switchover.Arrive(ctx); err != nil {
		return err
	}
	select {
	case <-time.After(answerFirst): // posthouse join prints the last lines
		return &RestartError{}
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
