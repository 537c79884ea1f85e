package whatif

import (
	"slices"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
)

var now = time.Date(2027, 1, 4, 16, 0, 0, 0, time.UTC)

// company names the offices of a test.
type company struct {
	*Facts
	hq, plzen, praha, brno *Office
}

// protected returns three candidates and the branch-only office brno, with everything set up and verified.
func protected() company {
	f := &Facts{Now: now, DNSCheckedAt: now, HasSentMail: true, HasBackups: true, HasQueues: true}
	f.Domains = []Domain{{Name: "company.test", Exchangers: []string{"hq", "plzen"}}}
	for i, name := range []string{"hq", "plzen", "praha", "brno"} {
		isCandidate := name != "brno"
		f.Offices = append(f.Offices, &Office{
			Name: name, IsMaster: i == 0, IsVoter: isCandidate, IsCandidate: isCandidate, WantsMX: isCandidate,
			Mailboxes: 10 + i, Local: apitypes.OfficeLocalUse{State: apitypes.UseLocal},
			SMTPPort: PortOpen, Outbound: mesh.OutboundMaster, HasConnected: isCandidate,
			Waiting: &apitypes.WaitingMail{},
			Copies: apitypes.OfficeProtection{Office: name, Replicas: apitypes.ReplicasReplicating, Mailboxes: 10 + i,
				BackupAt: now.Add(-14 * time.Hour), BackupCheckedAt: now.AddDate(0, 0, -3)},
		})
	}
	return company{f, f.Offices[0], f.Offices[1], f.Offices[2], f.Offices[3]}
}

func (c company) demote(all ...*Office) {
	for _, o := range all {
		o.IsCandidate, o.IsVoter, o.WantsMX = false, false, false
	}
	c.Domains[0].Exchangers = []string{"hq"}
}

func (c company) star() {
	c.demote(c.plzen, c.praha)
	c.hq.Copies.Replicas = apitypes.ReplicasUnplaced
}

// readme is the README's layout: hq stores the branches' replicas, and brno stores the backups, including hq's continuous one.
func (c company) readme() {
	c.star()
	c.hq.Copies.Continuous = &apitypes.ContinuousBackup{To: "brno"}
	for _, o := range c.Offices {
		o.Copies.BackupTo = "brno"
		if o != c.hq {
			o.Failover.To = "hq"
			o.SMTPPort = PortClosed
		}
	}
	c.brno.Copies.BackupTo = "hq"
}

func (c company) alone() {
	c.star()
	c.Offices = c.Offices[:1]
}

func (c company) relay() {
	c.hq.IsRelay, c.hq.Mailboxes, c.hq.Copies = true, 0, apitypes.OfficeProtection{}
	c.plzen.WantsMX, c.praha.WantsMX = false, false
	c.Domains[0].Exchangers = []string{"hq"}
}

func (c company) hub() {
	c.plzen.Indirect = []string{"praha"}
	c.brno.Indirect = []string{"plzen", "praha"}
}

func (c company) bucket(b apitypes.BucketStatus) { c.Bucket = &b }

var (
	earlier  = now.Add(-20 * time.Minute)
	verified = apitypes.BucketHealth{TotalBytes: 10, VerifiedBytes: 4}
)

