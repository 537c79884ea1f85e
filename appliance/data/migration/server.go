package migration

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/clientnames"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/secretexpiry"
	"posthouse/mailstore/davclient"
	"posthouse/mailstore/imapfetch"
	"posthouse/mailstore/imapfetch/oauth"
	"posthouse/mesh/domain"
	"posthouse/mesh/identity"
)

const (
	// maxTestedUsers is how many accounts a credential may fail to open before it counts as wrong. New users have none on the old
	// server, and some servers block an address after more failures.
	maxTestedUsers = 3
	// davTestTimeout limits the test of one URL, because a firewall may drop connections to a service that does not exist.
	davTestTimeout = 10 * time.Second
)

// serverTest is a server that is tested before it is saved. The test corrects and completes its settings.
type serverTest struct {
	d *dependencies
	apitypes.OldServer
	password    string
	application *oauth.Credential
	// stored is set if password was not entered with this request. It then goes only to the servers that it was entered for.
	stored *storedCredential
	was    settings
	logins []string // user names that the credentials opened or may open, most promising first
	// hasNoDAVAccounts is true if the calendar server has accepted the master user, but knows none of logins.
	hasNoDAVAccounts bool
	result           apitypes.OldServerTestResult
}

// confirmServerChange returns the confirmation for api.ChangeOldServer. Only a removal needs one.
func (o *Importer) confirmServerChange(_ context.Context, r apitypes.OldServerChange) (apitypes.Confirmation, error) {
	if err := o.d.Company.CheckCanAdminister(); err != nil || r.From != "" || r.Provider != "" {
		return apitypes.Confirmation{}, err
	}
	return apitypes.Confirmf("The nightly imports will end, and the old server's credentials will be deleted. Imported data is kept.").
		WithAction("Remove server"), nil
}

// changeServer implements api.ChangeOldServer.
func (o *Importer) changeServer(ctx context.Context, r apitypes.OldServerChange) (out apitypes.OldServerTestResult, err error) {
	if err := o.d.Company.CheckCanAdminister(); err != nil {
		return out, err
	}
	if r.From == "" && r.Provider == "" {
		c := saveCommand(apitypes.OldServer{}, "", false)
		pausedKey.Remove(c.Values)
		part.CutoverSetting.Remove(c.Values)
		_, err := o.d.Company.Propose(ctx, c)
		return out, err
	}
	t := &serverTest{d: &o.d, OldServer: r.OldServer, password: r.Password, was: o.d.settings()}
	t.Application = ""
	if r.Provider != "" {
		err = t.prepareApplication(r)
	} else {
		err = t.preparePassword(r)
	}
	if err := cmp.Or(err, t.prepareExclusions(), t.prepareExpiry(r)); err != nil {
		return out, err
	}
	if err := t.testMail(ctx); err != nil || t.result.UntrustedFingerprint != "" {
		return t.result, err
	}
	if isAccepted, err := t.testDAV(ctx); err != nil || !isAccepted {
		return t.result, err
	}
	err = t.save(ctx)
	t.result.IsSaved = err == nil
	return t.result, err
}

func sourceError(err error) error {
	return apitypes.Errorf(apitypes.Usage, "import.source", "%s", apitypes.FormatSentence(err.Error()))
}

// prepareExclusions tidies the list of excluded folders, or keeps the stored one if the request has none.
func (t *serverTest) prepareExclusions() error {
	const maxBytes = 2000 // the list shares one setting with the server's other fields
	if t.ExcludedFolders == nil && t.was.From == t.From {
		t.ExcludedFolders = t.was.ExcludedFolders
	}
	var names []string
	for _, name := range t.ExcludedFolders {
		if name = strings.Trim(strings.TrimSpace(name), "/"); name != "" {
			names = append(names, name)
		}
	}
	if t.ExcludedFolders = names; len(encode(names)) > maxBytes {
		return apitypes.Errorf(apitypes.Usage, "oldserver.excluded",
			"The list of excluded folders is longer than %d bytes. Exclude their parent folders instead.", maxBytes)
	}
	return nil
}

