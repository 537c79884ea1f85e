package checklist

import (
	"context"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/placement"
	"posthouse/appliance/data/replicas"
	"posthouse/mesh/domain"
)

// answers returns the answers of "What if?". Without them, the steps that follow them are unknown.
func (s *Checklist) answers(ctx context.Context) apitypes.WhatIf {
	all, err := s.d.WhatIf(ctx, apitypes.WhatIfRequest{IsCached: true})
	if err != nil {
		s.h.Log.Debug("the checklist lacks the answers of whatif", "err", err)
	}
	return all
}

// setupCodes lists the answers that an unfinished setup causes. Others, as during an outage, must not reopen the checklist.
var setupCodes = []string{"stored.none", "stored.no-replica", "users.detoured", "users.no-sign-ins",
	"administration.no-candidate", "administration.promotion", "administration.split"}

// follow returns a step that is done when the answers on a topic are good, and skipped if only accepted risks remain.
func follow(name, topic string, all apitypes.WhatIf) apitypes.ChecklistStep {
	step := apitypes.ChecklistStep{Name: name, State: apitypes.StepDone}
	if len(all.Offices) == 0 {
		step.State = apitypes.StepUnknown
	}

	for _, o := range all.Offices {
		for _, a := range slices.Concat(o.Destroyed, o.Cut) {
			switch {
			case a.Topic != topic || a.Level.Rank() <= apitypes.AnswerOK.Rank():
			case a.IsAccepted:
				if step.State == apitypes.StepDone {
					step.State = apitypes.StepSkipped
				}
			case slices.Contains(setupCodes, a.Code):
				return apitypes.ChecklistStep{Name: name, State: apitypes.StepOpen, Answer: &a, AnswerOffice: o.Office}
			default:
				step.State = apitypes.StepUnknown
				step.Answer = &a
				step.AnswerOffice = o.Office
			}
		}
	}
	return step
}

// protectionSteps returns the step "Protect the company" and the steps that it covers, which the API has always listed.
func (s *Checklist) protectionSteps(state *domain.Machine, answers apitypes.WhatIf) []apitypes.ChecklistStep {
	key := s.d.BackupKey()
	steps := []apitypes.ChecklistStep{
		newStep(apitypes.StepProtect, s.d.IsProtectionDecided()),
		covered(newStep(apitypes.StepFilter, s.d.HasFilter())),
		covered(newStep(apitypes.StepBackup, key != "")),
	}
	if key != "" {
		isStored := part.StepMark(apitypes.StepBackupKey).Get(state) == key // a new key must be stored again
		steps = append(steps, newStep(apitypes.StepBackupKey, isStored))
	}
	if len(placement.Offices(state)) < 2 {
		return steps
	}

	if !replicas.IsEnabled(state) {
		return append(steps, covered(newStep(apitypes.StepReplicas, false)))
	}
	replicated := follow(apitypes.StepReplicas, apitypes.TopicStored, answers)
	if replicated.State == apitypes.StepDone {
		replicated = covered(replicated)
	}
	return append(steps, replicated)
}

func covered(step apitypes.ChecklistStep) apitypes.ChecklistStep {
	step.PartOf = apitypes.StepProtect
	return step
}
