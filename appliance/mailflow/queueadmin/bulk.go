package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
	"posthouse/mesh/textsearch"
	"posthouse/transport/queue"
)

const (
	// bulkTimeout is how long another office may take to release or delete a whole selection.
	bulkTimeout = time.Minute
	// maxConfirmedLines is how many messages a confirmation lists.
	maxConfirmedLines = 10
	// maxReasonRunes bounds a reason for failure from another office.
	maxReasonRunes = 300
)

// search implements api.SearchQuarantine. It filters the offices' complete lists.
func (qs quarantine) search(ctx context.Context, s apitypes.QuarantineSearch) (apitypes.CompanyQuarantine, error) {
	if s.Office != "" {
		x, err := qs.h.Company.NodeByName(s.Office)
		if err != nil {
			return apitypes.CompanyQuarantine{}, err
		}
		s.Office = x.Name
	}
	found, err := qs.all(ctx)
	found.Entries = slices.DeleteFunc(found.Entries, func(m apitypes.QuarantinedMessage) bool { return !matches(s, m) })
	found.Unreachable = slices.DeleteFunc(found.Unreachable, func(office string) bool { return s.Office != "" && office != s.Office })
	return found, err
}

func matches(s apitypes.QuarantineSearch, m apitypes.QuarantinedMessage) bool {
	fields := append([]string{m.Subject, m.Reason, m.From, m.Author}, m.Recipients...)
	return (s.Office == "" || s.Office == m.Office) &&
		textsearch.Phrase(s.From, access.Fold).Matches(m.From, m.Author) &&
		textsearch.Phrase(s.To, access.Fold).Matches(m.Recipients...) &&
		textsearch.Words(s.Text, access.Fold).Matches(fields...)
}

// bulkAction releases or deletes quarantined messages.
type bulkAction struct {
	quarantine
	op       api.Op[apitypes.QuarantineSelection, apitypes.QuarantineResult]
	singleOp api.Op[apitypes.QueueSelector, int] // for one message
	logged   string                              // completes the line in the audit log
	apply    func(q *queue.Queue, ctx context.Context, by string, ids ...queue.ID) (int, error)
}

// runOne implements singleOp.
func (b bulkAction) runOne(ctx context.Context, a apitypes.QueueSelector) (int, error) {
	if len(a.Recipients) > 0 {
		return 0, apitypes.Errorf(apitypes.Usage, "quarantine.recipients", "An action in the quarantine covers all recipients of a message.")
	}
	if k, done, err := elsewhere(ctx, b.Manager, b.singleOp, a); done {
		return k, err
	}
	id, err := b.find(ctx, a.ID)
	if err != nil {
		return 0, err
	}
	if b.op == api.DeleteSelection {
		if refused, err := b.refusals(ctx, id); err != nil || len(refused) > 0 {
			return 0, cmp.Or(err, refused[id])
		}
	}
	return b.perform(ctx, id)
}

// perform records the action in the audit log, and applies it to messages at this office.
func (b bulkAction) perform(ctx context.Context, ids ...queue.ID) (int, error) {
	if err := b.note(ctx, b.logged, ids...); err != nil {
		return 0, err
	}
	return b.apply(b.h.Store.Queue(), ctx, apitypes.ActorFromContext(ctx).Name, ids...)
}

// groupByOffice returns the distinct IDs of a selection by office name.
func (qs quarantine) groupByOffice(s apitypes.QuarantineSelection) (map[string][]string, error) {
	switch {
	case len(s.Messages) == 0:
		return nil, apitypes.Errorf(apitypes.Usage, "quarantine.none", "Select at least one message.")
	case len(s.Messages) > apitypes.MaxQuarantineSelection:
		return nil, apitypes.Errorf(apitypes.Usage, "quarantine.many", "Select at most %d messages at a time.", apitypes.MaxQuarantineSelection)
	}
	groups, seen := map[string][]string{}, map[apitypes.QuarantineRef]bool{}
	for _, ref := range s.Messages {
		ref.Office = cmp.Or(ref.Office, qs.h.Offices.Name())
		if x, err := qs.h.Company.NodeByName(ref.Office); err == nil {
			ref.Office = x.Name
		}
		if !seen[ref] {
			seen[ref], groups[ref.Office] = true, append(groups[ref.Office], ref.ID)
		}
	}
	return groups, nil
}

// failures maps the IDs of messages at one office to the reason why the action failed for them.
type failures map[string]string