// prepareExpiry checks the expiry date of a client secret, or keeps that of the stored one.
func (t *serverTest) prepareExpiry(r apitypes.OldServerChange) (err error) {
	var entered *string
	if r.SecretExpires != "" {
		entered = &r.SecretExpires
	}
	switch {
	case t.Provider == apitypes.ProviderMicrosoft:
		t.SecretExpires, err = secretexpiry.Change(t.was.SecretExpires, entered, r.ClientSecret != "")
	case entered != nil:
		err = apitypes.Errorf(apitypes.Usage, "oldserver.provider", "Only the client secret for Microsoft 365 can have an expiry date.")
	}
	return err
}

// preparePassword checks a server without an application credential, and looks up the stored password if none was entered.
func (t *serverTest) preparePassword(r apitypes.OldServerChange) error {
	mail, dav := source(t.OldServer, ""), davclient.Source{URL: t.DAVURL, Fingerprint: t.DAVFingerprint}
	if err := mail.Check(); err != nil {
		return sourceError(err)
	}
	switch {
	case r.TenantID+r.ClientID+r.ClientSecret+r.GoogleKey != "":
		return apitypes.Errorf(apitypes.Usage, "oldserver.provider", "Choose Microsoft 365 or Google as the provider.")
	case t.IsDAVOff:
		t.DAVURL, t.DAVFingerprint = "", ""
	case t.DAVURL != "":
		if err := dav.Check(); err != nil {
			return sourceError(err)
		}
	case t.DAVFingerprint != "":
		return apitypes.Errorf(apitypes.Usage, "oldserver.dav",
			"A certificate fingerprint was given for the calendar and contact server, so enter its URL too.")
	}
	if t.MasterAccount == "" || t.password != "" {
		return nil
	}
	missing := apitypes.Errorf(apitypes.Usage, "oldserver.password", "Enter the master user's password.")
	if t.was.From != t.From || t.was.Fingerprint != t.Fingerprint || t.was.MasterAccount != t.MasterAccount {
		return missing
	}
	stored, err := t.d.readSecrets(t.was)
	if err != nil {
		return err
	}
	if t.DAVURL != "" && !stored.credential.opensDAV(t.OldServer) {
		return missing
	}
	t.password, t.stored = stored.password, &stored.credential
	return nil
}

// prepareApplication checks an application credential, or looks up the stored one if none was entered.
func (t *serverTest) prepareApplication(r apitypes.OldServerChange) (err error) {
	var c oauth.Credential
	switch {
	case t.Provider != apitypes.ProviderMicrosoft && t.Provider != apitypes.ProviderGoogle:
		return apitypes.Errorf(apitypes.Usage, "oldserver.provider", "Choose Microsoft 365 or Google as the provider.")
	case t.MasterAccount+t.password+t.Fingerprint+t.DAVURL+t.DAVFingerprint != "":
		return apitypes.Errorf(apitypes.Usage, "oldserver.provider",
			"An application credential cannot be combined with a master user, a fingerprint or a calendar server.")
	case r.TenantID+r.ClientID+r.ClientSecret+r.GoogleKey == "":
		stored, err := t.d.readSecrets(t.was)
		if err != nil {
			return err
		}
		if t.was.Provider != t.Provider || stored.credential.Application == nil {
			return apitypes.Errorf(apitypes.Usage, "oldserver.application", "Enter the application credential.")
		}
		c = *stored.credential.Application
	case t.Provider == apitypes.ProviderGoogle:
		c, err = oauth.ParseGoogleKey([]byte(r.GoogleKey))
	default:
		c = oauth.Credential{Provider: oauth.Microsoft, TenantID: r.TenantID, ClientID: r.ClientID, Secret: r.ClientSecret}
	}
	if err == nil {
		err = c.Check()
	}
	if err != nil {
		return sourceError(err)
	}
	t.From, t.Application, t.UsesLocalPart, t.application = cmp.Or(t.From, c.IMAPURL()), c.Account(), false, &c
	return nil
}

