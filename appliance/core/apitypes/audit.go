package apitypes

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"time"
)

// Limits of the audit log.
const (
	AuditRetentionDays     = 400
	MaxAuditEntriesPerPage = 1000
)

// AuditSearch selects entries of the audit log. Omitted fields match everything.
type AuditSearch struct {
	// Words must all occur in an entry's text, details, actor, client address or office. Case is ignored.
	Words string `json:"words,omitempty"`
	// By is the actor's name. Its first word, or the part before "@", is enough. Case is ignored.
	By string `json:"by,omitempty"`
	// ArchiveAccess selects only the searches of the archive, the views of archived messages and the exports.
	ArchiveAccess bool `json:"archive_access,omitempty"`
	// Since is the earliest time of an entry.
	Since time.Time `json:"since,omitzero"`
	// Until is the time before which the entries were made.
	Until time.Time `json:"until,omitzero"`
	// Limit is the number of entries on a page, at most 1,000. The default is 100.
	Limit int `json:"limit,omitempty"`
	// Page is the next_page of the previous result.
	Page string `json:"page,omitempty"`
}

// AuditEntry is one entry of the audit log.
type AuditEntry struct {
	// ID identifies the entry at every office.
	ID string `json:"id"`
	// At is the time of the action.
	At time.Time `json:"at"`
	// Office is the office that performed the action.
	Office string `json:"office"`
	// By is the administrator, user or component that acted.
	By string `json:"by,omitempty"`
	// From is the client's IP address. It is omitted for the command line and for automatic actions.
	From string `json:"from,omitempty"`
	// Text describes the action in English, with one sentence per line.
	Text string `json:"text"`
	// Details lists the old and new values, such as "quota: none → 5.0 GB".
	Details []string `json:"details,omitempty"`
	// Received is when a branch-only office delivered the entry, if that was over an hour after At.
	Received time.Time `json:"received,omitzero"`
}

// AuditList is a page of the audit log.
type AuditList struct {
	// Entries are sorted newest first.
	Entries []AuditEntry `json:"entries"`
	// NextPage is omitted on the last page.
	NextPage string `json:"next_page,omitempty"`
	// Unreachable names the offices whose latest entries may not have arrived yet.
	Unreachable []string `json:"unreachable,omitempty"`
}

type clientKey struct{}

// WithClient returns a copy of ctx that records the client's address for the audit log. Unlike Actor.From, the address follows
// a request to other offices and survives a change of the actor, so it must not be used for access decisions.
func WithClient(ctx context.Context, address netip.Addr) context.Context {
	if !address.IsValid() {
		return ctx
	}
	return context.WithValue(ctx, clientKey{}, address.WithZone("").String())
}

// ClientFromContext returns the address that WithClient or WithActor has recorded, or "".
func ClientFromContext(ctx context.Context) string {
	address, _ := ctx.Value(clientKey{}).(string)
	return address
}

type requestKey struct{}

// WithNewRequest returns a copy of ctx with a new request ID. The audit log shows the effects of one request as one entry.
func WithNewRequest(ctx context.Context) context.Context { return WithRequest(ctx, rand.Uint64()) }

// WithRequest returns a copy of ctx that continues the request with the given ID.
func WithRequest(ctx context.Context, id uint64) context.Context {
	return context.WithValue(ctx, requestKey{}, id)
}

// RequestFromContext returns the request ID in ctx, or 0.
func RequestFromContext(ctx context.Context) uint64 {
	id, _ := ctx.Value(requestKey{}).(uint64)
	return id
}