func failAll(ids []string, reason string) failures {
	failed := failures{}
	for _, id := range ids {
		failed[id] = reason
	}
	return failed
}

// run acts at all offices concurrently. A failure at one office does not affect the others.
func (b bulkAction) run(ctx context.Context, s apitypes.QuarantineSelection) (apitypes.QuarantineResult, error) {
	result := apitypes.QuarantineResult{Done: []apitypes.QuarantineRef{}, Failed: []apitypes.QuarantineFailure{}}
	groups, err := b.groupByOffice(s)
	if err != nil {
		return result, err
	}
	failed, err := b.checkAccess(ctx, groups)
	if err != nil {
		return result, err
	}
	ctx = api.WithConfirmer(ctx, nil)
	var wg sync.WaitGroup
	for office, ids := range groups {
		failedThere := failed[office]
		permitted := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return failedThere[id] != "" })
		if len(permitted) == 0 {
			continue
		}
		wg.Go(func() {
			if err := panics.Catch(b.h.Log, "quarantine action", func() error {
				maps.Copy(failedThere, b.runAt(ctx, office, permitted))
				return nil
			}); err != nil {
				maps.Copy(failedThere, failAll(permitted, explain(office, err)))
			}
		})
	}
	wg.Wait()
	for _, office := range slices.Sorted(maps.Keys(groups)) {
		for _, id := range groups[office] {
			ref := apitypes.QuarantineRef{Office: office, ID: id}
			if reason, hasFailed := failed[office][id]; hasFailed {
				result.Failed = append(result.Failed, apitypes.QuarantineFailure{QuarantineRef: ref, Reason: reason})
			} else {
				result.Done = append(result.Done, ref)
			}
		}
	}
	return result, nil
}

// checkAccess returns, for each office of groups, the messages that the caller may not act on. An office
// administrator must administer all recipients. Other offices cannot check that, because they do not learn the caller's role.
func (qs quarantine) checkAccess(ctx context.Context, groups map[string][]string) (map[string]failures, error) {
	denied := map[string]failures{}
	for office := range groups {
		denied[office] = failures{}
	}
	if apitypes.ActorFromContext(ctx).Role != apitypes.OfficeAdmin {
		return denied, nil
	}
	visible, err := qs.all(ctx)
	for office, ids := range groups {
		reason := errGone.Text
		if slices.Contains(visible.Unreachable, office) {
			reason = notResponding(office)
		}
		denied[office] = failAll(ids, reason)
	}
	for _, m := range visible.Entries {
		if _, managesAll := qs.d.Users.ManagesUsers(ctx, m.Recipients...); managesAll {
			delete(denied[m.Office], m.ID)
		} else if denied[m.Office][m.ID] != "" {
			denied[m.Office][m.ID] = "The message has recipients whose accounts you do not manage."
		}
	}
	return denied, err
}

func notResponding(office string) string {
	return fmt.Sprintf("%s is not responding. Try again later.", office)
}

// explain returns the reason to report for an error at an office.
func explain(office string, err error) string {
	if e, ok := errors.AsType[*apitypes.Error](err); ok {
		return fmt.Sprintf("%.*s", maxReasonRunes, e.Text)
	}
	return fmt.Sprintf("%s did not confirm the action. Check whether the message is still in quarantine.", office)
}

// heldIDs returns the queue ID of each message in this office's quarantine, by its text.
func (qs quarantine) heldIDs(ctx context.Context) (map[string]queue.ID, error) {
	if err := qs.h.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	ids := map[string]queue.ID{}
	return ids, qs.each(ctx, func(l queue.LegRow) { ids[l.Queue.String()] = l.Queue })
}

func (b bulkAction) runHere(ctx context.Context, ids []string) failures {
	held, err := b.heldIDs(ctx)
	if err != nil {
		return failAll(ids, explain(b.h.Offices.Name(), err))
	}
	failed := failures{}
	var found []queue.ID
	for _, id := range ids {
		if queueID, isHeld := held[id]; isHeld {
			found = append(found, queueID)
		} else {
			failed[id] = errGone.Text
		}
	}
	if b.op == api.DeleteSelection {
		refused, err := b.refusals(ctx, found...)
		if err != nil {
			return failAll(ids, explain(b.h.Offices.Name(), err))
		}
		for id, refusal := range refused {
			failed[id.String()] = explain(b.h.Offices.Name(), refusal)
		}
		found = slices.DeleteFunc(found, func(id queue.ID) bool { return refused[id] != nil })
	}
	if len(found) == 0 {
		return failed
	}
	if _, err := b.perform(ctx, found...); err != nil {
		b.h.Log.Warn("failed to release or delete quarantined messages", "err", err)
		remaining, listErr := b.heldIDs(ctx) // the queue may have changed some of them
		for _, id := range found {
			if _, isHeld := remaining[id.String()]; isHeld || listErr != nil {
				failed[id.String()] = explain(b.h.Offices.Name(), err)
			}
		}
	}
	return failed
}