// testMail connects to the IMAP server, and opens a user's mailbox if there are credentials for all.
func (t *serverTest) testMail(ctx context.Context) error {
	f := t.d.fetcher()
	open := func(login string) error {
		return f.Try(ctx, imapfetch.Source{URL: t.From, Fingerprint: t.Fingerprint, Login: login, Master: t.MasterAccount, Password: t.password})
	}
	forms := []bool{t.UsesLocalPart, !t.UsesLocalPart}
	if t.application != nil {
		client, err := t.d.newOAuthClient(*t.application)
		if err != nil {
			return sourceError(err)
		}
		if _, err := tokenSource(client, t.From, "test@"+t.d.mainDomain()); err != nil {
			return sourceError(err)
		}
		forms = forms[:1]
		open = func(login string) error {
			src, err := tokenSource(client, t.From, login)
			if err != nil {
				return err
			}
			return f.Try(ctx, src)
		}
	} else if err := t.testCertificate(ctx); err != nil || t.result.UntrustedFingerprint != "" || t.MasterAccount == "" {
		return t.testError(err)
	}
	var err error
	users := usersAt(t.d.Company.State(), 0)
	users = users[:min(len(users), maxTestedUsers)]
	for _, t.UsesLocalPart = range forms {
		s := settings{OldServer: t.OldServer, id: t.id()}
		for i, u := range users {
			if err = open(s.login(u)); err == nil {
				t.result.OpenedMailbox = u.Address
				for _, u := range users[i:] {
					t.logins = append(t.logins, s.login(u))
				}
				return nil
			}
			// Microsoft reports a mailbox that the application may not open like throttling.
			_, isThrottled := errors.AsType[*imapfetch.ThrottledError](err)
			if !errors.Is(err, imapfetch.ErrLogin) && (!isThrottled || t.application == nil) {
				return t.testError(err)
			}
		}
	}
	t.UsesLocalPart = forms[0]
	return t.testError(err)
}

// testCertificate connects to the IMAP server without signing in.
func (t *serverTest) testCertificate(ctx context.Context) error {
	f := t.d.fetcher()
	err := f.Try(ctx, imapfetch.Source{URL: t.From, Fingerprint: t.Fingerprint})
	if _, isUntrusted := errors.AsType[*imapfetch.Unknown](err); isUntrusted && t.Fingerprint != "" {
		t.Fingerprint = "" // a trusted CA may have issued the new certificate
		err = f.Try(ctx, imapfetch.Source{URL: t.From})
	}
	if untrusted, ok := errors.AsType[*imapfetch.Unknown](err); ok {
		t.result.UntrustedFingerprint = untrusted.Fingerprint
		return nil
	}
	return err
}

// testError explains why the IMAP server is not saved.
func (t *serverTest) testError(err error) error {
	if err == nil {
		return nil
	}
	t.d.Log.Info("connection test of the old server failed", "err", err)
	e := apitypes.Errorf(apitypes.Unavailable, "oldserver.tried", "%s", apitypes.FormatSentence(err.Error()))
	switch reason := classify(err); {
	case reason == apitypes.ImportUnreachable:
		e.NextStep = "Check the server name, and make sure that the server's IMAP port is reachable from this office."
	case reason == apitypes.ImportLoginFailed && t.application != nil:
		e.Kind, e.NextStep = apitypes.Denied, "Check the application's permissions, "+
			"and make sure that the users have the same addresses at the provider."
	case reason == apitypes.ImportLoginFailed:
		e.Kind, e.NextStep = apitypes.Denied, "Check the master user's name and password."
	}
	return e
}

