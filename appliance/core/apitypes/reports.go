package apitypes

import (
	"time"

	"posthouse/appliance/core/i18n/phrase"
)

// ReportsRequest selects DMARC and TLS reports by the day (in UTC) on which they begin.
type ReportsRequest struct {
	Domain string    `json:"domain"`         // a mail domain or a domain alias; default: the main domain
	Since  time.Time `json:"since,omitzero"` // default: 30 days ago; reports are kept for 90 days
	Until  time.Time `json:"until,omitzero"` // exclusive; default: no end
}

// DomainReports summarizes the reports about one domain. Only reports whose mail was authenticated are counted.
type DomainReports struct {
	Domain    string   `json:"domain"`
	Reporters []string `json:"reporters"` // sender addresses of the reports
	Passed    int64    `json:"passed"`    // messages that passed DMARC
	Failed    int64    `json:"failed"`
	// Senders lists those that need attention first, then the company's own, then the largest.
	Senders        []ReportedSender `json:"senders"`
	OmittedSenders int              `json:"omitted_senders,omitempty"` // small senders that count only in the totals
	TLSSucceeded   int64            `json:"tls_succeeded"`             // incoming SMTP sessions
	TLSFailed      int64            `json:"tls_failed"`
	TLSFailures    []ReportedTLS    `json:"tls_failures"` // the most frequent first
	// Unreadable counts the reports that are damaged, too large, or dated outside the last 90 days.
	Unreadable      int `json:"unreadable"`
	Unauthenticated int `json:"unauthenticated"` // reports whose mail passed neither DKIM nor SPF for its sender
	OverLimit       int `json:"over_limit"`      // reports for which there was no room
	// Unreachable names the offices whose reports are missing. Outdated is never set.
	Unreachable []string    `json:"unreachable,omitempty"`
	Outdated    []string    `json:"outdated,omitempty"`
	Advice      DMARCAdvice `json:"advice"`
}

// ReportedSender is a group of servers that send mail in a domain's name.
type ReportedSender struct {
	// Kind is "office", "smarthost", "authorized" (some of its mail passes), "forwarder", "unaligned" (it authenticates
	// only as another domain) or "unknown".
	Kind string `json:"kind"`
	// Name is an office, a host, a domain or a network. It is empty for sources that were too many to store.
	Name           string   `json:"name"`
	Addresses      []string `json:"addresses"` // up to three IP addresses
	Passed         int64    `json:"passed"`
	Failed         int64    `json:"failed"`
	FailedDKIM     int64    `json:"failed_dkim"`            // messages without an aligned, valid signature
	FailedSPF      int64    `json:"failed_spf"`             // messages without an aligned SPF pass
	LastFailure    string   `json:"last_failure,omitempty"` // a date such as "2026-12-24"
	NeedsAttention bool     `json:"needs_attention"`
}

// The values of ReportedSender.Kind.
const (
	SourceOffice     = "office"
	SourceSmarthost  = "smarthost"
	SourceAuthorized = "authorized"
	SourceForwarder  = "forwarder"
	SourceUnaligned  = "unaligned"
	SourceUnknown    = "unknown"
)

// IsOwn reports whether the sender delivers the mail of Posthouse.
func (s ReportedSender) IsOwn() bool { return s.Kind == SourceOffice || s.Kind == SourceSmarthost }

// Describe names the sender's kind.
func (s ReportedSender) Describe() *phrase.Message {
	switch s.Kind {
	case SourceOffice:
		return phrase.New("Your office")
	case SourceSmarthost:
		return phrase.New("Your smart host")
	case SourceAuthorized:
		return phrase.New("Authorized service")
	case SourceForwarder:
		return phrase.New("Forwarder or mailing list")
	case SourceUnaligned:
		return phrase.New("Authenticates as another domain")
	}
	return phrase.New("Not authenticated, possibly forged")
}

// ReportedTLS counts the incoming SMTP sessions that failed for one reason.
type ReportedTLS struct {
	Type        string `json:"type"`             // result type of RFC 8460 section 4.3
	Host        string `json:"host,omitempty"`   // the receiving MX host
	Detail      string `json:"detail,omitempty"` // the reporter's own text
	Sessions    int64  `json:"sessions"`
	LastFailure string `json:"last_failure"` // a date such as "2026-12-24"
}

// Describe explains the failure.
func (f ReportedTLS) Describe() *phrase.Message {
	switch f.Type {
	case "starttls-not-supported":
		return phrase.New("STARTTLS was not offered. Check whether a firewall removes it.")
	case "certificate-host-mismatch", "certificate-expired", "certificate-not-trusted":
		return phrase.New("The certificate was refused. Install a valid, publicly trusted one for this host.")
	case "sts-policy-fetch-error", "sts-policy-invalid", "sts-webpki-invalid":
		return phrase.New("The MTA-STS policy could not be fetched or verified. Check the DNS records.")
	}
	return phrase.New("The secure connection could not be established.")
}

