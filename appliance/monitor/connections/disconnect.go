package connections

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/mesh/domain"
)

// find returns the connections that a request would close, or an error if there are none.
func (s *Service) find(ctx context.Context, q apitypes.DisconnectRequest) (x selection, found apitypes.ConnectionList, err error) {
	if (q.ID == "") == (q.User == "") {
		return x, found, apitypes.Errorf(apitypes.Usage, "connections.target", "Specify either a connection or a user.")
	}
	office, _, hasOffice := strings.Cut(q.ID, ":")
	if !hasOffice && q.ID != "" {
		return x, found, apitypes.Errorf(apitypes.Usage, "connections.id", "%q is not a connection ID.", q.ID)
	}
	if x, err = s.newSelection(ctx, apitypes.ConnectionFilter{User: q.User, Office: office}); err != nil {
		return x, found, err
	}
	x.ID = q.ID
	if found, err = s.list(ctx, x); err != nil || len(found.Connections) > 0 {
		return x, found, err
	}
	if err = missingError(found.MissingOffices); err != nil {
		return x, found, err
	}
	if q.ID != "" {
		return x, found, apitypes.Errorf(apitypes.NotFound, "connections.closed", "This connection is no longer open.")
	}
	return x, found, apitypes.Errorf(apitypes.NotFound, "connections.none", "%s has no open connections.", x.user)
}

// missingError explains why no connection was closed, or returns nil if every office has responded.
func missingError(missing apitypes.MissingOffices) error {
	offices := slices.Concat(missing.Unreachable, missing.Outdated)
	if len(offices) == 0 {
		return nil
	}
	return apitypes.Errorf(apitypes.Unavailable, "connections.unreachable",
		"No connection was found, but there was no response from %s. Try again later.", strings.Join(offices, ", "))
}

func (s *Service) confirm(ctx context.Context, q apitypes.DisconnectRequest) (apitypes.Confirmation, error) {
	x, found, err := s.find(ctx, q)
	if err != nil {
		return apitypes.Confirmation{}, err
	}
	c := apitypes.Confirmation{ActionLabel: "Disconnect", SuccessMessage: "Disconnected.", Lines: []string{
		"Any transfers in progress will be interrupted.",
		"Clients reconnect automatically. To block a client, revoke its app password, reset the password or add an access rule."}}
	switch first := found.Connections[0]; {
	case q.ID == "":
		c = c.WithText("All connections of %s will be closed (currently %d).", x.user, found.Total)
	case first.User != "":
		c = c.WithText("The connection of %s from %s will be closed.", first.User, first.From)
	default:
		c = c.WithText("The connection from %s will be closed.", first.From)
		c.Lines = []string{"The other server will send any unfinished message again later."}
	}
	return c, nil
}

// Disconnect implements api.Disconnect. It closes one client connection, or all of a user's
// connections at all offices. It writes the audit log entry first, so that nothing is closed
// without one.
func (s *Service) Disconnect(ctx context.Context, q apitypes.DisconnectRequest) (out apitypes.DisconnectResult, err error) {
	x, found, err := s.find(ctx, q)
	if err != nil {
		return out, err
	}
	switch first := found.Connections[0]; {
	case q.ID == "":
		err = s.company.RecordAudit(ctx, fmt.Sprintf("Closed all connections of %s", x.user))
	case first.User != "":
		err = s.company.RecordAudit(ctx, fmt.Sprintf("Closed a connection of %s from %s (%s)", first.User, first.From, first.Protocol))
	default:
		err = s.company.RecordAudit(ctx, fmt.Sprintf("Closed a connection from %s (%s)", first.From, first.Protocol))
	}
	if err != nil {
		return out, err
	}
	out.MissingOffices, err = api.Collect(ctx, s.offices, x.office,
		func(ctx context.Context, c *api.Client) (int, error) {
			return api.DisconnectAtOffice.Call(ctx, c, x.OfficeConnectionFilter)
		},
		func(ctx context.Context) (int, error) { return s.disconnectLocal(ctx, x.OfficeConnectionFilter) },
		func(_ string, closed int) { out.Closed += min(max(closed, 0), maxListed) })
	return out, err
}

// disconnectLocal implements api.DisconnectAtOffice.
func (s *Service) disconnectLocal(_ context.Context, f apitypes.OfficeConnectionFilter) (closed int, _ error) {
	if f.ID == "" && f.UserID == "" {
		return 0, apitypes.Errorf(apitypes.Usage, "connections.target", "Specify either a connection or a user.")
	}
	s.eachLocal(f, func(e entry, _ string, _ *domain.User) {
		e.disconnect()
		closed++
	})
	return closed, nil
}
