package api

import (
	"context"

	"posthouse/appliance/core/apitypes"
)

var (
	// SearchAudit returns a page of the audit log, newest first. A master candidate has the entries of all offices, and a
	// branch-only office has only its own.
	SearchAudit = newOp[apitypes.AuditSearch, apitypes.AuditList]("audit/search", auditor, readOnly)
)

// EachAuditPage calls visit with each page of a search, up to limit entries in all. A limit of 0 means all entries.
func EachAuditPage(ctx context.Context, c *Client, search apitypes.AuditSearch, limit int, visit func(apitypes.AuditList) error) error {
	for count := 0; ; {
		if search.Limit = apitypes.MaxAuditEntriesPerPage; limit > 0 {
			search.Limit = min(search.Limit, limit-count)
		}
		page, err := SearchAudit.Call(ctx, c, search)
		if err != nil {
			return err
		}
		count, search.Page = count+len(page.Entries), page.NextPage
		if err := visit(page); err != nil || page.NextPage == "" || limit > 0 && count >= limit {
			return err
		}
	}
}
