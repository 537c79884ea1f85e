// Package scenariofile describes the running company as a scenario file for the simulator, in the format of
// docs/scenarios.md. The file has numbers and office names only.
package scenariofile

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/data/backup"
	"posthouse/appliance/data/replicas"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh"
)

// The limits of the format.
const maxOffices, maxUsers, maxRooms, maxNameBytes = 60, 10_000, 100, 40

// maxGroups keeps the file short.
const maxGroups = 5

//go:embed scenario.tmpl
var fileTemplate string

// Deps provides the measurements.
type Deps struct {
	Health      func(context.Context) (apitypes.MeshHealth, error)
	Statistics  func(context.Context, apitypes.HistoryRequest) (apitypes.Statistics, error)
	IsArchiveOn func() bool
}

// Exporter serves api.Scenario.
type Exporter struct {
	h part.Host
	d Deps
}

// New returns an Exporter.
func New(h part.Host, d Deps) *Exporter { return &Exporter{h, d} }

// Part returns the operation.
func (e *Exporter) Part() part.Part {
	return part.Part{Name: "scenario", Ops: []api.Route{api.Scenario.Handle(e.Export)}}
}

// company is all that the template can print.
type company struct {
	Date                                string
	HasReplicas, HasArchive, HasBackups bool
	BackupOffice                        string
	Offices                             []*office
	OmittedOffices, RealUsers           int // RealUsers is set if the numbers of users were reduced
	Groups                              []group
	Latencies                           latencies
	Mail                                mail
	FreeBusyPerHour, BookingsPerHour    float64
	takenNames                          map[string]bool
}

type office struct {
	Name                                        string
	Users, Rooms, RealRooms                     int
	IsGateway, IsBranchOnly, IsRelay, IsAssumed bool
	id                                          mesh.NodeID
	health                                      apitypes.OfficeSummary
}

type group struct {
	Name    string
	Members int
	Offices []string // nil for all
}

// Export implements api.Scenario.
func (e *Exporter) Export(ctx context.Context) (out apitypes.ScenarioFile, err error) {
	if err := cmp.Or(e.h.Lifecycle.CheckStarted(), e.h.Company.CheckCanAdminister()); err != nil {
		return out, err
	}
	health, err := e.d.Health(ctx)
	if err != nil {
		return out, err
	}
	state := e.h.Company.State()
	c := &company{Date: e.h.Company.Now().Format("2 January 2006"), HasReplicas: replicas.IsEnabled(state), HasArchive: e.d.IsArchiveOn(),
		takenNames: map[string]bool{"all": true, "outside": true}} // the format reserves these
	e.addOffices(c, health)
	e.addGroups(c)
	c.Latencies = measureLatencies(c.Offices)
	if c.Mail, err = e.measureMail(ctx, c.Offices); err != nil {
		return out, err
	}
	var backupOffice mesh.NodeID
	backupOffice, c.HasBackups = backup.Receiver(state)
	for _, o := range c.Offices {
		if o.id == backupOffice && !o.IsAssumed {
			c.BackupOffice = o.Name
		}
		c.FreeBusyPerHour += float64(o.Users) / 24
		c.BookingsPerHour += float64(o.Rooms) * 4 / 24
	}
	var b strings.Builder
	err = template.Must(template.New("").Parse(fileTemplate)).Execute(&b, c)
	return apitypes.ScenarioFile{TOML: b.String()}, err
}

// takeName returns a valid and unused name for an office or a group. wanted has only letters, digits and hyphens.
func (c *company) takeName(wanted string) string {
	name := fmt.Sprintf("%.*s", maxNameBytes, strings.ToLower(wanted))
	for i, base := 2, name; c.takenNames[name]; i++ {
		name = fmt.Sprintf("%.*s-%d", maxNameBytes-4, base, i)
	}
	c.takenNames[name] = true
	return name
}

// addOffices lists the master, or a candidate if there is none, and then the other offices by size.
func (e *Exporter) addOffices(c *company, health apitypes.MeshHealth) {
	state, rooms := e.h.Company.State(), map[mesh.NodeID]int{}
	for _, u := range state.Users() {
		if _, isRoom := accounts.RoomOf(u); isRoom {
			rooms[u.Home]++
		}
	}
	first, users := cmp.Or(e.h.Offices.Master(), e.h.Offices.Self()), 0
	for _, m := range e.h.Offices.View().Members {
		o := &office{id: m.ID, Name: c.takeName(m.Name), Rooms: min(rooms[m.ID], maxRooms), RealRooms: rooms[m.ID],
			IsRelay: state.IsRelay(m.ID), IsBranchOnly: m.ID != first && !e.h.Offices.IsCandidate(m.ID)}
		o.IsGateway = !o.IsBranchOnly && (m.Outbound == mesh.OutboundDirect || o.IsRelay && m.Outbound != mesh.OutboundNone)
		if i := slices.IndexFunc(health.Offices, func(x apitypes.OfficeSummary) bool { return x.Name == m.Name }); i >= 0 {
			o.health, o.Users = health.Offices[i], health.Offices[i].Users
		}
		c.Offices, users = append(c.Offices, o), users+max(o.Users, 1)
	}
	rank := func(o *office) int {
		if o.id == first {
			return users + 1
		}
		return o.Users
	}
	slices.SortStableFunc(c.Offices, func(a, b *office) int { return rank(b) - rank(a) })
	if len(c.Offices) == 1 {
		c.Offices, users = append(c.Offices, &office{Name: c.takeName("branch"), Users: 1, IsAssumed: true}), users+1
	}
	if len(c.Offices) > maxOffices {
		c.Offices, c.OmittedOffices = c.Offices[:maxOffices], len(c.Offices)-maxOffices
	}
	if users > maxUsers {
		for _, o := range c.Offices {
			c.RealUsers += o.Users
			o.Users = o.Users * (maxUsers - len(c.Offices)) / users // leaves room for the user that each office gets
		}
	}
}

// addGroups lists the largest groups. Members of nested groups count; external members do not.
func (e *Exporter) addGroups(c *company) {
	state := e.h.Company.State()
	for _, x := range state.Groups() {
		address, err := mesh.ParseAddress(x.Address)
		if err != nil {
			continue
		}
		members := map[mesh.NodeID]int{}
		for _, r := range state.Resolve(address).Recipients {
			members[r.Home]++
		}
		g, isEverywhere := group{}, true
		for _, o := range c.Offices {
			if n := min(members[o.id], o.Users); n > 0 && !o.IsAssumed {
				g.Members, g.Offices = g.Members+n, append(g.Offices, o.Name)
			} else if o.Users > 0 {
				isEverywhere = false
			}
		}
		if isEverywhere {
			g.Offices = nil
		}
		if g.Members > 1 {
			c.Groups = append(c.Groups, g)
		}
	}
	slices.SortStableFunc(c.Groups, func(a, b group) int { return b.Members - a.Members })
	c.Groups = c.Groups[:min(len(c.Groups), maxGroups)]
	for i := range c.Groups {
		c.Groups[i].Name = c.takeName(fmt.Sprintf("group-%d", i+1))
	}
}