// DMARCAdvice tells whether a stricter DMARC policy is safe. It is always based on the last 30 days.
type DMARCAdvice struct {
	// State is "no-reports", "fix" (the company's own mail fails), "incomplete" (reports are missing), "unchecked" (the
	// published record is unknown), "enforced", "wait" (too few reports), "review" (other senders fail) or "safe".
	State     string   `json:"state"`
	Days      int      `json:"days"`                // days with a DMARC report
	OwnPassed int64    `json:"own_passed"`          // messages from the offices and the smart host that passed
	Senders   []string `json:"senders,omitempty"`   // the senders to fix or review
	Published string   `json:"published,omitempty"` // the current DMARC record
	// Record is the TXT record to publish next at _dmarc.DOMAIN. It is empty if there is none, or if DNS did not respond.
	Record string `json:"record,omitempty"`
}

// The values of DMARCAdvice.State.
const (
	DMARCNoReports  = "no-reports"
	DMARCFix        = "fix"
	DMARCIncomplete = "incomplete"
	DMARCUnchecked  = "unchecked"
	DMARCEnforced   = "enforced"
	DMARCWait       = "wait"
	DMARCReview     = "review"
	DMARCSafe       = "safe"
)

// The least DMARCAdvice.Days and DMARCAdvice.OwnPassed at which p=quarantine can be safe.
const (
	DMARCMinDays     = 14
	DMARCMinMessages = 100
)

// Describe returns the advice as a verdict and the next step.
func (a DMARCAdvice) Describe() []*phrase.Message {
	senders := FormatList(a.Senders)
	switch a.State {
	case DMARCNoReports:
		next := phrase.New("Providers send them daily to postmaster@ once the DMARC record requests them and they receive your mail.")
		return []*phrase.Message{phrase.New("There are no DMARC reports for the last 30 days."), next}
	case DMARCFix:
		return []*phrase.Message{phrase.New("Your own mail fails DMARC when it is sent through %s.", senders),
			phrase.New("Check the SPF and DKIM records. A failure counts for 30 days.")}
	case DMARCIncomplete:
		return []*phrase.Message{phrase.New("There is no advice on the DMARC policy while reports are missing.")}
	case DMARCUnchecked:
		return []*phrase.Message{phrase.New("There is no advice on the DMARC policy, because DNS did not respond or has several DMARC records.")}
	case DMARCEnforced:
		return []*phrase.Message{phrase.New("The DMARC policy already tells recipients to quarantine or reject forged mail.")}
	case DMARCWait:
		return []*phrase.Message{phrase.New("It is too early for p=quarantine."),
			phrase.New("Days with reports: %d of %d. Your own messages that passed: %d of %d.", min(a.Days, DMARCMinDays), DMARCMinDays,
				min(a.OwnPassed, DMARCMinMessages), DMARCMinMessages)}
	case DMARCReview:
		return []*phrase.Message{phrase.New("With p=quarantine, mail sent through %s would be treated as spam.", senders),
			phrase.New("Set up DKIM for your domain at each service that you use. If you use none of them, p=quarantine is safe.")}
	}
	return []*phrase.Message{phrase.New("It is safe to publish p=quarantine."),
		phrase.New("Reports cover %d of the last 30 days, and your own and authorized senders pass DMARC.", a.Days)}
}

// Gaps describes the reports that are not counted.
func (r DomainReports) Gaps() (out []*phrase.Message) {
	add := func(count int, m *phrase.Message) {
		if count > 0 {
			out = append(out, m)
		}
	}
	add(len(r.Unreachable), phrase.New("Reports stored at %s are missing, because there was no response.", FormatList(r.Unreachable)))
	add(r.Unreadable, phrase.New("Unreadable or outdated reports, left in the postmaster's mailbox: %d.", r.Unreadable))
	add(r.Unauthenticated, phrase.New("Reports ignored because their sender was not authenticated: %d.", r.Unauthenticated))
	add(r.OverLimit, phrase.New("Reports ignored because the storage limit was reached: %d.", r.OverLimit))
	return out
}

// DMARCSummary counts the messages of all domains in the last 30 days, except forwarded and unauthenticated ones from
// other servers.
type DMARCSummary struct {
	Passed       int64  `json:"passed"`
	Failed       int64  `json:"failed"`
	Domain       string `json:"domain"`                  // the domain with the most failures, or else the main domain
	IsIncomplete bool   `json:"is_incomplete,omitempty"` // an office did not respond
}
