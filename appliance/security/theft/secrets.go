package theft

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// exposedSecrets lists the secrets on an office's machine that an administrator must deal with. It omits those that are replaced
// automatically. The advice for a secret in the settings is part of its declaration.
func (s *Service) exposedSecrets(x *domain.Node, t record, wasCandidate bool) (out []apitypes.ExposedSecret) {
	add := func(kind, name string, isPending bool) {
		secret := apitypes.NewExposedSecret(kind, name)
		secret.IsPending = isPending
		out = append(out, secret)
	}
	if wasCandidate {
		out = s.h.Declared.Exposed(s.state, t.Index)
		if t.Since.IsZero() || s.d.CAVersion(s.state) <= t.Index {
			add(apitypes.SecretCA, "", !t.Since.IsZero())
		} else {
			add(apitypes.SecretFormerCA, "", false)
		}
		add(apitypes.SecretRemoved, "", false)
	}
	now := domain.TimeOf(s.h.Company.Now())
	for _, token := range s.state.Tokens() { // the configuration file may have the token that the machine joined with
		isValid := token.Reusable && token.Revoked == 0 && token.Expires > now
		if isValid && slices.Contains(token.UsedBy, x.ID) {
			add(apitypes.SecretJoinToken, token.ID.String(), !t.Since.IsZero())
		}
	}
	add(apitypes.SecretCertificates, "", false)
	add(apitypes.SecretCalendarURLs, "", false)
	return out
}

// addOlderFields repeats some of a report's Secrets in the fields that the API had first, which programs read.
func (s *Service) addOlderFields(report *apitypes.TheftReport) {
	for _, secret := range report.Secrets {
		switch {
		case secret.Kind == apitypes.SecretBucket:
			report.Bucket = secret.Name
		case secret.Kind == apitypes.SecretWebhook:
			report.Webhook = secret.Name
		case secret.Kind == apitypes.SecretSmarthost && secret.Name == s.state.Settings().Smarthost:
			report.Smarthost = secret.Name
		case secret.Kind == apitypes.SecretSmarthost:
			report.RouteHosts = append(report.RouteHosts, secret.Name)
		}
	}
}
