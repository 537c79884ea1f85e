package reputation

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/mailflow/reputation/dnsbl"
	"posthouse/transport"
	"posthouse/transport/bounce"
)

const (
	minMessages  = 3       // different messages that a provider must reject
	quietTime    = 3 * day // outlasts a weekend
	maxProviders = 1000
	maxAlerts    = 10
)

// quotedAddress matches a sender or recipient in a reply. Not everyone who sees alerts may see who writes to whom.
var quotedAddress = regexp.MustCompile(`<[^<>\s]+@[^<>\s]+>`)

// rejections describes a provider's policy rejections since it last accepted a message.
type rejections struct {
	messages    []transport.MessageID // at most minMessages
	firstSender string
	// isGeneral means that the cause is not one sender's mail: there was a second sender, or a reply named another cause.
	isGeneral   bool
	first, last time.Time
	reply       string
	policy      bounce.Policy // of reply
}

// organization returns the registered domain of a host, or an address literal as it is.
func organization(host string) string {
	host = strings.ToLower(host)
	// Outlook.com blocks senders independently of Microsoft 365, whose hosts are in the same domain.
	if consumers := "olc.protection.outlook.com"; strings.HasSuffix(host, "."+consumers) {
		return consumers
	}
	if name, err := publicsuffix.EffectiveTLDPlusOne(host); err == nil && !strings.HasPrefix(host, "[") {
		return name
	}
	return host
}

// Observe records a remote server's reply to a message; see smtpout.Deps.Replied.
func (m *Monitor) Observe(env *transport.Envelope, res transport.Result) {
	if !isOn.Get(m.state) {
		return
	}
	provider, policy, now := organization(res.By), bounce.PolicyOf(res.Code, res.Enhanced, res.Text), m.h.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if res.Outcome == transport.Relayed {
		delete(m.providers, provider)
		return
	}
	// Forwarded spam, and connection tests, which have no message, say nothing about the company's own mail.
	if policy == bounce.NoPolicy || env.Junk || env.ID == (transport.MessageID{}) {
		return
	}
	maps.DeleteFunc(m.providers, func(_ string, r *rejections) bool { return now.Sub(r.last) >= quietTime })
	r := m.providers[provider]
	if r == nil {
		if len(m.providers) >= maxProviders {
			return
		}
		r = &rejections{first: now, firstSender: env.From}
		m.providers[provider] = r
	}
	if len(r.messages) < minMessages && !slices.Contains(r.messages, env.ID) {
		r.messages = append(r.messages, env.ID)
	}
	r.isGeneral = r.isGeneral || policy != bounce.MessagePolicy || !strings.EqualFold(env.From, r.firstSender)
	r.last, r.policy = now, policy
	r.reply = dnsbl.Excerpt(strconv.Itoa(res.Code) + " " + res.Enhanced + " " + quotedAddress.ReplaceAllString(res.Text, "<…>"))
}

// rejectionConditions returns the alerts about the providers that have been rejecting mail for the longest time.
func (m *Monitor) rejectionConditions(now time.Time) (out []alerts.Condition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, provider := range slices.Sorted(maps.Keys(m.providers)) {
		r := m.providers[provider]
		if len(r.messages) < minMessages || !r.isGeneral || now.Sub(r.last) >= quietTime {
			continue
		}
		c := alerts.Warningf(alerts.ProviderRejects, provider, "The mail servers of %s keep rejecting outgoing mail: “%s”.", provider, r.reply)
		if r.policy == bounce.AuthenticationPolicy {
			c = c.WithNext("Check the SPF, DKIM and DMARC records of the company's domains.")
		} else {
			c = c.WithNext("Check the reverse DNS record, and that no account is sending spam. " +
				"Then follow the instructions in the reply, or send through a relay server or another smart host.")
		}
		out = append(out, c.WithSince(r.first))
	}
	slices.SortStableFunc(out, func(a, b alerts.Condition) int { return a.Since.Compare(b.Since) })
	return out[:min(len(out), maxAlerts)]
}