// testDAV tests the calendar and contact service that the request names, or else looks for one. It returns false if the server must
// not be saved because the named service has an untrusted certificate.
func (t *serverTest) testDAV(ctx context.Context) (isAccepted bool, err error) {
	switch {
	case t.IsDAVOff:
	case t.application != nil:
		t.result.DAVNote = "Calendars and contacts from this provider are imported as files."
	case t.DAVURL != "":
		err := t.openDAV(ctx, t.OldServer)
		t.result.DAVURL = t.DAVURL
		if untrusted, ok := errors.AsType[*davclient.UntrustedError](err); ok {
			t.result.UntrustedDAVFingerprint = untrusted.Fingerprint
			return false, nil
		}
		if errors.Is(err, davclient.ErrLogin) {
			return false, &apitypes.Error{Kind: apitypes.Unavailable, Code: "oldserver.dav", Text: apitypes.FormatSentence(err.Error()),
				NextStep: "Save the server without this URL. Kerio Connect's calendars and contacts then arrive over IMAP. " +
					"For other servers, import them later with the users' own passwords."}
		} else if err != nil {
			return false, &apitypes.Error{Kind: apitypes.Unavailable, Code: "oldserver.dav", Text: apitypes.FormatSentence(err.Error()),
				NextStep: "Check the URL of the calendar and contact server, or turn off the import of calendars and contacts."}
		}
	default:
		t.discoverDAV(ctx)
	}
	if t.hasNoDAVAccounts {
		t.result.DAVNote = "None of the tested users has an account on the calendar and contact server. Check the others with a dry run."
	}
	return true, ctx.Err()
}

// discoverDAV looks for the calendar and contact service. Mail can be imported without one, so a failure is only noted.
func (t *serverTest) discoverDAV(ctx context.Context) {
	t.result.DAVNote = "No calendar or contact server was found, so only what IMAP offers is imported. If there is one, enter its URL."
	for _, s := range t.davCandidates(ctx) {
		err := t.openDAV(ctx, s)
		untrusted, isUntrusted := errors.AsType[*davclient.UntrustedError](err)
		if isUntrusted && t.Fingerprint != "" && hostOf(s.DAVURL) == hostOf(t.From) {
			s.DAVFingerprint = t.Fingerprint
			err = t.openDAV(ctx, s)
			untrusted, isUntrusted = errors.AsType[*davclient.UntrustedError](err)
		}
		switch {
		case err == nil:
			t.OldServer = s
			t.result.DAVURL, t.result.UntrustedDAVFingerprint, t.result.DAVNote = s.DAVURL, "", ""
			return
		case isUntrusted && t.result.DAVURL == "":
			t.result.DAVURL, t.result.UntrustedDAVFingerprint = s.DAVURL, untrusted.Fingerprint
			t.result.DAVNote = "The certificate of the calendar and contact server is not trusted, so only mail is imported."
		case errors.Is(err, davclient.ErrLogin) && t.result.DAVURL == "":
			t.result.DAVNote = "The calendar and contact server rejected the master user, so only what IMAP offers is imported."
		}
		t.d.Log.Info("no calendars or contacts found", "url", s.DAVURL, "err", err)
	}
}

// davCandidates returns the server with each URL that discovery may try.
func (t *serverTest) davCandidates(ctx context.Context) (out []apitypes.OldServer) {
	s, imapHost := t.OldServer, hostOf(t.From)
	s.DAVURL, s.DAVFingerprint = t.was.DAVURL, t.was.DAVFingerprint
	if t.was.From == t.From && s.DAVURL != "" && (t.stored == nil || t.stored.opensDAV(s)) {
		out = append(out, s)
	}
	if t.d.isOwnHost(imapHost) {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, davTestTimeout)
	defer cancel()
	for _, address := range davclient.Candidates(ctx, t.d.Env.Resolver.LookupSRV, t.d.mainDomain(), imapHost) {
		// The domain's records may already point to Posthouse.
		if host := hostOf(address); !t.d.isOwnHost(host) && (t.stored == nil || host == imapHost) {
			s.DAVURL, s.DAVFingerprint = address, ""
			out = append(out, s)
		}
	}
	return out
}

