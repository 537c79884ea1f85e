package whatif

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/diskstate"
	"posthouse/appliance/core/setting"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// cleanupInterval is how soon an acceptance ends after its risk.
const cleanupInterval = time.Hour

// acceptedAnswers lists the accepted risks, each as an office's node ID without leading zeros, a colon and the code of an answer.
var acceptedAnswers = setting.Key[[]string]{Name: "whatif.accepted", Codec: setting.List(" "),
	Label: setting.Label{Name: "accepted risks", IsSecondary: true}}

// Declared lists what the package stores.
var Declared = setting.Declare(acceptedAnswers)

func entry(office mesh.NodeID, code string) string { return fmt.Sprintf("%x:%s", uint64(office), code) }

func acceptedCodes(state *domain.Machine, office mesh.NodeID) (codes []string) {
	for _, e := range acceptedAnswers.Get(state) {
		if code, isOwn := strings.CutPrefix(e, entry(office, "")); isOwn {
			codes = append(codes, code)
		}
	}
	return codes
}

// accept implements api.AcceptAnswer.
func (s *Service) accept(ctx context.Context, r apitypes.AnswerAcceptance) error {
	if err := s.h.Company.CheckCanAdminister(); err != nil {
		return err
	}
	if !slices.Contains(apitypes.RiskTopics, r.Topic) {
		return apitypes.Errorf(apitypes.Usage, "risk.topic", "There is no risk with the topic %q.", r.Topic).
			WithNext("Choose one of: %s.", strings.Join(apitypes.RiskTopics, ", "))
	}
	x, err := s.h.Company.NodeByName(r.Office)
	if err != nil {
		return err
	}
	if r.Topic == apitypes.TopicStored && !r.Undo && diskstate.CanLock(s.h.Company.State(), x.ID) {
		return apitypes.Errorf(apitypes.Conflict, "encryption.replicas", "%s is encrypted, so its mail must have a copy.", x.Name).
			WithNext("See what its replicas need: posthouse replica status.")
	}
	facts, err := s.gather(ctx, false)
	if err != nil {
		return err
	}

	var risks []string
	for _, o := range Evaluate(facts, x.Name).Offices {
		for _, a := range o.Answers() {
			if a.Topic == r.Topic && a.IsRisk() {
				risks = append(risks, entry(x.ID, a.Code))
			}
		}
	}
	if len(risks) == 0 && !r.Undo {
		return apitypes.Errorf(apitypes.Conflict, "risk.none", "The office %s has no risk with the topic %q to accept.", x.Name, r.Topic)
	}

	// That mail has no copy also raises an alert, which has its own acceptance; see fault.isAccepted.
	office := find(facts.Offices, func(o *Office) bool { return o.Name == x.Name })
	isAboutCopies := office != nil && office.Copies.HasNoCopy && (r.Topic == apitypes.TopicStored || r.Undo && r.Topic == apitypes.TopicBackup)
	if isAboutCopies {
		if err := s.d.AcceptNoCopy(ctx, apitypes.RiskAcceptance{Office: x.Name, Undo: r.Undo}); err != nil {
			return err
		}
	}
	if isAboutCopies || r.Undo {
		risks = nil
	}
	return s.replaceAccepted(ctx, x, r, slices.Compact(slices.Sorted(slices.Values(risks))))
}

// replaceAccepted replaces the office's entries for the topic of r.
func (s *Service) replaceAccepted(ctx context.Context, x *domain.Node, r apitypes.AnswerAcceptance, risks []string) error {
	var isChanged bool
	err := acceptedAnswers.Update(ctx, s.h.Company, func(entries *[]string) error {
		updated := slices.DeleteFunc(slices.Clone(*entries), func(e string) bool { return strings.HasPrefix(e, entry(x.ID, r.Topic+".")) })
		updated = append(updated, risks...)
		slices.Sort(updated)
		isChanged = !slices.Equal(updated, *entries)
		*entries = updated
		return nil
	})

	switch {
	case err != nil || !isChanged:
		return err
	case r.Undo:
		return s.h.Company.RecordAudit(ctx, fmt.Sprintf("No longer accepts the risk %q at the office %s", r.Topic, x.Name))
	}
	return s.h.Company.RecordAudit(ctx, fmt.Sprintf("Accepted the risk %q at the office %s", r.Topic, x.Name))
}

// dropEndedRisks removes the acceptances of former offices and of topics whose answers have become good, so that the return
// of such a risk is reported. An unknown answer ends nothing.
func (s *Service) dropEndedRisks(ctx context.Context) error {
	state := s.h.Company.State()
	before := acceptedAnswers.Get(state)
	if len(before) == 0 {
		return nil
	}
	ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: apitypes.LocalActor, Role: apitypes.CompanyAdmin})
	facts, err := s.gather(ctx, false)
	if err != nil {
		return err
	}

	ended := slices.Clone(before)
	for _, o := range Evaluate(facts, "").Offices {
		x, exists := state.NodeByName(o.Office)
		for _, a := range o.Answers() {
			if exists && a.Level.Rank() > ok.Rank() {
				ended = slices.DeleteFunc(ended, func(e string) bool { return strings.HasPrefix(e, entry(x.ID, a.Topic+".")) })
			}
		}
	}
	if len(ended) == 0 {
		return nil
	}
	return acceptedAnswers.Update(ctx, s.h.Company, func(entries *[]string) error {
		*entries = slices.DeleteFunc(*entries, func(e string) bool { return slices.Contains(ended, e) })
		return nil
	})
}
