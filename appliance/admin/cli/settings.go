package cli

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/webproxy"
)

// ifSet returns the value for an optional field of a request, or nil if its flag was not given.
func ifSet[T any](c *cobra.Command, flag string, value T) *T {
	if !c.Flags().Changed(flag) {
		return nil
	}
	return &value
}

// size is a flag whose value is a number of bytes, such as 500, 64K, 72M or 2G (powers of 1,024).
type size int64

// String implements pflag.Value: it formats the size in the largest unit that divides it exactly,
// such as "72M".
func (s *size) String() string {
	n, unit := int64(*s), ""
	for _, u := range []string{"K", "M", "G"} {
		if n == 0 || n%1024 != 0 {
			break
		}
		n, unit = n/1024, u
	}
	return strconv.FormatInt(n, 10) + unit
}

// Type implements pflag.Value: it returns the placeholder for the flag's value in help text.
func (s *size) Type() string { return "size" }

// Set implements pflag.Value: it parses a size such as "500", "64K", "72M" or "2G".
func (s *size) Set(v string) error {
	unit := int64(1)
	v = strings.TrimSuffix(strings.TrimSuffix(strings.ToUpper(v), "B"), "I")
	if i := strings.IndexAny(v, "KMG"); i >= 0 && i == len(v)-1 {
		unit = 1 << (10 * (1 + strings.IndexByte("KMG", v[i])))
		v = v[:i]
	}
	n, err := strconv.ParseInt(v, 10, 64)
	if err != nil || n < 0 || n > 1<<50/unit {
		return fmt.Errorf("expected a size such as 72M or 2G")
	}
	*s = size(n * unit)
	return nil
}

// onOff is a flag whose value is "on" or "off".
type onOff bool

// String implements pflag.Value: it returns "on" or "off".
func (o *onOff) String() string {
	if *o {
		return "on"
	}
	return "off"
}

// Type implements pflag.Value: it returns the placeholder for the flag's value in help text.
func (o *onOff) Type() string { return "state" }

// Set implements pflag.Value: it parses "on" or "off".
func (o *onOff) Set(v string) error {
	if v != "on" && v != "off" {
		return errors.New("expected on or off")
	}
	*o = v == "on"
	return nil
}

// graceDays is a flag whose value is a number of days, such as 14 or 14d.
type graceDays int

// String implements pflag.Value: it returns the number of days in decimal.
func (d *graceDays) String() string { return strconv.Itoa(int(*d)) }

// Type implements pflag.Value: it returns the placeholder for the flag's value in help text.
func (d *graceDays) Type() string { return "days" }

// Set implements pflag.Value: it parses a number of days, such as "14" or "14d".
func (d *graceDays) Set(v string) error {
	n, err := strconv.Atoi(strings.TrimSuffix(v, "d"))
	if err != nil {
		return errors.New("expected a number of days, such as 14")
	}
	*d = graceDays(n)
	return nil
}

