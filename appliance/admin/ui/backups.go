package ui

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/admin/protect"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mesh"
)

const backupsPath = "/backups"

func (s *Server) routeBackups(mux router) {
	mux.HandleFunc("GET "+backupsPath, s.page(s.backupsPage))
	s.routeActions(mux, map[string]action{"backup": s.changeBackups, "backup-now": s.backUpNow, "backup-verify": s.verifyBackups,
		"backup-confirm-key": s.checkBackupKey})
}

func (s *Server) backupsPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Page, x.Command, x.JSON = "backups", "posthouse backup status", "/api/v1/backup"
	var b backupsBody
	if b.Backup, err = api.Backup.Call(ctx, s.node); err == nil && b.On {
		b.Drills = s.backupDrills(ctx)
	}
	x.Body = b
	return err
}

type backupsBody struct {
	apitypes.Backup
	Drills []apitypes.ReplicaStatus
}

// RestoreTime returns how long a restore takes if the backups are stored at to.
func (b backupsBody) RestoreTime(members []apitypes.Member, to string) protect.RestoreTime {
	return protect.EstimateRestore(b.Backup, members, to)
}

// backupDrills returns the offices whose drill is running, has checked backups or has found a problem.
func (s *Server) backupDrills(ctx context.Context) []apitypes.ReplicaStatus {
	list, err := api.Replicas.Call(ctx, s.node)
	if err != nil {
		s.d.Log.Debug("the Backups page lacks the drills", "err", err)
	}
	return slices.DeleteFunc(list.Offices, func(o apitypes.ReplicaStatus) bool {
		hasResult := o.Drill != nil && (o.Drill.BackupFiles > 0 || len(o.Drill.Problems) > 0)
		return !hasResult && o.DrillProgress == nil
	})
}

func (s *Server) changeBackups(ctx context.Context, r *http.Request) (done, error) {
	keep, err := retentionOf(r)
	if err != nil {
		return done{Back: backupsPath}, err
	}
	change := apitypes.BackupChange{To: cmp.Or(strings.TrimSpace(r.PostFormValue("folder")), r.PostFormValue("to")),
		NewKey: r.PostFormValue("new_key") != "", Keep: keep, Bucket: bucketAccessOf(r), Via: r.PostFormValue("via")}
	if r.PostForm.Has("compress") { // a hidden field follows the checkbox
		change.Compress = new(r.PostFormValue("compress") == "yes")
	}
	if r.PostForm.Has("lock_days") {
		days, err := strconv.Atoi(cmp.Or(strings.TrimSpace(r.PostFormValue("lock_days")), "0"))
		if err != nil {
			days = -1 // the operation names the valid range
		}
		change.LockDays = &days
	}

	b, err := api.ChangeBackup.Call(ctx, s.node, change)
	if err != nil || b.Key == "" {
		return done{Back: backupsPath}, err
	}
	return done{}, s.backupKey(r, b)
}

func (s *Server) backUpNow(ctx context.Context, _ *http.Request) (done, error) {
	d := done{Back: backupsPath, Message: i18n.Text("Backups started.")}
	if err := api.BackUpNow.Do(ctx, s.node, apitypes.BackupRequest{AllOffices: true}); err != nil {
		return d, err
	}

	status, err := api.Status.Call(ctx, s.node)
	isAbsent := func(m apitypes.Member) bool {
		return m.State == string(mesh.Unreachable) || m.State == string(mesh.Left)
	}
	if slices.ContainsFunc(status.Members, isAbsent) {
		d.Message = i18n.Text("Backups started, except at the offices that are not responding.")
	}
	return d, err
}

func (s *Server) verifyBackups(ctx context.Context, _ *http.Request) (done, error) {
	start, err := api.VerifyReplicas.Call(ctx, s.node, api.None{})
	d := done{Back: backupsPath, Message: i18n.Text("The backups are being verified.")}
	if len(start.Unreachable) > 0 {
		d.Message = i18n.Text("Verification started, except at the offices that are not responding.")
	}
	return d, err
}

func (s *Server) checkBackupKey(ctx context.Context, r *http.Request) (done, error) {
	return done{Back: backupsPath}, api.ConfirmBackupKey.Do(ctx, s.node, apitypes.BackupKeyConfirmation{Key: r.PostFormValue("key")})
}
