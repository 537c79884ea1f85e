package tracking

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// trace implements api.Trace. It first asks every office for the messages that match, and then for the steps of all of them,
// because the office that accepted a message and the recipient's home each know only a part of its history.
func (tr tracing) trace(ctx context.Context, r apitypes.TraceRequest) (apitypes.Trace, error) {
	t := apitypes.Trace{Messages: []apitypes.TracedMessage{}, LocalOnly: tr.Company.CheckCanAdminister() != nil}
	if err := tr.check(ctx, &r); err != nil {
		return t, err
	}
	var mu sync.Mutex
	found := map[string]*apitypes.TracedMessage{}
	silent, err := api.CallAll(ctx, tr.Offices, api.OfficeTimeout, func(ctx context.Context, c *api.Client) ([]string, error) {
		return api.OfficeTraceMatches.Call(ctx, c, r)
	}, func(ctx context.Context) ([]string, error) {
		return tr.matchesHere(ctx, r)
	}, func(_ string, ids []string) {
		t.IsLimited = t.IsLimited || len(ids) > apitypes.MaxTraceMatches
		for _, id := range ids[:min(len(ids), apitypes.MaxTraceMatches)] {
			if len(id) <= maxIDBytes {
				found[id] = &apitypes.TracedMessage{ID: id}
			}
		}
	})
	t.Since, t.Unreachable = r.Since, silent
	if err != nil || len(found) == 0 {
		return t, err
	}
	selection := apitypes.TraceSelection{IDs: slices.Sorted(maps.Keys(found)), Since: r.Since}
	here, err := tr.stepsHere(ctx, selection)
	if err != nil {
		return t, err
	}
	merge(found, here)
	silent = tr.Offices.CallOthers(ctx, api.OfficeTimeout, func(ctx context.Context, office string, c *api.Client) error {
		if slices.Contains(t.Unreachable, office) {
			return nil
		}
		messages, err := api.OfficeTraceSteps.Call(ctx, c, selection)
		mu.Lock()
		defer mu.Unlock()
		merge(found, recordedBy(office, messages))
		return err
	})
	t.Unreachable = slices.Compact(slices.Sorted(slices.Values(append(silent, t.Unreachable...))))
	for _, m := range found {
		slices.SortStableFunc(m.Steps, compareSteps)
	}
	err = tr.addQueued(ctx, found)

	isRestricted := apitypes.ActorFromContext(ctx).Role == apitypes.OfficeAdmin
	hasMatch := false
	for _, id := range selection.IDs {
		m := found[id]
		m.Steps = SimplifySteps(m.Steps)
		visible := tr.visibleSteps(ctx, m)
		if isRestricted && !tr.matchesVisibly(r, m, visible) {
			continue
		}
		m.Steps = visible
		hasMatch = true

		if !r.DelayedUntil.IsZero() && !wasDelayed(m, r.DelayedUntil) {
			continue
		}
		if len(m.Steps) > 0 && (r.Status == "" ||
			slices.ContainsFunc(m.Outcome(), func(s apitypes.TraceStep) bool { return s.Status() == r.Status })) {
			t.Messages = append(t.Messages, *m)
		}
	}
	t.IsLimited = t.IsLimited && hasMatch // it must not reveal concealed matches either

	tr.suggestAddresses(t.Messages)
	slices.SortStableFunc(t.Messages, func(a, b apitypes.TracedMessage) int { return b.Steps[0].At.Compare(a.Steps[0].At) })
	return t, err
}

// wasDelayed reports whether a message that arrived by a given time is still waiting, or took longer than a healthy mesh needs.
func wasDelayed(m *apitypes.TracedMessage, until time.Time) bool {
	const usualTime = 3 * time.Second
	if len(m.Steps) == 0 || m.Steps[0].At.After(until) {
		return false
	}
	isWaiting := slices.ContainsFunc(m.Outcome(), func(s apitypes.TraceStep) bool { return s.Status() == apitypes.TraceWaiting })
	return isWaiting || m.Steps[len(m.Steps)-1].At.Sub(m.Steps[0].At) > usualTime
}

// maxIDBytes bounds the message IDs that another office can make this one pass on.
const maxIDBytes = 64

