package ui

import (
	"context"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
)

// backupOverdue is the age at which a nightly backup has missed a night.
const backupOverdue = 36 * time.Hour

// protectionLine is a row of the Overview's Protection card.
type protectionLine struct {
	Title i18n.Text
	Text  string
	IsOK  bool
	Link  string // where to fix it; "" if the administrator may not
}

// protectionLines returns the rows that the administrator may see.
func protectionLines(l *i18n.Language, x *frame, f overviewFigures) (lines []protectionLine) {
	add := func(line protectionLine, op api.Operation) {
		if line.IsOK || !api.IsAllowed(x.Actor.Role, op) {
			line.Link = ""
		}
		lines = append(lines, line)
	}
	if len(f.protection.Offices) > 0 {
		text, isOK := describeReplicas(speaker{Language: l}, f.protection)
		add(protectionLine{Title: "If an office is lost", Text: text, IsOK: isOK, Link: replicasPath}, api.ChangeReplicas)
		if api.IsAllowed(x.Actor.Role, api.Backup) {
			text, isOK = describeBackups(speaker{Language: l}, f.protection, x.Status.AsOf)
			add(protectionLine{Title: "Off-site backup", Text: text, IsOK: isOK, Link: backupsPath}, api.Backup)
		}
	}
	if f.dmarc.Domain != "" {
		add(dmarcLine(l, f.dmarc), api.DomainReports)
	}
	if e := f.enrollment; e.accounts > 0 {
		line := protectionLine{Title: "Two-factor authentication", Link: securityPath}
		switch {
		case e.isOff:
			line.Text = l.T("Off")
		case e.missing > 0:
			line.Text = l.T("%d of %d not enrolled", e.missing, e.accounts)
		default:
			line.Text, line.IsOK = l.T("All accounts are enrolled"), true
		}
		add(line, api.TwoFactorStatus)
	}
	return lines
}

func describeReplicas(x speaker, p apitypes.Protection) (text string, isOK bool) {
	var lacking, unknown int
	var lag int64
	for _, o := range p.Offices {
		switch {
		case o.Replicas == apitypes.ReplicasOff:
			return x.T("Replicas are off"), false
		case o.Mailboxes == 0:
		case o.Replicas == apitypes.ReplicasUnknown || o.IsReplicaUnknown:
			unknown++
		case o.Incomplete > 0 || o.Replicas != apitypes.ReplicasReplicating && o.Replicas != apitypes.ReplicasHomeDown:
			lacking++
		}
		lag = max(lag, o.LagSeconds)
	}
	switch {
	case lacking > 0:
		return x.Count(lacking, "%d office has no current replica|%d offices have no current replica"), false
	case unknown > 0:
		return x.Count(unknown, "Unknown for %d office|Unknown for %d offices"), false
	case lag > 0:
		return x.T("At most %s of mail", x.age(lag)), lag <= int64(time.Hour/time.Second)
	}
	return x.T("Replicas are current"), true
}

// describeBackups describes the least protected office. now is in the company's time zone.
func describeBackups(x speaker, p apitypes.Protection, now time.Time) (text string, isOK bool) {
	oldest, verified, lacking := now, now, 0
	unknown := 0
	for _, o := range p.Offices {
		if o.IsBackupUnknown && !o.IsBackupLocal {
			unknown++
		} else if o.BackupAt.IsZero() || o.IsBackupLocal {
			lacking++
		} else if o.BackupAt.Before(oldest) {
			oldest = o.BackupAt
		}
		if o.BackupCheckedAt.Before(verified) {
			verified = o.BackupCheckedAt
		}
	}
	switch age := x.spoken(now.Sub(oldest)); {
	case !p.HasBackups:
		return x.T("Backups are off"), false
	case lacking > 0:
		return x.Count(lacking, "None known for %d office|None known for %d offices"), false
	case unknown > 0:
		return x.Count(unknown, "Unknown for %d office|Unknown for %d offices"), false
	case p.Bucket != nil:
		text, isOK = describeBucket(x, p.Bucket, age)
		return text, isOK && now.Sub(oldest) < backupOverdue
	case verified.IsZero():
		return x.T("Up to %s old, not verified", age), false
	default:
		text = x.T("Up to %s old, verified %s", age, x.Date(verified.In(now.Location()), "2 Jan"))
	}
	return text, now.Sub(oldest) < backupOverdue
}

// describeBucket describes backups of a given age that count only once they are in the bucket.
func describeBucket(x speaker, b *apitypes.BucketStatus, age string) (text string, isOK bool) {
	_, hasProblem := b.Health.Problem()
	switch {
	case !b.IsKnown:
		return x.T("The state of the bucket is unknown"), false
	case hasProblem:
		return x.T("The bucket cannot be restored completely"), false
	case len(b.Pending) > 0 || b.Error != "":
		return x.T("The bucket is not up to date"), false
	case b.Health.VerifiedBytes == 0:
		return x.T("Up to %s old, not verified", age), false
	}
	return x.T("Up to %s old, %d%% verified", age, b.Health.VerifiedPercent()), true
}

// enrollment counts the accounts that have no second factor.
type enrollment struct {
	index             uint64 // the last change to the company that the counts reflect
	at                time.Time
	isOff             bool
	accounts, missing int
}

// enrollment lists all accounts again only after a change to the company, and at most once a minute.
func (s *Server) enrollment(ctx context.Context, x *frame) (enrollment, error) {
	var office mesh.NodeID // an office administrator sees only that office's users
	if x.Actor.Role == apitypes.OfficeAdmin {
		office = x.Actor.Office
	}
	if v, ok := s.enrollments.Load(office); ok {
		if e := v.(enrollment); e.index == x.Status.AppliedIndex || time.Since(e.at) < time.Minute {
			return e, nil
		}
	}
	status, err := api.TwoFactorStatus.Call(ctx, s.node)
	if err != nil {
		return enrollment{}, err
	}
	e := enrollment{index: x.Status.AppliedIndex, at: time.Now(), isOff: status.Mode == "off", accounts: len(status.Accounts)}
	for _, a := range status.Accounts {
		if !a.IsEnrolled {
			e.missing++
		}
	}
	s.enrollments.Store(office, e)
	return e, nil
}
