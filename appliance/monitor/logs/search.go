package logs

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh/textsearch"
)

// maxParts bounds the component names that are accepted from one office.
const maxParts = 200

// Service searches the logs of all offices.
type Service struct {
	part.Host
	// Buffer holds this office's recent log entries.
	Buffer *Buffer
}

// Part returns the API operations for searching logs, for the node to serve.
func (s Service) Part() part.Part {
	return part.Part{Name: "logs", Ops: []api.Route{api.SearchLog.Handle(s.Search), api.SearchOfficeLog.Handle(s.searchLocal)}}
}

// Search implements api.SearchLog. It returns the matching recent log entries of one office or all
// offices, newest first.
func (s Service) Search(ctx context.Context, q apitypes.LogSearch) (apitypes.Log, error) {
	out := apitypes.Log{Entries: []apitypes.LogEntry{}, Parts: []string{}, Coverage: []apitypes.LogCoverage{}}
	f, err := newFilter(q)
	if err != nil {
		return out, err
	}
	if q.Office != "" && q.Office != s.Offices.Name() {
		office, err := s.Company.NodeByName(q.Office)
		if err = cmp.Or(err, s.Company.CheckCanAdminister()); err != nil {
			return out, err
		}
		q.Office = office.Name
	}
	out.MissingOffices, err = api.Collect(ctx, s.Offices, q.Office,
		func(ctx context.Context, c *api.Client) (apitypes.Log, error) {
			return api.SearchOfficeLog.Call(ctx, c, q)
		},
		func(ctx context.Context) (apitypes.Log, error) { return s.searchLocal(ctx, q) },
		func(office string, found apitypes.Log) { merge(&out, office, found, f.limit) })
	slices.SortStableFunc(out.Entries, func(a, b apitypes.LogEntry) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Office, b.Office)) })
	if len(out.Entries) > f.limit {
		out.Entries, out.HasMore = out.Entries[:f.limit], true
	}
	slices.Sort(out.Parts)
	out.Parts = slices.Compact(out.Parts)
	slices.SortFunc(out.Coverage, func(a, b apitypes.LogCoverage) int { return cmp.Compare(a.Office, b.Office) })
	return out, err
}

// merge adds an office's result to out. The office may be stolen, so its texts are sanitized again, and it cannot
// attribute entries to another office.
func merge(out *apitypes.Log, office string, found apitypes.Log, limit int) {
	out.HasMore = out.HasMore || found.HasMore
	for _, e := range found.Entries[:min(len(found.Entries), limit)] {
		level, _ := parseLevel(e.Level)
		out.Entries = append(out.Entries, apitypes.LogEntry{At: e.At, Office: office, Level: levelName(level),
			Part: sanitize(e.Part, maxPartBytes), Message: sanitize(e.Message, maxMessageBytes), Details: sanitize(e.Details, maxDetailsBytes)})
	}
	for _, name := range found.Parts[:min(len(found.Parts), maxParts)] {
		out.Parts = append(out.Parts, sanitize(name, maxPartBytes))
	}
	if len(found.Coverage) > 0 {
		found.Coverage[0].Office = office
		out.Coverage = append(out.Coverage, found.Coverage[0])
	}
}

// searchLocal implements api.SearchOfficeLog.
func (s Service) searchLocal(_ context.Context, q apitypes.LogSearch) (out apitypes.Log, err error) {
	f, err := newFilter(q)
	if err != nil {
		return out, err
	}
	all, office, parts := s.Buffer.snapshot(), s.Offices.Name(), map[string]bool{}
	slices.SortFunc(all.entries, func(a, b entry) int { return cmp.Or(b.at.Compare(a.at), cmp.Compare(b.sequence, a.sequence)) })
	for _, e := range all.entries {
		parts[e.part] = true
		if out.HasMore || !f.matches(e) {
			continue
		}
		if out.HasMore = len(out.Entries) == f.limit; !out.HasMore {
			out.Entries = append(out.Entries,
				apitypes.LogEntry{At: e.at, Office: office, Level: levelName(e.level), Part: e.part, Message: e.message, Details: e.details})
		}
	}
	delete(parts, "")
	out.Parts = slices.Sorted(maps.Keys(parts))
	out.Coverage = []apitypes.LogCoverage{{Office: office, StartedAt: s.Buffer.started, IsTruncated: all.isTruncated,
		Since: all.since, WarningsSince: all.warningsSince}}
	return out, nil
}

// filter is a validated search.
type filter struct {
	apitypes.LogSearch
	level slog.Level
	words textsearch.Query
	limit int
}

func newFilter(q apitypes.LogSearch) (filter, error) {
	level, ok := parseLevel(cmp.Or(q.Level, "debug"))
	switch {
	case !ok:
		return filter{}, apitypes.Errorf(apitypes.Usage, "log.level", "%q is not a log level. Use debug, info, warn or error.", q.Level)
	case q.Limit < 0 || q.Limit > apitypes.MaxLogEntries:
		return filter{}, apitypes.Errorf(apitypes.Usage, "log.limit", "The limit must be between 1 and %d.", apitypes.MaxLogEntries)
	case len(q.Text) > maxDetailsBytes:
		return filter{}, apitypes.Errorf(apitypes.Usage, "log.text", "The search text is longer than %d bytes.", maxDetailsBytes)
	case !q.Until.IsZero() && q.Until.Before(q.Since):
		return filter{}, apitypes.Errorf(apitypes.Usage, "log.period", "The end of the period is before its start.")
	}
	return filter{q, level, textsearch.Words(q.Text, strings.ToLower), cmp.Or(q.Limit, apitypes.DefaultLogEntries)}, nil
}

func (f filter) matches(e entry) bool {
	if e.level < f.level || f.Part != "" && !strings.EqualFold(e.part, f.Part) ||
		e.at.Before(f.Since) || !f.Until.IsZero() && !e.at.Before(f.Until) {
		return false
	}
	return f.words.IsEmpty() || f.words.Matches(e.message+" "+e.details)
}

// parseLevel returns slog.LevelInfo and false for an unknown name.
func parseLevel(name string) (slog.Level, bool) {
	switch strings.ToLower(name) {
	case "debug":
		return slog.LevelDebug, true
	case "info":
		return slog.LevelInfo, true
	case "warn", "warning":
		return slog.LevelWarn, true
	case "error":
		return slog.LevelError, true
	}
	return slog.LevelInfo, false
}

func levelName(level slog.Level) string {
	switch {
	case level >= slog.LevelError:
		return "error"
	case level >= slog.LevelWarn:
		return "warn"
	case level >= slog.LevelInfo:
		return "info"
	}
	return "debug"
}