// cases has the expected answer as "OFFICE FAULT CODE LEVEL [REMEDY [OFFICE]]".
var cases = []struct {
	name   string
	change func(c company)
	want   string
}{
	{"local users", func(company) {}, "brno cut users.local ok"},
	{"a detour", func(c company) {
		c.brno.Local = apitypes.OfficeLocalUse{State: apitypes.UseNotLocal, DetouredUsers: 22}
	},
		"brno cut users.detoured problem local-dns brno"},
	{"no sign-in", func(c company) { c.brno.Local = apitypes.OfficeLocalUse{Reason: apitypes.UseNoSignIns} },
		"brno cut users.no-sign-ins unknown local-dns brno"},
	{"no report", func(c company) { c.brno.Local = apitypes.OfficeLocalUse{} }, "brno cut users.unknown unknown"},
	{"a report from before an outage", func(c company) { c.brno.DownSince = earlier },
		"brno cut users.unreachable unknown inspect-office brno"},
	{"users with replicas", func(company) {}, "brno destroyed users.failover note"},
	{"users without replicas", company.star, "hq destroyed users.recovery note"},

	{"a detour through the only candidate", func(c company) { c.star(); c.brno.Local.State = apitypes.UseNotLocal },
		"hq cut others.stranded warning make-candidate brno others.detoured problem local-dns brno others.outside warning make-candidate brno"},
	{"branches behind NAT", company.readme,
		"hq cut others.stranded warning make-candidate brno others.outside warning make-candidate brno others.copies-wait note"},
	{"a branch with an open port", func(c company) { c.star(); c.plzen.IsMeshPortOpen = true },
		"hq cut others.outside warning make-candidate brno"},
	{"a provider that blocks port 25", func(c company) { c.star(); c.plzen.IsMeshPortOpen, c.hq.SMTPPort = true, PortClosed },
		"hq cut others.outside warning make-candidate brno"},
	{"candidates with closed ports", func(c company) { c.plzen.SMTPPort, c.praha.SMTPPort = PortClosed, PortClosed },
		"hq cut others.outside warning check-internet plzen"},
	{"the office with the backups", company.readme, "brno destroyed others.only-copy note others.backups note"},
	{"the last copy of an office that is down", func(c company) { c.readme(); c.hq.DownSince, c.plzen.IsMeshPortOpen = earlier, true },
		"brno destroyed others.last-copy problem inspect-office hq others.backups note"},
	{"a hub", company.hub, "hq cut others.stranded warning check-internet plzen"},

	{"a second MX", func(company) {}, "hq cut incoming.other-mx ok"},
	{"no MX itself", func(company) {}, "brno cut incoming.unaffected ok"},
	{"no lookup", func(c company) { c.DNSCheckedAt = time.Time{} }, "hq cut incoming.unchecked unknown"},
	{"before the cutover", func(c company) { c.Domains = nil }, "hq cut incoming.unused note"},
	{"an untested port", func(c company) { c.plzen.SMTPPort = PortUntested }, "hq cut incoming.untested unknown check-internet plzen"},
	{"a closed port", func(c company) { c.plzen.SMTPPort = PortClosed }, "hq cut incoming.waits problem check-internet plzen"},
	{"an MX in maintenance", func(c company) { c.plzen.IsInMaintenance = true }, "hq cut incoming.waits problem inspect-office plzen"},
	{"an MX that is down", func(c company) { c.plzen.DownSince = earlier }, "hq cut incoming.waits problem inspect-office plzen"},
	{"a domain with one MX", func(c company) { c.Domains = append(c.Domains, Domain{"shop.test", []string{"hq"}}) },
		"hq cut incoming.waits problem publish-mx plzen"},
	{"one candidate", company.star, "hq destroyed incoming.waits problem make-candidate brno"},
	{"an unverified branch", func(c company) { c.star(); c.brno.IsUnverified = true }, "hq cut incoming.waits problem make-candidate praha"},
	{"a relay server as MX", company.relay, "hq cut incoming.waits problem add-office"},

	{"other gateways", func(company) {}, "hq cut outgoing.other-gateway ok"},
	{"an unused gateway is lost", func(c company) { c.praha.HasConnected = false }, "plzen cut outgoing.unaffected ok"},
	{"a branch is lost", company.star, "brno destroyed outgoing.unaffected ok"},
	{"nothing sent", func(c company) { c.HasSentMail = false }, "hq cut outgoing.unused note"},
	{"an untested gateway", func(c company) { c.praha.HasConnected = false }, "hq cut outgoing.untested unknown test-sending praha"},
	{"blocked gateways", func(c company) { c.plzen.IsOffline, c.praha.IsOffline = true, true },
		"hq cut outgoing.waits problem test-sending plzen"},
	{"candidates that may not send", func(c company) { c.plzen.Outbound, c.praha.Outbound = mesh.OutboundNone, mesh.OutboundNone },
		"hq cut outgoing.waits problem inspect-office plzen"},
	{"one gateway", company.star, "hq cut outgoing.waits problem make-candidate brno"},
	{"a relay server as gateway", company.relay, "hq cut outgoing.own-lines warning add-office"},

	{"three voters", func(company) {}, "hq destroyed administration.elected ok"},
	{"a voter is lost", func(company) {}, "plzen destroyed administration.continues ok"},
	{"a voter is down", func(c company) { c.praha.DownSince = earlier }, "hq cut administration.no-majority problem inspect-office praha"},
	{"voters behind a hub", company.hub, "hq cut administration.split problem check-internet plzen"},
	{"two candidates", func(c company) { c.demote(c.praha); c.plzen.IsVoter = false },
		"hq destroyed administration.promotion warning make-candidate brno"},
	{"the only candidate is cut off", company.star, "hq cut administration.no-candidate warning make-candidate brno"},
	{"the only candidate is lost", company.star, "hq destroyed administration.no-candidate problem make-candidate brno"},
	{"the only office is cut off", company.alone, "hq cut administration.continues ok"},
	{"the only office is lost", company.alone, "hq destroyed administration.no-candidate problem add-office"},
	{"no voters", func(c company) { c.star(); c.hq.IsVoter = false }, "brno cut administration.unknown unknown"},

	{"current replicas", func(company) {}, "hq destroyed stored.replicated ok"},
	{"a short lag", func(c company) { c.hq.Copies.LagSeconds = 2 }, "hq destroyed stored.replicated ok"},
	{"a long lag", func(c company) { c.hq.Copies.LagSeconds = 61 }, "hq destroyed stored.behind warning replicas"},
	{"a mailbox that is not reported yet", func(c company) { c.hq.Mailboxes++ }, "hq destroyed stored.incomplete warning replicas"},
	{"an interruption", func(c company) { c.hq.Copies.Replicas = apitypes.ReplicasInterrupted },
		"hq destroyed stored.interrupted warning replicas"},
	{"a divergence", func(c company) { c.hq.Copies.Replicas = apitypes.ReplicasDiverged }, "hq destroyed stored.diverged warning replicas"},
	{"a silent office", func(c company) { c.hq.Copies.Replicas = apitypes.ReplicasUnknown }, "hq destroyed stored.unknown unknown replicas"},
	{"the home is down", func(c company) {
		c.brno.Copies.Replicas, c.brno.Copies.ReplicatedUntil = apitypes.ReplicasHomeDown, earlier
	},
		"brno destroyed stored.home-down warning inspect-office brno"},
	{"no place for replicas", company.star, "hq destroyed stored.no-replica problem make-candidate brno"},
	{"only a backup", func(c company) { c.hq.Copies.Replicas = apitypes.ReplicasOff }, "hq destroyed stored.no-replica problem protect"},
	{"a hidden backup", func(c company) {
		c.star()
		c.AreBackupsHidden, c.HasBackups, c.hq.Copies.BackupAt = true, false, time.Time{}
	},
		"hq destroyed stored.hidden unknown"},
	{"a continuous backup", company.readme, "hq destroyed stored.continuous ok"},
	{"a continuous backup that is behind", func(c company) { c.readme(); c.hq.Copies.Continuous.BehindSince = earlier },
		"hq destroyed stored.backup-behind warning backups"},
	{"a continuous backup that fails", func(c company) { c.readme(); c.hq.Copies.Continuous.Error = "the disk is full" },
		"hq destroyed stored.backup-interrupted warning backups"},
	{"before the first backup", func(c company) { c.readme(); c.hq.Copies.BackupAt = time.Time{} },
		"hq destroyed stored.none problem backups"},
	{"mail whose backup has gone", func(c company) { c.star(); c.hq.Copies.BackupAt, c.hq.Copies.IsBackupMissing = time.Time{}, true },
		"hq destroyed stored.none problem backups"},
	{"mail whose backup is at an office that is down", func(c company) { c.readme(); c.brno.DownSince = earlier },
		"hq destroyed stored.keeper-down problem inspect-office brno"},
	{"the uploading office's own pending upload", func(c company) {
		c.readme()
		c.bucket(apitypes.BucketStatus{IsKnown: true, Office: "hq", Pending: []string{"hq"}})
	}, "hq destroyed stored.no-replica problem backups"},
	{"a pending upload at another office", func(c company) {
		c.readme()
		c.bucket(apitypes.BucketStatus{IsKnown: true, Office: "brno", Pending: []string{"hq"}})
	}, "hq destroyed stored.continuous ok"},
	{"only a local backup", func(c company) { c.star(); c.hq.Copies.IsBackupLocal = true },
		"hq destroyed stored.none problem make-candidate brno"},
	{"no mailboxes", company.relay, "hq destroyed stored.empty note"},

	{"an empty queue", func(company) {}, "hq destroyed queued.none ok"},
	{"queued mail", func(c company) { c.hq.Waiting.Queued = 3 }, "hq destroyed queued.waiting warning queue hq"},
	{"quarantined mail", func(c company) { c.hq.Waiting.Quarantined = 1 }, "hq destroyed queued.quarantined warning quarantine hq"},
	{"an unknown queue", func(c company) { c.brno.Waiting = nil }, "brno destroyed queued.unknown unknown"},
	{"an unreachable queue", func(c company) { c.brno.Waiting, c.brno.DownSince = nil, earlier },
		"brno destroyed queued.unreachable unknown inspect-office brno"},

	{"a verified backup", func(company) {}, "hq destroyed backup.verified ok"},
	{"an unverified backup", func(c company) { c.hq.Copies.BackupCheckedAt = time.Time{} }, "hq destroyed backup.unverified warning verify"},
	{"an old backup", func(c company) { c.hq.Copies.BackupAt = now.AddDate(0, 0, -2) }, "hq destroyed backup.old warning backups"},
	{"no backups", func(c company) { c.HasBackups = false }, "hq destroyed backup.off warning protect"},
	{"no backup yet", func(c company) { c.hq.Copies.BackupAt = time.Time{} }, "hq destroyed backup.missing warning backups"},
	{"a backup that has gone", func(c company) { c.hq.Copies.BackupAt, c.hq.Copies.IsBackupMissing = time.Time{}, true },
		"hq destroyed backup.gone problem backups"},
	{"a backup at an office that is down", func(c company) { c.readme(); c.brno.DownSince = earlier },
		"plzen destroyed backup.unreachable warning inspect-office brno"},
	{"a local backup", func(c company) { c.hq.Copies.IsBackupLocal = true }, "hq destroyed backup.local warning backups"},
	{"an unknown backup", func(c company) { c.hq.Copies.IsBackupUnknown = true }, "hq destroyed backup.unknown unknown backups"},
	{"an unknown bucket", func(c company) { c.bucket(apitypes.BucketStatus{}) }, "hq destroyed backup.unknown unknown backups"},
	{"an unverified bucket", func(c company) { c.bucket(apitypes.BucketStatus{IsKnown: true}) },
		"hq destroyed backup.unverified warning verify"},
	{"a pending upload", func(c company) {
		c.bucket(apitypes.BucketStatus{IsKnown: true, Health: verified, Pending: []string{"hq"}})
	},
		"hq destroyed backup.pending warning backups"},
	{"an archived bucket", func(c company) {
		c.bucket(apitypes.BucketStatus{IsKnown: true, Health: apitypes.BucketHealth{VerifiedBytes: 1, ArchivedBytes: 9}})
	}, "hq destroyed backup.damaged warning backups"},
	{"a verified bucket", func(c company) { c.bucket(apitypes.BucketStatus{IsKnown: true, Health: verified}) },
		"hq destroyed backup.verified ok"},
}

