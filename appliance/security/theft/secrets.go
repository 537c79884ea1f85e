package theft

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// exposedSecrets lists the secrets on an office's machine that an administrator must deal with. It omits those that are replaced
// automatically. A feature that stores a new secret must add it here.
func (s *Service) exposedSecrets(x *domain.Node, t record, report *apitypes.TheftReport) (out []apitypes.ExposedSecret) {
	add := func(kind, name string, isPending bool) {
		secret := apitypes.NewExposedSecret(kind, name)
		secret.IsPending = isPending
		out = append(out, secret)
	}
	settings := s.state.Settings()
	addStored := func(kind, name, key string) {
		if secret, isStored := settings.Secrets[key]; isStored {
			add(kind, name, t.exposes(secret.Version))
		}
	}
	if report.WasCandidate {
		var old apitypes.OldServer
		_ = json.Unmarshal([]byte(settings.Values[apitypes.OldServerKey]), &old) // a secret is reported even without its server's name
		addStored(apitypes.SecretOldServerPassword, old.From, "oldserver.password")
		if old.MasterAccount == "" { // otherwise it is a copy of the master password
			addStored(apitypes.SecretOldServerApplication, old.From, "oldserver.credential")
		}
		for _, key := range slices.Sorted(maps.Keys(settings.Secrets)) {
			if name, isDirectory := strings.CutPrefix(key, "directory."); isDirectory {
				addStored(apitypes.SecretDirectory, name, key)
			}
		}
		addStored(apitypes.SecretSingleSignOn, settings.Values["sso.issuer"], "sso.secret")
		if report.Bucket != "" {
			add(apitypes.SecretBucket, report.Bucket, t.exposes(settings.Secrets["backup.credentials"].Version))
		}
		if report.Smarthost != "" {
			add(apitypes.SecretSmarthost, report.Smarthost, t.exposes(settings.Secrets["smarthost.password"].Version))
		}
		for _, host := range report.RouteHosts {
			add(apitypes.SecretSmarthost, host, t.exposes(s.d.RouteSecretVersion(s.state, host)))
		}
		if report.Webhook != "" {
			addStored(apitypes.SecretWebhook, report.Webhook, "alerts.webhook")
		}
		addStored(apitypes.SecretBlocklists, "", "reputation.lists")
		for _, kind := range []string{apitypes.SecretDKIM, apitypes.SecretCA, apitypes.SecretPermanentKeys, apitypes.SecretRemoved} {
			add(kind, "", false)
		}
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

// exposes reports whether a secret with a domain.Secret.Version was saved before the theft was reported.
func (t record) exposes(version uint64) bool { return version != 0 && version <= t.Index }
