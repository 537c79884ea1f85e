package migration

import (
	"testing"

	"posthouse/appliance/core/apitypes"
)

// A caller that sees an import end may start the next one at once. That is refused while the
// result is still being saved, so the import has to be reported as running until then.
func TestAnImportRunsUntilTheNextOneCanStart(t *testing.T) {
	o := newOffice(t)
	importer := o.start()
	o.must(importer.runner.begin(t.Context(), fromOld))
	o.must(importer.d.writeRecord(t.Context(), importer.runner.queue[0].mailbox, record{ImportState: apitypes.ImportState{
		Progress: apitypes.Progress{Error: "Wrong password."}, Reason: apitypes.ImportLoginFailed}}))
	if s := o.anna(importer); !s.Running || s.Error != "" || s.Reason != "" {
		t.Errorf("state = %+v; want it running and without a result", s)
	}
}
