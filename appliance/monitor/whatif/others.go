package whatif

import (
	"path/filepath"
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

// otherOffices describes what the other offices and their users lose, if anything.
func (f fault) otherOffices() []apitypes.Answer {
	return slices.Concat(f.stranded(), f.otherUsers(), f.otherCopies())
}

// stranded describes the offices that reach each other through the lost one.
func (f fault) stranded() []apitypes.Answer {
	up := f.others.up()
	candidates := up.candidates()
	stranded := up.where(func(o *Office) bool { return !slices.Contains(f.main, o) })
	switch {
	case len(stranded) == 0:
		return nil
	case len(candidates) == 0:
		text := phrase.New("Mail between %s may wait, because they have no open port and find each other through this office.", up.names())
		return []apitypes.Answer{advise("others.stranded", warning, text, f.addEntrance())}
	}
	text := phrase.New("These offices may lose contact with the rest: %s.", stranded.names())
	return []apitypes.Answer{advise("others.stranded", warning, text, at(apitypes.RemedyCheckInternet, candidates[0]))}
}

// isOnlyEntrance reports whether clients outside an office reach the company only through the lost office. The public DNS sends
// them to the candidates whose ports are not known to be closed. A single candidate counts even if its provider blocks port 25.
func (f fault) isOnlyEntrance() bool {
	isEntrance := func(o *Office) bool { return o.IsCandidate && o.SMTPPort != PortClosed }
	isSingle := f.lost.IsCandidate && len(f.others.candidates()) == 0
	return isSingle || isEntrance(f.lost) && !slices.ContainsFunc(f.others.up(), isEntrance)
}

// addEntrance returns the next step toward another office that clients and offices can reach from the Internet.
func (f fault) addEntrance() apitypes.Remedy {
	if up := f.others.up().candidates(); len(up) > 0 && !f.lost.IsRelay {
		return at(apitypes.RemedyCheckInternet, up[0])
	}
	return f.addGateway()
}

// otherUsers describes the users of other offices who connect through the lost one.
func (f fault) otherUsers() (all []apitypes.Answer) {
	if !f.isOnlyEntrance() {
		return nil
	}

	detoured := f.others.where(func(o *Office) bool { return o.Local.State == apitypes.UseNotLocal })
	if len(detoured) > 0 {
		text := phrase.New("Users at %s cannot connect, because they do so through this office.", detoured.names())
		all = append(all, advise("others.detoured", problem, text, at(apitypes.RemedyLocalDNS, detoured[0])))
	}

	dependent := f.others.up().where(func(o *Office) bool { return o.hasUsers() && !o.HasClientName })
	if len(dependent) > 0 {
		text := phrase.New("Users of %s cannot connect from outside their office, such as from a phone or from home.", dependent.names())
		all = append(all, advise("others.outside", warning, text, f.addEntrance()))
	}
	return all
}

// otherCopies describes the replicas and backups that the lost office stores. Their loss is only a note while the originals
// remain, because some office has to store them.
func (f fault) otherCopies() (all []apitypes.Answer) {
	stored := f.others.where(func(o *Office) bool { return slices.Contains(o.keepers(), f.lost.Name) })
	if !f.isDestroyed {
		if up := stored.up(); len(up) > 0 {
			text := phrase.New("Meanwhile, new mail at %s gets no copy here.", up.names())
			all = append(all, answer("others.copies-wait", note, text))
		}
		return all
	}

	only := stored.where(f.hasNoOtherCopy)
	if down := only.where((*Office).isDown); len(down) > 0 {
		text := phrase.New("It stores the only copy of the mail of %s. That mail is lost unless its office returns.", down.names())
		all = append(all, advise("others.last-copy", problem, text, at(apitypes.RemedyInspectOffice, down[0])))
	}
	if up := only.up(); len(up) > 0 {
		text := phrase.New("It stores the only copy of the mail of %s, which is unprotected until it is copied again.", up.names())
		all = append(all, answer("others.only-copy", note, text))
	}

	backedUp := stored.where(func(o *Office) bool { return f.Bucket == nil && o.backupKeeper() == f.lost.Name })
	if len(backedUp) == 0 {
		return all
	}
	text := phrase.New("The backups and restore points of %s are lost.", backedUp.names())
	if candidates := offices(f.Offices).candidates(); len(candidates) == 1 && slices.Contains(backedUp, candidates[0]) {
		text = join(text, phrase.New("They hold the only copy of the company's keys outside %s.", candidates[0].Name))
	}
	return append(all, answer("others.backups", note, text))
}

// hasNoOtherCopy reports whether an office is known to have mail of which only the lost office has a copy.
func (f fault) hasNoOtherCopy(o *Office) bool {
	if o.Mailboxes == 0 || f.AreBackupsHidden || o.Copies.IsBackupUnknown {
		return false
	}
	isInBucket := f.Bucket != nil && o.backupKeeper() != ""
	isInFolder := filepath.IsAbs(o.backupKeeper()) && !o.Copies.IsBackupLocal
	elsewhere := f.others.named(o.replicaKeeper(), o.backupKeeper())
	return !isInBucket && !isInFolder && len(elsewhere) == 0
}
