package appliance

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"time"
	"unicode/utf8"

	"posthouse/appliance/core/api"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/appliance/users/authproxy"
	"posthouse/appliance/users/passwords"
	"posthouse/appliance/webapp/portal"
	"posthouse/appliance/webapp/userdata"
	"posthouse/mailstore/imapd"
	"posthouse/mesh"
	"posthouse/mesh/domain"
	"posthouse/transport"
	"posthouse/transport/smtpd"
)

// maxLoginName is the length of the longest address, in bytes (RFC 5321 section 4.5.3.1.3).
const maxLoginName = 254

var (
	// errLogin is the reply to every wrong name or password.
	errLogin = transport.Faultf(535, "5.7.8", "Incorrect user name or password")
	// errDirectoryDown is the reply while a user's directory is unreachable.
	errDirectoryDown = transport.Faultf(454, "4.7.0",
		"Your password cannot be verified at the moment: the company's directory server is not responding")
)

// logins checks the passwords of users, here and for other offices, and of administrators.
type logins struct {
	n        *Node
	check    *passwords.Checker
	server   *passwords.Server        // for users who sign in at other offices
	failures passwords.FailureTracker // shared by all listeners of this node
	// AdminFailures is separate, because an administrator often has the name of a mailbox with another password.
	AdminFailures passwords.FailureTracker
	turns         passwords.Limiter // for HTTP, where a client can send many requests at once
}

func newLogins(n *Node) (*logins, error) {
	check, err := passwords.NewChecker(n.env.Random)
	if err != nil {
		return nil, err
	}
	lg := &logins{n: n, check: check}
	lg.server = passwords.NewServer(check, lg.verifierHere)
	lg.failures.OnFailure = func(from netip.Addr, user string, times int) {
		n.logger("login").Warn("wrong password", "from", from.String(), "user", user, "times", times)
	}
	lg.AdminFailures.OnFailure = lg.failures.OnFailure
	lg.server.CheckDirectory = func(ctx context.Context, user mesh.ID, password string) (bool, error) {
		u, ok := n.state.User(user)
		if !ok {
			return false, nil
		}
		return lg.checkDirectory(ctx, u, password)
	}
	return lg, nil
}

// credential identifies a user's current main password. Its fingerprint is the verifier as sealed for
// the home: every node has it, and no two are equal.
func credential(u *domain.User) passwords.Credential {
	c := passwords.Credential{User: u.ID, Version: u.CredVersion}
	if u.Verifier != nil {
		c.Fingerprint = u.Verifier.Home
	}
	return c
}

// passwordProof returns the proof for an app password, or for the main password if the ID is "".
func passwordProof(appPasswordID string) signin.Proof {
	if appPasswordID == "" {
		return signin.Proof{Method: signin.Password}
	}
	return signin.Proof{Method: signin.AppPassword, AppPasswordID: appPasswordID}
}

// checkDirectory asks a user's directory. It never passes on an app password, because a phone that retries
// a revoked one would lock the account there.
func (lg *logins) checkDirectory(ctx context.Context, u *domain.User, password string) (bool, error) {
	if credentials.LooksLikeAppPassword(password) {
		return false, nil
	}
	return lg.n.directories.CheckPassword(ctx, u, credential(u), password)
}

// verify checks a main password at this office. The error is errLogin for a wrong one, and
// domain.ErrSealed if only the home can tell.
func (lg *logins) verify(ctx context.Context, u *domain.User, password string) (err error) {
	n, isCorrect := lg.n, false
	switch {
	case !n.directories.Manages(u) && u.Verifier == nil:
		_, err = lg.check.Check(ctx, passwords.Credential{}, "", password) // takes as long as any other check
	case lg.check.IsCached(credential(u), password):
		return nil
	case n.directories.Manages(u):
		if isCorrect, err = lg.checkDirectory(ctx, u, password); errors.Is(err, passwords.ErrDirectoryUnavailable) {
			if err = error(errDirectoryDown); u.Home != n.id {
				err = domain.ErrSealed
			}
		}
	default:
		verifier, sealed := n.state.Verifier(u)
		if sealed != nil {
			return sealed
		}
		isCorrect, err = lg.check.Check(ctx, credential(u), verifier, password)
	}
	if err == nil && !isCorrect {
		return errLogin
	}
	return err
}

// login is a successful sign-in.
type login struct {
	user    *domain.User
	attempt signin.Attempt
	// home is a stream to the user's home, on which the session can continue. It is nil for a local user, and
	// if the home is unreachable but this office could check the password.
	home authproxy.Stream
}

// logIn checks a user's main password or app password and applies the gate. Every protocol signs in through
// it. The error is errLogin for a wrong password, after the same time whether or not the user exists;
// errHome's if no office can tell; or a passwords.Restriction. The office that decides records the attempt.
func (lg *logins) logIn(ctx context.Context, r signin.Request) (login, error) {
	l, err := lg.authenticate(ctx, r)
	if err == nil && l.attempt.Method == signin.Password { // a phone's sign-ins must not clear the delay for guessing the main password
		lg.failures.Succeeded(r.From, r.Name)
	}
	return l, err
}

