package api

import (
	"context"
	"slices"

	"posthouse/appliance/core/apitypes"
)

// CollectSignIns searches the sign-in history and combines the result pages into one list. It returns
// at most limit entries, or all entries if limit is 0. The list reports an office as unreachable
// if any page did.
func CollectSignIns(ctx context.Context, c *Client, search apitypes.SignInSearch, limit int) (apitypes.SignInList, error) {
	all := apitypes.SignInList{SignIns: []apitypes.SignIn{}}
	union := func(a, b []string) []string { return slices.Compact(slices.Sorted(slices.Values(append(a, b...)))) }
	for {
		if search.Limit = apitypes.MaxSignInsPerPage; limit > 0 {
			search.Limit = min(search.Limit, limit-len(all.SignIns))
		}
		page, err := SearchSignIns.Call(ctx, c, search)
		if err != nil {
			return apitypes.SignInList{}, err
		}
		all.SignIns, all.NextPage, search.Page = append(all.SignIns, page.SignIns...), page.NextPage, page.NextPage
		all.Unreachable = union(all.Unreachable, page.Unreachable)
		if page.NextPage == "" || limit > 0 && len(all.SignIns) >= limit {
			return all, nil
		}
	}
}
