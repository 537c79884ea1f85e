package archiving

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport/archive"
)

// caughtUp is how long a search waits for the archive to have the newest mail.
const caughtUp = 2 * time.Second

// maxArchived bounds what a search returns, of one archive and on one page.
const maxArchived = 1000

// searchLimit is how long an office may take for its part of one page of a search.
const searchLimit = 10 * time.Minute

// completeSearchLevel is the domain.Level from which an office reads text as the webmail does, and dates events by their occurrences.
const completeSearchLevel = 9

// find searches an archive or a copy.
func (a *Archives) find(ctx context.Context, dir string, of mesh.NodeID, q apitypes.OfficeArchiveSearch) (out []apitypes.ArchivedMessage,
	err error) {
	query := archive.Query{Text: q.Text, From: q.From, To: q.To, Newest: q.NewestFirst, Seen: q.Seen[of.String()], Limit: q.Limit}
	query.Zone = a.Company.TimeZone()
	if query.Person, err = a.matcher(q.Person); err != nil {
		return nil, err
	}

	found, err := archive.Search(ctx, a.Env.Disk, dir, query)
	out = make([]apitypes.ArchivedMessage, len(found))
	for i, x := range found {
		out[i] = apitypes.ArchivedMessage{Office: a.state.NodeName(of), Number: x.Number, At: time.Unix(x.At, 0).UTC(), ID: x.Message,
			From: x.From, To: x.To, Subject: x.Subject, Size: x.Size, Login: x.Login, Held: describeHeld(x.Held)}
		if query.Person != nil && x.Held == nil {
			out[i].IsSent = query.Person.HasSent(&x)
			out[i].IsReceived = query.Person.HasReceived(&x)
		}
	}
	return out, err
}

// searchHere implements api.SearchOfficeArchive, which searches one office without paging.
func (a *Archives) searchHere(ctx context.Context, r apitypes.ArchiveSearch) ([]apitypes.ArchivedMessage, error) {
	r.Limit = maxArchived
	return a.serveSearch(ctx, apitypes.OfficeArchiveSearch{ArchiveSearch: r})
}

