package capacity

import (
	"cmp"
	"slices"
	"time"

	"posthouse/simtest/report"
	"posthouse/simtest/scenario"
)

// Mesh describes a company with unequal offices. The first office is the master and receives the Internet mail. Each user
// sends and receives the same amount of mail.
type Mesh struct {
	Offices   []Office
	Lines     map[[2]int]float64 // bits per second of the limited lines between two offices, the lower index first
	Daily     float64            // messages that all users send per day, without group mail
	Size      float64            // bytes per message
	Inside    float64            // share of Daily that stays within an office, 0 to 1
	Outside   float64            // share of Daily that goes to the Internet
	Incoming  float64            // messages from the Internet, as a share of Daily
	Groups    []Group
	IsWorkday bool // mail follows the hours of a working day; otherwise its rate is constant
	Replicas  bool
	Archive   bool
	Backups   string // the office that stores the backups; "" if they are off
}

// Office is an office of a Mesh.
type Office struct {
	Name       string
	Users      int
	Bandwidth  float64 // bits per second, each way
	BranchOnly bool
	Gateway    bool // it sends its own Internet mail
}

// Group is a group address. Any user may write to it.
type Group struct {
	Daily   float64   // messages per day
	Members []float64 // by office
}

// Defaults for what a scenario does not specify.
const (
	assumedBandwidth = 20e6 // bits per second
	assumedSize      = 75e3 // bytes
)

// FromScenario returns the company that a scenario describes, and sentences that state what had to be assumed. It ignores
// the scenario's events.
func FromScenario(s *scenario.Scenario) (m Mesh, assumptions []string) {
	m = Mesh{Daily: 24 * s.Mail.PerHour, Size: cmp.Or(float64(s.Mail.Sizes), assumedSize), Inside: float64(s.Mail.Inside) / 100,
		Outside: float64(s.Mail.Outside) / 100, Replicas: s.Replicas, Archive: s.Archive, Backups: s.Backups, Lines: map[[2]int]float64{}}
	var unlimited []string
	for _, o := range s.Office {
		m.Offices = append(m.Offices, Office{o.Name, o.Users, cmp.Or(float64(o.Bandwidth), assumedBandwidth), o.BranchOnly, o.Gateway})
		if o.Bandwidth == 0 {
			unlimited = append(unlimited, o.Name)
		}
	}
	for _, l := range s.Line {
		a, b := m.index(l.Between[0]), m.index(l.Between[1])
		m.Lines[[2]int{min(a, b), max(a, b)}] = float64(l.Bandwidth)
	}
	daily := m.Daily
	for _, g := range s.Group {
		members, users := make([]float64, len(m.Offices)), 0.0
		for i, o := range m.Offices {
			if slices.Contains(g.Offices, o.Name) {
				members[i], users = float64(o.Users), users+float64(o.Users)
			}
		}
		for i := range members {
			members[i] *= float64(g.Members) / users
		}
		m.Groups, daily = append(m.Groups, Group{24 * g.PerHour, members}), daily+24*g.PerHour
	}
	if len(unlimited) > 0 {
		assumptions = append(assumptions, "The file has no bandwidth for "+report.List(unlimited)+
			`, so 20 Mbit/s is assumed. To change that, add a line such as bandwidth = "50 Mbit/s" to each [[office]].`)
	}
	if daily == 0 {
		assumptions = append(assumptions, "The file has no mail, so no queue grows. Set per_hour under [mail] to the messages per hour.")
	} else if s.Mail.Sizes == 0 {
		assumptions = append(assumptions, "The file has no message size, so 75 kB is assumed. To change that, set sizes under [mail].")
	}
	if len(s.Event) > 0 {
		assumptions = append(assumptions, "The file's events are ignored. To simulate them, use posthouse-sim run.")
	}
	return m, assumptions
}

// index returns the position of an office, or -1.
func (m Mesh) index(name string) int {
	return slices.IndexFunc(m.Offices, func(o Office) bool { return o.Name == name })
}

// candidates returns up to n master candidates other than an office, by priority.
func (m Mesh) candidates(except, n int) (offices []int) {
	for i := 0; i < len(m.Offices) && len(offices) < n; i++ {
		if i != except && !m.Offices[i].BranchOnly {
			offices = append(offices, i)
		}
	}
	return offices
}

// replicaPlaces returns the office that stores each office's replicas, or -1. As in appliance/data/replicas/failover, that is the
// candidate that stores the fewest, and among those the next by name. Candidates choose first.
func (m Mesh) replicaPlaces() []int {
	places, stored := slices.Repeat([]int{-1}, len(m.Offices)), make([]int, len(m.Offices))
	if !m.Replicas {
		return places
	}
	byName := make([]int, len(m.Offices))
	for i := range byName {
		byName[i] = i
	}
	slices.SortFunc(byName, func(a, b int) int { return cmp.Compare(m.Offices[a].Name, m.Offices[b].Name) })
	for _, branchOnly := range []bool{false, true} {
		for i, home := range byName {
			for step := 1; step < len(byName) && m.Offices[home].BranchOnly == branchOnly; step++ {
				if at := byName[(i+step)%len(byName)]; !m.Offices[at].BranchOnly && (places[home] < 0 || stored[at] < stored[places[home]]) {
					places[home] = at
				}
			}
			if places[home] >= 0 && m.Offices[home].BranchOnly == branchOnly {
				stored[places[home]]++
			}
		}
	}
	return places
}

// archivePlaces returns the offices that keep a copy of an office's archive.
func (m Mesh) archivePlaces(office int) []int {
	if !m.Archive {
		return nil
	}
	return m.candidates(office, 2)
}

// backupPlace returns the office that stores an office's backup, or -1.
func (m Mesh) backupPlace(office int) int {
	switch {
	case m.Backups == "":
		return -1
	case m.Offices[office].Name != m.Backups:
		return m.index(m.Backups)
	case office == 0:
		return 1
	}
	return 0
}

// pace returns the mail of the busiest period of length d in days' worth, and the rate after it as a multiple of the mean.
func (m Mesh) pace(d time.Duration) (days, after float64) {
	if !m.IsWorkday {
		return d.Hours() / 24, 1
	}
	days, after = worst(d)
	return days, 24 * after
}