// authenticate is logIn without its effect on the delay after wrong passwords.
func (lg *logins) authenticate(ctx context.Context, r signin.Request) (login, error) {
	n, gate := lg.n, lg.n.security.gate
	if err := n.catchUp.Wait(ctx); err != nil {
		return login{}, err
	}
	u, ok := n.directories.UserByLogin(r.Name)
	if !ok && n.elections.DataError() != nil {
		return login{}, errUnread
	}
	if !ok || u.Disabled {
		_, err := lg.check.Check(ctx, passwords.Credential{}, "", r.Password) // takes as long as any other check
		return login{}, cmp.Or(err, error(errLogin))
	}
	l := login{user: u, attempt: signin.Attempt{Account: credentials.Account{ID: u.ID}, Protocol: r.Protocol, From: r.From,
		Proof: passwordProof(credentials.MatchAppPassword(u, r.Password)), Via: api.PeerFromContext(ctx)}}
	var err error
	if l.attempt.Method == signin.Password {
		err = lg.verify(ctx, u, r.Password)
	}
	isKnown := err == nil
	switch _, isRestricted := errors.AsType[passwords.Restriction](err); {
	case errors.Is(err, errLogin):
		lg.recordWrongPassword(l.attempt, r.Password)
		return login{}, err
	case isRestricted:
		gate.Record(l.attempt, err)
		return login{}, err
	case err != nil && !errors.Is(err, domain.ErrSealed):
		return login{}, err
	case u.Home == n.id && !isKnown: // it was moved here by an office that could not reseal its verifier
		return login{}, n.lookup.ErrHome(u.Home, err)
	case u.Home == n.id, isKnown && gate.Permit(l.attempt) != nil:
		return l, gate.Admit(l.attempt)
	}
	return lg.logInAtHome(ctx, l, r.Password, isKnown)
}

// logInAtHome continues authenticate for a user of another office. isKnown reports that the password is correct.
func (lg *logins) logInAtHome(ctx context.Context, l login, password string, isKnown bool) (login, error) {
	gate, c := lg.n.security.gate, credential(l.user)
	q := passwords.NewRequest(c, password, l.attempt.From)
	q.Protocol = string(l.attempt.Protocol)
	home, appPasswordID, err := lg.askHome(ctx, l.user.Home, q, isKnown)
	if _, isRestricted := errors.AsType[passwords.Restriction](err); err != nil {
		if !isKnown || isRestricted || errors.Is(err, errLogin) || serviceOf(l.attempt.Protocol) != serviceSubmission {
			return login{}, err
		}
		return l, gate.Admit(l.attempt) // this office serves the user while the home is unreachable
	}
	if appPasswordID != "" {
		l.home, l.attempt.Proof = home, passwordProof(appPasswordID)
		return l, nil
	}
	if !credentials.LooksLikeAppPassword(password) {
		lg.check.Remember(c, password)
	}
	if gate.Permit(l.attempt) != nil { // the home runs an older version, or is behind
		home.Close()
		return login{}, cmp.Or(gate.Admit(l.attempt), error(errLogin))
	}
	l.home = home
	return l, nil
}

// recordWrongPassword adds a failure to the sign-in history, where a lost phone must not look like a typing error.
func (lg *logins) recordWrongPassword(attempt signin.Attempt, password string) {
	if credentials.LooksLikeAppPassword(password) {
		attempt.Proof = signin.Proof{Method: signin.AppPassword}
	}
	lg.n.security.gate.Record(attempt, signin.ErrWrongPassword)
}

// still returns a function that reports whether a session may continue. u is the user at its start.
func (lg *logins) still(u *domain.User, attempt signin.Attempt) func() bool {
	notBefore := credentials.FactorsOf(u).NotBefore
	return func() bool {
		now, ok := lg.n.state.User(u.ID)
		return ok && !now.Disabled && now.CredVersion == u.CredVersion && credentials.FactorsOf(now).NotBefore == notBefore &&
			lg.n.security.gate.Permit(attempt) == nil
	}
}

// delayFailure delays the reply to a wrong password. The client's turn ends with the delay, even if it disconnects.
func delayFailure(ctx context.Context, failures *passwords.FailureTracker, from netip.Addr, name string, began time.Time, end func()) {
	wait := time.Until(began.Add(failures.Failed(from, name, began)))
	time.AfterFunc(wait, end)
	select {
	case <-time.After(wait):
	case <-ctx.Done():
	}
}

