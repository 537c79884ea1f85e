package doctor

import (
	"slices"
	"testing"

	"posthouse/appliance/core/alerts"
)

func TestOnlyALostCopyFails(t *testing.T) {
	var d doctor
	d.conditions = []alerts.Condition{{Name: alerts.NoCopy, Text: "none"}, {Name: alerts.DiskFull}, {Name: alerts.CopyLost, Text: "lost"}}
	want := []Finding{{Check: "copies", OK: true, IsNotice: true, Text: "none"}, {Check: "copies", Text: "lost"}}
	if got := d.copies(); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
}
