package connections

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/mesh/domain"
)

// maxListed is the number of connections that one office lists.
const maxListed = 2000

// maxFolderBytes is how much of a folder's name is shown.
const maxFolderBytes = 200

// Service lists and closes the connections of all offices.
type Service struct {
	registry *Registry
	company  part.Company
	offices  api.Offices
	// run is part of every connection ID, so that an ID from before a restart matches no new connection.
	run string
}

// New returns the Service for an office's registry.
func New(h part.Host, registry *Registry) *Service {
	return &Service{registry, h.Company, h.Offices, strconv.FormatInt(time.Now().UnixMilli(), 36)}
}

// Part returns the API operations for listing and closing connections, for the node to serve.
func (s *Service) Part() part.Part {
	return part.Part{Name: "connections", Ops: []api.Route{
		api.Connections.Handle(s.List), api.Disconnect.HandleWithConfirmation(s.confirm, s.Disconnect),
		api.OfficeConnections.Handle(s.listLocal), api.DisconnectAtOffice.Handle(s.disconnectLocal)}}
}

// selection is a request that has passed the permission checks.
type selection struct {
	office string // "" for all
	user   string // the primary address that belongs to UserID
	apitypes.OfficeConnectionFilter
}

// newSelection resolves a filter and limits it to the users whom the caller may manage.
func (s *Service) newSelection(ctx context.Context, f apitypes.ConnectionFilter) (x selection, err error) {
	x.Protocol = strings.ToLower(f.Protocol)
	if x.Protocol != "" && !slices.Contains(Protocols(), x.Protocol) {
		return x, apitypes.Errorf(apitypes.Usage, "connections.protocol", "%q is not a known protocol. Use one of these: %s.", f.Protocol,
			strings.Join(Protocols(), ", "))
	}
	if who := apitypes.ActorFromContext(ctx); who.Role == apitypes.OfficeAdmin {
		x.HomeID = who.Office.String()
	}
	if f.User != "" {
		u, ok := s.company.State().Login(f.User)
		if !ok {
			return x, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", f.User)
		}
		if err := s.company.CheckUserAccess(ctx, u); err != nil {
			return x, err
		}
		x.user, x.UserID = u.Address, u.ID.String()
	}
	if x.office = f.Office; f.Office != "" && f.Office != s.offices.Name() {
		office, err := s.company.NodeByName(f.Office)
		if err = cmp.Or(err, s.company.CheckCanAdminister()); err != nil {
			return x, err
		}
		x.office = office.Name
	}
	return x, nil
}

// List implements api.Connections. It returns the open client connections at all offices that match
// f and that the caller may see.
func (s *Service) List(ctx context.Context, f apitypes.ConnectionFilter) (apitypes.ConnectionList, error) {
	x, err := s.newSelection(ctx, f)
	if err != nil {
		return apitypes.ConnectionList{}, err
	}
	return s.list(ctx, x)
}

func (s *Service) list(ctx context.Context, x selection) (out apitypes.ConnectionList, err error) {
	out.Connections = []apitypes.Connection{}
	out.MissingOffices, err = api.Collect(ctx, s.offices, x.office,
		func(ctx context.Context, c *api.Client) (apitypes.ConnectionList, error) {
			return api.OfficeConnections.Call(ctx, c, x.OfficeConnectionFilter)
		},
		func(ctx context.Context) (apitypes.ConnectionList, error) {
			return s.listLocal(ctx, x.OfficeConnectionFilter)
		},
		func(office string, found apitypes.ConnectionList) {
			listed := found.Connections[:min(len(found.Connections), maxListed)]
			out.Total += min(max(found.Total-len(listed), 0), 1<<20)
			for _, c := range listed {
				if c, ok := s.validate(office, c, x); ok {
					out.Connections = append(out.Connections, c)
					out.Total++
				}
			}
		})
	slices.SortStableFunc(out.Connections, func(a, b apitypes.Connection) int {
		if (a.User == "") != (b.User == "") {
			return cmp.Compare(b.User, a.User) // incoming mail comes last
		}
		return cmp.Or(cmp.Compare(a.User, b.User), a.Since.Compare(b.Since))
	})
	return out, err
}

// token matches a protocol's name, and a connection ID without its office.
var token = regexp.MustCompile(`^[a-z0-9.-]{1,40}$`)

// validate returns a connection that an office has reported, or false if it is malformed or was not requested.
// The office may be stolen.
func (s *Service) validate(office string, c apitypes.Connection, x selection) (apitypes.Connection, bool) {
	c.Folder = strings.ToValidUTF8(c.Folder[:min(len(c.Folder), maxFolderBytes)], "")
	state := s.company.State()
	number, isOwn := strings.CutPrefix(c.ID, office+":")
	u, _ := state.Login(c.User)
	if !isOwn || !token.MatchString(number) || !token.MatchString(c.Protocol) || !s.matches(x.OfficeConnectionFilter, c.ID, c.Protocol, u) {
		return c, false
	}
	if c.Office, c.User = office, ""; u != nil {
		c.User = u.Address
	}
	if from, err := netip.ParseAddr(c.From); err != nil || from.Zone() != "" {
		c.From = ""
	}
	if _, ok := state.NodeByName(c.Via); !ok {
		c.Via = ""
	}
	return c, true
}

// matches applies a filter to a connection. u is nil if the connection has no user.
func (s *Service) matches(f apitypes.OfficeConnectionFilter, id, protocol string, u *domain.User) bool {
	return (f.ID == "" || f.ID == id) && (f.Protocol == "" || f.Protocol == protocol) &&
		(f.UserID == "" || u != nil && f.UserID == u.ID.String()) &&
		(f.HomeID == "" || u != nil && f.HomeID == s.company.State().OfficeOf(u).String())
}

// eachLocal calls f for this office's connections that match, oldest first.
func (s *Service) eachLocal(filter apitypes.OfficeConnectionFilter, f func(e entry, id string, u *domain.User)) {
	for _, e := range s.registry.entries() {
		u, _ := s.company.State().User(e.User)
		if id := fmt.Sprintf("%s:%s-%d", s.offices.Name(), s.run, e.id); s.matches(filter, id, e.Protocol, u) {
			f(e, id, u)
		}
	}
}

// listLocal implements api.OfficeConnections.
func (s *Service) listLocal(_ context.Context, f apitypes.OfficeConnectionFilter) (out apitypes.ConnectionList, _ error) {
	now := s.company.Now()
	s.eachLocal(f, func(e entry, id string, u *domain.User) {
		if out.Total++; out.Total > maxListed {
			return
		}
		c := apitypes.Connection{ID: id, Protocol: e.Protocol, From: e.Client.Unmap().WithZone("").String(), Office: s.offices.Name(),
			Since: now.Add(-time.Since(e.opened)).Truncate(time.Second)}
		if u != nil {
			c.User = u.Address
		}
		if e.Folder != nil {
			c.Folder = e.Folder()
		}
		if e.Via != 0 {
			c.Via = s.company.State().NodeName(e.Via)
		}
		out.Connections = append(out.Connections, c)
	})
	return out, nil
}
