package ui

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/admin/protect"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/core/i18n/phrase"
)

const protectPath = "/protect"

func (s *Server) routeProtect(mux router) {
	mux.HandleFunc("GET "+protectPath, s.page(s.protectPage))
	s.routeActions(mux, map[string]action{
		"protect":         s.turnOnProtections,
		"protect-decline": s.declineProtection,
		"protect-key":     s.confirmBackupKey,
	})
}

// protectionPlace is the title of a protection and the page with its settings.
type protectionPlace struct {
	Title i18n.Text
	Link  string
}

var protectionPlaces = map[string]protectionPlace{
	apitypes.ProtectFilter:   {Title: "Spam and virus filter", Link: filterPage},
	apitypes.ProtectReplicas: {Title: "Replicas", Link: replicasPath},
	apitypes.ProtectBackups:  {Title: "Backups", Link: backupsPath},
	apitypes.ProtectArchive:  {Title: "Archive§folder", Link: "/archive"},
}

// protectionCard is one protection on the page "Protect the company".
type protectionCard struct {
	apitypes.PlannedProtection
	protectionPlace
	Status, Purpose *phrase.Message
	CanTurnOn       bool
	IsSelected      bool
}

// protectBody is the body of the page "Protect the company".
type protectBody struct {
	Cards            []protectionCard
	BackupTo         string
	IsBackupToFolder bool
	IsKeyUnconfirmed bool
	CanTurnOn        bool
	IsDecided        bool
}

// ArchiveYears returns the retention periods that the page offers.
func (protectBody) ArchiveYears() []int { return []int{1, 3, 5, 7, 10} }

func (s *Server) protectPage(ctx context.Context, x *frame, r *http.Request) error {
	x.Page = "protect"
	x.Command = "posthouse protect"
	x.JSON = "/api/v1/protect"
	plan, err := api.PlanProtection.Call(ctx, s.node, apitypes.ProtectionPlanRequest{BackupTo: r.URL.Query().Get("to")})
	if err != nil {
		return err
	}

	body := protectBody{BackupTo: plan.BackupTo, IsKeyUnconfirmed: plan.IsKeyUnconfirmed, IsDecided: true}
	body.IsBackupToFolder = strings.HasPrefix(plan.BackupTo, "/")
	for _, p := range plan.Protections {
		_, isBlocked := p.Obstacle()
		card := protectionCard{
			PlannedProtection: p,
			protectionPlace:   protectionPlaces[p.Name],
			Status:            protect.Status(p),
			Purpose:           protect.Purpose(p.Name),
			CanTurnOn:         p.State != apitypes.ProtectionOn && !p.IsUnavailable,
			IsSelected:        p.IsUndecided() && !isBlocked && p.Name != apitypes.ProtectArchive, // that needs a period
		}
		body.IsKeyUnconfirmed = body.IsKeyUnconfirmed || p.IsAutomatic && p.IsSetupKeyUnconfirmed
		body.Cards = append(body.Cards, card)
		body.CanTurnOn = body.CanTurnOn || card.CanTurnOn
		body.IsDecided = body.IsDecided && !p.IsUndecided()
	}
	x.Body = body
	return nil
}

