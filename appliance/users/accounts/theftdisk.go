package accounts

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// diskOf returns what the company's current settings place on an office's disk.
func (acc *Accounts) diskOf(x *domain.Node) (d apitypes.DiskContents) {
	hosted := map[mesh.NodeID]int{}
	for _, u := range acc.state.Users() {
		if hosted[u.Home]++; u.Home != x.ID && slices.Contains(u.Before, x.ID) {
			d.FormerMailboxes++
		}
	}
	d.Mailboxes = hosted[x.ID]
	// After a removal or a failover, the copies that the office stored are placed elsewhere.
	if d.IsIncomplete = !x.Member() || x.Candidate() && replicas.IsLost(acc.state, x.ID); !x.Member() {
		return d
	}
	for _, of := range acc.state.Nodes() {
		if hosted[of.ID] > 0 && replicas.IsEnabled(acc.state) && replicas.PlacementOf(acc.state, of.ID).Office == x.ID {
			d.Replicas = append(d.Replicas, apitypes.OfficeMailboxes{Office: of.Name, Mailboxes: hosted[of.ID]})
		}
	}
	if acc.d.StoredAt != nil {
		archives, backups := acc.d.StoredAt(x.ID)
		d.Archives, d.Backups = sortedNames(archives), sortedNames(backups)
	}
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
