package webmail

import (
	"net/url"

	"posthouse/appliance/core/i18n"
)

// panelParam selects a panel: a small page that panel.js shows as a dialog above the mail page.
const panelParam = "panel"

// showPage serves the mail page or one of its panels.
func (s *Webmail) showPage(v *request) error {
	switch v.URL.Query().Get(panelParam) {
	case "search":
		return s.showSearchForm(v)
	case "shortcuts":
		return s.showShortcuts(v)
	case "unsubscribe":
		return s.confirmUnsubscribe(v)
	case "labels":
		return s.showLabelsPage(v)
	case "print":
		return s.showPrintView(v)
	case "recall":
		return s.confirmRecall(v)
	case "task":
		return s.showTaskForm(v)
	case "today":
		return s.showToday(v)
	}
	return s.read(v)
}

// panelURL returns the URL of a panel that belongs to the list of p.
func (p location) panelURL(name string) string {
	p.Offset = 0
	q := mailPage(p.ListURL()).Query()
	q.Set(panelParam, name)
	return (&url.URL{Path: "/webmail", RawQuery: q.Encode()}).String()
}

// shortcutGroup is a section of the list of keyboard shortcuts.
type shortcutGroup struct {
	Title     i18n.Text
	Shortcuts []shortcut
}

type shortcut struct {
	Keys   []string // alternatives
	Action i18n.Text
}

func shortcutGroups() []shortcutGroup {
	entry := func(action i18n.Text, keys ...string) shortcut { return shortcut{keys, action} }
	return []shortcutGroup{
		{i18n.Text("Navigation"), []shortcut{
			entry(i18n.Text("Next conversation"), "j"),
			entry(i18n.Text("Previous conversation"), "k"),
			entry(i18n.Text("Next message in the conversation"), "n"),
			entry(i18n.Text("Previous message in the conversation"), "p"),
			entry(i18n.Text("Back to the list"), "u"),
			entry(i18n.Text("Go to Inbox"), "g i"),
			entry(i18n.Text("Search mail"), "/"),
			entry(i18n.Text("Keyboard shortcuts"), "?"),
		}},
		{i18n.Text("Actions"), []shortcut{
			entry(i18n.Text("Select"), "x"),
			entry(i18n.Text("Select all on this page"), "* a"),
			entry(i18n.Text("Deselect all"), "* n"),
			entry(i18n.Text("Archive"), "e"),
			entry(i18n.Text("Delete"), "#", "Del"),
			entry(i18n.Text("Move to…"), "v"),
			entry(i18n.Text("Labels"), "l"),
			entry(i18n.Text("Mute"), "m"),
			entry(i18n.Text("Snooze"), "b"),
			entry(i18n.Text("Flag"), "s"),
			entry(i18n.Text("Mark as read"), "Shift+I"),
			entry(i18n.Text("Mark as unread"), "Shift+U"),
			entry(i18n.Text("Mark as junk"), "!"),
			entry(i18n.Text("Create task…"), "t"),
			entry(i18n.Text("More actions"), ".", "Shift+F10"),
			entry(i18n.Text("Undo"), "z"),
		}},
		{i18n.Text("Writing"), []shortcut{
			entry(i18n.Text("Compose"), "c"),
			entry(i18n.Text("Reply"), "r"),
			entry(i18n.Text("Reply all"), "a"),
			entry(i18n.Text("Forward"), "f"),
			entry(i18n.Text("Insert link"), "Ctrl+K"),
			entry(i18n.Text("Send"), "Ctrl+Enter"),
			entry(i18n.Text("Save draft"), "Ctrl+S"),
			entry(i18n.Text("Save and close the draft"), "Esc"),
		}},
	}
}

// shortcutsPage is the data of shortcuts.html.
type shortcutsPage struct {
	Groups []shortcutGroup
	Back   string
}

func (s *Webmail) showShortcuts(v *request) error {
	page := shortcutsPage{shortcutGroups(), parseLocation(v.URL.Query()).ListURL()}
	return s.renderCompressed(v, "shortcuts.html", frame{Title: v.Lang.T("Keyboard shortcuts"), User: v.User, Body: page})
}
