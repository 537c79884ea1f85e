package companyrules

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/mailflow/officemail"
	"posthouse/appliance/mailflow/routing"
	"posthouse/appliance/mailflow/ruleform"
	"posthouse/appliance/users/references/binding"
	"posthouse/mailstore/mime"
	"posthouse/transport"
)

func describeAll(rules []*rule) []apitypes.CompanyRule {
	all := []apitypes.CompanyRule{}
	for _, r := range rules {
		all = append(all, r.CompanyRule)
	}
	return all
}

func (s *Service) list(context.Context) ([]apitypes.CompanyRule, error) {
	set := s.current()
	return describeAll(set.rules), set.err
}

func isCalled(r apitypes.CompanyRule, idOrName string) bool {
	return r.ID == idOrName || strings.EqualFold(r.Name, idOrName)
}

// find returns the index of the rule with the given ID or name, if the caller may change it.
func find(ctx context.Context, all []storedRule, name string) (int, error) {
	i := slices.IndexFunc(all, func(r storedRule) bool { return isCalled(r.CompanyRule, name) })
	if i < 0 {
		return 0, apitypes.Errorf(apitypes.NotFound, "mail-rule.unknown", "There is no mail rule %q.", name)
	}
	return i, checkRole(ctx, all[i].CompanyRule)
}

func checkRole(ctx context.Context, r apitypes.CompanyRule) error {
	if r.Action == apitypes.RuleCopy && apitypes.ActorFromContext(ctx).Role != apitypes.CompanyAdmin {
		return apitypes.Errorf(apitypes.Denied, "mail-rule.role", "Only a company administrator can manage a rule that adds a recipient.")
	}
	return nil
}

// check returns a rule as it is stored, if the caller may save it now.
func (s *Service) check(ctx context.Context, r apitypes.CompanyRule) (apitypes.CompanyRule, error) {
	if err := checkRole(ctx, r); err != nil {
		return r, err
	}
	return s.validate(r)
}

