package ui

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"posthouse/appliance/cluster/updates/updatefile"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	browserfiles "posthouse/appliance/data/filetransfer/browser"
)

const (
	updatesPath  = "/updates"
	restartsPath = updatesPath + "#restarts"
)

// updates is the body of the Updates page.
type updates struct {
	apitypes.Updates
	Newest          *apitypes.OfficeUpdate // an office that has detected the newest version; nil if all offices already run that version
	Updatable       int                    // number of offices that can be updated from the console
	HasChecked      bool                   // at least one office has reached its repository
	Postponed       string                 // the master, while it should wait for offices that are still copying the file
	Schedule        schedule
	Restarts        apitypes.Restarts
	RestartSchedule schedule
}

// CommonVersion returns the version that all offices are known to run, or "".
func (u updates) CommonVersion() string {
	if len(u.Offices) == 0 || len(u.Unreachable) > 0 {
		return ""
	}
	version := u.Offices[0].Version
	for _, o := range u.Offices {
		if o.Version != version || o.State == apitypes.UpdateRunning { // it may still be rolled back
			return ""
		}
	}
	return version
}

// ShowsObstacle reports whether it matters now why an office's server cannot be restarted.
func (u updates) ShowsObstacle(o apitypes.OfficeRestart) bool {
	return o.Machine.Restart != apitypes.RestartNotNeeded || u.Restarts.Hour != nil
}

// schedule is a nightly hour, with the choices of its form.
type schedule struct {
	Hours    [24]int
	Selected int // one of Hours, or -1
}

func newSchedule(hour *int) schedule {
	s := schedule{Selected: -1}
	if hour != nil {
		s.Selected = *hour
	}
	for h := range s.Hours {
		s.Hours[h] = h
	}
	return s
}

// postedHour returns the hour that a schedule's form has submitted.
func postedHour(r *http.Request) (int, error) {
	hour, err := strconv.Atoi(r.PostFormValue("hour"))
	if err != nil {
		return 0, apitypes.Errorf(apitypes.Usage, "update.hour", "%q is not a valid hour.", r.PostFormValue("hour"))
	}
	return hour, nil
}

func (s *Server) updatesPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Page, x.Command, x.JSON = "updates", "posthouse update status", "/api/v1/updates"
	var out updates
	if out.Updates, err = api.Updates.Call(ctx, s.node); err != nil {
		return err
	}
	for i, o := range out.Offices {
		if o.Text == "" && !o.LastChecked.IsZero() { // Text explains a missing or unreachable repository
			out.HasChecked = true
		}
		if o.Newest == "" {
			continue
		}
		if out.Newest == nil || len(o.ReleaseNotes) > 0 { // branch-only offices come first, and their word counts least
			out.Newest = &out.Offices[i]
		}
		if o.File == apitypes.UpdateFileArriving {
			out.Postponed = x.Status.Master
		}
		if o.CanStart() || o.File == apitypes.UpdateFileArriving {
			out.Updatable++
		}
	}
	out.Restarts, err = api.Restarts.Call(ctx, s.node)
	out.Schedule, out.RestartSchedule = newSchedule(out.Hour), newSchedule(out.Restarts.Hour)
	x.Body = out
	return err
}

// uploadUpdate is like act, but streams the file.
func (s *Server) uploadUpdate(pages http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, ok := s.authorize(w, r, updatesPath)
		if !ok {
			return
		}
		request, file, err := browserfiles.ReadUpload(r)
		if err == nil {
			_, err = api.SendUpdateFile(ctx, s.node, file, request.Size, func(int64) {})
		}
		if err != nil {
			if r.ProtoMajor == 1 { // a browser that is still sending would show a broken connection instead of the reason
				_, _ = io.CopyN(io.Discard, r.Body, 2*updatefile.MaxBytes)
			}
			pages.ServeHTTP(w, asPageRequest(context.WithValue(r.Context(), undoneKey{}, err), r, &url.URL{Path: updatesPath}))
			return
		}
		message := i18n.Text("The update file's signature is valid, and the offices are copying it. Nothing is installed yet.")
		http.Redirect(w, r, s.say(r, updatesPath, message, ""), http.StatusSeeOther)
	}
}

func (s *Server) routeUpdates(mux router) {
	mux.HandleFunc("GET "+updatesPath, s.page(s.updatesPage))
	mux.HandleFunc("POST /act/updates-upload", s.uploadUpdate(mux))
	acts := map[string]action{}
	acts["updates-withdraw"] = func(ctx context.Context, _ *http.Request) (done, error) {
		return done{Back: updatesPath, Message: i18n.Text("The update file was removed.")}, api.RemoveUpdateFile.Do(ctx, s.node, api.None{})
	}
	acts["update"] = func(ctx context.Context, r *http.Request) (done, error) {
		return done{Back: updatesPath, Quiet: true}, api.StartUpdate.Do(ctx, s.node, r.PostFormValue("name"))
	}
	acts["updates-look"] = func(ctx context.Context, _ *http.Request) (done, error) {
		return done{Back: updatesPath, Message: "The offices are checking for updates. The result will appear here in a few seconds."},
			api.CheckForUpdates.Do(ctx, s.node, false)
	}
	acts["updates-all"] = func(ctx context.Context, _ *http.Request) (done, error) {
		return done{Back: updatesPath, Quiet: true}, api.ChangeUpdates.Do(ctx, s.node, apitypes.UpdatesChange{Now: true})
	}
	acts["updates-night"] = func(ctx context.Context, r *http.Request) (done, error) {
		hour, err := postedHour(r)
		if err != nil {
			return done{Back: updatesPath}, err
		}
		return done{Back: updatesPath, Message: "Saved."}, api.ChangeUpdates.Do(ctx, s.node, apitypes.UpdatesChange{Hour: &hour})
	}
	acts["restart"] = func(ctx context.Context, r *http.Request) (done, error) {
		return done{Back: restartsPath}, api.RestartOffice.Do(ctx, s.node, apitypes.RestartRequest{Office: r.PostFormValue("name")})
	}
	acts["restarts-all"] = func(ctx context.Context, _ *http.Request) (done, error) {
		return done{Back: restartsPath}, api.RestartAll.Do(ctx, s.node, api.None{})
	}
	acts["restarts-night"] = func(ctx context.Context, r *http.Request) (done, error) {
		hour, err := postedHour(r)
		if err != nil {
			return done{Back: restartsPath}, err
		}
		return done{Back: restartsPath, Message: "Saved."}, api.ScheduleRestarts.Do(ctx, s.node, apitypes.RestartSchedule{Hour: &hour})
	}
	s.routeActions(mux, acts)
}
