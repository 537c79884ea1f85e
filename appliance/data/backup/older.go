package backup

import (
	"encoding/json"
	"errors"
	"io"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// Releases before 1.6 handle only lists that fit into one line, and delete the files that their lists omit. This file makes
// them refuse a large backup, and names the office to update.

// ErrOlderStore means that the destination runs a version that cannot handle a backup with so many files.
var ErrOlderStore = errors.New("the office that stores the backup must be updated, because the backup has too many files for its version")

// ExplainOlder returns the user-facing error for an office whose version cannot handle a large backup.
func ExplainOlder(office string) *apitypes.Error {
	return apitypes.Errorf(apitypes.Conflict, "backup.version", "%s runs a version that cannot handle a backup with this many files.", office).
		WithNext("Update Posthouse at that office.")
}

// guardID is the ID of an empty manifest that exists while the latest backup is large. Its version keeps older releases from
// loading the history, and thus from deleting or replacing any file, even if there are no restore points.
const guardID = 0

// refuseOlder notes that a peer needs an update, and returns the reason.
func (s *Store) refuseOlder(peer mesh.NodeID) error {
	if s.onOlder == nil {
		return ExplainOlder(peer.String())
	}
	return s.onOlder(peer)
}

// refuseList replies to a release that reads no pages and has asked for a list that needs them.
func (s *Store) refuseList(peer mesh.NodeID, x Summary, isSender bool, w io.Writer) error {
	reason := s.refuseOlder(peer)
	if isSender { // the reply has no field for an error, but the sender's status quotes an invalid time
		return json.NewEncoder(w).Encode(map[string]string{"at": reason.Error()})
	}
	return json.NewEncoder(w).Encode(x.stub()) // after an error, a restore would look for an earlier backup elsewhere
}

// refusal records that an office's request was refused because of its version.
type refusal struct {
	version string
	at      time.Time
}

// noteOlder implements Store.onOlder.
func (b *Backups) noteOlder(peer mesh.NodeID) error {
	if x, ok := b.state.Node(peer); ok {
		b.mu.Lock()
		b.refused[peer] = refusal{version: x.Version, at: time.Now()}
		b.mu.Unlock()
		b.Lifecycle.Changes.Send()
	}
	return ExplainOlder(b.state.NodeName(peer))
}

// olderConditions warns of each office that was refused recently and has not been updated since.
func (b *Backups) olderConditions(add func(alerts.Condition)) {
	for _, x := range b.state.Members() {
		b.mu.Lock()
		r, isRefused := b.refused[x.ID]
		b.mu.Unlock()

		if isRefused && r.version == x.Version && time.Since(r.at) < old {
			e := ExplainOlder(x.Name)
			add(alerts.Warningf(alerts.LargeBackupUnsupported, x.Name, "%v", e.TextPhrase()).WithNext("%v", e.NextPhrase()))
		}
	}
}
