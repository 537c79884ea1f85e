package webmail

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode"

	"posthouse/appliance/core/i18n"
)

// searchForm holds the fields of the search form. They are another way to write a query (see searchParser.parse).
type searchForm struct {
	From, To     string // a name or address, or several joined by OR
	Subject      string
	Words        string // may hold any term, so it gets whatever no other field can express
	Without      string
	Since, Until string   // the first and last day, such as 2027-01-04
	Filters      []string // the checked terms of filters
}

// scopeOption precedes a location.Scope in the field "in" of the search form. No folder name can contain it.
const scopeOption = "%"

// searchPage is the data of search.html.
type searchPage struct {
	searchForm
	Checkboxes []searchCheckbox
	Scopes     []searchCheckbox // the options of "Search in" that cover several folders
	Folders    []folder
	Sort       sortOrder
	Back       string
	Error      string
}

type searchCheckbox struct {
	Term, Title string
	IsChecked   bool
}

// showSearchForm serves the form, filled in from the current search. A submitted form redirects to its results,
// or to the rule editor.
func (s *Webmail) showSearchForm(v *request) error {
	q := v.URL.Query()
	at := location{Folder: q.Get("in"), Scope: q.Get("scope"), Search: q.Get("find"), Sort: parseSortOrder(q.Get("sort"))}
	if scope, ok := strings.CutPrefix(at.Folder, scopeOption); ok {
		at.Folder, at.Scope = "", scope
	}
	page, code, parser := &searchPage{Sort: at.Sort, Back: at.ListURL()}, http.StatusOK, s.searchParser(v)
	if q.Has("words") {
		page.searchForm = readSearchForm(q)
		err := page.checkDates()
		if at.Search = page.query(); at.Search == "" && at.Scope != "" {
			at.Search = "*"
		}
		if refusal := parser.parse(at.Search).refusal; err == nil && refusal != "" {
			err = &userError{http.StatusUnprocessableEntity, refusal}
		}
		refusal, isRefused := errors.AsType[*userError](err)
		if !isRefused && q.Has("rule") {
			s.redirectToRuleEditor(v, at)
			return nil
		} else if !isRefused {
			http.Redirect(v.ResponseWriter, v.Request, at.ListURL(), http.StatusSeeOther)
			return nil
		}
		page.Error, code = v.Lang.T(refusal.text), refusal.code
	}
	folders, err := v.Mail.Folders(v.Context())
	if err != nil {
		return err
	}
	if page.Error == "" {
		form, named := parseSearchForm(at.Search, parser, func(in string) string {
			if name := findFolder(v, folders, in, at.mailbox()); len(withSubfolders(folders, name)) < 2 {
				return name
			}
			return "" // the form's list has only single folders
		})
		if page.searchForm, at.Folder = form, cmp.Or(named, at.Folder); named == everywhere {
			at.Folder, at.Scope = "", everywhere
		}
	}
	addScope := func(scope, title string) {
		isChecked := at.Folder == "" && (scope == at.Scope || scope == at.mailbox())
		page.Scopes = append(page.Scopes, searchCheckbox{scopeOption + scope, title, isChecked})
	}
	for _, box := range s.sharedMailboxes(v) {
		addScope(box.Name, v.Lang.T("All folders of %s", box.Title))
	}
	addScope(everywhere, v.Lang.T("Everywhere, including Junk and Trash"))
	special, own := sortFolders(v, folders)
	for _, f := range slices.Concat(special, own, s.sharedFolders(v, folders, at.mailbox())) {
		f.IsCurrent = f.Name != "" && f.Name == at.Folder
		page.Folders = append(page.Folders, f)
	}
	for _, f := range filters {
		page.Checkboxes = append(page.Checkboxes, searchCheckbox{f.term, v.Lang.T(f.text), slices.Contains(page.Filters, f.term)})
	}
	return s.render(v, code, "search.html", frame{Title: v.Lang.T("Search options"), User: v.User, SearchQuery: q.Get("find"), Body: page})
}

func readSearchForm(q url.Values) searchForm {
	return searchForm{From: q.Get("from"), To: q.Get("to"), Subject: q.Get("subject"), Words: q.Get("words"), Without: q.Get("without"),
		Since: q.Get("since"), Until: q.Get("until"), Filters: q["filter"]}
}

func (f searchForm) checkDates() error {
	for _, day := range []string{f.Since, f.Until} {
		if t, err := time.Parse(time.DateOnly, day); day != "" && (err != nil || t.Year() >= 9999) {
			return &userError{http.StatusUnprocessableEntity, i18n.Text("Enter dates in the format 2027-01-15.")}
		}
	}
	if f.Until != "" && f.Until < f.Since {
		return &userError{http.StatusUnprocessableEntity, i18n.Text("The end date is before the start date.")}
	}
	return nil
}