// lookHere searches this office's archive, or its copies of others'.
func (a *Archives) lookHere(ctx context.Context, q apitypes.OfficeArchiveSearch) ([]apitypes.ArchivedMessage, error) {
	if err := a.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	q.Limit = min(q.Limit, maxArchived+1)
	if len(q.Copies) > 0 {
		return a.searchCopies(ctx, q)
	}
	// The results should include mail that was accepted a moment ago.
	for end := time.Now().Add(caughtUp); time.Now().Before(end); {
		if s, err := a.own.Progress(); err != nil || s.Waiting == 0 {
			break
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	// Every access is recorded in the archive too.
	if err := a.own.RecordAccess(apitypes.ActorFromContext(ctx).Name, "search "+describeQuery(q.ArchiveSearch, q.Person)); err != nil {
		return nil, err
	}
	return a.find(ctx, a.dir(), a.Offices.Self(), q)
}

func (a *Archives) searchCopies(ctx context.Context, q apitypes.OfficeArchiveSearch) ([]apitypes.ArchivedMessage, error) {
	out := []apitypes.ArchivedMessage{}
	for _, id := range q.Copies {
		of, err := mesh.ParseNodeID(id)
		if err != nil {
			return nil, err
		}
		ms, err := a.find(ctx, a.copyDir(of), of, q)
		if err != nil {
			return nil, err
		}
		for i := range ms {
			ms[i].Copy = a.Offices.Name() + "/" + id
		}
		out = append(out, ms...)
	}
	return out, nil
}

// search asks every office for its part of a page. person is the result of checkSearch.
func (a *Archives) search(ctx context.Context, r apitypes.ArchiveSearch, person *apitypes.ArchivePerson) (apitypes.ArchiveSearchResult,
	error) {
	out := apitypes.ArchiveSearchResult{Messages: []apitypes.ArchivedMessage{}, Person: person}
	seen, err := ParseCursor(r.Page)
	if err != nil || r.Limit < 0 || r.Limit > maxArchived {
		return out, apitypes.Errorf(apitypes.Usage, "archive.page", "This page of search results does not exist.")
	}
	most, each := r.Limit, r.Limit
	if r.Limit == 0 {
		most, each = -1, maxArchived
	}
	q := apitypes.OfficeArchiveSearch{ArchiveSearch: r, Seen: seen, Person: person}
	q.User = ""
	q.Addresses = nil
	q.Page, q.Limit = "", each+1
	found := Results{}
	look := func() ([]string, error) {
		return api.CallAll(ctx, a.Offices, searchLimit, func(ctx context.Context, c *api.Client) ([]apitypes.ArchivedMessage, error) {
			return api.SearchOfficeArchiveExactly.Call(ctx, c, q)
		}, func(ctx context.Context) ([]apitypes.ArchivedMessage, error) {
			return a.lookHere(ctx, q)
		}, func(office string, messages []apitypes.ArchivedMessage) {
			a.addMatches(found, office, messages, len(q.Copies) > 0)
			if a.mayMissMatches(office, r) {
				out.Outdated = append(out.Outdated, office)
			}
		})
	}
	// An office that completes its archive during the search must count as incomplete, so this comes first.
	var incomplete []string
	unknown, err := api.CallAll(ctx, a.Offices, api.OfficeTimeout, api.OfficeArchive.Call, a.here,
		func(office string, o apitypes.OfficeArchive) {
			if o.IsRetrieving {
				incomplete = append(incomplete, office)
			}
		})
	if incomplete = append(incomplete, unknown...); err != nil {
		return out, err
	}
	silent, err := look()
	if err != nil {
		return out, err
	}
	for _, x := range a.state.Nodes() { // search the copies for unreachable, restored and former offices
		needsCopy := slices.Contains(silent, x.Name) || slices.Contains(incomplete, x.Name)
		if !x.Member() || needsCopy {
			q.Copies = append(q.Copies, x.ID.String())
		}
		if !x.Member() { // a member may come back with more than its copies have
			found.Add(x.ID.String())
		}
		if x.Member() && needsCopy {
			out.Unreachable = append(out.Unreachable, lackingSources(x, a.keepers(x.ID), silent)...)
		}
	}
	slices.Sort(out.Unreachable)
	out.Unreachable = slices.Compact(out.Unreachable)
	out.FromCopies = slices.DeleteFunc(slices.Clone(silent), func(office string) bool { return slices.Contains(out.Unreachable, office) })
	if len(q.Copies) > 0 {
		if _, err := look(); err != nil {
			return out, err
		}
	}
	out.Outdated = slices.Compact(slices.Sorted(slices.Values(out.Outdated)))
	page, next := found.Page(seen, r.NewestFirst, most, each)
	if out.Messages = page; next != nil {
		out.NextPage = next.String()
	}
	return out, nil
}

// mayMissMatches reports whether an office's release finds less for a search than this one.
func (a *Archives) mayMissMatches(office string, r apitypes.ArchiveSearch) bool {
	x, ok := a.state.NodeByName(office)
	isOlder := ok && x.ID != a.Offices.Self() && x.Level < completeSearchLevel
	return isOlder && (r.Text != "" || !r.From.IsZero() || !r.To.IsZero())
}

// addMatches adds an office's response to found. A branch-only office is believed only about its own archive, or its
// records could displace those of another.
func (a *Archives) addMatches(found Results, office string, messages []apitypes.ArchivedMessage, areCopies bool) {
	x, ok := a.state.NodeByName(office)
	switch {
	case !ok:
	case !areCopies:
		for i := range messages {
			messages[i].Office, messages[i].Copy = office, ""
		}
		found.Add(x.ID.String(), messages...)
	case x.Candidate() || x.ID == a.Offices.Self():
		for _, m := range messages {
			found.Add(a.archiveOf(m), m)
		}
	}
}

// archiveOf returns the key of a message's archive in Results and Cursor.
func (a *Archives) archiveOf(m apitypes.ArchivedMessage) string {
	_, id, isCopy := strings.Cut(m.Copy, "/")
	if x, ok := a.state.NodeByName(m.Office); ok && !isCopy {
		return x.ID.String()
	}
	return id
}

// lackingSources names the silent offices because of which a search may miss records of an unreachable or restored office.
func lackingSources(office *domain.Node, keepers []*domain.Node, silent []string) (names []string) {
	for _, keeper := range keepers {
		if !slices.Contains(silent, keeper.Name) {
			return nil
		}
		names = append(names, keeper.Name)
	}
	if slices.Contains(silent, office.Name) {
		return []string{office.Name}
	}
	return names
}

func (a *Archives) text(ctx context.Context, r apitypes.ArchivedRef) (apitypes.ArchivedContent, error) {
	if err := a.Lifecycle.CheckStarted(); err != nil {
		return apitypes.ArchivedContent{}, err
	}
	dir, at := a.dir(), r.Office
	if r.Copy != "" {
		holder, id, _ := strings.Cut(r.Copy, "/")
		of, err := mesh.ParseNodeID(id)
		if err != nil {
			return apitypes.ArchivedContent{}, apitypes.Errorf(apitypes.Usage, "archive.copy", "Archive copy %q does not exist.", r.Copy)
		}
		dir, at = a.copyDir(of), holder
	}
	if !strings.EqualFold(at, a.Offices.Name()) {
		x, err := a.Company.NodeByName(at)
		if err != nil {
			return apitypes.ArchivedContent{}, err
		}
		return api.ShowOfficeArchived.Call(ctx, a.Offices.APIClient(ctx, x), r)
	}
	if err := a.own.RecordAccess(apitypes.ActorFromContext(ctx).Name, fmt.Sprintf("read %s %d", r.Office, r.Number)); err != nil {
		return apitypes.ArchivedContent{}, err
	}
	var out apitypes.ArchivedContent
	x, err := archive.Find(a.Env.Disk, dir, r.Number)
	if err == nil && (x == nil || len(x.Text) == 0) {
		err = apitypes.Errorf(apitypes.NotFound, "archive.unknown", "The archive for %s does not contain message %d.", r.Office, r.Number)
	}
	if err == nil {
		out.Text, err = x.Open()
	}
	return out, err
}
