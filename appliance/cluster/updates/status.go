package updates

import (
	"context"
	"errors"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/cluster/updates/updatefile"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/debversion"
	"posthouse/mesh"
)

const (
	// manualUpdate is the next step for an office that cannot update itself.
	manualUpdate   = "To update manually, run as root at that office: apt-get update && apt-get install posthouse"
	serviceIsDown  = "The update service did not start."
	restartService = "Run as root at that office: systemctl restart posthouse-update.path"
	// enabledTimerPath exists if systemd checks for updates, first at two minutes after a boot.
	enabledTimerPath = "/etc/systemd/system/timers.target.wants/posthouse-update.timer"
	// maxDuration is how long an update may take, including an hour of waiting for another program's package lock.
	maxDuration = 70 * time.Minute
	// requestLimit is how soon the update service must act on a request.
	requestLimit = time.Minute
)

// run is the status of the last run of posthouse-update.service of one kind, "look" or "install". Each line of its file
// has a key and a value.
type run struct {
	step      string
	began, at time.Time
	from      string // the version that was installed before
	newest    string // the newest version in the repository or the update file
	output    string // the output of the failed command
}

func (u *Manager) readRun(kind string) (w run, err error) {
	text, err := u.h.Env.Files.Read(u.dir + "-update/" + kind)
	if err != nil {
		return w, err
	}
	for line := range strings.Lines(string(text)) {
		word, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		seconds, _ := strconv.ParseInt(value, 10, 64)
		switch word {
		case "step":
			w.step = value
		case "began":
			w.began = time.Unix(seconds, 0)
		case "at":
			w.at = time.Unix(seconds, 0)
		case "from":
			w.from = value
		case "newest":
			w.newest = value
		}
	}
	if w.failed() {
		output, _ := u.h.Env.Files.Read(u.dir + "-update/" + kind + ".output")
		w.output = string(output)
	}
	return w, nil
}

func (w run) failed() bool { return strings.HasPrefix(w.step, "failed-") }

// ended reports whether the run has finished.
func (w run) ended() bool {
	return w.step == "" || w.step == "done" || w.step == "unconnected" || w.failed()
}

// reachedRepository reports whether the run could query the repository. Otherwise newest is the running version.
func (w run) reachedRepository() bool { return w.step != "looking" && w.step != "failed-looking" }

// isOutdatedBy reports whether a later check has made a failed installation irrelevant, such as by finding another version.
func (w run) isOutdatedBy(look run) bool {
	if !look.at.After(w.at) || w.step == "failed-returning" {
		return false
	}
	return !w.reachedRepository() || look.reachedRepository() && look.newest != w.newest
}

// steps describes the steps of a running update to administrators.
var steps = map[string]string{
	"looking": "Checking for updates.", "fetching": "Downloading the new version.",
	"saving": "Saving the installed version for a rollback.", "installing": "Installing the new version.",
	"starting": "Starting the new version.", "returning": "The new version failed to start. Reinstalling the previous version.",
}

func (u *Manager) describeStep(step string) string {
	if step == "fetching" && !u.hasFile(SourcePath) {
		return "Preparing the uploaded version."
	}
	return steps[step]
}

// officeUpdate implements api.OfficeUpdate.
func (u *Manager) officeUpdate(ctx context.Context) (apitypes.OfficeUpdate, error) {
	is := apitypes.OfficeUpdate{Office: u.h.Offices.Name(), Version: u.d.Version, State: apitypes.UpdateIdle, File: apitypes.UpdateFileSettled}
	s, err := u.d.Status(ctx)
	if err != nil {
		return is, err
	}
	is.Problem = rolloutProblem(s)
	look, err := u.readRun("look")
	isUnchecked := errors.Is(err, fs.ErrNotExist) // a boot deletes the status files
	switch {
	case isUnchecked && !u.hasFile(enabledTimerPath):
		is.State, is.Text, is.NextStep = apitypes.UpdateManual, "This server does not check for updates.", manualUpdate
		return is, nil
	case isUnchecked && !u.hasFile(SourcePath):
		look.step = "unconnected"
	case err != nil && !isUnchecked:
		return is, err
	}
	install, err := u.readRun("install")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return is, err
	}
	if is.LastChecked = look.at; install.at.After(look.at) && install.reachedRepository() {
		look.newest, is.LastChecked = install.newest, install.at
	}
	if debversion.Compare(u.d.Version, look.newest) < 0 {
		is.Newest = look.newest
		news, _ := u.h.Env.Files.Read(u.dir + "-update/news")
		is.ReleaseNotes = releaseNotes(string(news))
	}
	u.mu.Lock()
	wished := u.requested
	u.mu.Unlock()
	now := u.h.Company.Now()
	is.At = install.at
	waits := wished.Truncate(time.Second).After(install.began)
	looks := !look.ended() && now.Sub(look.at) < maxDuration // the service handles the request after this check
	switch {
	case waits && (looks || now.Sub(wished) < requestLimit || now.Sub(look.at) < requestLimit):
		is.State, is.Text, is.At = apitypes.UpdateRunning, steps["looking"], time.Time{}
	case waits:
		is.State, is.At = apitypes.UpdateFailed, wished
		is.Text, is.NextStep = serviceIsDown, restartService
	case !install.ended() && now.Sub(install.at) < maxDuration:
		is.State, is.Text, is.At = apitypes.UpdateRunning, u.describeStep(install.step), time.Time{}
	case !install.ended():
		is.State, is.Text = apitypes.UpdateFailed, "The update stopped without reporting a result."
		is.NextStep = "Run as root at that office: journalctl -u posthouse-update"
	case install.failed() && u.d.Version == install.from && !install.isOutdatedBy(look):
		is.State = apitypes.UpdateFailed
		is.Text, is.NextStep = explain(install)
	case look.step == "unconnected" && !u.hasFile(KeyPath):
		is.State, is.Text, is.NextStep = apitypes.UpdateManual, updatefile.ErrNoKey.Text, updatefile.ErrNoKey.NextStep
	case look.failed():
		is.Text, is.NextStep = explain(look)
	case !u.hasFile(SourcePath) && u.hasFile(KeyPath):
		is.LastChecked = time.Time{} // without a repository, it is unknown whether a newer version exists
	case isUnchecked && is.LastChecked.IsZero():
		is.Text = "This server has not checked for updates since it started."
	}
	u.describeFile(&is, look, install)
	return is, nil
}

