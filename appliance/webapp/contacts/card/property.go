package card

import (
	"encoding/base64"
	"net/http"
	"slices"
	"strings"
)

// These functions reach the properties that Contact does not have.

// Whole selects all of a property's value in Property and SetProperty.
const Whole = -1

// Property returns the text of the first property with a name, or one component of it, such as 2 for the middle name in N.
func (x Card) Property(name string, component int) string {
	if component == Whole {
		return x.text(name)
	}
	return part(x.first(name), component)
}

// SetProperty changes what Property returns. A display name that was derived from it follows.
func (x Card) SetProperty(name string, component int, text string) {
	if component == Whole {
		x.set(name, escape.Replace(text))
		return
	}
	isDerived := x.text("FN") == x.derivedName(x.Contact())
	all := parts(x.first(name))
	for len(all) <= component || name == "N" && len(all) < 5 {
		all = append(all, "")
	}
	all[component] = escape.Replace(text)
	x.set(name, strings.Join(all, ";"))
	if isDerived && name == "N" {
		x.set("FN", escape.Replace(x.derivedName(x.Contact())))
	}
}

// List returns the values of a property that holds a list, such as CATEGORIES.
func (x Card) List(name string) []string {
	if p := x.first(name); p != nil {
		return SplitList(p.Value)
	}
	return nil
}

// SetList changes what List returns.
func (x Card) SetList(name string, texts []string) { x.set(name, JoinList(texts)) }

// SplitList returns the texts in a comma-separated value of vCard or iCalendar.
func SplitList(value string) (texts []string) {
	for _, piece := range splitValue(value, ',') {
		texts = append(texts, plain(piece))
	}
	return texts
}

// JoinList is the inverse of SplitList.
func JoinList(texts []string) string {
	pieces := make([]string, len(texts))
	for i, text := range texts {
		pieces[i] = escape.Replace(text)
	}
	return strings.Join(pieces, ",")
}

// SetPhoto replaces the photo. It reports false, and changes nothing, if data is not an image of a type that is shown.
func (x Card) SetPhoto(data []byte) bool {
	kind := http.DetectContentType(data)
	if !slices.Contains(photoTypes, kind) {
		return false
	}
	x.set("PHOTO", "")
	encoded := base64.StdEncoding.EncodeToString(data)
	if x.version4() {
		x.c.Set("PHOTO", "data:"+kind+";base64,"+encoded)
		return true
	}
	photo := x.c.Set("PHOTO", encoded)
	photo.SetParam("ENCODING", "b")
	photo.SetParam("TYPE", strings.ToUpper(strings.TrimPrefix(kind, "image/")))
	return true
}
