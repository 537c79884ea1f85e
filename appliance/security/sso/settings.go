package sso

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"io"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/secretexpiry"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/security/sso/provider"
	"posthouse/mesh/domain"
)

var (
	// issuerKey holds the provider's issuer URL while single sign-on is on.
	issuerKey = setting.Key[string]{Name: "sso.issuer", Codec: setting.Text,
		Label: setting.Label{Name: "single sign-on provider", Sentences: map[string]string{
			"*": "Single sign-on now uses %s", "none": "Turned off single sign-on"}}}
	// clientKey holds the client ID.
	clientKey = setting.Key[string]{Name: "sso.client", Codec: setting.Text, Label: setting.Label{Name: "client ID for single sign-on"}}
	// trustAddressesKey is "yes" or absent.
	trustAddressesKey = setting.Key[string]{Name: "sso.trust-addresses", Codec: setting.Text,
		Label: setting.Label{Name: "setting for trusting the sign-in provider's email addresses"}}
	// trustSecondFactorKey is "yes" or absent.
	trustSecondFactorKey = setting.Key[string]{Name: "sso.trust-second-factor", Codec: setting.Text,
		Label: setting.Label{Name: "setting for trusting the sign-in provider's second factor"}}
	// trustUnverifiedKey holds the issuer that is trusted, or is absent. It names the issuer so that the trust cannot pass to another.
	trustUnverifiedKey = setting.Key[string]{Name: "sso.trust-unverified-addresses", Codec: setting.Text,
		Label: setting.Label{Name: "sign-in provider whose unverified addresses are trusted"}}
	// secretKey holds the client secret.
	secretKey = setting.Secret{Name: "sso.secret", Label: setting.Label{Name: "client secret for single sign-on"},
		AfterTheft: setting.Advice{Kind: apitypes.SecretSingleSignOn, Subject: issuerSubject,
			Text: "Revoke the client secret for single sign-on at %s, and enter a new one in Posthouse."}}
	// secretExpiresKey holds the day on which the client secret expires, as YYYY-MM-DD.
	secretExpiresKey = setting.Key[string]{Name: "sso.secret-expires", Codec: setting.Text,
		Label: setting.Label{Name: "client secret expiry for single sign-on"}}
	// caKey holds the provider's CA in PEM. It is a secret because a chain may not fit into a value.
	caKey = setting.Secret{Name: "sso.ca", Label: setting.Label{Name: "CA certificate for single sign-on"},
		AfterTheft: setting.Advice{NoAction: "A certificate is public."}}
)

// Declared lists what the package stores in the domain state.
var Declared = setting.Declare(issuerKey, clientKey, trustAddressesKey, trustSecondFactorKey, trustUnverifiedKey, secretKey,
	secretExpiresKey, caKey)

const (
	maxIdentifierBytes = 512 // the issuer is also stored with each linked user's factors
	maxLabelRunes      = 40
	maxSecretBytes     = 4 << 10
	maxCABytes         = 15 << 10
)

// settings is the stored configuration. The zero value means that single sign-on is off.
type settings struct {
	provider.Config
	label, epoch      string
	trustSecondFactor bool
	secretExpires     string
}

func issuerSubject(state *domain.Machine, _ setting.Secret) (url string, isInUse bool) {
	return issuerKey.Get(state), true
}

func (c settings) isOn() bool { return c.Issuer != "" }

// load returns the settings without the secret and the CA, as every office can read them.
func (s *Service) load() settings {
	v := setting.Snapshot(s.state)
	config := provider.Config{Issuer: issuerKey.Get(v), ClientID: clientKey.Get(v), TrustAddresses: trustAddressesKey.Get(v) == "yes"}
	config.TrustUnverified = config.Issuer != "" && trustUnverifiedKey.Get(v) == config.Issuer
	secretExpires := ""
	if config.Issuer != "" { // releases before 1.6 left the date when they turned single sign-on off
		secretExpires = secretExpiresKey.Get(v)
	}
	return settings{Config: config, label: signin.ProviderLabelKey.Get(v), epoch: signin.ProviderEpochKey.Get(v),
		trustSecondFactor: trustSecondFactorKey.Get(v) == "yes", secretExpires: secretExpires}
}

// loadWithSecrets returns the complete settings. It fails at a branch-only office.
func (s *Service) loadWithSecrets() (settings, error) {
	for {
		c := s.load()
		secret, err := secretKey.Open(s.state)
		if err != nil {
			return c, fmt.Errorf("open client secret: %w", err)
		}
		ca, err := caKey.Open(s.state)
		if err != nil {
			return c, fmt.Errorf("open provider's CA: %w", err)
		}
		if s.load() == c { // otherwise the former provider could be sent its successor's secret
			c.Secret, c.CA = string(secret), string(ca)
			return c, nil
		}
	}
}

