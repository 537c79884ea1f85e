package whatif

import (
	"testing"
	"time"

	"posthouse/appliance/core/i18n"
)

// lose makes offices unreachable.
func lose(all ...*Office) {
	for _, o := range all {
		o.DownSince = earlier
		o.IsMaster = false
	}
}

func TestImpactOfEachSituation(t *testing.T) {
	const (
		flows     = "Internet mail still flows."
		waits     = "Internet mail waits in both directions."
		noReserve = " If one more master candidate fails, no master can be elected."
		readOnly  = " Users and settings cannot be changed here."
		mayWork   = " The other offices may be working normally."
		mayFlow   = "Internet mail flows here only if this office's own line works."
	)
	replaceMaster := func(c company) {
		lose(c.hq)
		c.plzen.IsMaster = true
	}

	for _, tc := range []struct {
		name        string
		change      func(c company)
		hasObstacle bool
		hasNewMail  bool   // an office that is alone has exchanged Internet mail since
		want        string // begins with "!" for a major outage
	}{
		{name: "a branch", change: func(c company) { lose(c.brno) }, want: flows},
		{name: "a voter", change: func(c company) { lose(c.praha) }, want: flows + noReserve},
		{name: "the master", change: replaceMaster, want: flows + noReserve},
		{name: "during the election", change: func(c company) { lose(c.hq) }, want: flows + noReserve},
		{name: "two voters", change: func(c company) { lose(c.hq, c.praha) }, want: "!" + flows + readOnly},
		{name: "both MX offices", change: func(c company) { lose(c.hq, c.plzen) },
			want: "!Mail from the Internet waits at its senders. Mail to the Internet still leaves." + readOnly},
		{name: "the only MX of one domain", change: func(c company) {
			c.Domains = append(c.Domains, Domain{Name: "shop.test", Exchangers: []string{"praha"}})
			lose(c.praha)
		}, want: "Mail from the Internet to shop.test waits at its senders. Mail to the Internet still leaves." + noReserve},
		{name: "an isolated branch", change: func(c company) { lose(c.hq, c.plzen, c.praha) }, want: "!" + waits + readOnly + mayWork},
		{name: "an isolated candidate", change: func(c company) { lose(c.hq, c.praha, c.brno) }, want: "!" + mayFlow + readOnly + mayWork},
		{name: "an isolated candidate without proof", change: func(c company) {
			c.plzen.HasConnected, c.plzen.SMTPPort = false, PortUntested
			lose(c.hq, c.praha, c.brno)
		}, want: "!" + mayFlow + readOnly + mayWork},
		{name: "isolated before a lookup", change: func(c company) {
			c.DNSCheckedAt, c.Domains, c.HasReceivedMail = time.Time{}, nil, true
			lose(c.hq, c.plzen, c.praha)
		}, want: "!" + waits + readOnly + mayWork},
		{name: "a branch of a single candidate", change: func(c company) { c.star(); lose(c.brno) }, want: flows},
		{name: "the single candidate", change: func(c company) { c.star(); lose(c.hq) }, want: "!" + waits + readOnly},
		{name: "the single candidate of two domains", change: func(c company) {
			c.star()
			c.Domains = append(c.Domains, Domain{Name: "shop.test", Exchangers: []string{"hq"}})
			lose(c.hq)
		}, want: "!" + waits + readOnly},
		{name: "all branches of a single candidate", change: func(c company) { c.star(); lose(c.plzen, c.praha, c.brno) }, want: mayFlow},
		{name: "all branches, and mail has passed since", change: func(c company) { c.star(); lose(c.plzen, c.praha, c.brno) },
			hasNewMail: true, want: flows},
		{name: "a candidate whose line is down", change: func(c company) {
			c.plzen.IsOffline, c.plzen.CannotReceive = true, true
			lose(c.hq, c.praha, c.brno)
		}, want: "!" + waits + readOnly + mayWork},
		{name: "a branch, and no MX has proof", change: func(c company) {
			c.hq.SMTPPort, c.plzen.SMTPPort = PortUntested, PortUntested
			lose(c.brno)
		}, want: "Mail to the Internet still leaves."},
		{name: "a single office without Internet", change: func(c company) { c.alone(); c.hq.IsOffline = true }, hasObstacle: true,
			want: "!Mail to the Internet waits."},
		{name: "an untested office takes over", change: func(c company) {
			replaceMaster(c)
			c.plzen.HasConnected, c.plzen.SMTPPort = false, PortUntested
		}, want: "Mail from the Internet goes to plzen, whose port 25 has not been tested. " +
			"It is not confirmed that mail to the Internet leaves through plzen." + noReserve},
		{name: "the relay server", change: func(c company) { c.relay(); replaceMaster(c) },
			want: "!Mail from the Internet waits at its senders. Mail to the Internet waits 15 minutes, and then leaves from the " +
				"offices' own lines, which recipients may reject." + noReserve},
		{name: "a failing smart host too", change: func(c company) { lose(c.brno) }, hasObstacle: true},
		{name: "no Internet mail yet", change: func(c company) { c.Domains, c.HasSentMail = nil, false; lose(c.brno) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			c := protected()
			tc.change(c)
			if up := offices(c.Offices).up(); len(up) == 1 {
				up[0].IsLineInDoubt = !tc.hasNewMail
			}

			got := ""
			if impact := describeImpact(c.Facts, tc.hasObstacle); impact != nil {
				got = map[bool]string{true: "!"}[impact.IsMajor] + impact.Text
				if german := i18n.ByCode("de").Render(impact.Phrase()); german == impact.Text {
					t.Errorf("%q is not translated", german)
				}
			}
			if got != tc.want {
				t.Errorf("got  %q\nwant %q", got, tc.want)
			}
		})
	}
}
