// Package oauth obtains the access tokens with which an import opens the mailboxes of a Microsoft 365 tenant or a Google Workspace
// domain over IMAP. It uses one application credential for all users, so nobody has to sign in interactively. The same tokens
// sign in to a Microsoft 365 smart host.
//
// The token endpoints and the servers' domains are constants: no input can redirect a secret or a token. Packages fetch and
// smtpout present the tokens to the server, and features of the appliance connect the packages.
package oauth

import (
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"regexp"
	"strings"
)

// Provider is a mail service.
type Provider string

// The supported providers.
const (
	Microsoft Provider = "microsoft"
	Google    Provider = "google"
)

const (
	microsoftIMAPHost = "outlook.office365.com"
	microsoftLoginURL = "https://login.microsoftonline.com/"
	microsoftScope    = "https://outlook.office365.com/.default"
	googleIMAPHost    = "imap.gmail.com"
	googleTokenURL    = "https://oauth2.googleapis.com/token"
	googleScope       = "https://mail.google.com/"
)

// Credential is an application's credential for all mailboxes of a company. It is a secret. Its JSON form is stored.
type Credential struct {
	Provider Provider `json:"provider"`
	// ClientID is Microsoft's application ID, or the number with which a Google administrator delegates to the service account.
	ClientID string `json:"clientId,omitempty"`

	TenantID string `json:"tenantId,omitempty"` // Microsoft: the directory ID or one of the tenant's domains
	Secret   string `json:"secret,omitempty"`   // Microsoft: the value of a client secret

	Email string `json:"email,omitempty"` // Google: the service account's address
	KeyID string `json:"keyId,omitempty"` // Google
	Key   string `json:"key,omitempty"`   // Google: the RSA private key as PEM
}

// Limits in bytes. They keep the JSON form of a Credential below 4 KiB.
const (
	maxKeyFile = 16 << 10
	maxKey     = 3400 // enough for 4096 bits
	maxSecret  = 512
)

var (
	guid         = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	tenantDomain = regexp.MustCompile(`^(?i)[a-z0-9-]{1,63}(\.[a-z0-9-]{1,63}){1,5}$`)
	accountEmail = regexp.MustCompile(`^[a-z0-9._-]{1,64}@[a-z0-9.-]{1,100}\.gserviceaccount\.com$`)
	googleID     = regexp.MustCompile(`^[A-Za-z0-9._-]{0,100}$`)

	errNotKeyFile = errors.New("the file is not the JSON key of a Google service account. In the Google Cloud console, open the " +
		"service account and select Keys > Add key > Create new key > JSON")
)

// ParseGoogleKey reads the JSON key file of a Google service account.
func ParseGoogleKey(file []byte) (Credential, error) {
	var k struct {
		Type     string `json:"type"`
		Email    string `json:"client_email"`
		ClientID string `json:"client_id"`
		KeyID    string `json:"private_key_id"`
		Key      string `json:"private_key"`
		TokenURI string `json:"token_uri"`
	}
	if len(file) > maxKeyFile || json.Unmarshal(file, &k) != nil || k.Type != "service_account" {
		return Credential{}, errNotKeyFile
	}
	// The file's endpoint is never used, but an unexpected one shows that the key is not what the administrator thinks.
	if k.TokenURI != "" && k.TokenURI != googleTokenURL && k.TokenURI != "https://accounts.google.com/o/oauth2/token" {
		return Credential{}, errors.New("the key file names a token endpoint that is not Google's. Download a new key from the Google " +
			"Cloud console")
	}
	if block, _ := pem.Decode([]byte(k.Key)); block != nil { // without any text around it
		k.Key = string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: block.Bytes}))
	}
	c := Credential{Provider: Google, Email: k.Email, ClientID: k.ClientID, KeyID: k.KeyID, Key: k.Key}
	if err := c.Check(); err != nil {
		return Credential{}, err
	}
	return c, nil
}

// Check validates the form of a credential without contacting the provider.
func (c Credential) Check() error {
	switch {
	case c.Provider == Google:
		_, err := c.googleKey()
		return err
	case c.Provider != Microsoft:
		return errors.New("the provider must be microsoft or google")
	case !guid.MatchString(c.TenantID) && !tenantDomain.MatchString(c.TenantID):
		return errors.New("the tenant ID is not valid. Copy the Directory (tenant) ID from the application's overview in Microsoft Entra")
	case !guid.MatchString(c.ClientID):
		return errors.New("the client ID is not valid. Copy the Application (client) ID from the application's overview in Microsoft Entra")
	case c.Secret == "" || len(c.Secret) > maxSecret || guid.MatchString(c.Secret):
		return errors.New("the client secret is not valid. Under Certificates & secrets, copy the secret's Value, not its Secret ID")
	}
	return nil
}

func (c Credential) googleKey() (*rsa.PrivateKey, error) {
	block, _ := pem.Decode([]byte(c.Key))
	if block == nil || len(c.Key) > maxKey || !accountEmail.MatchString(c.Email) || !googleID.MatchString(c.ClientID) ||
		!googleID.MatchString(c.KeyID) {
		return nil, errNotKeyFile
	}
	parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes)
	key, ok := parsed.(*rsa.PrivateKey)
	if !ok {
		return nil, errNotKeyFile
	}
	return key, nil
}

// IMAPURL returns the only server that may receive this credential's tokens.
func (c Credential) IMAPURL() string {
	if c.Provider == Google {
		return "imaps://" + googleIMAPHost
	}
	return "imaps://" + microsoftIMAPHost
}

func (c Credential) isProvidersServer(imapURL string) bool {
	return strings.EqualFold(strings.TrimSuffix(strings.TrimSuffix(imapURL, "/"), ":993"), c.IMAPURL())
}

// IsMicrosoftHost reports whether a host name is one of Microsoft 365's, such as smtp.office365.com.
func IsMicrosoftHost(host string) bool {
	return strings.HasSuffix(strings.ToLower(host), ".office365.com")
}

// Account identifies the credential for display. It contains no secret.
func (c Credential) Account() string {
	if c.Provider == Google {
		return c.Email
	}
	return c.ClientID
}
