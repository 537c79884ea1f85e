package webmail

import (
	"net/http"
	"net/url"
	"strings"

	"posthouse/mailstore"
)

// The button and the field with which the Move menu creates its destination.
const (
	newFolderAction = "newfolder"
	newFolderField  = "new-folder"
)

// movesToNewFolder reports whether a form was sent by that button, or by Enter in that field.
func movesToNewFolder(form url.Values) bool {
	isImplicit := form.Get("do") == implicitSubmit || form.Get(snoozeField) == implicitSubmit
	return form.Get("do") == newFolderAction || isImplicit && form.Get(newFolderField) != ""
}

// newFolderPage asks for another name. Fields holds the selection.
type newFolderPage struct {
	Name, Error string
	Fields      url.Values
	Back        string
}

// askFolderName responds to a move to a new folder that has no usable name, and reports whether it did.
// Otherwise it makes the name the destination of the form. applyMove creates the folder.
func (s *Webmail) askFolderName(v *request, back string) (hasResponded bool, err error) {
	form := v.PostForm
	p := newFolderPage{Name: strings.Join(strings.Fields(form.Get(newFolderField)), " "), Back: mailPage(back).String()}
	p.Error = s.validateFolderName(v, &foldersPage{Name: p.Name})
	name, err := mailstore.FolderName(p.Name)
	if p.Error == "" && (err != nil || strings.HasPrefix(name, `\`)) { // a backslash starts the name of a special use
		p.Error = v.Lang.T("The folder name is too long or contains characters that mail clients do not support.")
	}
	if p.Error == "" {
		form.Set("do", newFolderAction)
		form.Set("to", name)
		form.Del(snoozeField)
		return false, nil
	}
	p.Fields = selectionFields(form)
	code := http.StatusUnprocessableEntity
	if p.Name == "" { // the button was pressed first, so the page is a question
		code, p.Error = http.StatusOK, ""
	}
	return true, s.render(v, code, "newfolder.html", frame{Title: v.Lang.T("New folder"), User: v.User, Body: p})
}
