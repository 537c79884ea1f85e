package screen

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/admin/screen/form"
	"posthouse/appliance/admin/screen/system"
	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh"
)

// The status shows this many alerts and offices, and counts the rest.
const (
	maxAlerts  = 2
	maxOffices = 4
)

// startTime is how long the node may be silent without a warning. It restarts after a join and after an update.
const startTime = 30 * time.Second

// showHome locks the screen and shows the status, or the setup on a new machine.
func (s *screen) showHome() {
	s.isUnlocked = false
	s.step = 0
	s.join.token = ""
	s.recoveryKey = ""
	s.useStoredLanguage()
	if s.facts.isUntouched() {
		s.setUpLanguage()
		return
	}
	s.show(s.describeStatus)
	s.onTick = func() {
		s.useStoredLanguage()
		s.watchLine()
		if s.facts.isUntouched() { // a settings disk has set only the network
			s.setUpLanguage()
		}
	}
}

func (s *screen) describeStatus() form.Page {
	if s.facts.diskLock != nil {
		return s.describeDiskLock()
	}

	title := s.T("Status")
	if status := s.facts.status; status.Domain != "" {
		title = s.facts.displayName(status.Node) + ", " + status.Domain
	}
	check := func() { s.showCheck(s.showHome) }
	rows := slices.Concat(s.machineProblems(), s.nodeRows(), []form.Row{{}}, s.machineRows(), []form.Row{{}}, s.officeRows())
	return form.Page{Title: title, Rows: rows, OnF2: s.unlock, OnF3: check, Hint: s.T("F2: menu") + "    " + s.T("F3: connection check"),
		Buttons: []form.Button{button(s.T("Connection check"), check), button(s.T("Menu"), s.unlock)}}
}

func (s *screen) machineProblems() (rows []form.Row) {
	f := s.facts
	if f.hasResetDisk {
		rows = append(rows, problem(s.T("The reset disk is attached, so anyone here can change the password. Remove it when you are done.")))
	} else if !f.hasPassword {
		rows = append(rows, pending(s.T("This screen has no password yet. Open the menu to choose one.")))
	}
	if f.disk == system.DiskFailed {
		rows = append(rows, problem(s.T("The settings disk could not be applied. Use a new disk, or set up this office in the menu.")))
	}
	if card := s.describeCard(f.mainCard()); isProblem(card) && f.cardsErr == nil {
		rows = append(rows, card)
	}
	return rows
}

func (f facts) mainCard() system.Card {
	if len(f.cards) == 0 {
		return system.Card{}
	}
	return f.cards[0]
}

// nodeRows marks the diagnosis OK only if the node responds and serves, and alertRows finds nothing.
func (s *screen) nodeRows() []form.Row {
	f := s.facts
	switch {
	case f.disk == system.DiskApplying && !f.isStarted():
		return []form.Row{pending(s.T("Applying the settings disk"))}
	case !f.isConfigured || f.isIn(mesh.Fresh):
		return []form.Row{problem(s.T("This office is not set up yet. Open the menu to continue."))}
	case !f.isRunning && time.Since(s.lastResponse) < startTime:
		return []form.Row{pending(s.T("Waiting for Posthouse to start"))}
	case !f.isRunning:
		return []form.Row{problem(s.T("Posthouse is not responding, so mail is unavailable here. " +
			"If this lasts for more than a few minutes, restart the machine in the menu."))}
	case f.isIn(mesh.Draining):
		return []form.Row{pending(s.T("Posthouse is stopping or restarting"))}
	case f.isIn(mesh.Joining):
		return append(s.joinRows(), form.Row{Text: s.T("To change the names, open the menu.")})
	}

	rows, hidden := s.alertRows()
	switch { // the hidden alerts of these states mostly end with them
	case !f.isStarted():
		return append(rows, pending(s.T("Starting Posthouse")))
	case f.isFinishingJoin() && (f.isConnecting() || !f.isCutOff()):
		return append(rows, passed(s.T("This office has joined the company.")), pending(s.T("Downloading the company's users and settings")))
	case f.isConnecting():
		return append(rows, pending(s.T("Connecting to the other offices")))
	}

	if hidden > 0 {
		rows = append(rows, problem(s.Count(hidden, "%d alert is shown only to administrators.|%d alerts are shown only to administrators.")))
	}
	return slices.Concat(s.diagnosisRows(len(rows) > 0), rows, s.codeRows(f.self().ComparisonCode), s.internetRows())
}

func (s *screen) diagnosisRows(hasAlerts bool) []form.Row {
	f := s.facts
	language := s.WithOfficeNames(f.displayName)
	diagnosis := language.Translate(f.health.Diagnosis)

	switch {
	case f.isCutOff():
		return s.cutOffRows()
	case diagnosis == "":
		return []form.Row{pending(s.T("The state of this office is unknown."))}
	case f.health.NextStep != "":
		return []form.Row{problem(diagnosis + " " + language.Translate(f.health.NextStep))}
	case hasAlerts:
		return []form.Row{{Text: diagnosis}}
	}
	return []form.Row{passed(diagnosis)}
}

// internetRows names a new company's next step. Only the master shows it, because a branch's staff cannot take it.
func (s *screen) internetRows() []form.Row {
	status := s.facts.status
	if status.Health.Internet == "" || status.Master != status.Node || s.facts.isCutOff() {
		return nil
	}
	return []form.Row{pending(s.T("To finish setting up Internet mail, open the admin console in a browser."))}
}

