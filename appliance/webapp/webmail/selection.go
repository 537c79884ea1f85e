package webmail

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/outbox"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

const (
	// maxSelected is the number of messages that a form may name.
	maxSelected = 2000
	// maxSelectAll is the number of messages that one action on a whole folder or search changes.
	maxSelectAll = 100_000
)

// selection holds the messages that an action applies to.
type selection struct {
	messages []access.Entry
	named    []access.Ref // as in the form; empty for "select all"
	folders  folderList   // loaded only for actions that remove messages from their folder

	missing     int  // named messages that are not where the page showed them
	drafts      int  // drafts that were left out
	isTruncated bool // more than maxSelectAll messages match
}

func errTooManySelected(v *request) error {
	return &userError{http.StatusUnprocessableEntity, v.Lang.T("Too many messages are selected. The limit is %d.", maxSelected)}
}

// selectMessages returns the messages that the form names or, for "select all", those of the folder
// or search at the URL in the field "list", which is back by default.
func (s *Webmail) selectMessages(v *request, back, action string) (sel *selection, err error) {
	sel = &selection{}
	access.Prefetch(v.Context(), v.Mail, access.View{})
	if removesFromFolder(action) {
		if sel.folders, err = v.Mail.Folders(v.Context()); err != nil {
			return nil, err
		}
	}
	if rendered, err := strconv.ParseInt(v.PostForm.Get("all"), 10, 64); err == nil {
		return sel, s.selectAll(v, sel, cmp.Or(v.PostForm.Get("list"), back), time.Unix(rendered, 0))
	}
	if sel.named = namedMessages(v.PostForm, action); len(sel.named) > maxSelected {
		return nil, errTooManySelected(v)
	}
	// A message that was moved to another folder since the page was rendered is not moved again, and
	// only the very copy that the page showed is deleted permanently.
	accept := isOnlyCopy
	if action == "erase" {
		accept = func(access.Ref, *access.Entry, int) bool { return false }
	} else if removesFromFolder(action) {
		accept = isInNamedFolder
	}
	sel.messages, err = locate(v.Context(), v.Mail, sel.named, accept)
	sel.missing = len(sel.named) - len(sel.messages)
	return sel, err
}

