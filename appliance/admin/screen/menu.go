package screen

import (
	"context"

	"posthouse/appliance/admin/screen/form"
)

func (s *screen) showMenu() {
	s.step = 0
	s.useStoredLanguage()
	menu := s.showMenu
	var rows []form.Row
	add := func(name string, action func()) { rows = append(rows, form.Row{Text: name, OnPress: action}) }
	if s.facts.needsSetup() {
		add(s.T("Set up this office"), s.setUpNetwork)
	}
	add(s.T("Network"), func() { s.showNetwork(menu, menu) })
	add(s.T("Connection check"), func() { s.showCheck(menu) })
	add(s.T("Time"), func() { s.showTime(menu) })
	add(s.T("Language and keyboard"), func() { s.showLanguage(menu, menu) })
	add(s.T("Password"), func() { s.showNewPassword(menu, menu) })
	add("SSH", s.showSSH)
	add(s.T("Restart§machine"), func() { s.confirmOutage(s.T("Restart§machine"), s.machine.Restart) })
	add(s.T("Shut down§machine"), func() { s.confirmOutage(s.T("Shut down§machine"), s.machine.ShutDown) })
	add(s.T("Shell (for experts)"), s.openShell)
	s.show(func() form.Page { return s.dialog(s.T("Menu"), rows, s.showHome) })
}

// confirm asks before an action that does harm. Back is the default button.
func (s *screen) confirm(name, effect string, back, action func()) {
	s.show(func() form.Page {
		return form.Page{Title: name, Rows: []form.Row{{Text: effect}}, OnEscape: back,
			Buttons: []form.Button{button(name, action), button(s.T("Back"), back)}}
	})
}

func (s *screen) confirmOutage(name string, action func(context.Context) error) {
	effect := s.T("This office's users cannot use mail or calendars until the machine is running again. " +
		"Mail for them waits at the other offices or at the senders.")
	if s.facts.self().IsEncrypted {
		effect += " " + s.T("The disk is encrypted. If the master is unreachable at the next start, you need the recovery key.")
	}
	s.confirm(name, effect, s.showMenu, func() { s.work(name, action, s.showHome) })
}

func (s *screen) openShell() {
	var err error
	s.terminal.Suspend(func() { err = s.machine.Shell(s.T("To return to the status, type exit and press Enter.")) })
	if err != nil {
		s.showError(err)
		return
	}
	s.showHome()
}