// check validates a request and sets its Since. It restricts an office administrator's search to that office's users, so
// that other mail does not use up the limit.
func (tr tracing) check(ctx context.Context, r *apitypes.TraceRequest) error {
	if !slices.Contains([]apitypes.TraceStatus{"", apitypes.TraceDelivered, apitypes.TraceWaiting, apitypes.TraceRejected,
		apitypes.TraceFailed, apitypes.TraceQuarantined, apitypes.TraceJunk}, r.Status) {
		return apitypes.Errorf(apitypes.Usage, "trace.status", "The status must be delivered, waiting, rejected, failed, quarantined or junk.")
	}
	if strings.TrimSpace(r.Text+r.Sender+r.Recipient+r.Office+string(r.Status)) == "" && r.Since.IsZero() {
		return apitypes.Errorf(apitypes.Usage, "trace.text", "Enter a sender, a recipient or a word from the subject.")
	}
	if r.Since.IsZero() {
		r.Since = tr.h.now().AddDate(0, 0, -min(cmp.Or(max(r.Days, 0), 3), apitypes.MaxTraceDays))
	}
	r.Since = tr.limitPeriod(r.Since)
	if who := apitypes.ActorFromContext(ctx); r.Office == "" && who.Role == apitypes.OfficeAdmin {
		r.Office = tr.Company.State().NodeName(who.Office)
	}
	if r.Office == "" {
		return nil
	}
	office, err := tr.Company.NodeByName(r.Office)
	if err != nil {
		return err
	}
	r.Office = office.Name
	return tr.Company.CheckOfficeAccess(ctx, office.ID)
}

func (tr tracing) limitPeriod(since time.Time) time.Time {
	if earliest := tr.h.now().AddDate(0, 0, -apitypes.MaxTraceDays); since.Before(earliest) {
		return earliest
	}
	return since
}

// query translates a request, except for its status.
func (tr tracing) query(r apitypes.TraceRequest) Query {
	state := tr.Company.State()
	q := Query{Text: r.Text, Sender: r.Sender, Recipient: r.Recipient, Since: r.Since, DisplayName: func(address string) string {
		if u, ok := state.Login(address); ok {
			return u.Name
		}
		return ""
	}}
	if r.Office != "" {
		isHosted := memoize(func(address string) bool {
			u, ok := state.Login(address)
			return ok && state.NodeName(state.OfficeOf(u)) == r.Office
		})
		q.Conditions = append(q.Conditions, func(s *Step) bool { return isHosted(s.From) || slices.ContainsFunc(s.To, isHosted) })
	}
	return q
}

// matchesHere implements api.OfficeTraceMatches. It tests whether a message has had the status, and trace tests whether it still has.
func (tr tracing) matchesHere(ctx context.Context, r apitypes.TraceRequest) ([]string, error) {
	if err := cmp.Or(tr.Lifecycle.CheckStarted(), tr.check(ctx, &r)); err != nil {
		return nil, err
	}
	q := tr.query(r)
	if !r.DelayedUntil.IsZero() {
		q.Conditions = append(q.Conditions, func(s *Step) bool { return s.At <= r.DelayedUntil.Unix() })
	}
	switch r.Status {
	case "":
	case apitypes.TraceWaiting, apitypes.TraceQuarantined:
		ids, err := tr.MessageIDs(ctx, r.Status == apitypes.TraceQuarantined)
		if err != nil {
			return nil, err
		}
		q.Conditions = append(q.Conditions, func(s *Step) bool { return ids[s.MessageID] })
	case apitypes.TraceJunk:
		q.Conditions = append(q.Conditions, func(s *Step) bool { return s.Action == ActionJunk })
	default:
		q.Conditions = append(q.Conditions, func(s *Step) bool { return apitypes.TraceStep{Action: s.Action}.Status() == r.Status })
	}
	return q.match(func(f func(*Step)) error { return tr.h.each(q.Since, f) })
}

// stepsHere implements api.OfficeTraceSteps.
func (tr tracing) stepsHere(_ context.Context, r apitypes.TraceSelection) ([]apitypes.TracedMessage, error) {
	if err := tr.Lifecycle.CheckStarted(); err != nil {
		return nil, err
	}
	found, err := tr.h.read(r.IDs, tr.limitPeriod(r.Since))
	out := []apitypes.TracedMessage{}
	for _, m := range found {
		x := apitypes.TracedMessage{ID: m.ID}
		for _, s := range m.Steps {
			fillHeader(&x, apitypes.TracedMessage{From: s.From, Subject: s.Subject, Author: s.Author, AuthorName: s.AuthorName},
				s.Action == accepted)
			if s.Action == routed {
				continue
			}
			x.Steps = append(x.Steps, apitypes.TraceStep{
				At:     time.Unix(s.At, 0).UTC(),
				Office: tr.Offices.Name(),
				Action: s.Action,
				To:     s.To,
				By:     s.By,
				Detail: s.Detail,
				IsCopy: s.CopyID != "",
			})
		}
		out = append(out, x)
	}
	return out, err
}

