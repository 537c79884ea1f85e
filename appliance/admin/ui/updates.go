package ui

import (
	"context"
	"net/http"
	"strconv"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

const updatesPath = "/updates"

// updates is the body of the Updates page.
type updates struct {
	apitypes.Updates
	Newest       *apitypes.OfficeUpdate // an office that has detected the newest version; nil if all offices already run that version
	Updatable    int                    // number of offices that can be updated from the console now
	HasChecked   bool                   // at least one office has checked for updates
	Hours        [24]int
	SelectedHour int // one of Hours, or -1
}

func (s *Server) updatesPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Page, x.Command, x.JSON = "updates", "posthouse update status", "/api/v1/updates"
	var out updates
	out.Updates, err = api.Updates.Call(ctx, s.node)
	for i, o := range out.Offices {
		out.HasChecked = out.HasChecked || !o.LastChecked.IsZero()
		if o.Newest == "" {
			continue
		}
		if out.Newest == nil || len(out.Newest.ReleaseNotes) == 0 {
			out.Newest = &out.Offices[i]
		}
		if o.State == apitypes.UpdateIdle || o.State == apitypes.UpdateFailed {
			out.Updatable++
		}
	}
	out.SelectedHour = -1
	if out.Hour != nil {
		out.SelectedHour = *out.Hour
	}
	for h := range out.Hours {
		out.Hours[h] = h
	}
	x.Body = out
	return err
}

func (s *Server) routeUpdates(mux router) {
	mux.HandleFunc("GET "+updatesPath, s.page(s.updatesPage))
	acts := map[string]action{}
	acts["update"] = func(ctx context.Context, r *http.Request) (done, error) {
		return done{Back: updatesPath, Quiet: true}, api.StartUpdate.Do(ctx, s.node, r.PostFormValue("name"))
	}
	acts["updates-look"] = func(ctx context.Context, _ *http.Request) (done, error) {
		return done{Back: updatesPath, Message: "The offices are checking for updates. The result will appear here in a few seconds."},
			api.CheckForUpdates.Do(ctx, s.node, false)
	}
	acts["updates-all"] = func(ctx context.Context, _ *http.Request) (done, error) {
		return done{Back: updatesPath, Message: "The offices will be updated one at a time. The first update starts within a minute."},
			api.ChangeUpdates.Do(ctx, s.node, apitypes.UpdatesChange{Now: true})
	}
	acts["updates-night"] = func(ctx context.Context, r *http.Request) (done, error) {
		hour, err := strconv.Atoi(r.PostFormValue("hour"))
		if err != nil {
			return done{Back: updatesPath}, apitypes.Errorf(apitypes.Usage, "update.hour", "%q is not a valid hour.", r.PostFormValue("hour"))
		}
		return done{Back: updatesPath, Message: "Saved."}, api.ChangeUpdates.Do(ctx, s.node, apitypes.UpdatesChange{Hour: &hour})
	}
	acts["updates-finalize"] = func(ctx context.Context, _ *http.Request) (done, error) {
		return done{Back: updatesPath}, api.FinalizeUpdate.Do(ctx, s.node, api.None{})
	}
	s.routeActions(mux, acts)
}