// save stores the settings in one command. The zero value removes them. Unless ifStored is nil, it fails if the stored
// settings differ from ifStored, because saving could then revive the sessions of an ended epoch.
func (s *Service) save(ctx context.Context, c settings, ifStored *settings) error {
	_, err := s.h.Company.Update(ctx, func() (domain.Body, error) {
		old, err := s.loadWithSecrets()
		if ifStored != nil && (err != nil || old != *ifStored) {
			return nil, apitypes.Errorf(apitypes.Conflict, "sso.changed", "The single sign-on settings were changed during the test. Try again.")
		} else if err != nil {
			return nil, err
		}
		return s.command(old, c)
	})
	return err
}

// command returns the command that replaces the settings old with c.
func (s *Service) command(old, c settings) (_ domain.Body, err error) {
	yes := map[bool]string{true: "yes"}
	command := &domain.SetSettings{Secrets: map[string]*domain.Sealed{}, Values: map[string]string{}}
	issuerKey.MustPut(command.Values, c.Issuer)
	clientKey.MustPut(command.Values, c.ClientID)
	secretExpiresKey.MustPut(command.Values, c.secretExpires)
	signin.ProviderLabelKey.MustPut(command.Values, c.label)
	signin.ProviderEpochKey.MustPut(command.Values, c.epoch)
	trustAddressesKey.MustPut(command.Values, yes[c.TrustAddresses])
	trustSecondFactorKey.MustPut(command.Values, yes[c.trustSecondFactor])
	trustUnverifiedKey.MustPut(command.Values, map[bool]string{true: c.Issuer}[c.TrustUnverified])

	for key, text := range map[*setting.Secret][2]string{&secretKey: {old.Secret, c.Secret}, &caKey: {old.CA, c.CA}} {
		switch {
		case text[0] == text[1]:
		case text[1] == "":
			key.Remove(command)
		default:
			if err = key.SealInto(command, s.state, []byte(text[1])); err != nil {
				return nil, err
			}
		}
	}
	return command, nil
}

// randomText returns the given number of random bytes in hexadecimal.
func (s *Service) randomText(bytes int) (string, error) {
	b := make([]byte, bytes)
	if _, err := io.ReadFull(s.h.Env.Random, b); err != nil {
		return "", fmt.Errorf("read random bytes: %w", err)
	}
	return hex.EncodeToString(b), nil
}

// with returns the settings after a change, or an error for the administrator. Their epoch is "" if the
// sessions that single sign-on has started must end.
func (c settings) with(change apitypes.SingleSignOnChange) (settings, error) {
	old := c
	setText := func(field, value *string) {
		if value != nil {
			*field = strings.TrimSpace(*value)
		}
	}
	setText(&c.Issuer, change.Issuer)
	setText(&c.ClientID, change.ClientID)
	if c.Issuer != old.Issuer { // what was decided about one provider does not apply to another
		c = settings{Config: provider.Config{Issuer: c.Issuer, ClientID: c.ClientID}}
	} else if c.ClientID != old.ClientID {
		c.Secret, c.epoch = "", ""
	}
	setText(&c.Secret, change.Secret)
	setText(&c.CA, change.CA)
	setText(&c.label, change.Label)
	c.TrustAddresses = *cmp.Or(change.TrustAddresses, &c.TrustAddresses)
	c.TrustUnverified = *cmp.Or(change.TrustUnverified, &c.TrustUnverified)
	c.trustSecondFactor = *cmp.Or(change.TrustSecondFactor, &c.trustSecondFactor)
	if old.trustSecondFactor && !c.trustSecondFactor {
		c.epoch = ""
	}
	isText := func(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }
	u, err := url.Parse(c.Issuer)
	switch {
	case err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.ContainsAny(c.Issuer, "?#") ||
		!isText(c.Issuer) || len(c.Issuer) > maxIdentifierBytes:
		return c, apitypes.Errorf(apitypes.Usage, "sso.issuer", "Enter the provider's issuer URL, which starts with https://.")
	case c.ClientID == "" || !isText(c.ClientID) || len(c.ClientID) > maxIdentifierBytes:
		return c, apitypes.Errorf(apitypes.Usage, "sso.client", "Enter the client ID that the provider assigned.")
	case c.Secret == "" || !isText(c.Secret) || len(c.Secret) > maxSecretBytes:
		return c, apitypes.Errorf(apitypes.Usage, "sso.secret",
			"Enter the client secret. It is needed whenever the issuer or the client ID changes.")
	case !isText(c.label) || c.label != old.label && utf8.RuneCountInString(c.label) > maxLabelRunes:
		return c, apitypes.Errorf(apitypes.Usage, "sso.label", "The provider's name can have at most 40 characters, on one line.")
	case len(c.CA) > maxCABytes || c.CA != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(c.CA)):
		return c, apitypes.Errorf(apitypes.Usage, "sso.ca", "The CA certificate must be in PEM format and at most 15 KB long.")
	case (c.TrustAddresses || c.TrustUnverified) && provider.IsPublic(c.Issuer):
		return c, apitypes.Errorf(apitypes.Usage, "sso.public",
			"Anyone can create an account at this provider, so its unverified addresses cannot be trusted.")
	}
	c.label = cmp.Or(c.label, u.Hostname())
	c.secretExpires, err = secretexpiry.Change(c.secretExpires, change.SecretExpires, c.Secret != old.Secret)
	return c, err
}
