package imapfetch

import (
	"cmp"
	"context"
	"crypto/md5"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// login signs in. A refusal becomes ErrLogin unless its reason is throttling.
func (c *connection) login(ctx context.Context, src Source) error {
	var err error
	switch {
	case src.Token != nil:
		err = c.loginWithToken(ctx, src)
	case src.Master != "":
		err = c.loginAsMaster(src)
	default:
		err = c.w.do(nil, "LOGIN", src.Login, src.Password)
	}
	no, ok := errors.AsType[*refusal](err)
	if !ok {
		return err
	}
	if t := throttlingOf(c.host, err); t != nil && t.kind != sessionExpired {
		return err
	}
	if src.Token == nil && c.acceptsOnlyOAuth() {
		return c.errOnlyOAuth(src)
	}
	account := cmp.Or(src.Master, src.Login)
	if src.Token != nil {
		account = src.Login
		src.rejectToken()
	}
	return fmt.Errorf("%s %w of %s: %s%s", c.host, ErrLogin, account, strings.TrimSuffix(no.words(), "."), loginAdvice(c.host, src))
}

// acceptsOnlyOAuth reports whether the server offers OAuth, and no way to sign in with a password.
func (c *connection) acceptsOnlyOAuth() bool {
	if c.w.caps == nil && c.w.do(nil, "CAPABILITY") != nil {
		return false
	}
	hasOAuth := c.w.caps["AUTH=XOAUTH2"] || c.w.caps["AUTH=OAUTHBEARER"]
	return hasOAuth && c.w.caps["LOGINDISABLED"] && !c.w.caps["AUTH=PLAIN"]
}

func (c *connection) errOnlyOAuth(src Source) error {
	return fmt.Errorf("%s %w of %s: it requires OAuth and accepts no password%s", c.host, ErrLogin, src.Login, loginAdvice(c.host, src))
}

func (s *Source) rejectToken() {
	if s.TokenRejected != nil {
		s.TokenRejected()
	}
}

// loginWithToken uses the SASL mechanism XOAUTH2 of Google and Microsoft.
func (c *connection) loginWithToken(ctx context.Context, src Source) error {
	if strings.ContainsFunc(src.Login, func(r rune) bool { return r < ' ' }) { // the fields are separated by \x01
		return fmt.Errorf("%s %w: the user name contains a control character", c.host, ErrLogin)
	}
	token, err := src.Token(ctx)
	if err != nil {
		var t interface{ Temporary() bool }
		if errors.As(err, &t) && t.Temporary() {
			return fmt.Errorf("the sign-in service of %s %w: %w", c.host, ErrAway, err)
		}
		return fmt.Errorf("the sign-in service of %s %w of %s: %w", c.host, ErrLogin, src.Login, err)
	}
	c.g.allow(0)
	return c.w.exchange("AUTHENTICATE XOAUTH2",
		func(string) string {
			return base64.StdEncoding.EncodeToString([]byte("user=" + src.Login + "\x01auth=Bearer " + token + "\x01\x01"))
		},
		// Gmail reports a failure as a second challenge, and sends the tagged NO after an empty response.
		func(string) string { return "" })
}

// loginAsMaster opens a user's mailbox with the account that may open all of them.
func (c *connection) loginAsMaster(src Source) error {
	// Kerio Connect has a master password without an account name, and its own command for it. Other servers refuse the command.
	isKerio := false
	err := c.w.exchange("X-MASTERAUTH", func(challenge string) string {
		isKerio = true
		sum := md5.Sum([]byte(challenge + src.Password))
		return hex.EncodeToString(sum[:])
	})
	if isKerio && err == nil {
		c.greeting = kerioName + ": " + c.greeting // the server may hide its name, and a relay passes on the greeting
		return c.w.do(nil, "X-SETUSER", src.Login)
	}
	if isKerio || !isRefusal(err) || throttlingOf(c.host, err) != nil {
		return err
	}
	return c.w.exchange("AUTHENTICATE PLAIN", func(string) string { // RFC 4616
		return base64.StdEncoding.EncodeToString([]byte(src.Login + "\x00" + src.Master + "\x00" + src.Password))
	})
}

const microsoftAccessAdvice = "Check that the mailbox exists and has IMAP enabled, that the application has the permission " +
	"IMAP.AccessAsApp with admin consent, and that its service principal has full access to this mailbox"

// loginAdvice returns the next step after a refusal by a provider whose refusals do not explain themselves.
func loginAdvice(host string, src Source) string {
	isMicrosoft, isGoogle := isInDomain(host, "office365.com", "office.com", "outlook.com"), isInDomain(host, "gmail.com", "googlemail.com")
	switch hasToken := src.Token != nil; {
	case isMicrosoft && hasToken:
		return ". " + microsoftAccessAdvice
	case isMicrosoft:
		return ". Microsoft no longer accepts passwords for IMAP. An administrator can set up Microsoft 365 as the old server, " +
			"with an application credential"
	case isGoogle && hasToken:
		return ". Check in the Google Admin console that Gmail and IMAP access are turned on for this user"
	case isGoogle:
		return ". Google accepts only an app password for IMAP. Alternatively, an administrator can set up Google Workspace as the old " +
			"server, with a service account"
	}
	return ""
}

func isInDomain(host string, domains ...string) bool {
	for _, d := range domains {
		if strings.HasSuffix("."+strings.ToLower(host), "."+d) {
			return true
		}
	}
	return false
}