// confirmSaving asks only about a rule that has no conditions.
func (s *Service) confirmSaving(ctx context.Context, r apitypes.CompanyRule) (apitypes.Confirmation, error) {
	r, err := s.check(ctx, r)
	if err != nil || r.Disabled || len(r.Conditions) > 0 {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("The rule %s has no conditions, so it will apply to every message in its direction.", r.Name).
		WithAction("Save the rule").WithSuccess("Saved the rule %s.", r.Name), nil
}

func (s *Service) add(ctx context.Context, r apitypes.CompanyRule) (apitypes.CompanyRule, error) {
	r.ID = "" // a copy of a stored rule is checked like any new one
	r, err := s.check(ctx, r)
	if err != nil {
		return r, err
	}
	id := make([]byte, 6)
	if _, err := io.ReadFull(s.h.Env.Random, id); err != nil {
		return r, err
	}
	r.ID = hex.EncodeToString(id)
	r.Version = "1"
	return r, s.update(ctx, fmt.Sprintf("Added the mail rule %s", auditText(r)), func(all *[]storedRule) error {
		if len(*all) >= maxRules {
			return setting.ErrTooLarge
		}
		*all = append(*all, s.bind(r, storedRule{}))
		return checkUnique(*all, r)
	})
}

func (s *Service) change(ctx context.Context, r apitypes.CompanyRule) (apitypes.CompanyRule, error) {
	r, err := s.check(ctx, r)
	if err != nil {
		return r, err
	}
	seenVersion := r.Version
	err = s.update(ctx, fmt.Sprintf("Changed the mail rule %s", auditText(r)), func(all *[]storedRule) error {
		i, err := find(ctx, *all, r.ID)
		if err != nil {
			return err
		}
		old := (*all)[i]
		if seenVersion != "" && seenVersion != old.Version {
			return apitypes.Errorf(apitypes.Conflict, "mail-rule.changed", "Someone else has changed this rule. Open it again.")
		}
		version, _ := strconv.Atoi(old.Version)
		r.ID = old.ID
		r.Version = strconv.Itoa(version + 1)
		(*all)[i] = s.bind(r, old)
		return checkUnique(*all, r)
	})
	return r, err
}

func checkUnique(all []storedRule, r apitypes.CompanyRule) error {
	if slices.ContainsFunc(all, func(other storedRule) bool { return other.ID != r.ID && strings.EqualFold(other.Name, r.Name) }) {
		return apitypes.Errorf(apitypes.Conflict, "mail-rule.exists", "The name %s is in use. Choose another one.", r.Name)
	}
	return nil
}

// bind records whom the addresses in r mean. A deleted user keeps the binding of the old rule, for the case of a restore.
func (s *Service) bind(r apitypes.CompanyRule, old storedRule) storedRule {
	bindings := map[string]binding.Binding{}
	for _, field := range addressFields(&r) {
		if bound, ok := binding.Bind(s.state, *field); ok {
			bindings[*field] = bound
		}
		for address, bound := range old.Bindings {
			if now, _ := bound.Follow(s.state, address); now == *field && binding.IsPlaceholder(now) {
				bindings[now] = bound
			}
		}
	}
	return storedRule{r, bindings}
}

func auditText(r apitypes.CompanyRule) string {
	when, then := ruleform.DescribeCompanyRule(i18n.All[0], r)
	if r.Disabled {
		then += "; disabled"
	}
	return r.Name + " (" + when + " → " + then + ")"
}

func (s *Service) update(ctx context.Context, audit string, edit func(*[]storedRule) error) error {
	err := rulesKey.Update(ctx, s.h.Company, edit)
	if errors.Is(err, setting.ErrTooLarge) {
		return apitypes.Errorf(apitypes.Conflict, "mail-rule.limit",
			"There can be at most %d mail rules, with %d KB in total. Remove or combine some.", maxRules, maxPieces*4)
	}
	if err != nil {
		return err
	}
	if err := s.h.Company.RecordAudit(ctx, audit); err != nil { // the log still shows who changed the settings
		s.h.Log.Warn("cannot record the details of a change of the mail rules", "err", err)
	}
	return nil
}

func (s *Service) confirmRemoval(ctx context.Context, ref apitypes.CompanyRuleRef) (apitypes.Confirmation, error) {
	_, err := find(ctx, rulesKey.Get(s.state), ref.Name)
	return apitypes.Confirmf("The rule %s will be deleted. Messages that it has quarantined stay in the quarantine.", ref.Name).
		WithAction("Delete the rule").WithSuccess("Deleted the rule %s.", ref.Name), err
}

func (s *Service) remove(ctx context.Context, ref apitypes.CompanyRuleRef) error {
	return s.update(ctx, fmt.Sprintf("Removed the mail rule %s", ref.Name), func(all *[]storedRule) error {
		i, err := find(ctx, *all, ref.Name)
		if err != nil {
			return err
		}
		*all = slices.Concat((*all)[:i], (*all)[i+1:]) // nil after the last rule, which removes the setting
		return nil
	})
}

func (s *Service) test(ctx context.Context, t apitypes.CompanyRuleTest) (verdict apitypes.CompanyRuleVerdict, _ error) {
	if err := s.h.Lifecycle.CheckStarted(); err != nil {
		return verdict, err
	}
	text := mime.WithCRLF(bytes.TrimLeft(t.Text, "\uFEFF\r\n"))
	draft, structure, err := officemail.NewDraft(ctx, s.h.Store.Journal(), bytes.NewReader(text))
	if err != nil {
		return verdict, err
	}
	defer draft.Discard()
	header := structure.Envelope
	if authors := addressesOf(header.From); t.From == "" && len(authors) > 0 {
		t.From = authors[0]
	}
	if len(t.To) == 0 {
		t.To = addressesOf(slices.Concat(header.To, header.Cc))
	}
	if t.From == "" || len(t.To) == 0 {
		return verdict, apitypes.Errorf(apitypes.Usage, "mail-rule.test", "The message needs a sender in From and a recipient in To.")
	}
	env := &transport.Envelope{Origin: transport.OriginOutside, From: s.completeAddress(t.From)}
	if !t.IsExternal && !s.partyOf(env.From).owner.IsZero() {
		env.Origin = transport.OriginSubmission
	}
	m := &routing.Message{Envelope: env, Body: draft, Structure: structure}
	for _, address := range t.To {
		address = s.completeAddress(address)
		if s.routeCopy(address).Faults[0] != nil {
			return verdict, apitypes.Errorf(apitypes.Usage, "mail-rule.test", "%q cannot receive mail. Enter the recipient's address.", address)
		}
		m.Recipients = append(m.Recipients, transport.Recipient{Address: address})
	}
	matches, err := s.match(m, func(*rule) bool { return true })
	return apitypes.CompanyRuleVerdict{Matches: describeAll(matches)}, err
}

func addressesOf(list []mime.Address) (all []string) {
	for _, a := range list {
		if address := a.Email(); address != "" {
			all = append(all, address)
		}
	}
	return all
}
