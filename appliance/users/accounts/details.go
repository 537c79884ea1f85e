package accounts

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// detailsCache holds what UserDetails would otherwise compute from all aliases and groups.
type detailsCache struct {
	mu      sync.Mutex
	index   uint64               // of the configuration from which the fields below were computed
	aliases map[mesh.ID][]string // by target; nil until first used
	groups  []*domain.Group      // those whose members are edited by hand
}

// aliasesAndEditableGroups returns the current contents of the cache, which must not be modified.
func (acc *Accounts) aliasesAndEditableGroups() (map[mesh.ID][]string, []*domain.Group) {
	c := &acc.details
	c.mu.Lock()
	defer c.mu.Unlock()
	if index, _ := acc.state.Applied(); c.aliases == nil || c.index != index {
		c.index, c.aliases = index, acc.aliases()
		c.groups = slices.DeleteFunc(acc.state.Groups(), func(g *domain.Group) bool {
			return acc.filling(g.ID).on || acc.mayChangeGroup(g) != nil
		})
	}
	return c.aliases, c.groups
}

// UserDetails returns one user without listing the others. It handles the api.UserDetails operation.
func (acc *Accounts) UserDetails(ctx context.Context, address string) (apitypes.UserDetails, error) {
	u, err := acc.user(ctx, address)
	if err != nil {
		return apitypes.UserDetails{}, err
	}
	aliases, groups := acc.aliasesAndEditableGroups()
	d := apitypes.UserDetails{User: acc.apiUserWith(u, aliases), EffectiveQuota: cmp.Or(u.Quota, acc.state.Settings().Quota)}
	if usage, ok := acc.d.MailboxUsage(ctx, u); ok {
		d.UsedBytes, d.MessageCount = &usage.Bytes, usage.Messages
	}
	if !api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.ChangeMembers) {
		return d, nil
	}
	for _, g := range groups {
		if !slices.Contains(g.Members, domain.Target{ID: u.ID}) {
			d.JoinableGroups = append(d.JoinableGroups, g.Address)
		}
	}
	return d, nil
}