func TestAnswers(t *testing.T) {
	for _, test := range cases {
		c := protected()
		test.change(c)
		words := strings.Fields(test.want)
		office := Evaluate(c.Facts, words[0]).Offices[0]
		topic, _, _ := strings.Cut(words[2], ".")

		var got []string
		for _, a := range map[string][]apitypes.Answer{"cut": office.Cut, "destroyed": office.Destroyed}[words[1]] {
			if a.Topic != topic {
				continue
			}
			got = append(got, a.Code, string(a.Level))
			if a.Remedy != nil {
				got = append(got, strings.Fields(a.Remedy.Code+" "+a.Remedy.Office)...)
			}
		}
		if !slices.Equal(got, words[2:]) {
			t.Errorf("%s: got %q, want %q", test.name, got, words[2:])
		}
	}
}

func TestAnswersForTheLayoutOfTheREADME(t *testing.T) {
	const minute = "About a minute of mail is at risk, because it is backed up continuously."
	nightly := func(c company) {
		c.hq.Copies.Continuous = nil
		c.hq.Copies.BackupAt = now.Add(-56 * time.Second)
	}
	limit := func(c company) {
		c.hq.CopyLimit = &apitypes.CopyLimit{BitsPerSecond: 5e6}
		c.brno.CopyLimit = &apitypes.CopyLimit{BitsPerSecond: 1e6, Hours: "07:00-18:00"}
	}
	const limited = " The copy limit of brno (1 Mbit/s, 07:00-18:00) widens the loss after large messages and imports."

	for _, test := range []struct {
		name         string
		change       func(c company)
		office, code string
		want         string // "" if there is no such answer
	}{
		{"a continuous backup", func(company) {}, "hq", "stored.continuous", minute},
		{"replicas", func(company) {}, "plzen", "stored.replicated", "About a minute of mail is at risk, because it has current replicas."},
		{"just after a nightly backup", nightly, "hq", "stored.no-replica", "Up to 24 h of mail is lost, because it has no replica."},
		{"a missed night", func(c company) { nightly(c); c.hq.Copies.BackupAt = now.Add(-40 * time.Hour) }, "hq", "stored.no-replica",
			"Up to 40 h of mail is lost, because it has no replica."},
		{"an import after a nightly backup", func(c company) { nightly(c); c.hq.Copies.NewBytes = 212 << 20 }, "hq", "stored.no-replica",
			"Up to 24 h of mail is lost, because it has no replica. Right now, 212 MB of received and imported mail is in no backup."},
		{"an import that is backed up", func(c company) { c.hq.Copies.NewBytes = 212 << 20 }, "hq", "stored.continuous", minute},
		{"an import over a limited line", func(c company) {
			limit(c)
			c.hq.Copies.Continuous.BehindSince = earlier
			c.hq.Copies.Continuous.WaitingBytes = 212 << 20
		}, "hq", "stored.backup-behind", "Mail that it has stored since 15:40 is lost, because its continuous backup is behind. " +
			"Right now, 212 MB of received and imported mail is in no backup." + limited},
		{"a copy limit", limit, "hq", "stored.continuous", minute + limited},
		{"replicas under a copy limit", limit, "brno", "stored.replicated",
			"About a minute of mail is at risk, because it has current replicas." + limited},
		{"a limit at a third office", func(c company) { c.praha.CopyLimit = &apitypes.CopyLimit{BitsPerSecond: 1e6} },
			"hq", "stored.continuous", minute},
		{"a limit and a folder", func(c company) { limit(c); c.hq.Copies.Continuous.To = "/mnt/backup" }, "hq", "stored.continuous", minute},
		{"a metered line", func(c company) { nightly(c); c.brno.IsMetered = true }, "hq", "stored.no-replica",
			"Up to 24 h of mail is lost, because it has no replica. Its backup is only nightly, because of the metered line at brno."},

		{"phones", func(c company) { c.praha.HasClientName = true }, "hq", "others.outside",
			"Users of plzen and brno cannot connect from outside their office, such as from a phone or from home."},
		{"mail between branches", func(company) {}, "hq", "others.stranded",
			"Mail between plzen, praha and brno may wait, because they have no open port and find each other through this office."},
		{"the only copy of hq", func(company) {}, "brno", "others.only-copy",
			"It stores the only copy of the mail of hq, which is unprotected until it is copied again."},
		{"a replica and a backup at one office", func(company) {}, "hq", "others.only-copy",
			"It stores the only copy of the mail of brno, which is unprotected until it is copied again."},
		{"the keys", func(company) {}, "brno", "others.backups",
			"The backups and restore points of hq, plzen and praha are lost. They hold the only copy of the company's keys outside hq."},
		{"a bucket", func(c company) { c.bucket(apitypes.BucketStatus{IsKnown: true}) }, "brno", "others.only-copy", ""},
		{"a branch that stores nothing", func(company) {}, "plzen", "others.only-copy", ""},
	} {
		c := protected()
		c.readme()
		test.change(c)
		got := find(Evaluate(c.Facts, test.office).Offices[0].Destroyed, func(a apitypes.Answer) bool { return a.Code == test.code })
		if got.Text != test.want {
			t.Errorf("%s:\n got %q\nwant %q", test.name, got.Text, test.want)
		}
	}
}

