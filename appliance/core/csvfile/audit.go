package csvfile

import (
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
)

// WriteAuditHeader adds the column names of the audit log, which are those of the API.
func (w *Writer) WriteAuditHeader() {
	w.Write("at", "office", "by", "from", "text", "details", "received", "id")
}

// WriteAudit adds entries of the audit log, with times in zone, and calls Flush.
func (w *Writer) WriteAudit(entries []apitypes.AuditEntry, zone *time.Location) error {
	for _, e := range entries {
		var received string
		if !e.Received.IsZero() {
			received = e.Received.In(zone).Format(time.RFC3339)
		}
		w.Write(e.At.In(zone).Format(time.RFC3339), e.Office, e.By, e.From, e.Text, strings.Join(e.Details, "\n"), received, e.ID)
	}
	return w.Flush()
}
