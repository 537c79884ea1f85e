package activesync

import (
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strings"

	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/labels"
)

// A message's categories (MS-ASEMAIL section 2.2.2.16) are the names of its labels. In its version, the digits of the flags are
// followed by a token for each name, which tells what the device has added or removed.
var categoryTokens = regexp.MustCompile(`\(.*\)`)

func categoryVersion(names ...string) string {
	var tokens []string
	for _, name := range names {
		tokens = append(tokens, fmt.Sprintf("(%x)", crc32.ChecksumIEEE([]byte(name))))
	}
	slices.Sort(tokens)
	return strings.Join(slices.Compact(tokens), "")
}

// loadMailFolders lists the mail folders, and keeps the labels that come with them.
func (r *request) loadMailFolders() ([]access.Folder, error) {
	folders, err := r.mail.Folders(r.ctx)
	r.labels = access.OwnLabels(folders)
	r.language = r.h.Notify.Language(r.who.Mailbox).Code
	return folders, err
}

// categoriesOf returns the names of the labels among flags. It needs a call of loadMailFolders.
func (r *request) categoriesOf(flags []mailstore.Flag) (names []string) {
	for _, l := range r.labels.Of(flags) {
		names = append(names, l.Title(r.language))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// renderCategories returns an empty element for a message without labels, which removes the device's categories.
func (r *request) renderCategories(m *access.Message) *wbxml.Node {
	n := wbxml.New("Categories")
	for _, name := range r.categoriesOf(m.Flags) {
		n.Add(wbxml.Text("Category", name))
	}
	return n
}

// omitUnchangedCategories removes the element from the update of a message that neither had nor has labels. Before 1.5, categories
// stayed on the device, and it would remove them.
func omitUnchangedCategories(item *wbxml.Node, oldVersion, newVersion string) {
	if oldVersion != outdated && oldVersion != movedIn && !categoryTokens.MatchString(oldVersion+newVersion) {
		item.Children = slices.DeleteFunc(item.Children, func(field *wbxml.Node) bool { return field.Name == "Categories" })
	}
}

// applyCategories applies the categories in an edit, if it has the element. Changes that the device has not seen yet remain.
func (r *request) applyCategories(e *edit, m *access.Message) error {
	element := e.Find("ApplicationData", "Categories")
	if element == nil {
		return nil
	}
	if len(element.Elements()) > mailstore.MaxKeywords {
		return syncBadItem
	}

	var names []string
	for _, n := range element.All("Category") {
		names = append(names, n.Text())
	}

	before := r.flagVersion(m.Flags)
	if e.known != nil && e.known.Version != outdated && e.known.Version != movedIn {
		before = e.known.Version
		rest := categoryTokens.ReplaceAllString(before, "")
		e.known.Version = rest[:len(syncedFlags)] + categoryVersion(names...) + rest[len(syncedFlags):]
	}
	wasKnown := func(name string) bool { return strings.Contains(before, categoryVersion(name)) }

	var removed []mailstore.Flag
	for _, l := range r.labels.Of(m.Flags) {
		if wasKnown(l.Title(r.language)) && !slices.ContainsFunc(names, l.IsNamed) {
			removed = append(removed, l.Keyword)
		}
	}

	r.drafts = nil
	err := r.addLabels(m.ID, slices.DeleteFunc(names, wasKnown))
	if isAny(err, labels.ErrInvalid, labels.ErrTooMany, mailstore.ErrTooMany) {
		return syncBadItem
	} else if err != nil {
		return err
	}
	return r.mail.SetFlags(r.ctx, []access.ID{m.ID}, mailstore.FlagsRemove, removed...)
}

// addLabels labels a message, and creates the labels that the mailbox lacks.
func (r *request) addLabels(id access.ID, names []string) error {
	var keywords []mailstore.Flag
	for _, name := range names {
		found := r.labels.Filter(func(l labels.Label) bool { return !l.IsDeleted && l.IsNamed(name) })
		if len(found) == 0 {
			created, err := r.mail.ChangeLabel(r.ctx, "", labels.Label{Name: name})
			if err != nil {
				return err
			}
			found = labels.Set{created}
			r.labels = labels.Merge(found, r.labels)
		}
		keywords = append(keywords, found[0].Keyword)
	}
	return r.mail.SetFlags(r.ctx, []access.ID{id}, mailstore.FlagsAdd, keywords...)
}
