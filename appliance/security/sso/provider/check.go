package provider

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/textfit"
)

// algorithms are the signature algorithms that package oidc verifies.
var algorithms = []string{oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512,
	oidc.EdDSA}

// checkName names one test of Check. Its methods return the results.
type checkName string

func (n checkName) result(r apitypes.CheckResult, text string) apitypes.SingleSignOnCheck {
	return apitypes.SingleSignOnCheck{Name: string(n), Result: r, Text: text}
}

func (n checkName) passed(text string) apitypes.SingleSignOnCheck {
	return n.result(apitypes.CheckPassed, text)
}

func (n checkName) warning(text string) apitypes.SingleSignOnCheck {
	return n.result(apitypes.CheckWarning, text)
}

func (n checkName) failed(format string, args ...any) apitypes.SingleSignOnCheck {
	return n.result(apitypes.CheckFailed, fmt.Sprintf(format, args...))
}

// excerpt shortens text from the provider to one line for a message.
func excerpt(text any) string {
	const maxRunes = 200
	words := strings.Fields(fmt.Sprint(text))
	return textfit.Shorten(strings.Join(words, " "), maxRunes)
}

// Check runs every test of a provider's configuration that is possible without a user signing in,
// and returns the results. It cannot tell whether the redirect URIs are registered at the provider.
func Check(ctx context.Context, config Config, env Environment, redirectURI string) []apitypes.SingleSignOnCheck {
	c, err := Discover(ctx, config, env)
	if err != nil {
		return []apitypes.SingleSignOnCheck{explainDiscovery(config, err)}
	}
	return []apitypes.SingleSignOnCheck{
		checkName("discovery").passed("The provider's certificate and discovery document are valid."),
		c.checkFlow(), c.checkKeys(ctx), c.checkPKCE(), c.checkEmail(), c.checkClient(ctx, redirectURI),
	}
}

func explainDiscovery(config Config, err error) apitypes.SingleSignOnCheck {
	mismatch, isMismatch := errors.AsType[*oidc.IssuerMismatchError](err)
	certificate, isCertificate := errors.AsType[*tls.CertificateVerificationError](err)
	_, isUnknownCA := errors.AsType[x509.UnknownAuthorityError](err)
	network, isNetwork := errors.AsType[*url.Error](err)
	switch {
	case isMismatch && strings.Contains(mismatch.Discovered, "{tenantid}"):
		return checkName("issuer").failed("This issuer accepts accounts of all organizations. Use your own tenant ID, as in %s.",
			excerpt(mismatch.Discovered))
	case isMismatch:
		return checkName("issuer").failed("The provider states its issuer as %s. Enter exactly that address.", excerpt(mismatch.Discovered))
	case isUnknownCA:
		return checkName("certificate").failed("The provider's certificate is from an unknown CA. Provide the certificate of that CA.")
	case isCertificate:
		return checkName("certificate").failed("The provider's certificate is not valid (%s). Check the host name and the certificate.",
			excerpt(certificate.Err))
	case isNetwork:
		return checkName("connection").failed("This office cannot connect to the provider (%s). Check the issuer, DNS and the firewall.",
			excerpt(network.Err))
	case errors.Is(err, errEndpoints):
		return checkName("discovery").failed("The provider must offer its authorization, token and key endpoints over HTTPS.")
	}
	return checkName("discovery").failed("There is no discovery document at %s (%s). Check the issuer, including its path.",
		strings.TrimSuffix(config.Issuer, "/")+"/.well-known/openid-configuration", excerpt(errors.Unwrap(err)))
}

// lacks reports whether a provider publishes a list that has none of the values.
func lacks(list []string, values ...string) bool {
	return len(list) > 0 && !slices.ContainsFunc(list, func(x string) bool { return slices.Contains(values, x) })
}

func (c *Client) checkFlow() apitypes.SingleSignOnCheck {
	const check checkName = "flow"
	switch {
	case lacks(c.metadata.ResponseTypes, "code"):
		return check.failed("The provider does not offer the authorization code flow. Enable it at the provider.")
	case lacks(c.metadata.AuthMethods, "client_secret_basic", "client_secret_post"):
		return check.failed("The provider does not accept client secrets. Enable client_secret_basic at the provider.")
	}
	return check.passed("The provider offers the authorization code flow.")
}

func (c *Client) checkKeys(ctx context.Context) apitypes.SingleSignOnCheck {
	const check checkName = "keys"
	switch hasKey, err := c.hasSigningKey(ctx); {
	case err != nil:
		return check.failed("The provider's signing keys cannot be fetched from %s (%s).", excerpt(c.metadata.KeysURL), excerpt(err))
	case !hasKey || lacks(c.metadata.Algorithms, algorithms...):
		return check.failed("The provider has no supported signing key. Configure it to sign ID tokens with RS256.")
	}
	return check.passed("The provider publishes its signing keys.")
}

func (c *Client) hasSigningKey(ctx context.Context) (bool, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, c.metadata.KeysURL, nil)
	if err != nil {
		return false, err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return false, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return false, errors.New(response.Status)
	}
	type key struct { // RFC 7517 section 4
		Type string `json:"kty"`
		Use  string `json:"use"`
	}
	var set struct {
		Keys []key `json:"keys"`
	}
	err = json.NewDecoder(response.Body).Decode(&set)
	return slices.ContainsFunc(set.Keys, func(k key) bool {
		return k.Use != "enc" && (k.Type == "RSA" || k.Type == "EC" || k.Type == "OKP")
	}), err
}

func (c *Client) checkPKCE() apitypes.SingleSignOnCheck {
	const check checkName = "pkce"
	switch {
	case len(c.metadata.ChallengeMethods) == 0:
		return check.warning("The provider does not advertise PKCE support. " +
			"Microsoft Entra ID supports it anyway; for other providers, check that it is enabled.")
	case lacks(c.metadata.ChallengeMethods, "S256"):
		return check.failed("The provider does not support PKCE with the method S256. Enable it at the provider.")
	}
	return check.passed("The provider supports PKCE.")
}

func (c *Client) checkEmail() apitypes.SingleSignOnCheck {
	const check checkName = "email"
	switch {
	case lacks(c.metadata.Scopes, "email"):
		return check.failed("The provider does not offer the “email” scope, so accounts cannot be matched. Enable it at the provider.")
	case !c.config.TrustAddresses && !c.config.TrustUnverified && !slices.Contains(c.metadata.Claims, "email_verified"):
		return check.warning("The provider does not advertise the “email_verified” claim, and users need a verified address. " +
			"In Microsoft Entra ID, add the optional claims email and xms_edov to the ID token.")
	}
	return check.passed("The provider sends email addresses.")
}

// checkClient redeems a code that does not exist. A provider authenticates the client before it looks at the
// code (RFC 6749 section 4.1.3), so the kind of refusal shows whether the credentials are correct.
func (c *Client) checkClient(ctx context.Context, redirectURI string) apitypes.SingleSignOnCheck {
	const check checkName = "client"
	_, err := c.exchange(ctx, Flow{RedirectURI: redirectURI}, "posthouse-configuration-test")
	switch {
	case errors.Is(err, ErrClient):
		return check.failed("The provider rejects the client ID or the secret. Copy both from the provider again.")
	case errors.Is(err, ErrUnavailable):
		return check.failed("The provider's token endpoint at %s is not responding.", excerpt(c.metadata.TokenURL))
	case refusalCode(err) != "invalid_grant":
		return check.warning("The client ID and the secret could not be tested. Sign in as a user to test them.")
	}
	return check.passed("The provider did not reject the client ID or the secret.")
}