// codeRows shows this office's code until it has been compared. Another office's code must be read from its own screen.
func (s *screen) codeRows(code string) []form.Row {
	if code == "" {
		return nil
	}
	return []form.Row{
		pending(s.T("Read this code to your administrator. The office can then get mailboxes.")),
		{},
		{Label: s.T("This office's code"), Text: code},
	}
}

// alertRows returns the alerts that anyone may read, and the number of the others.
func (s *screen) alertRows() (rows []form.Row, hidden int) {
	remaining := slices.DeleteFunc(s.facts.status.Alerts(), s.facts.isShownElsewhere)
	for _, g := range s.facts.status.Group(remaining) {
		text := s.publicText(g.CombinedWith(apitypes.FormatList))
		switch {
		case text != "" && len(rows) < maxAlerts:
			rows = append(rows, problem(text))
		default:
			hidden++
		}
	}
	return rows, hidden
}

// isShownElsewhere reports whether the code, the list of offices or cutOffRows already covers an alert.
func (f facts) isShownElsewhere(c alerts.Condition) bool {
	if c.Name == alerts.OfficeUnverified {
		return c.Subject == f.status.Node && f.self().ComparisonCode != ""
	}

	isSummary := c.Name == ""
	return apitypes.IsOutage(c) || f.isCutOff() && (isSummary || followsFromCutOff(c))
}

// publicText returns "" unless the alert concerns this office and is known to name no user.
func (s *screen) publicText(c alerts.Condition) string {
	if c.Office != "" {
		return ""
	}
	switch c.Name {
	case alerts.RolledBack: // its own text lists forwarding addresses
		return s.T("This machine was reverted to a snapshot, so recent mail may be missing. Ask your administrator to recover it.")
	case alerts.CannotStart, alerts.DiskFailing, alerts.DiskFilling, alerts.OfficeRevoked,
		alerts.TwinNotChosen, alerts.ClockDiffers, alerts.ClockUnsynchronized, alerts.RestartOverdue, alerts.ListenerPortUnavailable:
		return s.WithOfficeNames(s.facts.displayName).Render(c.TextPhrase())
	}
	return ""
}

func (s *screen) machineRows() (rows []form.Row) {
	f := s.facts
	add := func(label, text string) {
		rows = append(rows, form.Row{Label: label, Text: cmp.Or(text, s.T("unknown"))})
	}
	card := f.mainCard()
	var addresses []string
	for _, prefix := range byVersion(card.Current.Addresses) {
		if address, _, isSet := strings.Cut(prefix, "/"); isSet {
			addresses = append(addresses, address)
		}
	}
	address := strings.Join(addresses, ", ")
	if address != "" && len(card.Fixed.Addresses) == 0 {
		address += " (DHCP)"
	}
	if !f.isIn(mesh.Serving) || f.isFinishingJoin() {
		add(s.T("Address"), address)
		return rows
	}
	add(s.T("Webmail"), "https://"+f.status.Host+"/")
	add(s.T("Address"), address)
	if f.health.TotalDiskBytes > 0 {
		add(s.T("Disk"), s.T("%s free of %s", s.Size(f.health.FreeDiskBytes), s.Size(f.health.TotalDiskBytes)))
	}
	queued := 0
	for _, q := range f.health.Queues {
		if q.From == f.status.Node {
			queued += q.Messages
		}
	}
	if queued > 0 {
		add(s.T("Queued mail"), s.Count(queued, "%d message|%d messages"))
	}
	add(s.T("Clock"), s.describeClock())
	add(s.T("System updates"), s.describeUpdates())
	return rows
}

func (s *screen) describeClock() string {
	switch s.facts.report.Clock {
	case apitypes.ClockSynchronized:
		return s.T("synchronized")
	case apitypes.ClockUnsynchronized:
		return s.T("not synchronized")
	}
	return s.T("unknown")
}

func (s *screen) describeUpdates() string {
	report := s.facts.report
	switch {
	case report.Restart == apitypes.RestartNeeded || report.Restart == apitypes.RestartStillNeeded:
		return s.T("waiting for a restart")
	case report.SecurityUpdates == nil:
		return s.T("unknown")
	case *report.SecurityUpdates > 0:
		return s.T("waiting to be installed")
	}
	return s.T("up to date")
}

// formatTime leaves out today's date.
func (s *screen) formatTime(t time.Time) string {
	t = t.In(s.facts.zone)
	if t.Format(time.DateOnly) == time.Now().In(s.facts.zone).Format(time.DateOnly) {
		return s.Time(t)
	}
	return s.Date(t, "2 January 15:04")
}

// officeRows lists the other offices, starting with the unreachable ones.
func (s *screen) officeRows() []form.Row {
	var down, up []form.Row
	for _, m := range s.facts.status.Members {
		name := cmp.Or(m.DisplayName, m.Name)
		if m.Name == s.facts.status.Master {
			name = s.T("%s (master)", name)
		}
		switch {
		case m.Path == "self":
		case m.IsLocked:
			down = append(down, problem(s.T("%s: locked", name)))
		case isDown(m) && !s.facts.isConnecting():
			down = append(down, problem(s.T("%s: unreachable since %s", name, s.formatTime(m.Since))))
		case isDown(m), m.Path == "none":
			down = append(down, pending(s.T("%s: connecting", name)))
		default:
			up = append(up, passed(s.T("%s: connected", name)))
		}
	}
	rows := slices.Concat(down, up)
	if len(rows) > maxOffices {
		return append(rows[:maxOffices-1], form.Row{Text: s.T("Connected offices: %d of %d", len(up), len(rows))})
	}
	return rows
}
