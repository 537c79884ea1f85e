package factors

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/go-webauthn/webauthn/protocol"
	"github.com/go-webauthn/webauthn/webauthn"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
)

// MaxResponseBytes is the maximum size of a browser's WebAuthn response when it registers or uses a passkey.
const MaxResponseBytes = 32 << 10

// responsePolicy accepts CBOR maps in any order, because some authenticators do not sort their keys.
func responsePolicy() protocol.ParseOption {
	return protocol.WithResponsePolicy(protocol.ResponsePolicy{AllowNonCanonicalKeyOrder: true})
}

// holder implements webauthn.User for an account's passkeys under one relying party.
type holder struct {
	id, name string
	passkeys webauthn.Credentials
}

// WebAuthnID implements webauthn.User: it returns the user handle, which identifies the account.
func (h holder) WebAuthnID() []byte { return []byte(h.id) }

// WebAuthnName implements webauthn.User: it returns the name under which a passkey lists the account.
func (h holder) WebAuthnName() string { return h.name }

// WebAuthnDisplayName implements webauthn.User: it returns the same name as WebAuthnName.
func (h holder) WebAuthnDisplayName() string { return h.name }

// WebAuthnCredentials implements webauthn.User: it returns the account's passkeys for one relying party.
func (h holder) WebAuthnCredentials() []webauthn.Credential { return h.passkeys }

// holder omits signature counters: synchronized passkeys have none, and storing one would need the master at each sign-in.
func (s *Service) holder(account credentials.Account, at site) holder {
	h := holder{id: accountKey(account), name: s.label(account)}
	for _, p := range account.Factors(s.state()).Passkeys {
		if p.RelyingParty == at.relyingParty {
			h.passkeys = append(h.passkeys, webauthn.Credential{ID: p.ID, PublicKey: p.PublicKey,
				Flags: webauthn.NewCredentialFlags(protocol.AuthenticatorFlags(p.Flags))})
		}
	}
	return h
}

// prepare returns a ceremony and the library's relying party for it.
func (s *Service) prepare(kind protocol.CeremonyType, account credentials.Account, host string) (ceremony, *webauthn.WebAuthn, error) {
	at, ok := s.siteOf(account, host)
	if !ok || kind == protocol.CreateCeremony && !s.d.HasTrustedCertificate(at.name) {
		return ceremony{}, nil, errNoPasskeysHere()
	}
	timeout := webauthn.TimeoutConfig{Timeout: challengeLifetime / 2, TimeoutUVD: challengeLifetime / 2}
	party, err := webauthn.New(&webauthn.Config{RPID: at.relyingParty, RPDisplayName: s.issuer(), RPOrigins: []string{at.origin},
		AttestationPreference: protocol.PreferNoAttestation,
		// The password is the other factor, so possession is enough, and a security key needs no PIN and no storage slot.
		AuthenticatorSelection: protocol.AuthenticatorSelection{ResidentKey: protocol.ResidentKeyRequirementDiscouraged,
			UserVerification: protocol.VerificationDiscouraged},
		Timeouts: webauthn.TimeoutsConfig{Login: timeout, Registration: timeout},
		// Password managers return extension outputs that nobody requested.
		ExtensionsUnsolicitedOutputPolicy: protocol.UnsolicitedOutputPolicyIgnore})
	if err != nil {
		return ceremony{}, nil, errNoPasskeysHere()
	}
	return ceremony{kind, account, at}, party, nil
}

// BeginPasskeyRegistration starts registering a passkey. It returns the WebAuthn options
// (PublicKeyCredentialCreationOptionsJSON) for a page that was requested with the given HTTP Host
// header.
func (s *Service) BeginPasskeyRegistration(account credentials.Account, host string) (json.RawMessage, error) {
	c, party, err := s.prepare(protocol.CreateCeremony, account, host)
	if err != nil {
		return nil, err
	}
	options, _, err := party.BeginRegistration(s.holder(account, c.site))
	if err != nil {
		return nil, fmt.Errorf("begin passkey registration: %w", err)
	}
	if options.Response.Challenge, err = s.newChallenge(c); err != nil {
		return nil, err
	}
	return json.Marshal(options.Response)
}

