package updates

import (
	"fmt"
	"strings"
	"time"

	"posthouse/appliance/cluster/updates/updatefile"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
)

// checkLimit is how soon the update service must have begun to examine a stored file.
const checkLimit = 15 * time.Minute

// describeFile reports an update file that the update service has not accepted here.
func (u *Manager) describeFile(is *apitypes.OfficeUpdate, look, install run) {
	offered := u.offeredFile()
	if !isOlder(is.Version, offered.Version) || is.State == apitypes.UpdateRunning || is.State == apitypes.UpdateManual {
		return
	}
	c := u.currentCopy()
	// Until the next check has ended, is.Newest and the release notes may be those of a file that has been replaced.
	isChecked := c.isSeenBy(look) && look.ended()
	isNew := !isChecked && u.h.Now().Sub(c.storedAt).Abs() < requestLimit
	if c.of != offered {
		c = fileCopy{of: offered, lastProgress: time.Now()}
		isNew = true
	}
	isAwaited := c.storedAt.IsZero() && !u.isFromRepository(c, look)
	if !isNew && !isAwaited && !isOlder(is.Newest, offered.Version) {
		return
	}

	is.Newest = offered.Version
	is.ReleaseNotes = nil
	if is.State == apitypes.UpdateFailed && (install.newest == offered.Version || c.isSeenBy(install)) {
		return
	}
	is.State = apitypes.UpdateIdle
	is.Text, is.NextStep = u.fileObstacle(c, look)
	if failure, ok := strings.CutPrefix(is.Text, "posthouse: "); ok { // not a refusal, so an installation may try again
		is.Text, is.NextStep = explain(run{output: failure})
		return
	}
	if is.Text != "" {
		is.File = apitypes.UpdateFileRefused
		return
	}

	is.File = apitypes.UpdateFileArriving
	is.Text = "Verifying the update file."
	if !isNew && c.storedAt.IsZero() {
		is.Text = fmt.Sprintf("Copying the update file: %s of %s.", apitypes.FormatSize(c.bytes), apitypes.FormatSize(offered.Bytes))
	}
}

// isFromRepository reports whether the version that a check has found can be installed while the copy is incomplete.
// That of a file that has been dropped since cannot.
func (u *Manager) isFromRepository(c fileCopy, look run) bool {
	if !u.hasFile(SourcePath) {
		return false
	}
	if c.droppedAt.IsZero() {
		return true
	}
	return !look.began.Before(c.droppedAt.Truncate(time.Second)) && !u.hasFile(u.dir+"/update-look")
}

// isSeenBy reports whether the copy was complete when a run began.
func (c fileCopy) isSeenBy(w run) bool {
	return !c.storedAt.IsZero() && !w.began.Before(c.storedAt.Truncate(time.Second))
}

// fileObstacle returns why a pending file will not become installable by waiting, or "".
func (u *Manager) fileObstacle(c fileCopy, look run) (text, next string) {
	isStored := !c.storedAt.IsZero()
	switch {
	case TrustedKey(u.h.Env.Files) == "":
		return updatefile.ErrNoKey.Text, updatefile.ErrNoKey.NextStep
	case c.badCopies >= maxBadCopies:
		return updatefile.ErrDamaged.Text, updatefile.ErrDamaged.NextStep
	case !isStored && time.Since(c.lastProgress) > recoveryLimit:
		return "The update file could not be copied to this office.",
			"Check the office's line and free disk space, upload the file again, or remove it."
	case !isStored, !look.ended() && u.h.Now().Sub(look.at) < maxDuration:
		return "", ""
	}

	// A check that began in the same second may have seen the previous file, but another one is then still requested or running.
	isExamined := c.isSeenBy(look) && look.ended() && !u.hasFile(u.dir+"/update-look")
	if isExamined {
		refusal, _ := u.h.Env.Files.Read(u.dir + "-update/refusal")
		text, next, _ = strings.Cut(strings.TrimSpace(string(refusal)), "\n")
	}
	if text == "" && u.h.Now().Sub(c.storedAt) > checkLimit {
		return serviceIsDown, restartService
	}
	return text, next
}

// addSourceNotice reports an installed package that can never be updated.
func (u *Manager) addSourceNotice(add func(alerts.Condition)) {
	if u.hasFile(enabledTimerPath) && !u.hasFile(SourcePath) && !u.hasFile(KeyPath) {
		office := u.h.Offices.Name()
		add(alerts.Noticef(alerts.UpdatesUnavailable, office,
			"%s gets no updates, because it has neither a signing key nor a repository.", office).
			WithNext("%s", updatefile.ErrNoKey.NextStep))
	}
}
