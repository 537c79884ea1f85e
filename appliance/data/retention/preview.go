package retention

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/mailstore"
	"posthouse/mesh/domain"
)

// previewTimeout allows an office to load the Trash and Junk folders of all its users.
const previewTimeout = 20 * time.Second

// confirm returns the confirmation for api.ChangeRetention. Only a change that enables or shortens a period needs one.
func (s *Service) confirm(ctx context.Context, c apitypes.RetentionChange) (apitypes.Confirmation, error) {
	if e, _, err := s.prepare(ctx, c); err != nil || !e.isStricter() {
		return apitypes.Confirmation{}, err
	}
	p, err := s.preview(ctx, c)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	return confirmation(p), nil
}

func confirmation(p apitypes.RetentionPreview) apitypes.Confirmation {
	whose := phrase.New("This rule applies to every mailbox unless the mailbox or its domain has its own rule.")
	if p.Rule.Domain != "" {
		whose = phrase.New("This rule applies to every mailbox in %s that has no rule of its own.", p.Rule.Domain)
	} else if p.Rule.User != "" {
		whose = phrase.New("This rule applies to %s.", p.Rule.User)
	}
	c := apitypes.Confirmf("%s %v", p.Rule.Describe(), whose).WithAction("Delete messages automatically").WithSuccess("%s", p.Rule.Describe())
	for _, o := range p.Offices {
		if o.Messages == 0 {
			continue
		}
		line := phrase.New("At the office %s, this affects %s (%s) in %s. Deletion starts on %s.", o.Office, pluralMessages(o.Messages),
			apitypes.FormatSize(o.Bytes), apitypes.Pluralize(o.Mailboxes, "mailbox", "mailboxes"), apitypes.FormatDate(o.FirstDay))
		if o.DueMessages > 0 {
			line = phrase.New("%v The next nightly cleanup will delete %s.", line, pluralMessages(o.DueMessages))
		}
		c = c.WithLine("%v", line)
	}
	if len(p.Unreachable) > 0 {
		c = c.WithLine("No response from %s. "+
			"Messages stored there are not included in the count, but the rule applies to them too.",
			strings.Join(p.Unreachable, ", "))
	} else if len(c.Lines) == 0 {
		c.Lines = append(c.Lines, "No existing message is affected.")
	}
	c.Lines = append(c.Lines, "Users can restore deleted messages for 14 days. The archive is not affected.")
	return c
}

func pluralMessages(n int) string { return apitypes.Pluralize(n, "message", "messages") }

// preview implements api.PreviewRetention.
func (s *Service) preview(ctx context.Context, c apitypes.RetentionChange) (p apitypes.RetentionPreview, err error) {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return p, err
	}
	e, err := s.plan(ctx, c)
	if err != nil {
		return p, err
	}
	p.Rule, p.Offices = s.describe(e.scope, e.after), []apitypes.RetentionEstimate{}
	isOutside := func(office string) bool {
		return e.scope.user != nil && office != e.rules.state.NodeName(e.scope.user.Home)
	}
	p.Unreachable, err = api.CallAll(ctx, s.h.Offices, previewTimeout,
		func(ctx context.Context, office *api.Client) (apitypes.RetentionEstimate, error) {
			return api.OfficeRetentionEstimate.Call(ctx, office, c)
		},
		func(ctx context.Context) (apitypes.RetentionEstimate, error) { return s.estimate(ctx, c) },
		func(office string, o apitypes.RetentionEstimate) {
			if _, err := time.Parse(time.DateOnly, o.FirstDay); err != nil { // no messages, or text from a stolen office
				o = apitypes.RetentionEstimate{}
			}
			if o.Office = office; !isOutside(office) {
				p.Offices = append(p.Offices, o)
			}
		})
	p.Unreachable = slices.DeleteFunc(p.Unreachable, isOutside)
	slices.SortFunc(p.Offices, func(a, b apitypes.RetentionEstimate) int { return cmp.Compare(a.Office, b.Office) })
	return p, err
}

// estimate implements api.OfficeRetentionEstimate.
func (s *Service) estimate(ctx context.Context, c apitypes.RetentionChange) (o apitypes.RetentionEstimate, err error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return o, err
	}
	e, err := s.plan(ctx, c)
	if err != nil {
		return o, err
	}
	o.Office = s.h.Offices.Name()
	for _, u := range s.localUsers() {
		sc := e.rules.userScope(u)
		if !e.scope.contains(sc) {
			continue
		}
		before := e.rules.chain(sc)
		after := before
		after[e.scope.level] = e.after[e.scope.level]
		old, p := s.policyFrom(before, sc), s.policyFrom(after, sc)
		for k := range p.terms {
			if e.isStricter() && !p.terms[k].isStricter(old.terms[k]) {
				p.terms[k] = term{}
			}
		}
		if err := s.estimateMailbox(ctx, u, p, &o); err != nil {
			return o, fmt.Errorf("preview retention for %s: %w", u.Address, err)
		}
	}
	return o, nil
}

// estimateMailbox adds to o what a policy would delete in one mailbox.
func (s *Service) estimateMailbox(ctx context.Context, u *domain.User, p policy, o *apitypes.RetentionEstimate) error {
	if !p.isOn() {
		return nil
	}
	mail, folders, err := s.open(ctx, u.Mailbox)
	if err != nil {
		return err
	}
	l, _, err := s.loadLedger(u.Mailbox, p)
	if err != nil {
		return err
	}
	covered, now, before := coveredFolders(folders, p), s.h.Company.Now(), o.Messages
	l.record(covered)
	for i, f := range covered {
		if f.Messages == 0 {
			continue
		}
		o.Messages += f.Messages
		o.Bytes += f.Size
		t, next := &l.Folders[i], nextRun(now)
		expired := t.expiredBelow(l.Clock+next.Unix()-now.Unix(), f.term.days)
		if len(t.Marks) > 1 { // the last run may have deleted the oldest mark's messages
			if err := forgetEmptyMarks(mail, f, t); err != nil {
				return err
			}
		}
		if err := eachBatch(mail, f, expired, func(batch []mailstore.Info) (bool, error) {
			o.DueMessages += len(batch)
			return true, ctx.Err()
		}); err != nil {
			return err
		}
		since := l.Clock
		if len(t.Marks) > 0 {
			since = t.Marks[0].Clock
		}
		wait := time.Duration(since+int64(f.term.days)*daySeconds-l.Clock) * time.Second
		first := nextRun(now.Add(max(wait-time.Second, 0))).Format(time.DateOnly)
		o.FirstDay = min(cmp.Or(o.FirstDay, first), first)
	}
	if o.Messages > before {
		o.Mailboxes++
	}
	return nil
}
