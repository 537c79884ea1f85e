package webmail

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/labels"
)

// mailboxLabels holds the labels of the user's own and shared mailboxes, by the name of their inbox.
type mailboxLabels map[string]labels.Set

func labelsIn(folders []access.Folder) mailboxLabels {
	all := mailboxLabels{}
	for _, f := range folders {
		if mailbox := cmp.Or(f.Shared, inbox); all[mailbox] == nil {
			all[mailbox] = labels.Merge(f.Labels) // which checks those from another office
		}
	}
	return all
}

// of returns the labels of the mailbox that has a folder.
func (all mailboxLabels) of(folder string) labels.Set {
	if set, ok := all[inboxOf(folder)]; ok {
		return set
	}
	return all[inbox]
}

// shownLabel is a label on a page.
type shownLabel struct {
	Keyword   mailstore.Flag
	Title     string
	Color     int
	URL       string // of its messages; set only in the sidebar
	IsCurrent bool   // its messages are listed or, in a menu, the open conversation has it
}

// showLabels returns labels sorted by their titles.
func showLabels(lang *i18n.Language, set labels.Set) (shown []shownLabel) {
	for _, l := range set {
		shown = append(shown, shownLabel{Keyword: l.Keyword, Title: l.Title(lang.Code), Color: l.ShownColor()})
	}
	slices.SortFunc(shown, func(a, b shownLabel) int { return strings.Compare(access.Fold(a.Title), access.Fold(b.Title)) })
	return shown
}

// threadLabels returns the labels of a row.
func (p *readPage) threadLabels(t thread) []shownLabel {
	flags := slices.Clone(t.Keywords)
	for _, m := range t.shown {
		flags = append(flags, m.Flags...)
	}
	return showLabels(p.lang, p.labels.of(t.shown[0].Folder).Of(flags))
}

// ConversationLabels returns the labels of the messages that the toolbar of the open conversation changes.
func (p *readPage) ConversationLabels() []shownLabel { return showLabels(p.lang, p.openLabels()) }

func (p *readPage) openLabels() labels.Set {
	refs := strings.Fields(p.ConversationRefs())
	var flags []mailstore.Flag
	for _, m := range p.Conversation.Messages {
		if slices.Contains(refs, m.Ref().String()) {
			flags = append(flags, m.Flags...)
		}
	}
	return p.labels.of(p.Conversation.folder.name).Of(flags)
}

// arrangeLabels fills in the sidebar's labels, which are those of the listed mailbox.
func (p *readPage) arrangeLabels() {
	p.Labels = showLabels(p.lang, p.labels.of(p.mailbox()).Listed())
	for i := range p.Labels {
		l := &p.Labels[i]
		at := location{Search: `label:"` + l.Title + `"`}
		if strings.Contains(l.Title, `"`) {
			at.Search = "label:" + string(l.Keyword)
		}
		if box := p.shared.containing(p.mailbox()); box != nil {
			at.Scope = box.Name
		}

		l.URL = at.ListURL()
		l.IsCurrent = p.Folder == "" && p.Search == at.Search && !p.IsEverywhere()
		if l.IsCurrent {
			p.Name = l.Title
		}
	}
}

// LabelsTitle returns the heading of the sidebar's labels.
func (p *readPage) LabelsTitle() string { return labelsTitle(p.lang, p.shared.containing(p.mailbox())) }

func labelsTitle(lang *i18n.Language, box *SharedMailbox) string {
	if box == nil {
		return lang.T("Labels")
	}
	return lang.T("Labels in %s", box.Title)
}

// LabelsURL returns the URL at which the listed mailbox's labels are managed, or "" if the user may not do that.
func (p *readPage) LabelsURL() string {
	if p.listed.IsReadOnly || p.listed.IsPartial {
		return ""
	}
	return labelsURL(p.mailbox())
}

func labelsURL(mailbox string) string {
	return "/webmail?" + url.Values{panelParam: {"labels"}, "in": {mailbox}}.Encode()
}

// Labels returns the entries of the toolbar's menu.
func (t toolbar) Labels() []shownLabel {
	if t.Conversation == nil {
		return t.page.Labels
	}

	current := t.page.openLabels()
	shown := showLabels(t.page.lang, labels.Merge(current, t.page.labels.of(t.name).Listed()))
	for i := range shown {
		_, shown[i].IsCurrent = current.Find(shown[i].Keyword)
	}
	return shown
}

// labelPlaceholder, followed by a name, is the flag for "label:" in a parsed search. Each mailbox has its own keyword for
// the name; see bindLabels. No message has such a flag.
const labelPlaceholder = "label "

// findLabels returns the labels that best match the value of "label:".
func findLabels(lang *i18n.Language, set labels.Set, typed string) labels.Set {
	if exact := set.Filter(func(l labels.Label) bool { return l.IsNamed(typed) }); len(exact) > 0 {
		return exact
	}

	simplify := func(name string) string { return strings.ReplaceAll(access.Fold(name), " ", "-") }
	return set.Filter(func(l labels.Label) bool {
		isEscapedName := string(l.Keyword) == typed && strings.Contains(l.Title(lang.Code), `"`)
		return isEscapedName || simplify(l.Title(lang.Code)) == simplify(typed)
	})
}

// namesLabel reports whether the value of "label:" means a label, and not a folder as it does in mail imported from Gmail.
func namesLabel(v *request, folders []access.Folder, mailbox, typed string) bool {
	all := labelsIn(folders)
	if len(findLabels(v.Lang, all.of(mailbox).Listed(), typed)) > 0 {
		return true
	}
	for _, set := range all {
		if len(findLabels(v.Lang, set, typed)) > 0 {
			return findFolder(v, folders, typed, mailbox) == ""
		}
	}
	return false
}

// knownFolders returns the user's folders. If they cannot be listed, the search that needs them fails too.
func (v *request) knownFolders() []access.Folder {
	folders, _ := v.Mail.Folders(v.Context())
	return folders
}

// bindLabels returns q with its placeholders replaced by the keywords of the mailbox that has a folder.
func bindLabels(q access.Query, lang *i18n.Language, folders func() []access.Folder, folder string) access.Query {
	bind := func(q access.Query) access.Query { return bindLabels(q, lang, folders, folder) }
	bound := q
	bound.Not, bound.Or, bound.WithFlags = nil, nil, nil
	for _, excluded := range q.Not {
		bound.Not = append(bound.Not, bind(excluded))
	}
	for _, pair := range q.Or {
		bound.Or = append(bound.Or, [2]access.Query{bind(pair[0]), bind(pair[1])})
	}

	for _, flag := range q.WithFlags {
		var alternatives []access.Query
		if name, isLabel := strings.CutPrefix(string(flag), labelPlaceholder); isLabel {
			for _, l := range findLabels(lang, labelsIn(folders()).of(folder), name) {
				alternatives = append(alternatives, access.Query{WithFlags: []mailstore.Flag{l.Keyword}})
			}
		}
		if len(alternatives) == 0 {
			bound.WithFlags = append(bound.WithFlags, flag)
		} else {
			narrow(&bound, anyOf(alternatives...))
		}
	}
	return bound
}
