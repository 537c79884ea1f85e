package ui

import (
	"net/http"
	"time"

	"posthouse/appliance/admin/protect"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// backupKey returns the page that shows the backup key once, for printing or saving. It leads to the page where the key is typed back.
func (s *Server) backupKey(r *http.Request, b apitypes.Backup) *page {
	sheet := protect.NewKeySheet(i18n.FromRequest(r), s.d.Company.Name(), b, time.Now())
	return &page{"backupkey", frame{Title: "Backup key", Body: sheet}}
}