func (a *app) settings() *cobra.Command {
	var (
		largest, quota                    size
		smarthost, clientName, postmaster string
		forwarding, proxy                 string
		user, password, sts, acme, zone   string
		from, language, twoFactor         string
		ldapAddressBook                   onOff
		grace                             graceDays
		recall                            onOff = true
		sendOnBehalf                      onOff = true
		dane                              onOff
		daneExempt                        string
		greetingDelay                     int
		outageAccess                      onOff = true
		attachmentSearch                  onOff = true
		activeSync, screenLock            onOff
		pop3, trustRouter                 onOff
		replaceFreeBusyURLs               bool
	)
	c := &cobra.Command{Use: "settings", Short: "Manage company-wide settings",
		Long: `Manages the settings that apply to all offices, such as the maximum message size, the
mailbox quota, the smart host, the shared host name, and the recipient of postmaster mail.`,
		Example: `  posthouse settings show
  posthouse settings set --quota 10G`}
	print := func(s apitypes.Settings) error {
		return a.print(s, "SETTING VALUE", func(add func(...any)) {
			add("max-message", (*size)(&s.MaxMessageBytes))
			add("quota", (*size)(&s.Quota))
			add("smarthost", dash(s.Smarthost))
			add("smarthost-user", dash(s.SmarthostUser))
			add("mta-sts", s.MTASTS)
			add("dane", (*onOff)(&s.DANE))
			add("dane-exempt", dash(s.DANEExempt))
			add("client-name", dash(s.ClientName))
			add("postmaster", dash(s.Postmaster))
			add("acme", dash(s.ACME))
			add("time-zone", dash(s.TimeZone))
			add("language", dash(s.Language))
			add("admins-from", dash(s.AdminsFrom))
			add("trust-router", (*onOff)(&s.TrustRouter))
			add("recall", (*onOff)(&s.Recall))
			add("send-on-behalf", (*onOff)(&s.SendOnBehalf))
			add("greeting-delay", s.GreetingDelaySeconds)
			add("outage-access", (*onOff)(&s.OutageAccess))
			add("attachment-search", (*onOff)(&s.AttachmentSearch))
			add("ldap-address-book", (*onOff)(&s.LDAPAddressBook))
			add("pop3", (*onOff)(&s.POP3))
			add("activesync", (*onOff)(&s.ActiveSync))
			add("phone-screen-lock", (*onOff)(&s.PhoneScreenLock))
			add("external-forwarding", dash(s.ExternalForwarding))
			add("two-factor", dash(s.TwoFactor))
			add("web-proxy", dash(s.WebProxy))
			if !s.TwoFactorDeadline.IsZero() {
				add("two-factor-deadline", s.TwoFactorDeadline.Local().Format("2006-01-02 15:04"))
			}
		})
	}
	set := a.listing(&cobra.Command{Use: "set", Short: "Change company-wide settings", Args: usage(cobra.NoArgs),
		Long: "Changes the specified settings, leaves the others unchanged, and shows the result.",
		Example: `  posthouse settings set --smarthost relay.provider.net:587 --smarthost-user company
  posthouse settings set --max-message 50M
  posthouse settings set --recall off`,
		RunE: a.on(func(c *cobra.Command, n *api.Client, _ []string) error {
			r := apitypes.SettingsChange{
				MaxMessageBytes:      ifSet(c, "max-message", int64(largest)),
				Quota:                ifSet(c, "quota", int64(quota)),
				Smarthost:            ifSet(c, "smarthost", smarthost),
				MTASTS:               ifSet(c, "mta-sts", sts),
				DANE:                 ifSet(c, "dane", bool(dane)),
				DANEExempt:           ifSet(c, "dane-exempt", daneExempt),
				SmarthostUser:        ifSet(c, "smarthost-user", user),
				SmarthostPassword:    ifSet(c, "smarthost-password", password),
				ClientName:           ifSet(c, "client-name", clientName),
				Postmaster:           ifSet(c, "postmaster", postmaster),
				ACME:                 ifSet(c, "acme", acme),
				TimeZone:             ifSet(c, "time-zone", zone),
				Language:             ifSet(c, "language", language),
				AdminsFrom:           ifSet(c, "admins-from", from),
				TrustRouter:          ifSet(c, "trust-router", bool(trustRouter)),
				ReplaceFreeBusyURLs:  replaceFreeBusyURLs,
				Recall:               ifSet(c, "recall", bool(recall)),
				SendOnBehalf:         ifSet(c, "send-on-behalf", bool(sendOnBehalf)),
				GreetingDelaySeconds: ifSet(c, "greeting-delay", greetingDelay),
				OutageAccess:         ifSet(c, "outage-access", bool(outageAccess)),
				AttachmentSearch:     ifSet(c, "attachment-search", bool(attachmentSearch)),
				LDAPAddressBook:      ifSet(c, "ldap-address-book", bool(ldapAddressBook)),
				ActiveSync:           ifSet(c, "activesync", bool(activeSync)),
				PhoneScreenLock:      ifSet(c, "phone-screen-lock", bool(screenLock)),
				POP3:                 ifSet(c, "pop3", bool(pop3)),
				ExternalForwarding:   ifSet(c, "external-forwarding", forwarding),
				WebProxy:             ifSet(c, "web-proxy", proxy),
				TwoFactor:            ifSet(c, "two-factor", twoFactor),
				TwoFactorGraceDays:   ifSet(c, "two-factor-grace", int(grace)),
			}
			if reflect.ValueOf(r).IsZero() {
				return &ExitError{exUsage, errors.New("no settings specified; see posthouse settings set --help")}
			}
			if r.Postmaster != nil {
				if err := a.complete(c, r.Postmaster); err != nil {
					return err
				}
			}
			if err := a.askProxyPassword(r.WebProxy); err != nil {
				return err
			}
			if user != "" && r.SmarthostPassword == nil {
				var err error
				if password, err = a.secret("Smart host password for " + user + ": "); err != nil {
					return err
				}
				r.SmarthostPassword = &password
			}
			s, err := api.ChangeSettings.Call(c.Context(), n, r)
			if err != nil {
				return err
			}
			return print(s)
		})})
	a.asks(set)
	set.Flags().Var(&largest, "max-message", "maximum message size, such as 72M (at most 128M)")
	set.Flags().Var(&quota, "quota", "default mailbox quota, such as 10G; 0 for no limit")
	set.Flags().StringVar(&smarthost, "smarthost", "",
		"host or host:port of the smart host that relays all outgoing mail; \"\" to send directly")
	set.Flags().StringVar(&sts, "mta-sts", "none",
		"MTA-STS mode: none, testing, or enforce (senders must use verified TLS); run posthouse domain dns --check before you enforce it")
	set.Flags().Var(&dane, "dane", "on or off; when on, other mail servers must match their TLSA records; needs a validating DNS resolver")
	set.Flags().StringVar(&daneExempt, "dane-exempt", "", "all recipient `domains` to which DANE does not apply, separated by commas")
	set.Flags().StringVar(&user, "smarthost-user", "", "user name for the smart host; cleared if --smarthost is specified without this flag")
	set.Flags().StringVar(&password, "smarthost-password", "",
		"password for the smart host; visible in the process list, so prefer the password prompt")
	set.Flags().StringVar(&clientName, "client-name", "", "shared host name that mail clients use at every office")
	set.Flags().StringVar(&postmaster, "postmaster", "", "user or group that receives alerts and mail to postmaster@ and abuse@")
	set.Flags().StringVar(&acme, "acme", "",
		"public CA for server certificates: letsencrypt or an ACME directory URL (by setting this, you agree to the CA's terms); \"\" for "+
			"the company's own CA")
	set.Flags().StringVar(&zone, "time-zone", "",
		"time zone for messages, working hours, and events that have no time zone, such as Europe/Prague; \"\" for each machine's own time zone")
	set.Flags().StringVar(&language, "language", "", "language of alerts and other system messages: en, cs or de")
	set.Flags().StringVar(&from, "admins-from", "", "IP addresses and networks that may access the admin console in addition to the "+
		"offices' own networks, such as 203.0.113.7,198.51.100.0/24; \"anywhere\" allows all addresses")
	set.Flags().Var(&trustRouter, "trust-router", "on or off; when on, a router's address is local for sign-ins, the console and devices")
	set.Flags().BoolVar(&replaceFreeBusyURLs, "replace-free-busy-urls", false, "give every user's free/busy URL for Outlook a new secret")
	set.Flags().IntVar(&greetingDelay, "greeting-delay", 0,
		"`seconds` that other mail servers wait for the SMTP greeting, up to 25; those that send first are rejected")
	set.Flags().Var(&attachmentSearch, "attachment-search", "on or off; when on, searches cover the text of PDF and Office files")
	set.Flags().Var(&outageAccess, "outage-access", "on or off; when on, users read their replicas in the webmail while their office is down")
	set.Flags().Var(&sendOnBehalf, "send-on-behalf", "on or off; when on, users can let an assistant send mail on their behalf")
	set.Flags().Var(&recall, "recall", "message recall: on or off; when on, users can withdraw unread mail from colleagues for an hour")
	set.Flags().Var(&ldapAddressBook, "ldap-address-book",
		"read-only LDAP address book for classic Outlook and scanners: on or off; SSL/TLS on port 636, search base o=addressbook")
	set.Flags().Var(&activeSync, "activesync", "Exchange ActiveSync for phones: on or off; experimental, tested with TbSync and a "+
		"simulated phone but no real one; Microsoft licenses patents for this protocol")
	set.Flags().Var(&screenLock, "phone-screen-lock", "require a screen lock on phones that use ActiveSync: on or off")
	set.Flags().Var(&pop3, "pop3", "POP3 access to the inbox, with TLS on port 995: on or off")
	set.Flags().StringVar(&twoFactor, "two-factor", "", "who needs a second factor: off, optional (those who enroll), "+
		"external (everyone outside the offices' networks) or required (everyone)")
	set.Flags().Var(&grace, "two-factor-grace",
		"days from now in which accounts can still sign in without enrolling; 14 if omitted when the mode becomes stricter")
	set.Flags().StringVar(&forwarding, "external-forwarding", "",
		"automatic forwarding to addresses outside the company, also by rules: allow or forbid")
	set.Flags().StringVar(&proxy, "web-proxy", "",
		"`URL` of the proxy for the master candidates' outgoing HTTP calls; with user@, the password is prompted; \"\" for none")
	c.AddCommand(a.externalForwarding())
	c.AddCommand(set, a.listing(&cobra.Command{Use: "show", Short: "Show company-wide settings", Args: usage(cobra.NoArgs),
		Long: "Shows the current values of the settings that apply to all offices.",
		Example: `  posthouse settings show
  posthouse settings show --json`,
		RunE: onRead(a, api.Settings, print)}))
	return c
}

// askProxyPassword completes the URL of a web proxy that has a user name but no password. proxy may be nil.
func (a *app) askProxyPassword(proxy *string) error {
	if proxy == nil || *proxy == "" {
		return nil
	}
	u, err := webproxy.Parse(*proxy)
	if err != nil {
		return err
	}
	if _, hasPassword := u.User.Password(); hasPassword || u.User == nil {
		return nil
	}
	password, err := a.secret("Web proxy password: ")
	u.User = url.UserPassword(u.User.Username(), password)
	*proxy = u.String()
	return err
}
