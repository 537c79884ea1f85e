package webmail

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/rules"
)

// The actions on selected messages. A space and a keyword follow all but the first.
const (
	newLabelAction    = "newlabel"
	addLabelAction    = "label"
	removeLabelAction = "unlabel"
	toggleLabelAction = "togglelabel"
)

func isLabelAction(action string) bool {
	verb, _, _ := strings.Cut(action, " ")
	return verb == addLabelAction || verb == removeLabelAction || verb == toggleLabelAction
}

// checkOneMailbox returns an error unless the selected messages have the same labels to choose from.
func (sel *selection) checkOneMailbox() error {
	if slices.ContainsFunc(sel.messages, func(m access.Entry) bool { return m.ID.SharedNumber != sel.messages[0].ID.SharedNumber }) {
		return errForeignLabel
	}
	return nil
}

var errForeignLabel = &userError{http.StatusUnprocessableEntity,
	i18n.Text("Each mailbox has its own labels. Open the mailbox of these messages to label them.")}

// applyLabel adds a label to a selection that is not empty, or removes it.
func applyLabel(v *request, result *actionResult, action string, sel *selection) error {
	folders, err := v.Mail.Folders(v.Context())
	if err := cmp.Or(err, sel.checkOneMailbox()); err != nil {
		return err
	}

	verb, keyword, _ := strings.Cut(action, " ")
	l, isKnown := labelsIn(folders).of(sel.messages[0].Folder).Find(mailstore.Flag(keyword))
	isRemoval := verb == removeLabelAction || verb == toggleLabelAction && sel.isLabeled(v.PostForm, l.Keyword)
	isAllowed := isKnown || isRemoval || v.PostForm.Get("do") == newLabelAction // a cached folder list may lack the new label
	if !isAllowed || !labels.IsUsable(l.Keyword) {
		return errForeignLabel
	}

	op := mailstore.FlagsAdd
	result.Message = v.Lang.T("Label “%s” added", l.Title(v.Lang.Code))
	if isRemoval {
		op = mailstore.FlagsRemove
		result.Message = v.Lang.T("Label “%s” removed", l.Title(v.Lang.Code))
	}

	if err := changeFlag(v.Context(), v.Mail, result, sel.messages, op, l.Keyword); !errors.Is(err, mailstore.ErrTooMany) {
		return err
	}
	return &userError{http.StatusUnprocessableEntity,
		v.Lang.T("A folder can have at most %d different labels, including the hidden ones of mail apps.", mailstore.MaxKeywords)}
}

// isLabeled reports whether each selected row shows a label, which it does if one of its messages has it.
func (sel *selection) isLabeled(form url.Values, keyword mailstore.Flag) bool {
	hasLabel := map[access.ID]bool{}
	for _, m := range sel.messages {
		if m.HasFlag(keyword) {
			hasLabel[m.ID] = true
		}
	}
	if form.Has("all") || !form.Has("id") {
		return len(hasLabel) == len(sel.messages)
	}

	for _, row := range form["id"] {
		refs := namedMessages(url.Values{"id": {row}}, toggleLabelAction)
		if !slices.ContainsFunc(refs, func(ref access.Ref) bool { return hasLabel[ref.ID] }) {
			return false
		}
	}
	return true
}

// labelsPage is the data of labels.html, which manages the labels of a mailbox or creates one for selected messages.
type labelsPage struct {
	Mailbox      string       // the name of its inbox
	Label        labels.Label // the values of the form; without a keyword, it is new
	Selection    url.Values   // the fields that name the messages, or nil
	IsConfirming bool         // the page asks whether to delete Label
	Error        string

	All         []shownLabel
	Suggestions [5]string
	Back        string
}

// Colors returns the names of the colors by their numbers.
func (labelsPage) Colors() map[int]i18n.Text {
	return map[int]i18n.Text{1: i18n.Text("Red"), 2: i18n.Text("Orange"), 3: i18n.Text("Green"), 4: i18n.Text("Blue"),
		5: i18n.Text("Purple"), 6: i18n.Text("Pink"), 7: i18n.Text("Gray")}
}

func (s *Webmail) showLabelsPage(v *request) error {
	q := v.URL.Query()
	p := labelsPage{Mailbox: inboxOf(q.Get("in"))}
	if l, ok := labelsIn(v.knownFolders()).of(p.Mailbox).Find(mailstore.Flag(q.Get("label"))); ok {
		p.Label = labels.Label{Keyword: l.Keyword, Name: l.Title(v.Lang.Code), Color: l.ShownColor()}
	}
	return s.renderLabels(v, p, nil)
}

