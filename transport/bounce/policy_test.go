package bounce

import (
	"strconv"
	"strings"
	"testing"
)

// The replies imitate those of large providers and common servers.
var policyReplies = map[string]Policy{
	"554 5.7.1 Service unavailable; Client host [192.0.2.1] blocked using zen.spamhaus.org":                 ServerPolicy,
	"550 5.7.1 Messages from [192.0.2.1] weren't sent, since part of their network is on our block list":    ServerPolicy,
	"550 5.7.606 Access denied, banned sending IP [192.0.2.1]":                                              ServerPolicy,
	"451 4.7.650 The mail server [192.0.2.1] has been temporarily rate limited due to IP reputation":        ServerPolicy,
	"451 4.7.500 Server busy. Please try again later from [192.0.2.1]":                                      ServerPolicy,
	"421 4.7.28 An unusual rate of unsolicited mail is coming from your netblock":                           ServerPolicy,
	"421 4.7.0 [TSS04] Messages from 192.0.2.1 temporarily deferred due to volume or user complaints":       ServerPolicy,
	"554  mx.example.net No SMTP service IP address is block listed":                                        ServerPolicy,
	"554  IP=192.0.2.1 - A problem occurred":                                                                ServerPolicy,
	"450 4.7.1 Client host rejected: cannot find your reverse hostname":                                     ServerPolicy,
	"550 5.7.26 This mail has been blocked because the sender is unauthenticated":                           AuthenticationPolicy,
	"550 5.7.515 Access denied, sending domain company.test doesn't meet the required authentication level": AuthenticationPolicy,
	"550 5.7.1 Rejected by DMARC policy":                                                                    AuthenticationPolicy,
	"554 5.7.1 Spam message rejected":                                                                       MessagePolicy,
	"550 5.7.1 Command rejected":                                                                            MessagePolicy,
	"550 5.1.1 <spam@example.net>: Recipient address rejected: User unknown":                                NoPolicy,
	"550 5.7.1 No such user":                                                                      NoPolicy,
	"550 5.4.1 Recipient address rejected: Access denied":                                         NoPolicy,
	"552 5.2.2 The mailbox is blocked because it is over its limit":                               NoPolicy,
	"550 5.7.1 Mailbox full":                                                                      NoPolicy,
	"450 4.2.1 The user is receiving mail too quickly and is rate limited":                        NoPolicy,
	"552 5.3.4 The message exceeds our policy":                                                    NoPolicy,
	"552 5.7.0 This message was blocked because of its attachment":                                NoPolicy,
	"451 4.7.1 Greylisted by policy, try again later":                                             NoPolicy,
	"451 4.7.1 Try again later":                                                                   NoPolicy,
	"421 4.7.0 Too many concurrent connections from your IP":                                      NoPolicy,
	"535 5.7.8 Authentication failed: account blocked":                                            NoPolicy,
	"550 5.7.133 RESOLVER.RST.SenderNotAuthenticatedForGroup; rejected by the group's policy":     NoPolicy,
	"554 5.7.1 <anna@example.net>: Relay access denied":                                           NoPolicy,
	"550 5.7.30 The sender requires TLS on every hop, which the remote server does not guarantee": NoPolicy,

	"550 5.7.9 This mail has been blocked because the sender is unauthenticated. Authenticate with SPF or DKIM": AuthenticationPolicy,
	"554 5.7.9 Message not accepted for policy reasons":                                                         AuthenticationPolicy,
	"534 5.7.9 Application-specific password required":                                                          NoPolicy,
	"421 4.7.30 This mail has been rate limited because DKIM does not pass":                                     AuthenticationPolicy,
	"550 5.7.30 This mail has been blocked because DKIM does not pass":                                          AuthenticationPolicy,
	"553 5.7.2 [TSS09] All messages from 192.0.2.1 will be permanently deferred":                                ServerPolicy,
	"451 4.7.23 The sending IP address for this message does not have a PTR record":                             ServerPolicy,
	"421 4.7.28 An unusual rate of mail is coming from your DKIM domain":                                        ServerPolicy,
	"451 4.7.1 Greylisted because there is no SPF record":                                                       NoPolicy,
	"250 2.0.0 Queued; spam score 0":                                                                            NoPolicy,
}

func TestPolicyOf(t *testing.T) {
	for reply, want := range policyReplies {
		parts := strings.SplitN(reply, " ", 3)
		code, _ := strconv.Atoi(parts[0])
		if got := PolicyOf(code, parts[1], parts[2]); got != want {
			t.Errorf("%s: policy %d, want %d", reply, got, want)
		}
	}
}

func FuzzPolicyOf(f *testing.F) {
	f.Add("5.7.1", "Client host [192.0.2.1] blocked using bl.example.net")
	f.Add("5.1.1", "<anna@example.net>: User unknown")
	f.Fuzz(func(t *testing.T, status, text string) {
		if PolicyOf(550, status, text) != NoPolicy && blamesAddress(status, text) {
			t.Error("a reply blames both the address and a policy")
		}
	})
}
