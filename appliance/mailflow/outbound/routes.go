package outbound

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/secretexpiry"
	"posthouse/appliance/core/setting"
	"posthouse/mailstore/imapfetch/oauth"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// maxRoutes leaves most of the settings' 256 secrets to other features.
const maxRoutes = 64

var (
	// storedRoutes holds the routes as JSON, sorted by domain. The default route's host and user are stored as the smart
	// host. It has an entry here only for its other fields, which is ignored if it names another host or user.
	storedRoutes = setting.Key[[]apitypes.MailRoute]{Name: "routes.", Codec: setting.JSON[[]apitypes.MailRoute](),
		Pieces: setting.Numbered(8), Label: setting.Label{Name: "routes for external mail", IsSecondary: true}}
	// routeSecrets holds a route's password or client secret. The suffix is a hash of the domain, which can be too long for a key.
	routeSecrets = setting.Secret{Name: "routes.secret.", Owner: "route",
		Label:      setting.Label{Name: "routes for external mail", IsSecondary: true},
		AfterTheft: setting.Advice{Kind: apitypes.SecretSmarthost, Text: apitypes.SmarthostAdvice, Subject: routeHost}}
)

// secretOf returns a route's password or client secret.
func secretOf(routeDomain string) setting.Secret {
	if routeDomain == apitypes.DefaultRoute {
		return smarthostPassword
	}
	return routeSecrets.For(domainHash(routeDomain))
}

func domainHash(routeDomain string) string {
	sum := sha256.Sum256([]byte(routeDomain))
	return fmt.Sprintf("%x", sum[:12])
}

// table is a snapshot of the routes.
type table struct {
	routes []apitypes.MailRoute // the default route first
	state  setting.State
}

// readTable returns a table with at least the default route, even with an error.
func readTable(state *domain.Machine) (table, error) {
	t := table{state: setting.Snapshot(state)}
	host := t.state.Settings().Smarthost
	t.routes = []apitypes.MailRoute{{Domain: apitypes.DefaultRoute, Host: host, User: SmarthostUserKey.Get(t.state)}}
	stored, err := storedRoutes.Read(t.state)
	for _, r := range stored {
		if r.Domain != apitypes.DefaultRoute {
			t.routes = append(t.routes, r)
		} else if r.Host == host && r.User == t.routes[0].User {
			t.routes[0] = r
		}
	}
	return t, err
}

// routeVersion is a route with the version of its secret. It changes whenever the next server or the credentials do.
type routeVersion struct {
	apitypes.MailRoute
	SecretVersion uint64 `json:"secret_version"`
}

// find returns the route with exactly this domain.
func (t table) find(name string) (routeVersion, bool) {
	i := slices.IndexFunc(t.routes, func(r apitypes.MailRoute) bool { return r.Domain == name })
	if i < 0 {
		return routeVersion{}, false
	}
	return routeVersion{t.routes[i], secretOf(name).Version(t.state)}, true
}

// match returns the route for a mesh.DomainKey: its own, that for the subdomains of its nearest parent, or the default route.
func (t table) match(to string) routeVersion {
	r, ok := t.find(to)
	for !ok && strings.Contains(to, ".") {
		_, to, _ = strings.Cut(to, ".")
		r, ok = t.find("*." + to)
	}
	if !ok {
		r, _ = t.find(apitypes.DefaultRoute)
	}
	return r
}

// defaultHost is the setting.Advice.Subject of the default route's secret.
func defaultHost(state *domain.Machine, _ setting.Secret) (host string, isInUse bool) {
	return state.Settings().Smarthost, SmarthostUserKey.Get(state) != ""
}

// routeHost is the setting.Advice.Subject of another route's secret.
func routeHost(state *domain.Machine, secret setting.Secret) (host string, isInUse bool) {
	t, _ := readTable(state)
	for _, r := range t.routes[1:] {
		if strings.HasSuffix(secret.Name, domainHash(r.Domain)) {
			return r.Host, r.User != ""
		}
	}
	return "", false
}

// checkDestination returns an error unless name, a result of apitypes.RouteName, stands for external domains.
func (s *Sender) checkDestination(name string) error {
	if _, err := mesh.ParseAddress("x@" + strings.TrimPrefix(name, "*.")); err != nil || strings.Contains(name, "[") ||
		!strings.Contains(name, ".") && name != apitypes.DefaultRoute {
		return apitypes.Errorf(apitypes.Usage, "route.domain", "%q is not a destination domain.", name).
			WithNext("Enter a domain such as partner.com, or *.partner.com for its subdomains.")
	}
	if s.state.IsLocalDomain(name) {
		return apitypes.Errorf(apitypes.Usage, "route.local",
			"%s is one of the company's domains, and routes apply only to external mail.", name).
			WithNext("To pass its unknown addresses to another server, change how the domain handles them.")
	}
	return nil
}

// changed returns what c makes of a route. Fields that depend on a cleared one are cleared too, unless c sets them.
func changed(old apitypes.MailRoute, c apitypes.MailRouteChange) apitypes.MailRoute {
	value := func(requested *string, stored string, isKept bool) string {
		if requested != nil {
			return strings.TrimSpace(*requested)
		} else if isKept {
			return stored
		}
		return ""
	}
	r := apitypes.MailRoute{Domain: old.Domain, Host: value(c.Host, old.Host, true)}
	r.TLS, r.User = value(c.TLS, old.TLS, r.Host != ""), value(c.User, old.User, r.Host != "")
	r.TenantID = value(c.TenantID, old.TenantID, r.User != "")
	r.ClientID = value(c.ClientID, old.ClientID, r.TenantID != "")
	if r.TLS == apitypes.RouteTLSAuto {
		r.TLS = ""
	}
	return r
}

