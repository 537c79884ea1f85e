// Package machine describes the operating system of an office's server, and raises the alerts about it.
//
// The node's sandbox hides the state of the clock, and the node must not run apt. A timer therefore runs Probe.Report as
// root (posthouse-machine.service), and the node only reads the file that it writes. Without a current file, all facts
// are unknown. Package cluster/updates restarts the servers.
package machine

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"posthouse/appliance/core/alerts"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh/textfit"
)

const (
	// maxReportAge allows for three missed runs of posthouse-machine.timer.
	maxReportAge = 20 * time.Minute
	// clockGrace is how long after boot a time service may take to synchronize the clock.
	clockGrace = 15 * time.Minute
	// restartGrace is how long system updates may wait for a restart without an alert.
	restartGrace = 7 * 24 * time.Hour
	// maxTextRunes limits each text that another office reports.
	maxTextRunes = 200
)

// Monitor serves the facts about this office's server and fetches those of others. It is safe for concurrent use.
type Monitor struct {
	h    part.Host
	file string
}

// New returns a Monitor that reads the report from beside the directory of the control socket.
func New(h part.Host) *Monitor {
	return &Monitor{h: h, file: filepath.Dir(h.Config.ControlSocket) + "-machine/report"}
}

// Part returns the operation and the alerts.
func (m *Monitor) Part() part.Part {
	return part.Part{Name: "machine", Ops: []api.Route{api.Machine.Handle(m.describe)}, Conditions: m.conditions}
}

// Local describes this office's server.
func (m *Monitor) Local() apitypes.Machine {
	facts, _ := m.read()
	return facts.Machine
}

// read returns the facts. isOutdated is true if there is a report, but it is old or damaged.
func (m *Monitor) read() (facts report, isOutdated bool) {
	content, err := m.h.Env.Files.Read(m.file)
	hasReport := err == nil
	if hasReport {
		err = json.Unmarshal(content, &facts)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		facts = report{Machine: apitypes.Machine{WhyUnknown: "This server does not report on its operating system."}}
	case err != nil || m.h.Now().Sub(facts.AsOf).Abs() > maxReportAge:
		facts = report{Machine: apitypes.Machine{WhyUnknown: "The report on the operating system is outdated. " +
			"Run as root at that office: journalctl -u posthouse-machine"}}
		isOutdated = hasReport
	}
	facts.Office = m.h.Offices.Name()
	return facts, isOutdated
}

// describe implements api.Machine.
func (m *Monitor) describe(ctx context.Context, office string) (apitypes.Machine, error) {
	if office == "" || office == m.h.Offices.Name() {
		return m.Local(), nil
	}
	x, err := m.h.Company.NodeByName(office)
	switch {
	case err != nil:
		return apitypes.Machine{}, err
	case x.ID == m.h.Offices.Self():
		return m.Local(), nil
	case m.h.Company.CheckCanAdminister() != nil:
		return apitypes.Machine{Office: x.Name, WhyUnknown: "A branch-only office knows only its own server."}, nil
	}
	if m.h.Offices.IsReachable(x.ID) {
		ctx, cancel := context.WithTimeout(ctx, api.OfficeTimeout)
		defer cancel()
		facts, err := api.Machine.Call(ctx, m.h.Offices.APIClient(ctx, x), "")
		if err == nil {
			facts.Office = x.Name
			return shorten(facts), nil
		}
	}
	return apitypes.Machine{Office: x.Name, WhyUnknown: "The office is not responding."}, nil
}

// shorten bounds the texts of another office, which may have been stolen.
func shorten(facts apitypes.Machine) apitypes.Machine {
	for _, text := range []*string{&facts.WhyUnknown, &facts.System, &facts.Kernel, &facts.BootID, &facts.Clock, &facts.Restart} {
		*text = textfit.Shorten(*text, maxTextRunes)
	}
	return facts
}

func (m *Monitor) conditions(now time.Time, add func(alerts.Condition)) {
	facts, isOutdated := m.read()
	if isOutdated {
		add(alerts.Warningf(alerts.MachineReportOutdated, "",
			"The office %s has no current report on its operating system, so its clock and restarts are not monitored.", facts.Office).
			WithNext("Run as root at that office: %s", "journalctl -u posthouse-machine"))
	}
	if facts.Clock == apitypes.ClockUnsynchronized && facts.AsOf.Sub(facts.BootedAt) >= clockGrace {
		add(alerts.Warningf(alerts.ClockUnsynchronized, "", "The clock at the office %s is not synchronized with a time server.", facts.Office).
			WithNext("Check that the server runs a time service, such as systemd-timesyncd, and can reach its time server on UDP port 123."))
	}
	facts.warnOfAges(now, add)
	if facts.RestartNeededSince.IsZero() || now.Sub(facts.RestartNeededSince) < restartGrace {
		return
	}
	c := alerts.Warningf(alerts.RestartOverdue, "", "System updates at the office %s have been waiting for a restart for over a week.",
		facts.Office).WithSince(facts.RestartNeededSince.Add(restartGrace))
	switch {
	case facts.Restart == apitypes.RestartStillNeeded:
		add(c.WithNext("The last restart did not help. Check that the server's boot loader starts the newest kernel."))
	case facts.IsRestartAllowed:
		add(c.WithNext("Restart the server: posthouse restart now %s", facts.Office))
	default:
		add(c.WithNext("Run as root at that office: %s", "systemctl reboot"))
	}
}
