package sieve

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"posthouse/mailstore/rules"
)

// listExclusion matches the conditions with which SOGo keeps a reply from mailing lists. Ours never answers them.
var listExclusion = regexp.MustCompile(`(?i)^((list-[a-z]+|mailing-list):|precedence: (list|bulk|junk)|to: multiple recipients of\*)$`)

// convertStep adds a step to the result, or gives it the reason why it is left. The earlier steps have been decided.
func (c *converter) convertStep(i int) {
	s := c.steps[i]
	if s.vacation != nil && len(s.rules(false)) > 0 && slices.ContainsFunc(slices.Concat(s.when...), isDate) {
		c.convertOnlyReply(i)
		return
	}

	s.check()
	isAlways := len(s.when) == 1 && len(s.when[0]) == 0

	// Unlike a rule, the forwarding of all mail ignores a stop, skips mail in Trash, and without a copy leaves nothing to file.
	isForwarding := len(s.forwards) > 0 && isAlways && c.ForwardTo == "" && s.folder != trash
	for j, other := range c.steps {
		if s.Reason == "" && j != i && c.mayOverlap(s.when, other.when) {
			s.leave(conflict(s, other, j < i))
			interferes := other.stops && j < i || other.trashes() || other.folder != "" && s.discards()
			isForwarding = isForwarding && !interferes
		}
	}
	if s.Reason != "" {
		return
	}

	list := slices.Concat(c.Rules, s.rules(isForwarding))
	trashesAll := c.trashesAll || s.trashes() && !isForwarding && (isAlways || s.vacation != nil)
	switch {
	case rules.CheckLimits(list) != nil:
		s.leave(ReasonSize)
	case trashesAll && (s.vacation != nil || c.Reply.IsEnabled()): // mail in Trash gets no reply
		s.leave(ReasonReply)
	case s.vacation != nil && c.Reply.IsEnabled():
		s.leave(ReasonReply)
	default:
		c.Rules, c.trashesAll = list, trashesAll
		c.Converted++
		if isForwarding {
			c.ForwardTo, c.KeepCopy = s.forwards[0], !s.discards()
		}
		if s.vacation != nil {
			c.setReply(s)
		}
	}
}

// convertOnlyReply converts the reply of a step that is limited to some days, and leaves its other actions.
func (c *converter) convertOnlyReply(i int) {
	whole := c.steps[i]
	reply := &step{Leftover: whole.Leftover, when: whole.when, vacation: whole.vacation}

	c.steps[i] = reply
	c.convertStep(i)
	c.steps[i] = whole
	whole.leave(cmp.Or(reply.Reason, ReasonReplyOnly))
}

func isDate(c rules.Condition) bool { return c.What == firstDay || c.What == lastDay }

// check leaves a step that no rule could express, whatever the other steps do.
func (s *step) check() {
	switch {
	case s.when == nil:
		s.Reason = ReasonDisabled
	case s.folder != "" && s.folder != inbox && !s.cancelsKeep:
		s.leave(ReasonCopies)
	case s.vacation != nil && len(s.when) > 1:
		s.leave(ReasonReply)
	case len(s.forwards) > rules.MaxForwards:
		s.leave(ReasonSize)
	}

	onlyReplies := s.Reason == "" && s.vacation != nil && len(s.rules(false)) == 0
	for _, c := range slices.Concat(s.when...) {
		switch {
		case c.What == unknown:
			s.leave(c.Text)
		case isDate(c) && (!onlyReplies || c.Not):
			s.leave(ReasonCondition)
		case s.vacation != nil && !isDate(c) && !(c.Not && listExclusion.MatchString(c.Text)):
			s.leave(ReasonReply)
		}
	}
}

// conflict returns why s would not treat a message as Sieve does if the other step matches it too, or "".
func conflict(s, other *step, isEarlier bool) string {
	hasMarks, isLeft := s.marks != rules.Action{}, other.Reason != ""
	if !isEarlier {
		losesMarks := hasMarks && other.resetsFlags && (s.folder == "" || s.folder == other.folder)
		if !s.stops && (s.discards() && other.folder != "" || losesMarks) {
			return ReasonOrder
		}
		return ""
	}

	switch {
	case isLeft && (other.stops || s.discards() && other.folder != ""):
		return ReasonDependent
	case s.vacation != nil && !isLeft && (other.stops && !other.trashes() || other.vacation != nil):
		return ReasonReply
	case other.stops || other.folder == "":
		return ""
	case hasMarks || s.discards() && other.folder == inbox:
		return ReasonOrder
	case !isLeft && s.folder != "" && s.folder != other.folder:
		return ReasonOverlap
	}
	return ""
}

// rules returns the step as rules. It takes several if it forwards to several addresses, or has a nested test.
func (s *step) rules(isForwarding bool) (list []rules.Rule) {
	last, forwards := s.marks, s.forwards
	last.Stop, last.Trash = s.stops, s.trashes() && !isForwarding
	if s.folder != inbox && s.folder != trash {
		last.Folder = s.folder
	}
	if isForwarding {
		forwards = forwards[1:]
	}

	for _, r := range s.when.rules() {
		for i, to := range forwards {
			if i == len(forwards)-1 {
				last.Forward = to
			} else {
				list = append(list, rules.Rule{Any: r.Any, If: r.If, Then: rules.Action{Forward: to}})
			}
		}
		if last != (rules.Action{}) {
			list = append(list, rules.Rule{Any: r.Any, If: r.If, Then: last})
		}
	}
	return list
}

// setReply takes the text and the dates of a vacation action (RFC 5230), and lists it as changed if it has other settings.
func (c *converter) setReply(s *step) {
	c.Reply.Text = strings.TrimSpace(s.vacation.args[0][0])
	for _, limit := range s.when[0] {
		if limit.What == firstDay {
			c.Reply.From = max(c.Reply.From, limit.Text)
		} else if limit.What == lastDay {
			c.Reply.Until = min(cmp.Or(c.Reply.Until, limit.Text), limit.Text)
		}
	}

	hasInterval := s.vacation.has("seconds") || s.vacation.has("days") && s.vacation.tags["days"][0] != "7"
	if hasInterval || s.vacation.has("subject") || s.vacation.has("from") {
		c.Changed = append(c.Changed, Leftover{Name: s.Name, Text: s.Text, Reason: ReasonReplyDetails})
	}
}
