package screen

import (
	"context"
	"slices"
	"time"

	"posthouse/appliance/admin/screen/form"
)

// describeDiskLock replaces the status at a locked office. The recovery key needs no password, because it cannot be guessed.
func (s *screen) describeDiskLock() form.Page {
	unlock := func(context.Context) error {
		defer time.Sleep(2 * time.Second) // until the locked office has noticed the key
		return s.machine.UnlockDisk(s.recoveryKey)
	}
	submit := func() { s.work(s.T("Unlocking"), unlock, s.showHome) }

	rows := []form.Row{problem(s.explain(s.facts.diskLock)), {}, {Label: s.T("Recovery key"), Input: &s.recoveryKey}, {}}
	return form.Page{
		Title:   s.T("Unlock this office"),
		Rows:    slices.Concat(rows, s.machineProblems(), s.machineRows()),
		OnF2:    s.unlock,
		Buttons: []form.Button{button(s.T("Menu"), s.unlock), button(s.T("Unlock"), submit)},
	}
}
