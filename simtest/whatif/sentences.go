package whatif

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"posthouse/simtest/capacity"
	"posthouse/simtest/record"
	"posthouse/simtest/report"
	"posthouse/simtest/scenario"
)

// Seconds is a duration that JSON shows in seconds, or as null if it is capacity.Never.
type Seconds time.Duration

// MarshalJSON implements json.Marshaler.
func (s Seconds) MarshalJSON() ([]byte, error) {
	if time.Duration(s) == capacity.Never {
		return []byte("null"), nil
	}
	return fmt.Appendf(nil, "%.0f", time.Duration(s).Seconds()), nil
}

// String formats the duration in a suitable unit.
func (s Seconds) String() string {
	switch time.Duration(s) {
	case 0:
		return "-"
	case capacity.Never:
		return "never"
	}
	return report.Spell(time.Duration(s))
}

// services lists the services in the order of the report.
var services = []struct {
	name    record.Service
	failure State
	toward  string // followed by an office, names the service for its users or rooms; "" if the service has none
}{
	{record.LocalMail, Stops, ""}, {record.OfficeMail, Waits, "mail to "}, {record.InternetIn, Waits, ""}, {record.InternetOut, Waits, ""},
	{record.Changes, Stops, ""}, {record.FreeBusy, Stops, "free/busy of "}, {record.Bookings, Waits, "bookings of rooms at "},
	{record.Archive, Stops, ""}, {record.Backups, Waits, ""}, {record.Replicas, Waits, ""},
}

func (s State) verb() string { return strings.TrimSuffix(string(s), "s") }

// clause joins the names of services with a regular verb, as in "local mail works" and "backups work".
func clause(names []string, verb string) string {
	isPlural := func(word string) bool { return strings.HasPrefix(names[0], word) }
	if len(names) == 1 && !slices.ContainsFunc([]string{"administrative", "room", "bookings", "backups", "replicas"}, isPlural) {
		verb += "s"
	}
	return report.List(names) + " " + verb
}

// lostBy names a service of some offices, as in "backups of hq and plzen".
func lostBy(e Effect) []string {
	if e.Service == record.Backups || e.Service == record.Replicas {
		return []string{fmt.Sprintf("%s of %s", e.Service, report.List(e.FailsAt))}
	}
	return []string{fmt.Sprintf("%s at %s", e.Service, report.List(e.FailsAt))}
}

// sentence puts a clause into a format, or returns "" if there are no names.
func sentence(format string, names []string, verb string) string {
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf(format, clause(names, verb))
}

// describeOffice returns what was observed at the isolated office.
func (r *Report) describeOffice(c Cut) string {
	names := map[State][]string{}
	for _, e := range c.Services {
		name := string(e.Service)
		if e.Service == record.Archive {
			name = "the archive"
		}
		if e.Limitation != "" {
			name += " (" + e.Limitation + ")"
		}
		names[e.AtOffice] = append(names[e.AtOffice], name)
	}
	return fmt.Sprintf("%s is cut off, with %s of the company's %s.", c.Office, report.Thousands(c.Users), report.Count(r.Users, "user")) +
		sentence(" There, %s working.", names[Works], "keep") + sentence(" Its %s only within the office.", names[Partly], "work") +
		sentence(" Its %s until the line returns.", names[Waits], "wait") + sentence(" Its %s.", names[Stops], "stop")
}

// describeOthers returns what was observed at the other offices.
func (r *Report) describeOthers(c Cut) string {
	toward, lost := map[State][]string{}, ""
	for _, service := range services {
		e := c.Effect(service.name)
		if e.Toward != "" && e.Toward != Works {
			toward[service.failure] = append(toward[service.failure], service.toward+c.Office)
		}
		if len(e.FailsAt) > 0 {
			lost += sentence(" The %s.", lostBy(e), service.failure.verb())
		}
	}
	text := "At the other offices, with " + report.Count(r.Users-c.Users, "user")
	switch {
	case c.Master == "" || c.Master == c.Office:
		text += ", there is no master."
	case c.Master != c.formerMaster:
		text += ", " + c.Master + " takes over as the master."
	default:
		text += ", " + c.Master + " remains the master."
	}
	text += sentence(" Their %s.", toward[Waits], "wait") + sentence(" Their %s.", toward[Stops], "stop") + lost +
		" Everything else keeps working."
	if c.Omitted > 0 {
		text += " This simulation left out " + report.Count(c.Omitted, "branch-only office") + ", which may be affected like the others."
	}
	return text
}