func (u *Manager) hasFile(path string) bool {
	_, err := u.h.Env.Files.Read(path)
	return err == nil
}

// rolloutProblem returns why no other office should be updated now, or "". Delayed mail and critical alerts count.
// Lesser alerts, such as a certificate that has been missing for weeks, do not.
func rolloutProblem(s apitypes.Status) string {
	if s.State != string(mesh.Serving) {
		return "The office is not accepting mail yet."
	}
	for _, c := range s.Conditions {
		if c.SeverityName == alerts.SeverityCritical.String() || c.Name == alerts.MailDelayed {
			return c.Text
		}
	}
	return ""
}

var errDiskFull = apitypes.Errorf(apitypes.Unavailable, "update.disk-full", "The server's disk is full.").
	WithNext("Free up disk space at that office (%s), then try again.", "apt-get clean, journalctl --vacuum-size=100M")

// reasons maps error messages of apt and dpkg to explanations, the most reliable match first.
var reasons = []struct {
	says       []string
	text, next string
}{
	{[]string{"No space left on device", "no space left on device", "You don't have enough free space"},
		errDiskFull.Text, errDiskFull.NextStep},
	{[]string{"The installation was interrupted."}, // by packaging/debian/update, after dpkg's complaints about that
		"The installation was interrupted, for example by a power failure. The previous version is running again.", "Start the update again."},
	{[]string{"NO_PUBKEY", "is not signed", "signatures were invalid", "signature couldn't be verified", "BADSIG", "EXPKEYSIG",
		"does not have a Release file"},
		"The repository is not signed with the key that this office trusts.",
		"Contact the package maintainer. If the company has a new signing key, run as root at that office: posthouse update key FILE"},
	{[]string{"Could not get lock", "Unable to acquire the dpkg frontend lock"},
		"Another program is installing packages on the server.", "Try again in a few minutes."},
	{[]string{"Hash Sum mismatch", "File has unexpected size"},
		"The repository was being updated during the download.", "Try again in a few minutes."},
	{[]string{"Could not resolve", "Could not connect", "Connection timed out", "Connection refused", "Connection failed",
		"Temporary failure resolving", "Unable to connect", "Network is unreachable", "certificate"},
		"The repository is not responding.", "Check the repository's web server and the office's Internet connection, then try again."},
	{[]string{"dpkg was interrupted", "Sub-process /usr/bin/dpkg returned an error code", "not fully installed", "held broken packages",
		"unmet dependencies", "Held packages were changed"},
		"The server has broken or held packages.",
		"Run as root at that office: dpkg --configure -a; apt-get --fix-broken install; apt-mark unhold posthouse"},
	{[]string{"404", "File not found", "Failed to fetch"},
		"Files are missing from the repository.", "Check the repository's directory on its web server, then try again."},
}

// explain returns the cause of a failed run and the next step.
func explain(w run) (text, next string) {
	switch w.step {
	case "failed-dependencies":
		return "The new version needs Debian packages that this office could not download.",
			"Run as root at that office: journalctl -u posthouse-update"
	case "failed-starting":
		return "Version " + w.newest + " failed to start. The previous version is running again.",
			"For details, run journalctl -u posthouse-update. Do not update other offices until the problem is fixed."
	case "failed-returning":
		return "Version " + w.newest + " failed to start, and the previous version could not be reinstalled.",
			"Run as root at that office: journalctl -u posthouse-update; dpkg --install /var/lib/posthouse-update/previous.deb"
	}
	for _, r := range reasons {
		for _, says := range r.says {
			if strings.Contains(w.output, says) {
				return r.text, r.next
			}
		}
	}
	return "The update failed: " + lastLine(w.output), "Run as root at that office: journalctl -u posthouse-update"
}

func lastLine(s string) string {
	s = strings.TrimSpace(s)
	s = s[strings.LastIndexByte(s, '\n')+1:]
	return apitypes.FormatSentence(s[:min(len(s), 300)])
}

// recordResult adds an update that has ended since this process started to the audit log. The new version records a
// successful update, because the old one was stopped during it.
func (u *Manager) recordResult(ctx context.Context) error {
	w, err := u.readRun("install")
	if err != nil || !w.ended() || !w.at.After(u.lastRecorded) {
		return nil // the file is missing until the first update
	}
	u.lastRecorded = w.at
	text := "Updated from " + w.from + " to " + w.newest
	if w.failed() {
		why, _ := explain(w)
		text = "Update to " + w.newest + " failed: " + why
		if w.from == w.newest { // it failed before it had found the new version
			text = "Not updated: " + why
		}
	} else if w.from == w.newest {
		text = "No newer version was available"
	}
	u.h.Log.Info("update finished", "step", w.step, "from", w.from, "to", w.newest)
	if err := u.h.Company.RecordAuditAs(ctx, "", u.h.Offices.Name()+": "+text); err != nil && ctx.Err() == nil {
		u.h.Log.Warn("could not record the update in the audit log", "err", err)
	}
	return nil
}