// checkRoute validates the route r that replaces old. secret is "" if none was entered.
func checkRoute(old, r apitypes.MailRoute, secret string) error {
	host, _, err := domain.ParseSmarthost(r.Host)
	isOAuth := r.TenantID != "" || r.ClientID != ""
	old.TLS = r.TLS // the secret stays valid, because it is sent only over verified TLS
	old.SecretExpires = r.SecretExpires
	switch {
	case r.Host != "" && err != nil:
		return apitypes.Errorf(apitypes.Usage, "domain.invalid", "The smart host %q is not valid. "+
			"Enter a host name with an optional port, such as relay.provider.net or relay.provider.net:587.", r.Host)
	case r.TLS != "" && r.TLS != apitypes.RouteTLSStartTLS && r.TLS != apitypes.RouteTLSImplicit:
		return apitypes.Errorf(apitypes.Usage, "route.tls", "The TLS mode must be auto, starttls or implicit, not %q.", r.TLS)
	case r.Host == "" && r.TLS != "":
		return apitypes.Errorf(apitypes.Usage, "route.tls", "A TLS mode requires a smart host.")
	case isOAuth && (r.User == "" || !oauth.IsMicrosoftHost(host)):
		return apitypes.Errorf(apitypes.Usage, "route.oauth",
			"Signing in to Microsoft 365 requires the server smtp.office365.com, and a mailbox's address as the user name.")
	case r.User == "" && secret != "":
		return apitypes.Errorf(apitypes.Usage, "smarthost.user", "A smart host password requires a user name.")
	case strings.ContainsFunc(r.User, unicode.IsControl):
		return apitypes.Errorf(apitypes.Usage, "smarthost.user", "The user name cannot contain control characters.")
	case r.User != "" && secret == "" && old.User == "":
		return apitypes.Errorf(apitypes.Usage, "smarthost.password", "A smart host user name requires a password.")
	case r.Host == "" && r.User != "":
		return apitypes.Errorf(apitypes.Usage, "smarthost.none", "No smart host is configured, so its credentials cannot be set.")
	case r.User != "" && secret == "" && r != old:
		return apitypes.Errorf(apitypes.Usage, "smarthost.password",
			"Enter the password or client secret again, because the server or the account has changed.")
	case isOAuth && secret != "":
		if err := credential(r, secret).Check(); err != nil {
			return &apitypes.Error{Kind: apitypes.Usage, Code: "route.oauth", Text: apitypes.FormatSentence(err.Error())}
		}
	}
	return nil
}

// secretExpiry returns the expiry date for the route r, which c has made of old. Only a client secret has one.
func secretExpiry(old, r apitypes.MailRoute, c apitypes.MailRouteChange) (string, error) {
	date, err := secretexpiry.Change(old.SecretExpires, c.SecretExpires, c.Secret != "")
	switch {
	case r.TenantID != "" || err != nil:
		return date, err
	case date != "" && date != old.SecretExpires:
		return "", apitypes.Errorf(apitypes.Usage, "route.oauth", "Only the client secret for Microsoft 365 can have an expiry date.")
	}
	return "", nil
}

func (s *Sender) warnOfExpiringSecrets(t table, now time.Time, add func(alerts.Condition)) {
	for _, r := range t.routes {
		secretexpiry.Warn(s.h, r.SecretExpires, now, add, func(day string) alerts.Condition {
			return alerts.Warningf(alerts.RouteSecretExpiring, r.Domain, "The client secret of the route %s has the expiry date %s.", r.Domain, day)
		})
	}
}

func credential(r apitypes.MailRoute, secret string) oauth.Credential {
	return oauth.Credential{Provider: oauth.Microsoft, TenantID: r.TenantID, ClientID: r.ClientID, Secret: secret}
}

// putRoute validates a change to the route old, and adds it to a command whose Values are not nil.
func (s *Sender) putRoute(c *domain.SetSettings, old apitypes.MailRoute, change apitypes.MailRouteChange) (apitypes.MailRoute, error) {
	r := changed(old, change)
	err := checkRoute(old, r, change.Secret)
	if err == nil {
		r.SecretExpires, err = secretExpiry(old, r, change)
	}
	if err != nil {
		return r, err
	}
	if key := secretOf(r.Domain); r.User == "" {
		key.Remove(c)
	} else if change.Secret != "" {
		if err := key.SealInto(c, s.state, []byte(change.Secret)); err != nil {
			return r, err
		}
	}
	if r.Domain == apitypes.DefaultRoute {
		c.Smarthost = &r.Host
		SmarthostUserKey.MustPut(c.Values, r.User)
		if r.TLS == "" && r.TenantID == "" { // it has no other fields
			return r, s.putEntry(c, r.Domain)
		}
	}
	return r, s.putEntry(c, r.Domain, r)
}

// putEntry replaces a domain's entry in storedRoutes, or removes it if none is given.
func (s *Sender) putEntry(c *domain.SetSettings, name string, entry ...apitypes.MailRoute) error {
	stored, err := storedRoutes.Read(s.state)
	if err != nil {
		return err
	}
	for _, r := range stored {
		if r.Domain != name {
			entry = append(entry, r)
		}
	}
	slices.SortFunc(entry, func(a, b apitypes.MailRoute) int { return strings.Compare(a.Domain, b.Domain) })
	if err = storedRoutes.Put(c.Values, entry); errors.Is(err, setting.ErrTooLarge) {
		return errTooManyRoutes()
	}
	return err
}

func errTooManyRoutes() error {
	return apitypes.Errorf(apitypes.Conflict, "route.limit", "There is room for at most %d routes. Remove one first.", maxRoutes)
}
