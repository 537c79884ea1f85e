package api

import (
	"context"
	"slices"

	"posthouse/appliance/core/apitypes"
)

// CollectArchived combines the pages of an archive search. It fails if the set of unreachable offices changes meanwhile.
func CollectArchived(ctx context.Context, c *Client, q apitypes.ArchiveSearch) (apitypes.ArchiveSearchResult, error) {
	q.Limit = 1000
	all, err := SearchArchive.Call(ctx, c, q)
	for err == nil && all.NextPage != "" {
		var page apitypes.ArchiveSearchResult
		q.Page = all.NextPage
		if page, err = SearchArchive.Call(ctx, c, q); err == nil && !slices.Equal(page.Unreachable, all.Unreachable) {
			err = apitypes.Errorf(apitypes.Unavailable, "archive.silent",
				"An office became unreachable or came back online while the archive was being read. Try again.")
		}
		all.Messages = append(all.Messages, page.Messages...)
		all.Outdated = slices.Compact(slices.Sorted(slices.Values(append(all.Outdated, page.Outdated...))))
		all.NextPage = page.NextPage
	}
	return all, err
}