// FinishPasskeyRegistration checks a browser's RegistrationResponseJSON, and returns the value for
// Change.AddPasskey. The registration must have begun at this office within the last ten minutes.
func (s *Service) FinishPasskeyRegistration(account credentials.Account, host, name string, response []byte) (*credentials.Passkey, error) {
	if err := credentials.CheckName(name); err != nil {
		return nil, err
	}
	c, party, err := s.prepare(protocol.CreateCeremony, account, host)
	if err != nil {
		return nil, err
	}
	if len(response) > MaxResponseBytes {
		return nil, s.refusePasskey(errors.New("the response is too large"))
	}
	parsed, err := protocol.ParseCredentialCreationResponseBytes(response, responsePolicy())
	if err != nil {
		return nil, s.refusePasskey(err)
	}
	h, challenge := s.holder(account, c.site), parsed.Response.CollectedClientData.Challenge
	session := webauthn.SessionData{Challenge: challenge, UserID: h.WebAuthnID(), CredParams: webauthn.CredentialParametersDefault()}
	created, err := party.CreateCredential(h, session, parsed)
	if err != nil {
		return nil, s.refusePasskey(err)
	}
	if !s.spendChallenge(c, challenge) {
		return nil, errChallenge()
	}
	return &credentials.Passkey{ID: created.ID, PublicKey: created.PublicKey, RelyingParty: c.relyingParty, Name: name,
		Created: s.h.Now().Unix(), Flags: uint8(created.Flags.ProtocolValue())}, nil
}

// BeginPasskey starts a sign-in with a passkey. It returns the WebAuthn options
// (PublicKeyCredentialRequestOptionsJSON) for a page that was requested with the given HTTP Host
// header. It stores nothing.
func (s *Service) BeginPasskey(account credentials.Account, host string) (json.RawMessage, error) {
	c, party, err := s.prepare(protocol.AssertCeremony, account, host)
	if err != nil {
		return nil, err
	}
	challenge, err := s.newChallenge(c)
	if err != nil {
		return nil, err
	}
	options, _, err := party.BeginLogin(s.holder(account, c.site), webauthn.WithChallenge(challenge))
	if err != nil { // the account has no passkey under this relying party
		return nil, errNoPasskeysHere()
	}
	return json.Marshal(options.Response)
}

// VerifyPasskey checks the passkey that a browser presents as a second factor. The response argument
// is the browser's AuthenticationResponseJSON, and a describes the first step of the sign-in.
// BeginPasskey must have been called at this office within the last ten minutes. A refusal is
// recorded in the sign-in history.
func (s *Service) VerifyPasskey(a signin.Attempt, host string, response []byte) error {
	err := s.verifyPasskey(a.Account, host, response)
	if err != nil {
		a.Factor = signin.Passkey
		s.d.Record(a, signin.ErrWrongFactor)
	}
	return err
}

func (s *Service) verifyPasskey(account credentials.Account, host string, response []byte) error {
	c, party, err := s.prepare(protocol.AssertCeremony, account, host)
	if err != nil {
		return err
	}
	if len(response) > MaxResponseBytes {
		return s.refusePasskey(errors.New("the response is too large"))
	}
	parsed, err := protocol.ParseCredentialRequestResponseBytes(response, responsePolicy())
	if err != nil {
		return s.refusePasskey(err)
	}
	// The library checks the signature over the browser's challenge, and spendChallenge that the challenge is ours.
	h, challenge := s.holder(account, c.site), parsed.Response.CollectedClientData.Challenge
	if _, err := party.ValidateLogin(h, webauthn.SessionData{Challenge: challenge, UserID: h.WebAuthnID()}, parsed); err != nil {
		return s.refusePasskey(err)
	}
	if !s.spendChallenge(c, challenge) {
		return errChallenge()
	}
	return nil
}

// refusePasskey logs the reason, which would not help the user, and returns the error to show.
func (s *Service) refusePasskey(reason error) error {
	s.h.Log.Info("passkey refused", "err", fmt.Sprintf("%.200s", reason))
	return apitypes.Errorf(apitypes.Denied, "factors.wrong", "The passkey was not accepted. Try again.")
}

func errChallenge() error {
	return apitypes.Errorf(apitypes.Denied, "factors.expired", "The passkey request has expired. Try again.")
}

func errNoPasskeysHere() error {
	return apitypes.Errorf(apitypes.Denied, "factors.host", "Passkeys do not work at this address. Use a code instead.")
}
