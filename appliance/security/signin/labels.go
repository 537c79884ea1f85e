package signin

import (
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// Labeled is an entry of the sign-in history with translated labels for display. A value that this
// version does not know is shown untranslated.
type Labeled struct {
	apitypes.SignIn
	// OutcomeLabel and ProtocolLabel describe the result and the protocol, such as "Wrong password" and "IMAP".
	OutcomeLabel, ProtocolLabel string
	// ProofLabel describes how the client authenticated, such as "Password and passkey".
	ProofLabel string
}

// IsSuccess reports whether the account was signed in.
func (x Labeled) IsSuccess() bool { return x.Outcome == apitypes.SignInSuccess }

// Label adds display labels in language l to entries of the sign-in history.
func Label(l *i18n.Language, entries []apitypes.SignIn) []Labeled {
	labeled := make([]Labeled, len(entries))
	for i, e := range entries {
		labeled[i] = Labeled{e, outcomeLabel(l, e), ProtocolLabels(l, e.Protocol), proofLabel(l, e)}
	}
	return labeled
}

// Reasons for a refusal in the sign-in history. The values are stored.
const (
	// ReasonAccessRule means that a client access rule refused the sign-in.
	ReasonAccessRule = "access-rule"
	// ReasonAppPasswordRequired means that a mail or calendar client did not present a valid app password.
	ReasonAppPasswordRequired = "app-password-required"
	// ReasonMainPasswordRequired means that an app password was used for a web page.
	ReasonMainPasswordRequired = "main-password-required"
	// ReasonSecondFactorRequired means that a browser did not present the required second factor.
	ReasonSecondFactorRequired = "second-factor-required"
	// ReasonDirectory means that the company's LDAP directory refused the sign-in, for example
	// because the account is locked.
	ReasonDirectory = "directory"
	// ReasonOther stands for any other reason.
	ReasonOther = "other"
)

func outcomeLabel(l *i18n.Language, e apitypes.SignIn) string {
	switch e.Outcome {
	case apitypes.SignInSuccess:
		return l.T("Signed in§outcome")
	case apitypes.SignInWrongPassword:
		return l.T("Wrong password§outcome")
	case apitypes.SignInWrongCode:
		return l.T("Wrong code or passkey§outcome")
	}
	switch e.Reason {
	case ReasonAccessRule:
		return l.T("Refused by an access rule")
	case ReasonAppPasswordRequired:
		return l.T("Refused: app password required")
	case ReasonMainPasswordRequired:
		return l.T("Refused: main password required")
	case ReasonSecondFactorRequired:
		return l.T("Refused: second factor required")
	case ReasonDirectory:
		return l.T("Refused by the directory")
	}
	return l.T("Refused§outcome")
}

func proofLabel(l *i18n.Language, e apitypes.SignIn) string {
	method := e.Method
	switch Method(method) {
	case Password:
		method = l.T("Password")
	case AppPassword:
		if e.AppPasswordID == "" {
			return l.T("Revoked or unknown app password")
		}
		return l.T("App password “%s”", e.AppPassword)
	case APIToken:
		return l.T("API token “%s”", e.AppPassword)
	case SingleSignOn:
		method = l.T("Single sign-on")
	}
	switch Factor(e.Factor) {
	case "":
		return method
	case Code:
		return l.T("%s and authenticator code", method)
	case Passkey:
		return l.T("%s and passkey", method)
	case RecoveryCode:
		return l.T("%s and recovery code", method)
	case TrustedComputer:
		return l.T("%s on a trusted computer", method)
	case Provider:
		return l.T("%s with a second factor", method)
	}
	return method + ", " + e.Factor
}