// turnOnProtections turns on the selected protections. One that fails does not stop the others.
func (s *Server) turnOnProtections(ctx context.Context, r *http.Request) (done, error) {
	l := i18n.FromContext(ctx)
	d := done{Back: protectPath}
	selected := r.PostForm["on"]
	folder := strings.TrimSpace(r.PostFormValue("folder"))
	if folder != "" && !slices.Contains(selected, apitypes.ProtectBackups) {
		return d, apitypes.Errorf(apitypes.Usage, "protect.folder", "A backup folder was entered, but backups are not selected.")
	}
	if !slices.ContainsFunc(selected, func(name string) bool { return protect.CheckName(name) == nil }) {
		return d, apitypes.Errorf(apitypes.Usage, "protect.none", "Select at least one protection.")
	}
	archiveDays, hasPeriod := protect.ParseArchivePeriod(r.PostFormValue("period"))
	if slices.Contains(selected, apitypes.ProtectArchive) && !hasPeriod {
		return d, apitypes.Errorf(apitypes.Usage, "protect.period", "Choose how long the archive keeps mail.")
	}

	var backups apitypes.Backup
	var turnedOn, failures []string
	// Backups come last, so that nothing can delay or replace the page with their key.
	for _, name := range []string{apitypes.ProtectFilter, apitypes.ProtectReplicas, apitypes.ProtectArchive, apitypes.ProtectBackups} {
		if !slices.Contains(selected, name) {
			continue
		}
		var err error
		if name == apitypes.ProtectBackups {
			backups, err = s.turnOnBackups(ctx, r, cmp.Or(folder, r.PostFormValue("to")), &d)
		} else {
			_, err = protect.TurnOn(ctx, s.node, name, protect.Options{ArchiveDays: archiveDays})
		}

		title := l.T(string(protectionPlaces[name].Title))
		if _, needsConfirmation := errors.AsType[*question](err); needsConfirmation {
			return d, err
		}
		if err != nil {
			e := s.explain(err)
			failures = append(failures, l.T("Not turned on: %s.", title), l.Render(e.TextPhrase()), l.Render(e.NextPhrase()))
		} else {
			turnedOn = append(turnedOn, title)
		}
	}

	d.Warning = strings.TrimSpace(strings.Join(failures, " "))
	if len(turnedOn) == 0 {
		return d, &apitypes.Error{Kind: apitypes.Conflict, Code: "protect.failed", Text: d.Warning}
	}
	d.Message = l.T("Turned on: %s.", strings.Join(turnedOn, ", "))
	if backups.Key == "" {
		return d, nil
	}
	sheet := s.backupKey(r, backups)
	sheet.Warning = d.Warning
	return d, sheet
}

// turnOnBackups refuses a location with an obstacle that the page has not shown. d then leads to the page for that location.
func (s *Server) turnOnBackups(ctx context.Context, r *http.Request, to string, d *done) (sheet apitypes.Backup, err error) {
	if to != r.PostFormValue("shown") {
		plan, err := api.PlanProtection.Call(ctx, s.node, apitypes.ProtectionPlanRequest{BackupTo: to})
		if err != nil {
			return sheet, err
		}
		backups := protect.Find(plan, apitypes.ProtectBackups)
		if obstacle, isBlocked := backups.Obstacle(); isBlocked && backups.State != apitypes.ProtectionOn {
			d.Back = protectPath + "?to=" + url.QueryEscape(to)
			return sheet, protect.Refusal(obstacle)
		}
	}
	return protect.TurnOn(ctx, s.node, apitypes.ProtectBackups, protect.Options{BackupTo: to})
}

func (s *Server) declineProtection(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: protectPath}, api.DeclineProtection.Do(ctx, s.node, apitypes.ProtectionRefusal{Name: r.PostFormValue("name")})
}

func (s *Server) confirmBackupKey(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: protectPath}, api.ConfirmBackupKey.Do(ctx, s.node, apitypes.BackupKeyConfirmation{Key: r.PostFormValue("key")})
}

// undecidedProtections returns the titles of the protections that are neither on nor declined, for the template
// "protect-first". It returns none to an administrator who cannot decide.
func (s *Server) undecidedProtections(ctx context.Context) (titles []i18n.Text, err error) {
	if !api.IsAllowed(apitypes.ActorFromContext(ctx).Role, api.ProtectionChoices) {
		return nil, nil
	}
	choices, err := api.ProtectionChoices.Call(ctx, s.node)
	for _, name := range choices.Undecided() {
		titles = append(titles, protectionPlaces[name].Title)
	}
	return titles, err
}
