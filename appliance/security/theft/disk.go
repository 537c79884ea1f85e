package theft

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// diskOf returns what the company's current settings place on an office's disk.
func (s *Service) diskOf(x *domain.Node) (d apitypes.DiskContents) {
	hosted := map[mesh.NodeID]int{}
	for _, u := range s.state.Users() {
		if hosted[u.Home]++; u.Home != x.ID && slices.Contains(u.Before, x.ID) {
			d.FormerMailboxes++
		}
	}
	d.Mailboxes = hosted[x.ID]
	d.IsEncrypted = diskstate.IsEncrypted(s.state, x.ID)
	d.IsKeyOnDisk = diskstate.IsKeyOnDisk(s.state, x.ID)

	// After a removal or a failover, the copies that the office stored are placed elsewhere.
	if d.IsIncomplete = !x.Member() || x.Candidate() && s.d.IsLost(s.state, x.ID); !x.Member() {
		return d
	}
	for _, of := range s.d.ReplicasAt(s.state, x.ID) {
		if hosted[of.ID] > 0 {
			d.Replicas = append(d.Replicas, apitypes.OfficeMailboxes{Office: of.Name, Mailboxes: hosted[of.ID]})
		}
	}
	d.Archives = sortedNames(s.d.Archives.StoredAt(x.ID))
	d.Backups = sortedNames(s.d.Backups.StoredAt(x.ID))
	return d
}

// sortedNames returns each name once, because a replacement can have the name of the machine that it replaced.
func sortedNames(offices []*domain.Node) (names []string) {
	for _, x := range offices {
		names = append(names, x.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}
