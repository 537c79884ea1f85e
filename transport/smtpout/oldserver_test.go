package smtpout

import (
	"strings"
	"testing"
	"testing/synctest"
)

func asOldServer(cfg *Config, _ *Deps) {
	cfg.Smarthost = &Smarthost{Host: "mx.away.test", Port: 25, IsOldServer: true}
}

func TestOnlyAnUnknownRecipientIsReportedAsUnknown(t *testing.T) {
	for isUnknown, replies := range map[bool][]string{
		true: {
			"550 User unknown",
			"550 5.1.1 User unknown",
			"550 5.1.10 RESOLVER.ADR.RecipientNotFound; Recipient not found by SMTP address lookup",         // Exchange
			"550 5.4.1 Recipient address rejected: Access denied. AS(201806281)",                            // Microsoft 365
			"550 5.1.1 <olga@away.test>: Recipient address rejected: User unknown in local recipient table", // Postfix
			"554 5.1.1 <olga@away.test>: Recipient address rejected: Mailbox unavailable",                   // Zimbra
			"550 5.1.1 The email account that you tried to reach does not exist.",                           // Gmail
			"550 Unrouteable address", // Exim
			"550 Mailbox <olga@away.test> does not exist",
			"550 Requested action not taken: mailbox unavailable",
			"554 5.1.2 Recipient address rejected: User unknown",
		},
		false: {
			"530 5.7.0 Must issue a STARTTLS command first",
			"550 5.7.1 Authentication Required", // Kerio Connect
			"550 5.4.1 Relay Access Denied",
			"554 <olga@away.test>: Recipient address rejected: Relay access denied",
			"554 5.7.1 <olga@away.test>: Recipient address rejected: Access denied",
			"550 5.1.0 <joe@here.test>: Sender address rejected: User unknown in local recipient table",
			"550-Verification failed for <joe@here.test>\n550-Unrouteable address\n550 Sender verify failed", // Exim
			"550 5.1.1 <joe@here.test>: User unknown",
			"550 5.7.1 Mailbox unavailable",
			"550 Administrative prohibition",
			"552 5.2.2 Mailbox full",
			"450 4.1.1 User unknown",
		},
	} {
		for _, reply := range replies {
			synctest.Test(t, func(t *testing.T) {
				w := one(&fakeHost{answers: map[string]string{"RCPT": reply}})
				refusal := carrier(t, w, asOldServer).ProbeRecipient(t.Context(), "away.test", "joe@here.test", "olga@away.test")
				if refusal == nil || refusal.IsUnknownRecipient != isUnknown {
					t.Errorf("%s: the probe returns %+v", reply, refusal)
				}

				result, err := carry(t, w, asOldServer, leg("\r\n", "olga@away.test"))
				if err != nil || strings.HasPrefix(result, "failed") != isUnknown {
					t.Errorf("%s: the delivery returns %s, %v", reply, result, err)
				}
			})
		}
	}
}

func TestProbeSendsTheCommandsOfTheDelivery(t *testing.T) {
	for _, from := range []string{"joe@here.test", "", "SRS0=a=b@here.test", "jiří@here.test", `"a b"@here.test`} {
		synctest.Test(t, func(t *testing.T) {
			probed := &fakeHost{ehlo: []string{"STARTTLS", "SMTPUTF8"}}
			carrier(t, one(probed), asOldServer).ProbeRecipient(t.Context(), "away.test", from, "olga@away.test")

			delivered := &fakeHost{ehlo: probed.ehlo}
			message := leg("\r\n", "olga@away.test")
			message.Envelope.From = from
			carry(t, one(delivered), asOldServer, message)

			if want := strings.Replace(delivered.commands(), "DATA\n", "", 1); probed.commands() != want {
				t.Errorf("the probe sent\n%s\nwant\n%s", probed.commands(), want)
			}
		})
	}
}
