// Package companyrules stores the company's mail rules, and applies them to each message before it is queued.
// ../DESIGN.md explains why a rule acts only once.
package companyrules

import (
	"context"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/mailflow/ruleform"
	"posthouse/appliance/mailflow/tracking"
	"posthouse/appliance/users/references/binding"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/route"
)

const (
	maxRules  = 200
	maxPieces = 24
)

// rulesKey holds all rules as a JSON array.
var rulesKey = setting.Key[[]storedRule]{Name: "mail-rules.", Codec: setting.JSON[[]storedRule](), Pieces: setting.Numbered(maxPieces),
	Label:     setting.Label{Name: "company mail rules", IsSecondary: true},
	MergeNote: "The company's mail rules will apply."}

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(rulesKey)

type storedRule struct {
	apitypes.CompanyRule
	// Bindings records whom each of the company's addresses in the rule meant when it was saved.
	Bindings map[string]binding.Binding `json:"bindings,omitempty"`
}

// Deps holds what a Service needs from other features.
type Deps struct {
	// Routing returns the current input of routing decisions.
	Routing func() route.State
	// IsForwardingBlocked reports whether the ban on external forwarding covers an address.
	IsForwardingBlocked func(address string) bool
	// SendCopy queues a message once for its ID, without applying the rules again.
	SendCopy func(context.Context, *transport.Envelope, transport.Recipient, io.Reader) error
	// Trace adds a step to the message trace.
	Trace func(tracking.Step)
}

// Service manages and applies the rules. It is safe for concurrent use.
type Service struct {
	h         part.Host
	d         Deps
	state     *domain.Machine
	compiled  atomic.Pointer[ruleSet]
	unpacking chan struct{} // holds a token for each large message that is being unpacked
}

// New returns a Service.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, state: h.Company.State(), unpacking: make(chan struct{}, maxUnpacking)}
}

// Part returns the operations, references and alerts to register with the node.
func (s *Service) Part() part.Part {
	return part.Part{
		Name:     "company rules",
		Securing: part.NothingToSecure("only administrators change it"),
		Ops: []api.Route{
			api.CompanyRules.Handle(s.list),
			api.AddCompanyRule.HandleWithConfirmation(s.confirmSaving, s.add),
			api.ChangeCompanyRule.HandleWithConfirmation(s.confirmSaving, s.change),
			api.RemoveCompanyRule.HandleWithConfirmation(s.confirmRemoval, api.NoResult(s.remove)),
			api.TestCompanyRules.Handle(s.test),
		},
		References: &part.References{Kinds: []apitypes.ReferenceKind{apitypes.RefCompanyRule}, InCompany: s.references},
		Conditions: s.conditions,
		OnArrival:  s.copyCollected,
	}
}

func (s *Service) references() (refs []part.Reference) {
	for _, r := range s.current().rules {
		for _, address := range r.addresses {
			key := apitypes.ReferenceKey{Kind: apitypes.RefCompanyRule, ID: r.ID + "/" + address}
			refs = append(refs, part.Reference{Reference: apitypes.Reference{ReferenceKey: key, Label: r.Name, Target: address}})
		}
	}
	return refs
}

func (s *Service) conditions(_ time.Time, add func(alerts.Condition)) {
	set := s.current()
	if set.err != nil {
		add(alerts.Criticalf(alerts.CompanyRulesUnreadable, "", "This office cannot read the company's mail rules, and does not apply them.").
			WithNext("Update this office."))
	}
	var broken, miswritten []string
	for _, r := range set.rules {
		isBroken := slices.ContainsFunc(r.addresses, binding.IsPlaceholder) || r.CopyTo != "" && s.checkCopy(r.CopyTo) != nil
		if isBroken && !r.Disabled {
			broken = append(broken, r.Name)
		}
		if !r.Disabled && len(ruleform.SyntaxErrors(r.CompanyRule)) > 0 {
			miswritten = append(miswritten, r.Name)
		}
	}

	if len(miswritten) > 0 {
		add(alerts.Warningf(alerts.CompanyRulesBroken, "conditions",
			"These mail rules have a condition in a form that is not supported: %s.", strings.Join(miswritten, ", ")).
			WithNext("Edit or remove the rules."))
	}
	if len(broken) > 0 {
		add(alerts.Warningf(alerts.CompanyRulesBroken, "",
			"These mail rules name an address that no longer exists or may not receive copies: %s.", strings.Join(broken, ", ")).
			WithNext("Edit or remove the rules."))
	}
}