// selectAll selects the messages of a folder or search that had arrived when the page was rendered.
func (s *Webmail) selectAll(v *request, sel *selection, back string, rendered time.Time) error {
	u, err := url.Parse(back)
	if err != nil {
		return &userError{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	p := parseLocation(u.Query())
	q, err := s.query(v, &p)
	if err != nil {
		return err
	}
	if (q.Before.IsZero() || q.Before.After(rendered)) && p.Folder != outbox.ScheduledFolder { // which is dated ahead
		q.Before = rendered
	}
	names, err := s.searchedFolders(v, p, q)
	if err != nil {
		return err
	}
	for _, name := range names {
		bound := bindLabels(q.Query, v.Lang, v.knownFolders, name)
		found, err := v.Mail.SearchIDs(v.Context(), name, bound, maxSelectAll+1-len(sel.messages))
		if err != nil {
			return err
		}
		if sel.messages = append(sel.messages, found...); len(sel.messages) > maxSelectAll {
			break
		}
	}
	if sel.isTruncated = len(sel.messages) > maxSelectAll; sel.isTruncated {
		sel.messages = sel.messages[:maxSelectAll]
	}
	if len(sel.messages) <= maxSelected { // with stable IDs, undo can follow later moves
		sel.messages, err = locate(v.Context(), v.Mail, refsOf(sel.messages), isOnlyCopy)
	}
	return err
}

// namedMessages returns the distinct messages in a form. Each value of "id" is a conversation.
func namedMessages(form url.Values, action string) (refs []access.Ref) {
	conversations := form["id"]
	if len(conversations) == 0 { // without JavaScript, only the checkbox above the list is checked
		conversations = strings.Fields(form.Get("page"))
	}
	isNamed := map[access.ID]bool{}
	for _, conversation := range conversations {
		for text := range strings.FieldsSeq(conversation) {
			if ref, err := access.ParseRef(text); err == nil && !isNamed[ref.ID] {
				refs, isNamed[ref.ID] = append(refs, ref), true
			}
			if action == "flag" { // only the newest message of a conversation is flagged
				break
			}
		}
	}
	return refs
}

// selectionFields returns the fields with which a page that asks a question passes a form's selection on.
func selectionFields(form url.Values) url.Values {
	fields := url.Values{}
	for _, name := range []string{"id", "page", "all", "back", "next", "rendered"} {
		fields[name] = form[name]
	}
	return fields
}

// acceptCopy decides whether a message that is not where ref says is the one that ref meant. All
// copies of a message have the same stable ID; copies is their number.
type acceptCopy func(ref access.Ref, m *access.Entry, copies int) bool

func isInNamedFolder(ref access.Ref, m *access.Entry, _ int) bool {
	return m.ID.SharedNumber == ref.ID.SharedNumber && mailstore.SameFolder(m.ID.Folder, ref.ID.Folder)
}

// isOnlyCopy does not follow a message to another mailbox, which may have received its own copy.
func isOnlyCopy(ref access.Ref, m *access.Entry, copies int) bool {
	return isInNamedFolder(ref, m, copies) || copies == 1 && m.ID.SharedNumber == ref.ID.SharedNumber
}

// locate returns the current entries of those messages that can be found, each at most once.
func locate(ctx context.Context, mail access.Mail, refs []access.Ref, accept acceptCopy) (messages []access.Entry, err error) {
	found, err := mail.Locate(ctx, refs)
	if err != nil {
		return nil, err
	}
	isTaken := map[access.ID]bool{}
	for i, copies := range found {
		for _, m := range copies {
			if !isTaken[m.ID] && (m.ID == refs[i].ID || accept(refs[i], &m, len(copies))) {
				messages, isTaken[m.ID] = append(messages, m), true
				break
			}
		}
	}
	return messages, nil
}

// restrict removes the messages that the user cannot have meant: those outside the folders chosen
// on the page of folderQuestion, or else drafts that are selected together with other messages. A
// row of search results includes the drafts of its conversation.
func (sel *selection) restrict(v *request) {
	if v.PostForm.Has("all") && v.PostForm.Has("agreed") {
		sel.messages = slices.DeleteFunc(sel.messages, func(m access.Entry) bool { return !slices.Contains(v.PostForm["folder"], m.Folder) })
		return
	}
	isDrafts := map[string]bool{}
	for _, f := range sel.folders {
		isDrafts[f.Name] = f.Use == mailstore.Drafts
	}
	if slices.ContainsFunc(sel.messages, func(m access.Entry) bool { return !isDrafts[m.Folder] }) {
		selected := len(sel.messages)
		sel.messages = slices.DeleteFunc(sel.messages, func(m access.Entry) bool { return isDrafts[m.Folder] })
		sel.drafts = selected - len(sel.messages)
	}
}

// notes returns a sentence for each reason why selected messages were left unchanged.
func (sel *selection) notes(v *request) (notes []string) {
	if sel.missing > 0 {
		notes = append(notes, v.Lang.Count(sel.missing,
			"%d message had already been moved or deleted.|%d messages had already been moved or deleted."))
	}
	if sel.drafts > 0 {
		notes = append(notes, v.Lang.Count(sel.drafts, "%d draft was left in Drafts.|%d drafts were left in Drafts."))
	}
	if sel.isTruncated {
		notes = append(notes, v.Lang.T("An action applies to at most %d messages at a time, starting with the newest.", maxSelectAll))
	}
	return notes
}

// contains reports whether the text form of a Ref or ID refers to a selected message.
func (sel *selection) contains(text string) bool {
	ref, err := access.ParseRef(text)
	matches := func(other access.Ref) bool {
		return other.ID == ref.ID || other.StableID == ref.StableID && !ref.StableID.IsZero()
	}
	return err == nil && (slices.ContainsFunc(sel.named, matches) || slices.ContainsFunc(refsOf(sel.messages), matches))
}

// folderQuestionPage asks which folders an action on all search results applies to.
type folderQuestionPage struct {
	Total   int
	Folders []folder // Count is the number of results in a folder; IsCurrent checks its box
	Fields  url.Values
	Back    string
	Button  string
}

// folderQuestion returns the page to show before all search results are moved out of several
// folders, because some were filed there on purpose. It returns nil if there is nothing to ask.
func (sel *selection) folderQuestion(v *request, shared mailboxes, back, action string) *folderQuestionPage {
	button, ok := map[string]string{"archive": i18n.Text("Archive"), "delete": i18n.Text("Delete"), "junk": i18n.Text("Mark as junk"),
		"move": i18n.Text("Move"), "erase": i18n.Text("Delete permanently")}[action]
	if !ok || !v.PostForm.Has("all") || v.PostForm.Has("agreed") {
		return nil
	}
	counts := map[string]int{}
	for _, m := range sel.messages {
		counts[m.Folder]++
	}
	if len(counts) < 2 {
		return nil
	}
	p := &folderQuestionPage{Total: len(sel.messages), Back: back, Button: v.Lang.T(button)}
	p.Fields = url.Values{"do": {action}, "agreed": {"yes"}}
	for _, name := range []string{"back", "all", "to", "next"} {
		p.Fields.Set(name, v.PostForm.Get(name))
	}
	if movesToNewFolder(v.PostForm) {
		p.Fields.Set("do", newFolderAction)
		p.Fields.Set(newFolderField, v.PostForm.Get("to"))
	}
	special, own := sortFolders(v, sel.folders)
	for _, f := range sel.folders {
		if f.Shared != "" {
			own = append(own, folder{Folder: f, Title: shared.placeTitle(v, f)})
		}
	}
	searched := parseLocation(mailPage(back).Query()).mailbox()
	for _, f := range slices.Concat(special, own) {
		if f.Count = counts[f.Name]; f.Count > 0 {
			f.IsCurrent = f.Name == searched
			p.Folders = append(p.Folders, f)
		}
	}
	return p
}

func idsOf(messages []access.Entry) []access.ID {
	ids := make([]access.ID, len(messages))
	for i := range messages {
		ids[i] = messages[i].ID
	}
	return ids
}

func refsOf(messages []access.Entry) []access.Ref {
	refs := make([]access.Ref, len(messages))
	for i := range messages {
		refs[i] = messages[i].Ref()
	}
	return refs
}