// query returns the search that the form describes. No field can change the meaning of another.
func (f searchForm) query() string {
	var terms []string
	for _, field := range [][2]string{{"from:", f.From}, {"to:", f.To}} {
		var names []string
		for name := range strings.SplitSeq(field[1], " OR ") {
			if name = quoteValue(name); name != "" {
				names = append(names, field[0]+name)
			}
		}
		if len(names) > 0 {
			terms = append(terms, strings.Join(names, " OR "))
		}
	}
	for _, clause := range splitClauses(f.Subject) {
		for i, term := range clause {
			if strings.ContainsAny(term, "({") {
				clause[i] = quoteValue(term)
			}
		}
		terms = append(terms, "subject:"+strings.Join(clause, " OR subject:"))
	}
	for _, clause := range splitClauses(f.Words) {
		terms = append(terms, strings.Join(clause, " OR "))
	}
	for _, term := range slices.Concat(splitClauses(f.Without)...) {
		if term = strings.TrimLeft(term, "-"); term != "" {
			terms = append(terms, closeTerm("-"+term))
		}
	}
	if f.Since != "" {
		terms = append(terms, "since:"+f.Since)
	}
	if last, err := time.Parse(time.DateOnly, f.Until); err == nil {
		terms = append(terms, "before:"+last.AddDate(0, 0, 1).Format(time.DateOnly))
	}
	for _, filter := range filters {
		if slices.Contains(f.Filters, filter.term) {
			terms = append(terms, filter.term)
		}
	}
	return strings.Join(terms, " ")
}

// quoteValue returns text as the value of an operator such as "from:".
func quoteValue(text string) string {
	text = strings.TrimSpace(strings.ReplaceAll(text, `"`, ""))
	if strings.ContainsFunc(text, unicode.IsSpace) || strings.ContainsAny(text, "({") {
		return `"` + text + `"`
	}
	return text
}

// parseSearchForm distributes a search over the fields. folderOf returns the folder that a value of
// "in:" names, or "".
func parseSearchForm(text string, d searchParser, folderOf func(string) string) (f searchForm, folder string) {
	var words, subject, without []string
	for _, clause := range splitClauses(text) {
		from, to, subjects := operatorValues(clause, "from"), operatorValues(clause, "to"), operatorValues(clause, "subject")
		negated, isNegated := strings.CutPrefix(clause[0], "-")
		q := d.parse(clause[0])
		switch isSingle := len(clause) == 1; {
		case from != "" && f.From == "":
			f.From = strings.ReplaceAll(from, `"`, "")
		case to != "" && f.To == "":
			f.To = strings.ReplaceAll(to, `"`, "")
		case subjects != "":
			subject = append(subject, subjects)
		case isSingle && isNegated && negated != "" && !isKeyword(negated) && negated[0] != '-' && !strings.ContainsAny(negated, "({"):
			without = append(without, negated)
		case isSingle && q.In != "" && q.refusal == "" && folderOf(q.In) != "":
			folder = folderOf(q.In)
		case isSingle && (f.setDates(clause[0], q, d) || f.setFilter(q, d)):
		default:
			words = append(words, strings.Join(clause, " OR "))
		}
	}
	f.Words, f.Subject, f.Without = strings.Join(words, " "), strings.Join(subject, " "), strings.Join(without, " ")
	return f, folder
}

// operatorValues returns the values of a clause, joined by OR, if all its terms have the given operator. Otherwise it returns "".
func operatorValues(clause []string, operator string) string {
	var values []string
	for _, term := range clause {
		name, value, _ := strings.Cut(term, ":")
		words := strings.Fields(strings.ReplaceAll(value, `"`, ""))
		if !strings.EqualFold(name, operator) || len(words) == 0 || slices.ContainsFunc(words, isKeyword) || scanTerm(term).open >= 0 {
			return ""
		}
		values = append(values, value)
	}
	return strings.Join(values, " OR ")
}

// setDates takes over a term that limits the date, which was parsed into q. An age such as 3m is not a date.
func (f *searchForm) setDates(term string, q query, d searchParser) bool {
	_, value, _ := strings.Cut(term, ":")
	if _, _, isDate := parseDate(strings.Trim(value, `"`), d.now.Location()); !isDate || q.Since.IsZero() && q.Before.IsZero() {
		return false
	}
	if !q.Since.IsZero() && f.Since != "" || !q.Before.IsZero() && f.Until != "" {
		return false
	}
	if !q.Since.IsZero() {
		f.Since = q.Since.Format(time.DateOnly)
	}
	if !q.Before.IsZero() {
		f.Until = q.Before.AddDate(0, 0, -1).Format(time.DateOnly)
	}
	return true
}

// setFilter checks the box that means the same as q, if there is one.
func (f *searchForm) setFilter(q query, d searchParser) bool {
	for _, filter := range filters {
		if reflect.DeepEqual(q, d.parse(filter.term)) {
			f.Filters = append(f.Filters, filter.term)
			return true
		}
	}
	return false
}
