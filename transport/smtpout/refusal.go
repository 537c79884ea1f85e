package smtpout

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"posthouse/transport"
)

// StatusRouteRefused is the enhanced status of faults and results that mean that a smart host refuses to relay for this
// server or its account. Like StatusSignInFailed, they are temporary, whatever the host's code.
const StatusRouteRefused = "4.3.5"

var (
	// routeStatus matches Gmail's daily limit, and Microsoft's codes for connectors, tenants and banned addresses.
	routeStatus = regexp.MustCompile(`^5\.(4\.5|1\.90|7\.(57|64|23[23]|6[0-4]\d|7[0-5]\d))$`)
	aboutRoute  = regexp.MustCompile(`(?i)relay(ing| access)?( is)? (denied|not (permitted|allowed)|prohibited)|` +
		`(unable|not permitted|not allowed) to relay|credentials for relay|client host (rejected|\S+ blocked)|` +
		`authentication (is )?required|bad outbound sender|submissionquota|credits exceeded|` +
		`(sending|relay|daily message) (limit|quota|paused|suspended)`)
	aboutAccount = regexp.MustCompile(`(?i)account (is |has been )?(suspended|disabled|blocked|locked)`)
	// aboutMessage matches the causes for which Microsoft uses the status of a full mailbox although other mail would pass.
	aboutMessage = regexp.MustCompile(`(?i)sendas|invalid|corrupt|size|toobig|too large|virus`)
)

// refusesRoute reports whether a smart host's permanent reply would also be given for any other message.
func (rp reply) refusesRoute(asked string) bool {
	enhanced, text := rp.text()
	switch {
	case rp.code < 500:
		return false
	case rp.code == 530 || routeStatus.MatchString(enhanced) || aboutRoute.MatchString(text):
		return true
	case asked == "RCPT TO": // a mailbox or an account is then the recipient's
		return false
	}
	isOwnMailbox := rp.code == 554 && (enhanced == "5.2.0" || enhanced == "5.2.2")
	return isOwnMailbox && !aboutMessage.MatchString(text) || aboutAccount.MatchString(text)
}

func (cfg *Config) hasRelay() bool { return cfg.Smarthost != nil && cfg.Smarthost.IsRelay }

// routeFault converts a refusal to a temporary fault whose text includes the host's codes.
func routeFault(f *transport.Fault) *transport.Fault {
	quoted := strings.Join(strings.Fields(fmt.Sprintln(f.Code, f.Enhanced, f.Text)), " ")
	return &transport.Fault{Code: 451, Enhanced: StatusRouteRefused, Text: "The smart host refuses to relay: " + quoted, Cause: f.Cause}
}

// Probe is Reach, but also fails if a smart host refuses to relay between two ASCII addresses. It sends no message.
func (c *Carrier) Probe(ctx context.Context, domain, from, to string) (host string, isVerified bool, err error) {
	cn, err := c.connectTo(ctx, domain)
	if err != nil {
		return "", false, err
	}
	defer cn.quit()
	if c.cfg.hasRelay() && plainArg(from+to) {
		err = cn.probe(from, to)
	}
	return cn.host, cn.verified, err
}

func (cn *conn) probe(from, to string) error {
	for _, step := range []struct{ command, address string }{{"MAIL FROM", from}, {"RCPT TO", to}} {
		rp, err := cn.do(cn.cfg.CommandTimeout, step.command+":<"+step.address+">")
		if err != nil {
			return connectionFault(err)
		}
		if rp.ok() {
			continue
		}
		if r := cn.result(rp, step.command); r.Enhanced == StatusRouteRefused || r.Enhanced == StatusSignInFailed {
			return transport.Faultf(r.Code, r.Enhanced, "%s: %s", r.By, r.Text)
		}
		return nil // it concerns only that address
	}
	return nil
}
