// Package connectivity detects whether this office can send mail to the Internet. It observes the
// delivery attempts of transport/smtpout and, after a failure, probes servers that recently
// accepted mail. It does not reroute mail; the node uses the result to let another office send.
package connectivity

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/task"
	"posthouse/transport/smtpout"
)

const (
	// manyDomains is how many different domains in a row must be unreachable. One or two may have problems of their own.
	manyDomains = 3
	// keptGood is how many recently reached domains are remembered for probing. A domain that failed may be down for everyone.
	keptGood = 3
	// askEvery is the pause between two rounds of probes, each of which may take askTime.
	askEvery = 20 * time.Second
	askTime  = 30 * time.Second
	// downAfter is how many rounds in a row must fail before other offices send this office's mail.
	downAfter = 2
)

// Monitor tracks the state of the outgoing Internet connection. The zero value has seen no attempts
// and assumes that the connection works.
type Monitor struct {
	failure task.Signal // notified at the first failure after a success

	mu        sync.Mutex
	since     time.Time           // the first failure after the last success
	failed    map[string]struct{} // domains that were not reached since, at most manyDomains
	good      []string            // domains that were reached last, the newest first
	noDNS     bool                // no DNS server answered
	smarthost string              // the smart host that was unreachable, or ""
	successes uint64              // number of attempts that reached a server
	down      bool
}

// RecordAttempt records the result of an attempt to reach a domain's mail server, as reported to
// smtpout.Deps.Reached. smarthost is the smart host used, or "" for direct delivery.
func (l *Monitor) RecordAttempt(now time.Time, smarthost, domain string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil {
		l.successes++
		l.clearFailures()
		l.good = slices.DeleteFunc(l.good, func(d string) bool { return d == domain })
		l.good = slices.Insert(l.good, 0, domain)
		l.good = l.good[:min(len(l.good), keptGood)]
		return
	}
	if l.since.IsZero() {
		l.since, l.failed = now, map[string]struct{}{}
		l.failure.Notify()
	}
	if l.noDNS, l.smarthost = errors.Is(err, smtpout.ErrNoDNS), smarthost; len(l.failed) < manyDomains {
		l.failed[domain] = struct{}{}
	}
}

// IsDown reports whether this office cannot send to the Internet, so that another office should
// send its mail.
func (l *Monitor) IsDown() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.down
}

// Forget discards the failed attempts, which ends the probes and the alert, and reports whether there were any. It is
// for an office that no longer sends mail, and whose line may never allow it.
func (l *Monitor) Forget() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	hadFailures := !l.since.IsZero()
	l.clearFailures()
	if hadFailures {
		l.good = nil // so that IsConfirmedUp stays false
	}
	return hadFailures
}

// IsConfirmedUp reports whether an external server has been reached and no attempt has failed
// since.
func (l *Monitor) IsConfirmedUp() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.since.IsZero() && len(l.good) > 0
}

// Condition returns the alert to report when the Internet is unreachable; ok is false if there is
// nothing to report. relayOffice is the office that sends this office's mail in the meantime, or
// "".
func (l *Monitor) Condition(now time.Time, relayOffice string) (c alerts.Condition, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c = alerts.Condition{Name: alerts.InternetUnreachable, Severity: alerts.SeverityWarning, Since: l.since}
	since, so := apitypes.FormatTime(l.since, now), phrase.New("outgoing mail is queued")
	if l.down && relayOffice != "" {
		so = phrase.New("%s is sending this office's outgoing mail", relayOffice)
	}
	switch {
	case l.noDNS:
		c = c.WithText("No DNS server has responded since %s: %s.", since, so).
			WithNext("Check the Internet connection and this machine's DNS servers.")
	case l.smarthost != "":
		c = c.WithText("The smart host %s has been unreachable since %s: %s.", l.smarthost, since, so).
			WithNext("Check the Internet connection and the smart host name: posthouse settings show.")
	case l.down, len(l.failed) >= manyDomains:
		c = c.WithText("No external mail server has been reachable since %s: %s.", since, so).
			WithNext("Check the Internet connection and make sure that outgoing TCP port 25 is not blocked.")
	default:
		return c, false
	}
	return c, true
}

// Watch monitors the connection until ctx is canceled. While delivery attempts are failing, Watch
// calls probe, which must try to connect to a domain's mail server and pass the result to
// RecordAttempt. Watch calls onChange whenever the result of IsDown changes.
func (l *Monitor) Watch(ctx context.Context, probe func(ctx context.Context, domain string), onChange func()) {
	silent := 0 // rounds in a row
	for ctx.Err() == nil {
		domains := l.domainsToProbe()
		if len(domains) == 0 {
			silent = 0
			l.set(false, onChange)
			select {
			case <-l.failure.C():
			case <-ctx.Done():
			}
			continue
		}
		if l.tryAll(ctx, domains, probe) {
			continue
		}
		if silent++; silent >= downAfter && ctx.Err() == nil {
			l.set(true, onChange)
		}
		select {
		case <-time.After(askEvery):
		case <-ctx.Done():
		}
	}
}

// domainsToProbe returns no domains unless an attempt has failed since the last success.
func (l *Monitor) domainsToProbe() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.since.IsZero() {
		return nil
	}
	return append(slices.Clone(l.good), slices.Sorted(maps.Keys(l.failed))...)
}

func (l *Monitor) set(down bool, changed func()) {
	l.mu.Lock()
	was := l.down
	l.down = down
	l.mu.Unlock()
	if was != down {
		changed()
	}
}

// tryAll probes all domains at once and reports whether any server answered. The first answer
// cancels the other probes.
func (l *Monitor) tryAll(ctx context.Context, domains []string, probe func(context.Context, string)) bool {
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	before := l.successCount()
	var probes sync.WaitGroup
	for _, d := range domains {
		probes.Go(func() {
			if probe(ctx, d); l.successCount() != before {
				cancel()
			}
		})
	}
	probes.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.successes == before {
		return false
	}
	// A probe of a dead domain may have failed after the success. That says nothing about the line.
	l.clearFailures()
	return true
}

func (l *Monitor) successCount() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.successes
}

// clearFailures forgets the attempts that failed since the last success. l.mu must be held.
func (l *Monitor) clearFailures() {
	l.since, l.failed, l.noDNS, l.smarthost = time.Time{}, nil, false, ""
}