func (b bulkAction) runAt(ctx context.Context, office string, ids []string) failures {
	if office == b.h.Offices.Name() {
		return b.runHere(ctx, ids)
	}
	x, err := b.h.Company.NodeByName(office)
	if err = cmp.Or(err, b.h.Company.CheckCanAdminister()); err != nil {
		return failAll(ids, explain(office, err))
	}
	if !b.h.Offices.IsOnline(x.ID) {
		return failAll(ids, notResponding(office))
	}
	return b.request(ctx, b.h.Offices.APIClient(ctx, x), office, ids)
}

// request has another office act on its own messages. It ignores whatever the office reports about other messages.
func (b bulkAction) request(ctx context.Context, c *api.Client, office string, ids []string) failures {
	var s apitypes.QuarantineSelection
	for _, id := range ids {
		s.Messages = append(s.Messages, apitypes.QuarantineRef{ID: id})
	}
	limited, cancel := context.WithTimeout(ctx, bulkTimeout)
	defer cancel()
	result, err := b.op.Call(limited, c, s)
	failed := failAll(ids, explain(office, err))
	for _, ref := range result.Done {
		delete(failed, ref.ID)
	}
	for _, f := range result.Failed {
		if _, isPending := failed[f.ID]; isPending {
			failed[f.ID] = fmt.Sprintf("%.*s", maxReasonRunes, f.Reason)
		}
	}
	return failed
}

// describe returns the number of distinct messages in a selection, and the lines about them for a confirmation.
func (qs quarantine) describe(ctx context.Context, s apitypes.QuarantineSelection) (count, risky int, lines []string, err error) {
	groups, err := qs.groupByOffice(s)
	if err != nil {
		return 0, 0, nil, err
	}
	selected := map[apitypes.QuarantineRef]bool{}
	for office, ids := range groups {
		for _, id := range ids {
			selected[apitypes.QuarantineRef{Office: office, ID: id}] = true
		}
	}
	all, err := qs.all(ctx)
	for _, m := range all.Entries {
		if !selected[apitypes.QuarantineRef{Office: m.Office, ID: m.ID}] {
			continue
		}
		if m.MayBeHarmful {
			risky++
		}
		if len(lines) < maxConfirmedLines {
			lines = append(lines, fmt.Sprintf("“%.100s” from %s to %s", cmp.Or(m.Subject, "(no subject)"), cmp.Or(m.From, "(no sender)"),
				apitypes.FormatList(m.Recipients)))
		}
	}
	if more := len(selected) - len(lines); more > 0 && len(lines) > 0 {
		lines = append(lines, fmt.Sprintf("Messages not listed here: %d", more))
	}
	return len(selected), risky, lines, err
}

// confirmRelease returns the confirmation for api.ReleaseSelection.
func (qs quarantine) confirmRelease(ctx context.Context, s apitypes.QuarantineSelection) (apitypes.Confirmation, error) {
	count, risky, lines, err := qs.describe(ctx, s)
	what := apitypes.Pluralize(count, "message", "messages")
	q := apitypes.Confirmation{Lines: lines}.WithText("This will deliver %s to all recipients and cannot be undone.", what)
	if risky > 0 {
		q = q.WithText("%v %v", q.TextPhrase(), phrase.New("Messages that may contain a virus: %d.", risky))
	}
	return q.WithAction("Release %s", what), err
}

// confirmDelete returns the confirmation for api.DeleteSelection.
func (qs quarantine) confirmDelete(ctx context.Context, s apitypes.QuarantineSelection) (apitypes.Confirmation, error) {
	count, _, lines, err := qs.describe(ctx, s)
	what := apitypes.Pluralize(count, "message", "messages")
	return apitypes.Confirmation{Lines: lines}.WithText("This permanently deletes %s without notifying senders or recipients.", what).
		WithAction("Delete %s", what), err
}
