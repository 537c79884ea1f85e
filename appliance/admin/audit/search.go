package audit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fxamacker/cbor/v2"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
	"posthouse/mesh/textsearch"
)

const (
	defaultLimit = 100
	// recentEntries is how many entries VisibleEvents examines.
	recentEntries = 2000
)

// scan calls visit with the entries from the given key on, newest first, until it returns false. It holds batchRows in memory.
func (l *Log) scan(ctx context.Context, from string, visit func(key string, e *entry) bool) error {
	if err := l.collect(ctx); err != nil && ctx.Err() == nil { // the stored entries remain readable on a full disk
		l.h.Log.Warn("cannot add the latest changes to the audit log", "err", err)
	}
	self, isCandidate := l.h.Offices.Self(), l.isCandidate()
	for next, wantsMore := entryPrefix+from, true; wantsMore && next != ""; {
		var err, decodeErr error
		next, err = l.h.Store.Rows().Page(entryPrefix, next, batchRows, func(key string, value []byte) bool {
			var e entry
			if decodeErr = cbor.Unmarshal(value, &e); decodeErr == nil && (isCandidate || e.Office == self) {
				wantsMore = visit(key[len(entryPrefix):], &e)
			}
			return wantsMore && decodeErr == nil
		})
		if err = cmp.Or(err, decodeErr, ctx.Err()); err != nil {
			return fmt.Errorf("read the audit log: %w", err)
		}
	}
	return nil
}

// search implements api.SearchAudit.
func (l *Log) search(ctx context.Context, q apitypes.AuditSearch) (apitypes.AuditList, error) {
	list := apitypes.AuditList{Entries: []apitypes.AuditEntry{}}
	switch err := l.h.Lifecycle.CheckStarted(); {
	case err != nil:
		return list, err
	case q.Limit < 0 || q.Limit > apitypes.MaxAuditEntriesPerPage:
		return list, apitypes.Errorf(apitypes.Usage, "audit.limit", "A page can have from 1 to %d entries.", apitypes.MaxAuditEntriesPerPage)
	case !q.Until.IsZero() && !q.Until.After(q.Since):
		return list, apitypes.Errorf(apitypes.Usage, "audit.period", "The end date is before the start date.")
	}
	from := q.Page
	if !q.Until.IsZero() {
		from = max(from, timeKey(q.Until.UnixMilli()-1))
	}
	state := l.h.Company.State()
	by := l.storedActor(q.By)
	isWanted := func(e *entry) bool { return isActor(e.Actor, by) && (!q.ArchiveAccess || e.isArchiveAccess()) }
	err := l.fill(ctx, &list, from, q, isWanted)
	for _, office := range state.Members() {
		if l.isCandidate() && !l.h.Offices.IsReachable(office.ID) {
			list.Unreachable = append(list.Unreachable, office.Name)
		}
	}
	return list, err
}

// MadeThrough returns the largest page of the entries since a given time that originated at a removed office: those that it
// performed, and those that other offices performed for its command line.
func (l *Log) MadeThrough(ctx context.Context, office *domain.Node, since time.Time) (apitypes.AuditList, error) {
	list := apitypes.AuditList{Entries: []apitypes.AuditEntry{}}
	if err := l.h.Lifecycle.CheckStarted(); err != nil {
		return list, err
	}

	isWanted := func(e *entry) bool {
		hadName := e.Time <= int64(office.Removed) // a replacement may have it now
		return e.Office == office.ID || hadName && e.Actor == "root on "+office.Name
	}
	from := timeKey(office.Removed.Std().Add(maxClockLead).UnixMilli())
	err := l.fill(ctx, &list, from, apitypes.AuditSearch{Since: since, Limit: apitypes.MaxAuditEntriesPerPage}, isWanted)
	return list, err
}

