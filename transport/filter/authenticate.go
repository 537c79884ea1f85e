package filter

import (
	"context"
	"slices"

	"posthouse/transport"
	"posthouse/transport/senderauth"
)

// unverifiedField marks the message of a Claim that is not allowed, so that no user's sender list overrides the treatment.
const unverifiedField = "X-Posthouse-Unverified"

// UnverifiedLine is that field as it is added to a message.
const UnverifiedLine = unverifiedField + ": nothing authenticates the company address in From"

// namedLine explains the warning for an external author who is named like a company address. It does not affect proof of the author.
const namedLine = "X-Posthouse-Warning: the name of the external sender contains a company address"

var errDMARC = rejectf(Spam, "The message failed authentication for its From domain and was rejected under that domain's DMARC policy")

// authenticate checks the sender of an external message, and adds the outcome to v. It returns the Authentication-Results field.
func (f *Filter) authenticate(ctx context.Context, s *Settings, sender *claimedSender, env *transport.Envelope, body transport.Body,
	v *transport.Verdict) (results string, _ *transport.Fault) {
	if f.d.Resolver == nil || sender.header == nil {
		return "", nil
	}
	m := senderauth.Message{Client: sender.client, Helo: env.Helo, MailFrom: env.From, Body: body, Header: sender.header}
	r := senderauth.Check(ctx, f.d.Resolver, m)
	if r.Err != nil {
		return "", transport.AsFault(r.Err)
	}

	// Behind a relay, or a router that hides the client, honest mail fails too.
	isExempt := sender.isCollected || sender.isOldServer || s.allows(env)
	if r.DMARC.Status == senderauth.Fail && (isExempt || !sender.client.IsValid() || sender.client.IsPrivate()) {
		r.DMARC = senderauth.DMARC{}
	}
	results = r.Field(f.d.Host)
	v.Header = slices.Insert(v.Header, 0, results)
	v.Proven = r.SPF.Status == senderauth.Pass && !r.SPF.IsHelo

	isOwnDomain := r.DMARC.Domain != "" && f.d.Ours(r.DMARC.Domain)
	if isExempt || isOwnDomain && r.DMARC.IsAligned {
		return results, nil
	}

	// An updated company may be behind a gateway that it has not allowed yet.
	isLenient := r.DMARC.Status == senderauth.Fail && !sender.isScanned && f.d.IsLearning != nil && f.d.IsLearning()
	switch {
	case isOwnDomain || r.DMARC.Action == "" || r.DMARC.Action == senderauth.PolicyNone:
	case isLenient:
		v.SubjectPrefix = f.d.Warning()
	case r.DMARC.Action == senderauth.PolicyReject:
		return results, errDMARC
	default:
		v.Junk = true
	}

	isList := sender.header.HasListID && r.DMARC.IsAligned // lists rewrite From to "anna@company.test via List"
	if sender.companyAddress != "" {
		claim := Claim{From: sender.companyAddress, Client: sender.client, Domain: r.ProvenDomain, IsTest: sender.isTest}
		claim.IsUnchecked = isOwnDomain && r.DMARC.IsUnchecked || sender.oldServerErr != nil
		claim.UncheckedDomains = r.UncheckedDomains
		f.treatClaim(sender, v, claim)
	} else if !isList && slices.ContainsFunc(sender.header.Named, f.isCompanyAddress) {
		v.SubjectPrefix = f.d.Warning()
		v.Header = append(v.Header, namedLine)
	}
	return results, nil
}

// treatClaim applies Deps.TreatClaim. It ignores the company's own DMARC policy, which its web shop may never have met, except
// that mail against which rspamd enforces that policy gets more than a warning.
func (f *Filter) treatClaim(sender *claimedSender, v *transport.Verdict, claim Claim) {
	treatment := TreatAsJunk
	if f.d.TreatClaim != nil && !sender.header.IsAmbiguous {
		treatment = f.d.TreatClaim(claim)
	}

	switch {
	case treatment == TreatAsAllowed:
		return
	case treatment == TreatAsUnchecked, treatment == TreatWithWarning && !sender.isPolicyWaived:
		v.SubjectPrefix = f.d.Warning()
	default:
		v.Junk = true
	}
	v.Header = append(v.Header, UnverifiedLine)
}
