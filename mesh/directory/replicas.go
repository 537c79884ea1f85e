package directory

import "time"

// maxReplicationLag is how long a server may lack an entry that another one has. By default, Active Directory
// replicates between sites every three hours, and a change may need two hops.
const maxReplicationLag = 6 * time.Hour

// Replicas tracks which entries each directory server has returned, because a lagging replica lacks entries that others
// have. A missing entry counts as deleted immediately if the same server returned it before, and otherwise after six
// hours. The zero value is ready to use. It is not safe for concurrent use.
type Replicas struct {
	seen         map[string]map[string]bool // by server and entry ID; IDs are never reused, so none is removed
	missingSince map[string]time.Time       // since when every response has lacked an ID
}

// Record records that server returned the entry with the given ID.
func (r *Replicas) Record(server, id string) {
	if r.seen == nil {
		r.seen, r.missingSince = map[string]map[string]bool{}, map[string]time.Time{}
	}
	if r.seen[server] == nil {
		r.seen[server] = map[string]bool{}
	}
	r.seen[server][id] = true
	delete(r.missingSince, id)
}

// Gone reports whether an entry that server lacks has been deleted from the directory.
func (r *Replicas) Gone(server, id string, now time.Time) bool {
	if r.seen[server][id] {
		return true
	}
	since, known := r.missingSince[id]
	if !known {
		if since = now; r.missingSince == nil {
			r.seen, r.missingSince = map[string]map[string]bool{}, map[string]time.Time{}
		}
		r.missingSince[id] = now
	}
	return now.Sub(since) >= maxReplicationLag
}
