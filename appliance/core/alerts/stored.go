package alerts

import "posthouse/appliance/core/laststatus"

// Stored is a Condition with the fields that its own JSON omits.
type Stored struct {
	Condition Condition `json:"condition"`
	Severity  Severity  `json:"severity"`
	Stage     int       `json:"stage,omitempty"`
}

// Stored returns the form in which c outlasts a restart.
func (c Condition) Stored() Stored { return Stored{Condition: c, Severity: c.Severity, Stage: c.Stage} }

// Restore is the inverse of Condition.Stored.
func (s Stored) Restore() Condition {
	c := s.Condition
	c.Severity = min(s.Severity, SeverityCritical)
	c.Stage = s.Stage
	return c
}

const lastingKey laststatus.Key[[]Stored] = "alerts"

// isLasting reports whether a Registry stores an alert, because a restarted office would detect it late or never.
func isLasting(name string) bool {
	switch name {
	case KeyRestored, ArchiveUnreadable, JoinFailed, HeartbeatFailing, BackupKeyReplaced, BucketEmptied:
		return true
	case DeletedMailGivenUp, BranchSendsMore, PhishingReported, SenderMarked:
		return true
	}
	return false
}

// Restore activates the lasting alerts from before the restart, and stores them from now on.
func (b *Registry) Restore(store *laststatus.Store) {
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, stored := range lastingKey.Get(store) {
		c := stored.Restore()
		key := [2]string{c.Name, c.Subject}
		if _, isActive := b.list[key]; !isActive && isLasting(c.Name) {
			b.list[key] = c
		}
	}

	b.store = store
	b.save()
}

// save stores the lasting alerts. The caller holds b.mu.
func (b *Registry) save() {
	if b.store == nil {
		return
	}

	var lasting []Stored
	for _, c := range b.sorted() {
		if isLasting(c.Name) {
			lasting = append(lasting, c.Stored())
		}
	}
	lastingKey.Set(b.store, lasting)
}