// here implements api.OfficeTrace.
func (tr tracing) here(ctx context.Context, r apitypes.TraceRequest) ([]apitypes.TracedMessage, error) {
	if err := cmp.Or(tr.Lifecycle.CheckStarted(), tr.check(ctx, &r)); err != nil {
		return nil, err
	}
	ids, err := tr.matchesHere(ctx, r)
	if err != nil {
		return nil, err
	}
	return tr.stepsHere(ctx, apitypes.TraceSelection{IDs: ids[:min(len(ids), apitypes.MaxTraceMatches)], Since: r.Since})
}

// recordedBy names an office in the steps that it has sent, so that it cannot report in another's name.
func recordedBy(office string, messages []apitypes.TracedMessage) []apitypes.TracedMessage {
	for _, m := range messages {
		for i := range m.Steps {
			m.Steps[i].Office = office
		}
	}
	return messages
}

// merge adds what an office knows to the messages that were found.
func merge(found map[string]*apitypes.TracedMessage, messages []apitypes.TracedMessage) {
	for _, m := range messages {
		if x := found[m.ID]; x != nil {
			fillHeader(x, m, slices.ContainsFunc(m.Steps, isAcceptance))
			x.Steps = append(x.Steps, m.Steps...)
		}
	}
}

func isAcceptance(s apitypes.TraceStep) bool { return s.Action == accepted }

// fillHeader completes the senders and the subject of m. Those with which the message was first accepted prevail, because a
// mailing list changes them in its copy.
func fillHeader(m *apitypes.TracedMessage, known apitypes.TracedMessage, isAsAccepted bool) {
	if slices.ContainsFunc(m.Steps, isAcceptance) {
		return
	}
	if isAsAccepted {
		*m = apitypes.TracedMessage{ID: m.ID, Steps: m.Steps}
	}
	m.From, m.Subject = cmp.Or(m.From, known.From), cmp.Or(m.Subject, known.Subject)
	m.Author, m.AuthorName = cmp.Or(m.Author, known.Author), cmp.Or(m.AuthorName, known.AuthorName)
}

// addQueued adds a step to each message that is queued or quarantined now, which no stored step records. The step comes
// last, because it is the present state, and is dated from the start of that state.
func (tr tracing) addQueued(ctx context.Context, found map[string]*apitypes.TracedMessage) error {
	queued, queueErr := tr.ListQueued(ctx)
	for _, e := range queued.Entries {
		if m := found[cmp.Or(e.OriginalID, e.MessageID)]; m != nil {
			s := apitypes.TraceStep{At: e.Accepted, Office: e.Office, Action: "waits", Detail: e.Reason, IsCopy: e.OriginalID != ""}
			for _, r := range e.Recipients {
				hasEnded := r.State == "done" || r.State == "waiting" && hasEndedAt(m, e.Gateway, r.Address)
				if !hasEnded {
					s.To = append(s.To, r.Address)
				}
			}
			if len(s.To) > 0 {
				m.Steps = append(m.Steps, s)
			}
		}
	}
	quarantined, err := tr.ListQuarantined(ctx)
	for _, e := range quarantined.Entries {
		if m := found[cmp.Or(e.OriginalID, e.MessageID)]; m != nil {
			m.Steps = append(m.Steps, apitypes.TraceStep{At: e.Accepted, Office: e.Office, Action: "in quarantine", To: e.Recipients,
				Detail: e.Reason, IsCopy: e.OriginalID != ""})
		}
	}
	return errors.Join(queueErr, err)
}

// hasEndedAt reports whether a gateway has recorded the outcome for a recipient, which its origin learns up to an hour later.
func hasEndedAt(m *apitypes.TracedMessage, gateway, address string) bool {
	return gateway != "" && slices.ContainsFunc(m.Steps, func(s apitypes.TraceStep) bool {
		isFinal := s.Status() == apitypes.TraceDelivered || s.Status() == apitypes.TraceFailed
		return isFinal && s.Office == gateway && slices.Contains(s.To, address)
	})
}

// suggestAddresses adds a suggested correction to each rejection of an unknown address.
func (tr tracing) suggestAddresses(ms []apitypes.TracedMessage) {
	var known []string
	for _, m := range ms {
		for i, s := range m.Steps {
			if s.Action != ActionRejected || !IsUnknownAddress(s.Detail) || len(s.To) != 1 {
				continue
			}
			if known == nil {
				known = tr.addresses()
			}
			if a := SuggestAddress(s.To[0], known); a != "" {
				m.Steps[i].Detail += ". Did the sender mean " + a + "?"
			}
		}
	}
}

// addresses returns all addresses of users, groups and aliases.
func (tr tracing) addresses() (out []string) {
	for _, u := range tr.Company.State().Users() {
		out = append(append(out, u.Address), u.Aliases...)
	}
	for _, g := range tr.Company.State().Groups() {
		out = append(append(out, g.Address), g.Aliases...)
	}
	for _, a := range tr.Company.State().Aliases() {
		out = append(out, a.Address)
	}
	return out
}
