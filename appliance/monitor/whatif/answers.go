// Package whatif answers, for each office, what happens if its line is cut and if its machine is destroyed.
//
// Evaluate derives the answers from Facts and does no I/O. Service gathers the facts, serves the answers, and stores the
// accepted risks. Service.Impact applies the answers to the present outages. The package applies no fault and raises no alert.
package whatif

import (
	"cmp"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

// The levels, for brevity.
const (
	note    = apitypes.AnswerNote
	ok      = apitypes.AnswerOK
	unknown = apitypes.AnswerUnknown
	warning = apitypes.AnswerWarning
	problem = apitypes.AnswerProblem
)

// Evaluate returns the answers for the named office, or for all offices if name is "".
func Evaluate(f *Facts, name string) apitypes.WhatIf {
	result := apitypes.WhatIf{Offices: []apitypes.OfficeWhatIf{}, DNSCheckedAt: f.DNSCheckedAt}
	for _, o := range f.Offices {
		if name != "" && o.Name != name {
			continue
		}
		result.Offices = append(result.Offices, apitypes.OfficeWhatIf{
			Office:    o.Name,
			Role:      o.Role,
			Cut:       newFault(f, o, false).answers(),
			Destroyed: newFault(f, o, true).answers(),
		})
	}

	level, summary := summarize(result.Offices)
	result.Level = level
	result.Summary, result.SummaryMessage = summary.Fields()
	return result
}

// fault is the loss of one office's line or machine.
type fault struct {
	*Facts
	lost        *Office
	isDestroyed bool
	others      offices // all but lost, including those that are down
	main        offices // the others that are up and stay connected; see offices.mainGroup
}

func newFault(f *Facts, lost *Office, isDestroyed bool) fault {
	others := offices(f.Offices).where(func(o *Office) bool { return o != lost })
	return fault{Facts: f, lost: lost, isDestroyed: isDestroyed, others: others, main: others.up().mainGroup()}
}

func (f fault) answers() []apitypes.Answer {
	var all []apitypes.Answer
	if f.isDestroyed {
		all = slices.Concat([]apitypes.Answer{f.stored()}, f.queued(), f.backup())
	}
	all = slices.Concat(all, f.users(), f.encryption(), f.otherOffices(), []apitypes.Answer{f.incoming(), f.outgoing(), f.administration()})

	for i, a := range all {
		all[i].IsAccepted = a.IsRisk() && f.isAccepted(a.Code)
	}
	return all
}

// isAccepted also honors the acceptance that an office's mail has no copy, which package failover stores.
func (f fault) isAccepted(code string) bool {
	meansNoCopy := slices.Contains([]string{"stored.none", "backup.off", "backup.local"}, code)
	return slices.Contains(f.lost.Accepted, code) || meansNoCopy && f.lost.Copies.IsRiskAccepted
}

// answer returns an answer without a remedy. The code begins with the topic.
func answer(code string, level apitypes.AnswerLevel, text *phrase.Message) apitypes.Answer {
	a := apitypes.Answer{Code: code, Level: level}
	a.Topic, _, _ = strings.Cut(code, ".")
	a.Text, a.Message = text.Fields()
	return a
}

// advise returns an answer with a remedy.
func advise(code string, level apitypes.AnswerLevel, text *phrase.Message, r apitypes.Remedy) apitypes.Answer {
	a := answer(code, level, text)
	a.Remedy = &r
	return a
}

// at returns a remedy that is applied at an office.
func at(code string, o *Office) apitypes.Remedy { return apitypes.Remedy{Code: code, Office: o.Name} }

// addCandidate returns the way to one more master candidate. It proposes the largest branch-only office.
func (f fault) addCandidate() apitypes.Remedy {
	branches := f.others.where(func(o *Office) bool { return !o.IsCandidate && !o.IsUnverified })
	if len(branches) == 0 {
		return apitypes.Remedy{Code: apitypes.RemedyAddOffice}
	}
	return at(apitypes.RemedyMakeCandidate, slices.MaxFunc(branches, func(a, b *Office) int { return cmp.Compare(a.Mailboxes, b.Mailboxes) }))
}

// unreachable returns the answer for a topic that only the lost office could report on, while it is down.
func (f fault) unreachable(code string, format func(since string) *phrase.Message) apitypes.Answer {
	return advise(code, unknown, format(apitypes.FormatTime(f.lost.DownSince, f.Now)), at(apitypes.RemedyInspectOffice, f.lost))
}

// summarize returns the worst level that is not accepted, and one sentence.
func summarize(all []apitypes.OfficeWhatIf) (apitypes.AnswerLevel, *phrase.Message) {
	level := ok
	var withoutCopy, needRestore, atRisk []string
	for _, o := range all {
		open := slices.DeleteFunc(o.Answers(), func(a apitypes.Answer) bool { return a.IsAccepted || a.Topic == apitypes.TopicQueued })
		for _, a := range open {
			if a.Level.Rank() > level.Rank() {
				level = a.Level
			}
		}

		hasProblem := func(code string) bool {
			return slices.ContainsFunc(open, func(a apitypes.Answer) bool { return a.Code == code && a.Level == problem })
		}
		switch {
		case hasProblem("stored.none"):
			withoutCopy = append(withoutCopy, o.Office)
		case hasProblem("stored.no-replica"), hasProblem("administration.no-candidate"):
			needRestore = append(needRestore, o.Office)
		case slices.ContainsFunc(open, apitypes.Answer.IsRisk):
			atRisk = append(atRisk, o.Office)
		}
	}

	switch {
	case len(withoutCopy) > 1:
		return level, phrase.New("Mail would be lost permanently with any of the machines at %s.", apitypes.FormatList(withoutCopy))
	case len(withoutCopy) > 0:
		return level, phrase.New("Mail would be lost permanently with the machine at %s.", apitypes.FormatList(withoutCopy))
	case len(needRestore) > 1:
		return level, phrase.New("Losing any of the machines at %s would require a restore.", apitypes.FormatList(needRestore))
	case len(needRestore) > 0:
		return level, phrase.New("Your company would not survive the loss of %s without a restore.", apitypes.FormatList(needRestore))
	case len(atRisk) > 0:
		return level, phrase.New("There are open risks at %s.", apitypes.FormatList(atRisk))
	case level == unknown:
		return level, phrase.New("No open risk is known, but some answers are unknown.")
	}
	return level, phrase.New("There are no open risks.")
}