// describeQueues returns the sentences about the estimated backlog of a cut.
func describeQueues(c Cut) string {
	if c.Queued == 0 {
		return "The file has too little mail between offices to estimate a queue."
	}
	text := fmt.Sprintf("The queues grow to an estimated %s (%s)", report.Count(c.Queued, "message"), report.Size(c.QueuedBytes))
	if time.Duration(c.Drain) == capacity.Never {
		return fmt.Sprintf("%s, and never drain: the line of %s is too slow for the daily mail.", text, c.Bottleneck)
	}
	text += fmt.Sprintf(", and drain in about %v once the line returns.", c.Drain)
	if time.Duration(c.CopiesDrain) == capacity.Never {
		text += fmt.Sprintf(" The copies at other offices never catch up: the line of %s is too slow for them.", c.Bottleneck)
	} else if c.CopyBytes > 0 {
		text += fmt.Sprintf(" The copies at other offices (%s) are current after about %v.", report.Size(c.CopyBytes), c.CopiesDrain)
	}
	return text
}

// findWeaknesses lists the services that other offices lose in some cut.
func (r *Report) findWeaknesses(s *scenario.Scenario) {
	for _, service := range services {
		w := Weakness{Service: service.name}
		var texts []string
		for _, c := range r.Cuts {
			for _, e := range c.Services {
				if e.Service == service.name && len(e.FailsAt) > 0 {
					w.Offices = append(w.Offices, c.Office)
					texts = append(texts, fmt.Sprintf("Without %s, %s.", c.Office, clause(lostBy(e), service.failure.verb())))
				}
			}
		}
		if len(texts) > 0 {
			w.Text, w.NextStep = strings.Join(texts, " "), nextStep(s, service.name)
			r.Weaknesses = append(r.Weaknesses, w)
		}
	}
}

// nextStep returns how to keep a service from depending on one office.
func nextStep(s *scenario.Scenario, service record.Service) string {
	candidate := "Add an office with posthouse token add --candidate, or a relay server with posthouse token add --relay."
	if i := slices.IndexFunc(s.Office, func(o scenario.Office) bool { return o.BranchOnly }); i >= 0 {
		candidate = "If its machine is safe from theft, run: posthouse office set " + s.Office[i].Name + " --candidate"
	}
	switch service {
	case record.Changes:
		return "Electing a new master takes three master candidates. " + candidate
	case record.InternetIn, record.InternetOut:
		return "Internet mail needs a second master candidate, with an MX record and a way to send. " + candidate
	case record.Backups:
		return "Missed backups are made up afterward. To depend on no other office, mount a disk or share at each office and run: " +
			"posthouse backup on /mnt/backup"
	case record.Replicas:
		return "Each office's replicas have one place, and catch up afterward. In a long outage, choose another master candidate: " +
			"posthouse replica set OFFICE --to OTHER"
	}
	return "Check that these offices can reach each other directly: posthouse office show OFFICE"
}

// addNotes states the method, the assumptions, and what does not work even without a cut.
func (r *Report) addNotes(s *scenario.Scenario, run *record.Record, assumptions []string) {
	r.Notes = append([]string{
		fmt.Sprintf("Observed: what works, waits or stops, the master, and the guarantees. A cut separated the office from the other offices "+
			"and the Internet for %s, on simulated nodes that run the production code with a few users and little mail.",
			scenario.Spell((turnTime - recoveryTime).Round(time.Minute))),
		fmt.Sprintf("Estimated: the queues and the times to drain them, by the capacity model, for %s of the file's mail at a constant rate.",
			r.Duration()),
	}, assumptions...)
	if s.Replicas || s.Backups != "" {
		r.Notes = append(r.Notes, "The simulated offices chose where their copies go, apart from the file's backups key. To see your own "+
			"company's places, run posthouse replica status and posthouse backup status.")
	}
	if time.Duration(r.Length) > 5*24*time.Hour {
		r.Notes = append(r.Notes, "The estimate ignores that queued mail bounces after 5 days for the Internet, and 30 days for an office.")
	}
	for _, service := range services {
		var offices []string
		for _, t := range run.Trials {
			if t.At < CutAt(0) && t.Service == service.name && !t.Works && !slices.Contains(offices, t.Office) {
				offices = append(offices, t.Office)
			}
		}
		if len(offices) > 0 {
			r.Notes = append(r.Notes, fmt.Sprintf("Even without a failure, %s cannot use %s.", report.List(offices), service.name))
		}
	}
}

// Duration returns the length of the cuts, such as "1 day".
func (r *Report) Duration() string { return scenario.Spell(time.Duration(r.Length)) }

// Summary returns the sentences that the report begins with.
func (r *Report) Summary() string {
	text := "No accepted mail was lost, and every guarantee that the simulation checked has held."
	if !r.Held {
		text = "A guarantee was violated, so the results below may be wrong."
	}
	if len(r.Weaknesses) == 0 {
		return text + " The other offices kept working."
	}
	var names []string
	for _, w := range r.Weaknesses {
		names = append(names, string(w.Service))
	}
	return fmt.Sprintf("%s During a cut the other offices keep working, but they depend on a single office for %s.", text, report.List(names))
}