// imapLogin implements imapd.Deps.Login.
func (lg *logins) imapLogin(ctx context.Context, name, password string, from netip.Addr) (imapd.Account, error) {
	n := lg.n
	l, err := lg.logIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.IMAP, From: from})
	restriction, isRestricted := errors.AsType[passwords.Restriction](err)
	if err == nil && (len(name) > maxLoginName || !utf8.ValidString(name)) {
		name = l.user.Address // the name would not fit into the message for the home
	}
	switch {
	case isRestricted:
		return imapd.Account{}, &imapd.RestrictedError{Text: restriction.Message(), NeedsNewPassword: restriction.NeedsNewPassword(),
			IsAlert: restriction == passwords.AppPasswordRequired}
	case errors.Is(err, errLogin):
		return imapd.Account{}, imapd.ErrCredentials
	case err != nil:
		return imapd.Account{}, err
	case l.home != nil:
		return imapd.Account{Elsewhere: func(c imapd.Client) {
			authproxy.Proxy(c.Conn, c.Sent, authproxy.Client{Tag: c.Tag, LoginName: name}, l.home, c.Stop)
		}}, nil
	}
	u := l.user
	here, err := n.mailboxes.Prepare(ctx, u.Mailbox)
	if err == nil && !here {
		err = n.lookup.ErrHome(u.Home, nil)
	}
	return imapd.Account{User: u.ID.String(), LoginName: name, Mailbox: u.Mailbox, Still: lg.still(u, l.attempt),
		Track: n.sessionTracker(signin.IMAP, u.ID, from, 0)}, err
}

// authenticator implements smtpd.Authenticator. A user whose home is unreachable sends from this office,
// if it can check the password.
type authenticator struct{ *logins }

// Authenticate implements smtpd.Authenticator: it checks a user's name and password for mail
// submission. If another office hosts the user and has accepted the sign-in, the returned Login has
// Elsewhere set, which proxies the SMTP session to that office.
func (d authenticator) Authenticate(ctx context.Context, name, password string, from netip.Addr) (smtpd.Login, error) {
	l, err := d.logIn(ctx, signin.Request{Name: name, Password: password, Protocol: signin.Submission, From: from})
	switch restriction, isRestricted := errors.AsType[passwords.Restriction](err); {
	case restriction == passwords.AppPasswordRequired:
		return smtpd.Login{}, transport.Faultf(534, "5.7.9", "%s", restriction.Message()) // RFC 4954 section 6
	case isRestricted:
		return smtpd.Login{}, transport.Faultf(525, "5.7.13", "%s", restriction.Message()) // RFC 5248 section 2.4
	case err != nil:
		return smtpd.Login{}, err
	}
	who := smtpd.Login{User: l.user.ID, Address: l.user.Address, Still: d.still(l.user, l.attempt),
		Track: d.n.sessionTracker(signin.Submission, l.user.ID, from, 0)}
	if l.home != nil {
		who.Elsewhere = func(c smtpd.Client) {
			authproxy.Proxy(c.Conn, c.Sent, authproxy.Client{Helo: c.Helo, TLS: c.TLS}, l.home, c.Stop)
		}
	}
	return who, nil
}

// AuthenticateHTTP implements portal.Deps.Authenticate.
func (lg *logins) AuthenticateHTTP(ctx context.Context, r signin.Request) (portal.User, error) {
	l, err := lg.logInThrottled(ctx, r)
	if errors.Is(err, errLogin) {
		return portal.User{}, portal.ErrBadCredentials
	} else if err != nil {
		return portal.User{}, err
	}
	who := userdata.PortalUser(l.user)
	who.Proof = l.attempt.Proof
	return who, nil
}

// logInThrottled is like logIn for protocols that need only the verdict from the user's home. It limits a
// client's concurrent attempts, and delays the error for a wrong password.
func (lg *logins) logInThrottled(ctx context.Context, r signin.Request) (login, error) {
	n := lg.n
	if err := n.life.CheckStarted(); err != nil {
		return login{}, err
	}
	began, end := time.Now(), func() {}
	// DAV clients send their password with each request, so one that is known to be correct does not wait.
	u, ok := n.state.Login(r.Name)
	if !ok || !lg.check.IsCached(credential(u), r.Password) && credentials.MatchAppPassword(u, r.Password) == "" {
		var err error
		if end, err = lg.turns.Wait(ctx, r.From, r.Name); err != nil {
			return login{}, err
		}
	}
	l, err := lg.logIn(ctx, r)
	if l.home != nil {
		l.home.Close()
		l.home = nil
	}
	if errors.Is(err, errLogin) {
		delayFailure(ctx, &lg.failures, r.From, r.Name, began, end)
		return login{}, err
	}
	end()
	if err != nil {
		return login{}, err
	}
	return l, nil
}

// verifierHere is what this node knows of a user's password for the questions of
// others: only the home answers, and only if it can open the verifier.
func (lg *logins) verifierHere(user mesh.ID) (passwords.Credential, string, bool) {
	n := lg.n
	u, ok := n.state.User(user)
	if !ok || u.Home != n.id || u.Disabled {
		return passwords.Credential{}, "", false
	}
	if n.directories.Manages(u) {
		return credential(u), "", true
	}
	if u.Verifier == nil {
		return passwords.Credential{}, "", false
	}
	v, err := n.state.Verifier(u)
	return credential(u), v, err == nil
}
