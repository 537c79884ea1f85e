package ui

import (
	"context"
	"net/http"
	"strings"
	"time"

	"posthouse/appliance/admin/protect"
	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

func (s *Server) showDiskKey(ctx context.Context, r *http.Request) (done, error) {
	d := done{Back: officePath(r.PostFormValue("name"))}
	key, err := api.ShowDiskKey.Call(ctx, s.node, apitypes.DiskKey{Office: r.PostFormValue("name")})
	if err != nil {
		return d, err
	}

	sheet := protect.NewDiskKeySheet(i18n.FromRequest(r), s.d.Company.Name(), key, time.Now())
	return d, &page{"backupkey", frame{Title: "Recovery key", Body: sheet}}
}

func (s *Server) confirmDiskKey(ctx context.Context, r *http.Request) (done, error) {
	key := apitypes.DiskKey{Office: r.PostFormValue("name"), Key: r.PostFormValue("key")}
	return done{Back: officePath(key.Office)}, api.ConfirmDiskKey.Do(ctx, s.node, key)
}

func (s *Server) approveUnlock(ctx context.Context, r *http.Request) (done, error) {
	approval := apitypes.UnlockApproval{Office: r.PostFormValue("name"), Address: strings.TrimSpace(r.PostFormValue("address"))}
	return done{Back: officePath(approval.Office)}, api.ApproveUnlock.Do(ctx, s.node, approval)
}