// fill adds to list one page of the wanted entries that match the words, start and limit of q, beginning at the given key.
func (l *Log) fill(ctx context.Context, list *apitypes.AuditList, from string, q apitypes.AuditSearch, isWanted func(*entry) bool) error {
	words := textsearch.Words(q.Words, strings.ToLower)
	isFound := func(e *entry) bool {
		x, _ := l.result("", e)
		return hasWords(&x, words)
	}
	others := coverage{log: l, isFound: isFound, mentions: map[int64]map[mention][]request{}}
	isNeeded := func(s step) bool { return !s.isSecondary || !others.covers(s.stored) }

	var current act
	flush := func() {
		x, isMatch := current.find(words)
		switch {
		case !isMatch || !slices.ContainsFunc(current, isNeeded):
		case len(list.Entries) == cmp.Or(q.Limit, defaultLimit):
			list.NextPage = x.ID
		default:
			list.Entries = append(list.Entries, x)
		}
		current = nil
	}

	err := l.scan(ctx, from, func(key string, e *entry) bool {
		if time.UnixMilli(e.Time).Before(q.Since) {
			return false
		}
		if !isWanted(e) {
			return true
		}

		s := step{stored: e}
		s.shown, s.isSecondary = l.result(key, e)
		if s.isSecondary && e.Request == 0 && (!hasWords(&s.shown, words) || !isNeeded(s)) {
			return true // it must not separate the entries around it
		}

		if current != nil && !current.continuesWith(s) {
			flush()
		}
		current = append(current, s)
		return list.NextPage == ""
	})
	if current != nil && list.NextPage == "" {
		flush()
	}
	return err
}

// result returns an entry as a search shows it.
func (l *Log) result(key string, e *entry) (x apitypes.AuditEntry, isSecondary bool) {
	text, details, isSecondary := l.present(e)
	x = apitypes.AuditEntry{ID: key, At: time.UnixMilli(e.Time).UTC(), Office: l.h.Company.State().NodeName(e.Office), By: e.Actor,
		From: e.From, Text: text, Details: details}
	if e.Received != 0 {
		x.Received = time.UnixMilli(e.Received).UTC()
	}
	return x, isSecondary
}

// storedActor returns an actor as entries have it, in lowercase. The console shows "root on hq" with the office's display name.
func (l *Log) storedActor(shown string) string {
	shown = strings.TrimSpace(shown)
	account, place, _ := strings.Cut(shown, " on ")
	state := l.h.Company.State()
	for _, office := range state.Members() {
		if strings.EqualFold(place, state.OfficeName(office.ID)) {
			shown = account + " on " + office.Name
		}
	}
	return strings.ToLower(shown)
}

func isActor(actor, name string) bool {
	rest, ok := strings.CutPrefix(strings.ToLower(actor), name)
	return name == "" || ok && (rest == "" || rest[0] == '@' || rest[0] == ' ')
}

func hasWords(e *apitypes.AuditEntry, words textsearch.Query) bool {
	fields := append([]string{e.Text, e.By, e.From, e.Office}, e.Details...)
	if strings.Contains(e.Text, "Failed over ") { // administrators search for the noun
		fields = append(fields, "failover")
	}
	return words.Matches(fields...)
}

// VisibleEvents returns the recent actions at the offices that the caller in ctx may manage, oldest first. It omits the changes
// to the company configuration, but stores them first, so that Details has them.
func (l *Log) VisibleEvents(ctx context.Context) (events []apitypes.Event, err error) {
	if l.h.Lifecycle.CheckStarted() != nil {
		return nil, nil
	}
	actor, count := apitypes.ActorFromContext(ctx), 0
	err = l.scan(ctx, "", func(_ string, e *entry) bool {
		if e.Index == 0 && actor.CanManageOffice(e.Office) {
			events = append(events, apitypes.Event{At: time.UnixMilli(e.Time).UTC().Truncate(time.Second), Text: e.Text, By: e.Actor})
		}
		count++
		return count < recentEntries
	})
	slices.Reverse(events)
	return events, err
}
