package whatif

import (
	"slices"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n/phrase"
)

// users describes the effect on the lost office's own users, if it has any.
func (f fault) users() []apitypes.Answer {
	switch {
	case !f.lost.hasUsers():
		return nil
	case !f.isDestroyed && f.failsOverByItself() && !f.lost.Failover.IsBeside:
		text := phrase.New("After %s, it is failed over although it runs.", apitypes.FormatDuration(f.lost.Failover.Delay))
		return []apitypes.Answer{f.usersWhileCut(), answer("users.mistaken-failover", note, text)}
	case !f.isDestroyed:
		return []apitypes.Answer{f.usersWhileCut()}
	case !f.hasCompleteReplicas():
		return []apitypes.Answer{answer("users.recovery", note, phrase.New("Its users wait until you recover the office."))}
	case f.lost.Failover.Delay > 0 && f.lost.Failover.ClientSteps != "":
		return []apitypes.Answer{f.usersUntilFailover(), answer("users.dns", note, phrase.For(f.lost.Failover.ClientSteps))}
	}
	return []apitypes.Answer{f.usersUntilFailover()}
}

// failsOverByItself reports whether a master remains that would fail the lost office over.
func (f fault) failsOverByItself() bool {
	isHolderUp := slices.ContainsFunc(f.main, func(o *Office) bool { return o.Name == f.lost.Failover.To })
	return f.lost.Failover.Delay > 0 && f.hasCompleteReplicas() && isHolderUp && f.keepsMajority() && !f.lost.IsInMaintenance
}

func (f fault) usersUntilFailover() apitypes.Answer {
	failover := f.lost.Failover
	switch {
	case f.failsOverByItself():
		text := phrase.New("After %s, its users continue at %s automatically.", apitypes.FormatDuration(failover.Delay), failover.To)
		return answer("users.automatic-failover", ok, text)
	case f.lost.OutageURL != "":
		return answer("users.failover", note, phrase.New("Until you fail it over, its users have only the webmail at %s.", f.lost.OutageURL))
	}
	return answer("users.failover", note, phrase.New("Its users wait until you fail it over."))
}

func (f fault) usersWhileCut() apitypes.Answer {
	local := f.lost.Local
	localDNS := at(apitypes.RemedyLocalDNS, f.lost)
	switch {
	case f.lost.IsLocked:
		text := phrase.New("It is locked now, and its users wait until it is unlocked.")
		return advise("users.locked", unknown, text, at(apitypes.RemedyInspectOffice, f.lost))
	case f.lost.isDown():
		return f.unreachable("users.unreachable", func(since string) *phrase.Message {
			return phrase.New("How its users connect is unknown: it has been unreachable since %s.", since)
		})
	case local.State == apitypes.UseLocal:
		text := phrase.New("Its users keep working, because they connect locally.")
		return answer("users.local", ok, join(text, phrase.New("They cannot connect from outside the office, such as from a phone.")))
	case local.State == apitypes.UseNotLocal:
		text := phrase.Plural("%d user cannot connect, because the mail client takes a detour through the Internet.|"+
			"%d users cannot connect, because their mail clients take a detour through the Internet.", local.DetouredUsers)
		return advise("users.detoured", problem, text, localDNS)
	case local.Reason == apitypes.UseNoSignIns:
		return advise("users.no-sign-ins", unknown, phrase.New("No user has connected from its own network recently."), localDNS)
	}
	return answer("users.unknown", unknown, phrase.New("How its users connect is unknown: it has not responded."))
}

// majority returns the number of votes that a master needs.
func (f fault) majority() int { return len(offices(f.Offices).voters())/2 + 1 }

func (f fault) keepsMajority() bool { return len(f.main.voters()) >= f.majority() }

// administration describes whether the other offices keep or elect a master.
func (f fault) administration() apitypes.Answer {
	voters := f.others.voters()
	down := voters.where((*Office).isDown)
	candidates := f.others.candidates()
	readOnly := phrase.New("The other offices cannot change users or settings.")

	switch {
	case len(voters) == 0 && !f.lost.IsVoter:
		return answer("administration.unknown", unknown, phrase.New("It is not known yet which offices vote."))
	case f.keepsMajority() && f.lost.IsMaster:
		return answer("administration.elected", ok, phrase.New("Another office is elected master."))
	case f.keepsMajority(), len(f.others) == 0 && !f.isDestroyed:
		return answer("administration.continues", ok, phrase.New("Users and settings can still be changed."))
	case len(voters.up()) >= f.majority():
		text := phrase.New("No master is elected, because the other candidates reach each other only through this office.")
		return advise("administration.split", problem, text, at(apitypes.RemedyCheckInternet, voters.up()[0]))
	case len(down) > 0:
		text := phrase.New("No master is elected, because other voters are unreachable too: %s.", down.names())
		return advise("administration.no-majority", problem, text, at(apitypes.RemedyInspectOffice, down[0]))
	case len(candidates) > 0 && f.isDestroyed:
		text := phrase.New("You must promote %s, because an election needs three master candidates.", candidates[0].Name)
		return advise("administration.promotion", warning, text, f.addCandidate())
	case len(candidates) > 0:
		return advise("administration.promotion", warning, readOnly, f.addCandidate())
	case f.isDestroyed:
		text := phrase.New("No other office can be elected master or has the company's keys.")
		return advise("administration.no-candidate", problem, text, f.addCandidate())
	}
	return advise("administration.no-candidate", warning, readOnly, f.addCandidate())
}

// encryption describes the effect on encrypted offices. The answers are notes, because the administrator has chosen that price.
func (f fault) encryption() (all []apitypes.Answer) {
	switch {
	case f.lost.IsEncrypted && f.isDestroyed:
		text := phrase.New("If it is stolen instead, the thief can read its mail only if the machine is still running or is unlocked again.")
		all = append(all, answer("stored.encrypted", note, text))
	case f.lost.IsEncrypted:
		text := phrase.New("If it restarts meanwhile, as after a power failure, it stays locked until its recovery key is entered " +
			"or the line returns. At a new public address, an administrator must approve its unlocking.")
		all = append(all, answer("users.restart-locks", note, text))
	}

	isWithoutMaster := func(o *Office) bool { return !f.keepsMajority() || !o.isDown() && !slices.Contains(f.main, o) }
	dependent := f.others.where(func(o *Office) bool { return o.IsEncrypted && isWithoutMaster(o) })
	if f.lost.IsCandidate && len(dependent) > 0 {
		text := phrase.New("Without a master, these encrypted offices need their recovery keys after a restart: %s.", dependent.names())
		all = append(all, answer("others.restart-locks", note, text))
	}
	return all
}