// renderLabels shows the page, with the reason for a failure that the user can correct. It returns any other failure.
func (s *Webmail) renderLabels(v *request, p labelsPage, failure error) error {
	switch {
	case errors.Is(failure, labels.ErrInvalid):
		p.Error = v.Lang.T("Enter a name of at most %d characters.", labels.MaxNameChars)
	case errors.Is(failure, labels.ErrExists):
		p.Error = v.Lang.T("A label with this name already exists.")
	case errors.Is(failure, labels.ErrTooMany):
		p.Error = v.Lang.T("A mailbox can have at most %d labels.", labels.MaxLabels)
	case failure != nil:
		return failure
	}
	code := http.StatusOK
	if p.Error != "" {
		code = http.StatusUnprocessableEntity
	}

	folders, err := v.Mail.Folders(v.Context())
	if err != nil {
		return err
	}
	p.All = showLabels(v.Lang, labelsIn(folders).of(p.Mailbox).Listed())
	p.Suggestions = labels.DefaultNames(v.Lang.Code)
	p.Back = cmp.Or(p.Back, location{Folder: p.Mailbox}.ListURL())

	title := labelsTitle(v.Lang, mailboxes(s.sharedMailboxes(v)).containing(p.Mailbox))
	return s.render(v, code, "labels.html", frame{Title: title, User: v.User, Body: p})
}

// readLabelsPage returns the page for a mailbox with the values of a form.
func readLabelsPage(mailbox string, form url.Values) labelsPage {
	color, _ := strconv.Atoi(form.Get("color")) // without one, it derives from the keyword
	l := labels.Label{Keyword: mailstore.Flag(form.Get("keyword")), Name: form.Get("name"), Color: color}

	// In a shared mailbox, the keyword that this name would get marks finished work.
	if mailbox != inbox && l.Keyword == "" && strings.EqualFold(strings.TrimSpace(l.Name), string(sharing.DoneFlag)) {
		l.Keyword = "=44one"
	}
	return labelsPage{Mailbox: mailbox, Label: l}
}

// createLabelFor creates the label in the form, and returns the action that adds it to a selection. It returns "" if it has
// responded by asking for a name.
func (s *Webmail) createLabelFor(v *request, sel *selection, back string) (action string, err error) {
	if err := sel.checkOneMailbox(); err != nil {
		return "", err
	}

	p := readLabelsPage(inboxOf(sel.messages[0].Folder), v.PostForm)
	p.Back = mailPage(back).String()
	p.Selection = selectionFields(v.PostForm)
	if !v.PostForm.Has("name") {
		return "", s.renderLabels(v, p, nil)
	}

	created, err := v.Mail.ChangeLabel(v.Context(), p.Mailbox, p.Label)
	if err != nil {
		return "", s.renderLabels(v, p, err)
	}
	return addLabelAction + " " + string(created.Keyword), nil
}

// changeLabel saves the label in the form, or deletes it once the user has confirmed that.
func (s *Webmail) changeLabel(v *request, isDeletion bool) error {
	p := readLabelsPage(inboxOf(v.PostForm.Get("in")), v.PostForm)
	changed := p.Label
	if isDeletion {
		changed, _ = labelsIn(v.knownFolders()).of(p.Mailbox).Find(changed.Keyword)
		changed.IsDeleted = true
		p.Label.Name = changed.Title(v.Lang.Code)

		if p.Mailbox == inbox && s.hasRuleWithLabel(v, changed.Keyword) {
			p.Error = v.Lang.T("One of your rules adds this label. Change or delete that rule first.")
			return s.renderLabels(v, p, nil)
		}
		if !v.PostForm.Has("agreed") {
			p.IsConfirming = true
			return s.renderLabels(v, p, nil)
		}
	}

	if _, err := v.Mail.ChangeLabel(v.Context(), p.Mailbox, changed); err != nil {
		return s.renderLabels(v, p, err)
	}
	http.Redirect(v.ResponseWriter, v.Request, labelsURL(p.Mailbox), http.StatusSeeOther)
	return nil
}

func (s *Webmail) hasRuleWithLabel(v *request, keyword mailstore.Flag) bool {
	list, _ := s.d.Settings.Rules().List(v.User.Mailbox) // unreadable rules add no label
	return slices.ContainsFunc(list, func(r rules.Rule) bool { return strings.EqualFold(string(r.Then.Label), string(keyword)) })
}
