package whatif

import (
	"slices"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// Facts is everything that the answers depend on.
type Facts struct {
	Now     time.Time // in the company's time zone
	Offices []*Office // the master first

	// Domains lists the mail domains whose MX records lead to an office. It means nothing while DNSCheckedAt is zero.
	Domains      []Domain
	DNSCheckedAt time.Time
	// HasSentMail is true once the company has sent mail to the Internet, and HasReceivedMail once it has received some.
	HasSentMail, HasReceivedMail bool

	HasBackups bool
	// AreBackupsHidden is true if the caller's role may not know about backups.
	AreBackupsHidden bool
	// Bucket is set if backups go to a bucket.
	Bucket *apitypes.BucketStatus
	// HasQueues is true if the offices were asked for Office.Waiting.
	HasQueues bool
}

// Domain is a mail domain and the names of the offices to which its published MX records lead.
type Domain struct {
	Name       string
	Exchangers []string
}

// Office holds the facts about one office or relay server.
type Office struct {
	Name, Role                              string
	IsMaster, IsVoter, IsCandidate, IsRelay bool
	IsUnverified, IsInMaintenance           bool
	// DownSince is zero unless the office is unreachable or stopped.
	DownSince time.Time
	IsStopped bool
	// IsEncrypted is true if the office must be unlocked after a restart, and IsLocked while it waits for that, which is being down.
	IsEncrypted, IsLocked bool
	// Indirect lists the candidates that the office reaches only through a third office.
	Indirect []string
	// IsMeshPortOpen is true if a test has shown that other offices can connect to it without help.
	IsMeshPortOpen bool
	IsMetered      bool
	// CopyLimit is nil if the office has none.
	CopyLimit *apitypes.CopyLimit

	// Mailboxes counts users, shared mailboxes and rooms.
	Mailboxes int
	// Local is the zero value if it is unknown whether the users connect locally.
	Local apitypes.OfficeLocalUse
	// HasClientName is true if its users' clients connect to the office itself from outside, instead of through a candidate.
	HasClientName bool
	// OutageURL is where its users read their replicas while it is down, or "".
	OutageURL string
	Failover  Failover

	// WantsMX is true if the office is configured to have an MX record.
	WantsMX bool
	// SMTPPort tells whether other mail servers can reach the office.
	SMTPPort Port
	Outbound mesh.Outbound
	// HasConnected is true if the office itself has reached an external mail server, and IsOffline while it cannot.
	HasConnected, IsOffline bool
	// CannotReceive and CannotSend are true during a known fault, such as a full disk.
	CannotReceive, CannotSend bool
	// IsLineInDoubt is true if no Internet mail has passed since a sign that the line may have failed.
	IsLineInDoubt bool
	// IsRouteInDoubt is true while a route for external mail fails at any office.
	IsRouteInDoubt bool
	// ReceivedAt is when the office last accepted mail from the Internet by any way, or the zero time.
	ReceivedAt time.Time

	// Copies is the zero value for a relay server and an unverified office.
	Copies apitypes.OfficeProtection
	// Waiting is nil if the office has not reported it.
	Waiting *apitypes.WaitingMail
	// Accepted lists the codes of the answers whose risk an administrator has accepted.
	Accepted []string
}

// Failover describes how an office's users would continue from their replicas.
type Failover struct {
	// To is the office that stores the replicas, or "".
	To string
	// Delay is 0 unless the failover is automatic.
	Delay time.Duration
	// IsBeside is true if To is in the same network, so that a cut line hides both.
	IsBeside bool
	// ClientSteps says in English which DNS entries or settings of the mail clients must change.
	ClientSteps string
}

func (o *Office) isDown() bool { return !o.DownSince.IsZero() }

func (o *Office) hasUsers() bool { return o.Mailboxes > 0 && o.Local.Reason != apitypes.UseNoUsers }

// acceptsMail reports whether nothing known keeps other mail servers from delivering to the office while it runs.
func (o *Office) acceptsMail() bool {
	return !o.IsInMaintenance && !o.CannotReceive && o.SMTPPort != PortClosed
}

// isGateway reports whether the office is configured to deliver mail to the Internet.
func (o *Office) isGateway() bool { return o.IsCandidate && o.Outbound != mesh.OutboundNone }

// replicaKeeper returns the office that stores complete replicas of some of the office's mailboxes, or "".
func (o *Office) replicaKeeper() string {
	if o.Copies.Replicas == apitypes.ReplicasOff || o.Copies.Incomplete >= o.Mailboxes {
		return ""
	}
	return o.Failover.To
}

// backupKeeper returns the office or folder that stores a complete backup of the office, or "".
func (o *Office) backupKeeper() string {
	if o.Copies.BackupAt.IsZero() {
		return ""
	}
	return o.Copies.BackupTo
}

// keepers returns the places of the office's copies. It has "" for a copy that does not exist.
func (o *Office) keepers() []string {
	all := []string{o.replicaKeeper(), o.backupKeeper()}
	if c := o.Copies.Continuous; c != nil {
		all = append(all, c.To)
	}
	return all
}

// reaches reports whether two offices have a direct connection. Branch-only offices do not report theirs, and without an open port
// they cannot renew it, so none is assumed between those.
func (o *Office) reaches(other *Office) bool {
	hasOpenPort := o.IsCandidate || other.IsCandidate || o.IsMeshPortOpen || other.IsMeshPortOpen
	isIndirect := slices.Contains(o.Indirect, other.Name) || slices.Contains(other.Indirect, o.Name)
	return hasOpenPort && !isIndirect
}

// offices is a selection of the company's offices.
type offices []*Office

func (all offices) where(matches func(*Office) bool) (selected offices) {
	for _, o := range all {
		if matches(o) {
			selected = append(selected, o)
		}
	}
	return selected
}

// named returns the offices that have one of the names.
func (all offices) named(names ...string) offices {
	return all.where(func(o *Office) bool { return slices.Contains(names, o.Name) })
}

func (all offices) up() offices { return all.where(func(o *Office) bool { return !o.isDown() }) }

func (all offices) voters() offices { return all.where(func(o *Office) bool { return o.IsVoter }) }

func (all offices) candidates() offices {
	return all.where(func(o *Office) bool { return o.IsCandidate })
}

// names lists the offices for a sentence.
func (all offices) names() string {
	var names []string
	for _, o := range all {
		names = append(names, o.Name)
	}
	return apitypes.FormatList(names)
}

// mainGroup returns the connected group of offices that has the most votes, and of those the largest.
func (all offices) mainGroup() (best offices) {
	var seen offices
	for _, first := range all {
		if slices.Contains(seen, first) {
			continue
		}

		group := offices{first}
		for i := 0; i < len(group); i++ {
			member := group[i]
			group = append(group, all.where(func(o *Office) bool { return !slices.Contains(group, o) && member.reaches(o) })...)
		}
		seen = append(seen, group...)

		lead := len(group.voters()) - len(best.voters())
		if lead > 0 || lead == 0 && len(group) > len(best) {
			best = group
		}
	}
	return best
}

// Port tells whether a port can be reached from the Internet.
type Port int

// The states of a port.
const (
	PortUntested Port = iota
	PortOpen
	PortClosed
)

// PortTest is the result of an office's last port test.
type PortTest struct {
	SMTP           Port
	IsMeshPortOpen bool
	// IndirectPeers are the offices that it reaches only through another.
	IndirectPeers []mesh.NodeID
}