func TestBadAnswersHaveARemedyAndAllAreTranslated(t *testing.T) {
	byFormat := map[string]apitypes.Answer{}
	for _, test := range cases {
		c := protected()
		test.change(c)
		for _, office := range Evaluate(c.Facts, "").Offices {
			for _, a := range office.Answers() {
				hasRemedy := a.Remedy != nil && slices.Contains(apitypes.RemedyCodes, a.Remedy.Code)
				if a.Level != unknown && hasRemedy != (a.Level == warning || a.Level == problem) {
					t.Errorf("%s: %s has the remedy %v", test.name, a.Code, a.Remedy)
				}
				byFormat[a.Phrase().Format+a.Code] = a
			}
		}
	}

	for _, a := range byFormat {
		for _, l := range i18n.All[1:] {
			if got := l.Render(a.Phrase()); got == a.Text || strings.Contains(got, "days") {
				t.Errorf("%s: %q is not translated", l.Name, got)
			}
		}
	}
}

func TestSummary(t *testing.T) {
	noCopy := func(c company) {
		c.HasBackups = false
		c.brno.Copies = apitypes.OfficeProtection{Office: "brno", Replicas: apitypes.ReplicasOff, HasNoCopy: true}
	}
	for _, test := range []struct {
		office string
		change func(c company)
		level  apitypes.AnswerLevel
		want   string
	}{
		{"", func(company) {}, ok, "There are no open risks."},
		{"", func(c company) { c.hq.Waiting.Queued = 3 }, ok, "There are no open risks."},
		{"", func(c company) { c.DNSCheckedAt = time.Time{} }, unknown, "No open risk is known, but some answers are unknown."},
		{"", company.star, problem, "Your company would not survive the loss of hq without a restore."},
		{"brno", company.star, ok, "There are no open risks."},
		{"", noCopy, problem, "Mail would be lost permanently with the machine at brno."},
		{"", func(c company) { noCopy(c); c.hq.Copies = c.brno.Copies }, problem,
			"Mail would be lost permanently with any of the machines at hq and brno."},
		{"brno", func(c company) { noCopy(c); c.brno.Copies.IsRiskAccepted = true }, ok, "There are no open risks."},
		{"", company.relay, problem, "There are open risks at hq."},
		{"", func(c company) { c.relay(); c.hq.Accepted = []string{"incoming.waits"} }, warning, "There are open risks at hq."},
		{"", func(c company) { c.relay(); c.hq.Accepted = []string{"incoming.waits", "outgoing.own-lines"} }, ok, "There are no open risks."},
	} {
		c := protected()
		test.change(c)
		if got := Evaluate(c.Facts, test.office); got.Summary != test.want || got.Level != test.level {
			t.Errorf("got %s %q, want %s %q", got.Level, got.Summary, test.level, test.want)
		}
	}
}

func TestUsersAreToldWhereTheirReplicasOpen(t *testing.T) {
	c := protected()
	c.hq.OutageURL = "https://plzen.company.test/webmail"
	for _, want := range []bool{true, false} {
		got := newFault(c.Facts, c.hq, true).users()[0].Text
		if strings.Contains(got, c.hq.OutageURL) != want {
			t.Errorf("with replicas %v: %s", want, got)
		}
		c.hq.Copies.Replicas = apitypes.ReplicasOff
	}
}
