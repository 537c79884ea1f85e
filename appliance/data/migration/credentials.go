package migration

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/webproxy"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/imapfetch/oauth"
	"posthouse/mesh/domain"
)

// storedCredential holds the secrets other than the IMAP password. It names the account and the server that its password was
// entered for, because an older release may have replaced the other settings without it.
type storedCredential struct {
	Application    *oauth.Credential `json:"application,omitempty"`
	MasterAccount  string            `json:"master,omitempty"`
	Password       string            `json:"password,omitempty"`
	DAVURL         string            `json:"dav_url,omitempty"`
	DAVFingerprint string            `json:"dav_fingerprint,omitempty"`
}

// secrets are the credentials that open all mailboxes on the old server.
type secrets struct {
	password   string // for IMAP
	credential storedCredential
}

// opensDAV reports whether the stored password was entered for the server's calendar and contact service.
func (c storedCredential) opensDAV(s apitypes.OldServer) bool {
	return c.DAVURL != "" && c.DAVURL == s.DAVURL && c.DAVFingerprint == s.DAVFingerprint && c.MasterAccount == s.MasterAccount
}

var (
	errSettingsChanged = errors.New("the settings of the old server have just changed")
	errNoCredential    = errors.New("the stored credentials do not match the old server; save its settings again")
)

// readSecrets opens the secrets that belong to s. At a branch-only office, it fails with domain.ErrSealed.
func (d *dependencies) readSecrets(s settings) (out secrets, err error) {
	state := d.Company.State()
	if !isCandidate(state, d.Offices.Self()) {
		return out, domain.ErrSealed
	}
	password, err := passwordKey.Open(state)
	if err != nil {
		return out, err
	}
	credential, err := credentialKey.Open(state)
	if err != nil {
		return out, err
	}
	if encode(readSettings(state).OldServer) != encode(s.OldServer) { // the secrets may be those of the next server
		return out, errSettingsChanged
	}
	if credential != nil && json.Unmarshal(credential, &out.credential) != nil {
		return out, errNoCredential
	}
	out.password = string(password)
	return out, nil
}

// account is one user's account on the old server.
type account struct {
	mail imapfetch.Source
	// openDAV is nil if calendars and contacts are not imported. It calls waiting when the server asks for a pause.
	openDAV func(waiting func(until time.Time)) (davclient.Account, error)
	// readsItemFolders is true if openDAV reads IMAP folders; see useItemFolders.
	readsItemFolders bool
}

// includesDAV reports whether an import also brings calendars and contacts, which only the configured server does.
func includesDAV(s apitypes.OldServer, r apitypes.ImportRequest) bool {
	return s.DAVURL != "" && r.From == s.From && (r.MasterAccount == "" || r.MasterAccount == s.MasterAccount)
}

// restrict applies the server's list of excluded folders, if the account is on that server.
func (a *account) restrict(s apitypes.OldServer) {
	if a.mail.URL == s.From {
		a.mail.ExcludedFolders = s.ExcludedFolders
	}
}

// enteredAccount returns the account that a request opens with the password that it carries.
func (d *dependencies) enteredAccount(s apitypes.OldServer, r apitypes.ImportRequest) account {
	a := account{mail: mailSource(r)}
	if includesDAV(s, r) {
		a.openDAV = d.davOpener(s, r.Login, r.MasterAccount, r.Password)
	}
	return a
}

func mailSource(r apitypes.ImportRequest) imapfetch.Source {
	return imapfetch.Source{URL: r.From, Fingerprint: r.Fingerprint, Login: r.Login, Master: r.MasterAccount, Password: r.Password}
}

func (d *dependencies) davOpener(s apitypes.OldServer, login, master, password string) func(func(time.Time)) (davclient.Account, error) {
	return func(waiting func(time.Time)) (davclient.Account, error) {
		return davclient.Open(davclient.Deps{Dial: webproxy.Dial(d.Host, d.dial), Now: d.Now, Roots: d.Env.OldServerRoots, Waiting: waiting},
			davclient.Source{URL: s.DAVURL, Fingerprint: s.DAVFingerprint, Login: login, Master: master, Password: password}), nil
	}
}

func (d *dependencies) newOAuthClient(c oauth.Credential) (*oauth.Client, error) {
	return oauth.New(oauth.Deps{Dial: webproxy.Dial(d.Host, d.dial), Now: d.Now, Roots: d.Env.OldServerRoots}, c)
}

// tokenSource returns a user's mailbox at the provider that issued the client's credential. It refuses any other server.
func tokenSource(client *oauth.Client, url, login string) (imapfetch.Source, error) {
	token, err := client.For(url, login)
	if err != nil {
		return imapfetch.Source{}, err
	}
	return imapfetch.Source{URL: url, Login: login, Token: token.Get, TokenRejected: token.Discard}, nil
}

// vault opens accounts with the stored credentials. It is safe for concurrent use.
type vault struct {
	d dependencies

	mu          sync.Mutex
	client      *oauth.Client // caches access tokens
	application string        // the credential of client, as JSON
}

// account returns the account with the given user name. At a branch-only office, it fails with domain.ErrSealed.
func (v *vault) account(s settings, login string) (a account, err error) {
	stored, err := v.d.readSecrets(s)
	if err != nil {
		return a, err
	}
	if s.Provider != "" {
		client, err := v.oauthClient(stored.credential.Application)
		if err != nil {
			return a, err
		}
		a.mail, err = tokenSource(client, s.From, login)
		return a, err
	}
	if s.MasterAccount == "" || stored.password == "" {
		return a, errNoCredential
	}
	a.mail = imapfetch.Source{URL: s.From, Fingerprint: s.Fingerprint, Login: login, Master: s.MasterAccount, Password: stored.password}
	switch {
	case stored.credential.opensDAV(s.OldServer):
		a.openDAV = v.d.davOpener(s.OldServer, login, s.MasterAccount, stored.credential.Password)
	case s.DAVURL != "":
		a.openDAV = func(func(time.Time)) (davclient.Account, error) {
			return nil, fmt.Errorf("calendars and contacts: %w", errNoCredential)
		}
	}
	return a, nil
}

func (v *vault) oauthClient(c *oauth.Credential) (*oauth.Client, error) {
	if c == nil {
		return nil, errNoCredential
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if application := encode(c); application != v.application {
		client, err := v.d.newOAuthClient(*c)
		if err != nil {
			return nil, err
		}
		v.client, v.application = client, application
	}
	return v.client, nil
}

// forget drops the cached credential and its tokens.
func (v *vault) forget() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.client, v.application = nil, ""
}