// openDAV lists a user's collections. Without a master user, a request for credentials is all the proof that there can be.
func (t *serverTest) openDAV(ctx context.Context, s apitypes.OldServer) (err error) {
	ctx, cancel := context.WithTimeout(ctx, davTestTimeout)
	defer cancel()
	list := func(login, password string) error {
		a, err := t.d.davOpener(s, login, s.MasterAccount, password)(func(time.Time) {})
		if err == nil {
			_, err = a.Collections(ctx)
		}
		return err
	}
	if s.MasterAccount == "" {
		if err = list("", ""); errors.Is(err, davclient.ErrLogin) {
			return nil
		}
		return err
	}
	isAccepted := false
	for _, login := range t.logins {
		err = list(login, t.password)
		if errors.Is(err, davclient.ErrNoAccount) {
			isAccepted = true
		} else if !errors.Is(err, davclient.ErrLogin) {
			return err
		}
	}
	if isAccepted {
		t.hasNoDAVAccounts = true
		return nil
	}
	return err
}

// id returns the ID of the migration that the tested server continues, or "" if it starts a new one.
func (t *serverTest) id() string {
	if t.was.From != t.From || t.was.cutover.State == apitypes.CutoverDone && t.OpensAllMailboxes() {
		return ""
	}
	return t.was.id
}

func (t *serverTest) save(ctx context.Context) (err error) {
	state, c := t.d.Company.State(), saveCommand(t.OldServer, cmp.Or(t.id(), identity.NewID().String()), t.Provider != "")
	if t.id() == "" {
		pausedKey.Remove(c.Values)
		part.CutoverSetting.Remove(c.Values)
	}
	credential := storedCredential{Application: t.application}
	if t.MasterAccount != "" {
		if err = passwordKey.SealInto(c, state, []byte(t.password)); err != nil {
			return err
		}
		if t.DAVURL != "" {
			credential = storedCredential{MasterAccount: t.MasterAccount, Password: t.password, DAVURL: t.DAVURL, DAVFingerprint: t.DAVFingerprint}
		}
	}
	if credential != (storedCredential{}) {
		if err = credentialKey.SealInto(c, state, []byte(encode(credential))); err != nil {
			return err
		}
	}
	_, err = t.d.Company.Propose(ctx, c)
	return err
}

// dropOrphanedCredential deletes the credential of a server that an older release has removed or replaced. Only the master does so,
// because a lagging office could delete a newer one.
func (o *Importer) dropOrphanedCredential(ctx context.Context) error {
	s := o.d.settings()
	isStored := credentialKey.IsStored(o.d.Company.State())
	isOrphaned := func(s settings) bool { return s.Provider == "" && (s.MasterAccount == "" || s.DAVURL == "") }
	if !isStored || !isOrphaned(s) || o.d.Offices.Master() != o.d.Offices.Self() {
		return nil
	}
	if err := o.d.Company.WaitUntilCaughtUp(ctx); err != nil || !isOrphaned(o.d.settings()) {
		return err
	}
	_, err := o.d.Company.Propose(ctx, credentialKey.Command(nil))
	return err
}

func hostOf(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	return strings.ToLower(u.Hostname())
}

// mainDomain returns the mail domain that most users have their address in.
func (d *dependencies) mainDomain() (main string) {
	counts := map[string]int{}
	for _, u := range usersAt(d.Company.State(), 0) {
		name := u.Address[strings.LastIndexByte(u.Address, '@')+1:]
		if counts[name]++; counts[name] > counts[main] {
			main = name
		}
	}
	return main
}

// isOwnHost reports whether a host name denotes this machine or one of the company's offices.
func (d *dependencies) isOwnHost(host string) bool {
	state := d.Company.State()
	address, _ := netip.ParseAddr(host)
	if name, ok := clientnames.Find(state, host); ok && name.IsPublished {
		return true
	}
	return address.IsLoopback() || host == "localhost" || strings.EqualFold(host, state.Settings().ClientName) ||
		slices.ContainsFunc(state.Members(), func(n *domain.Node) bool {
			return strings.EqualFold(host, n.Host) || strings.EqualFold(host, n.ClientName)
		})
}
