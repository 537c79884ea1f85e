package webmail

import (
	"cmp"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/snooze"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

const (
	// maxSearchTerms limits a search, because each term is checked for every message.
	maxSearchTerms = 50
	maxSearchHints = 3
	// flaggedSearch is the search behind the Flagged entry in the folder list.
	flaggedSearch = "is:flagged"
)

// operatorExamples has a valid value for each operator.
var operatorExamples = map[string]string{
	"from": "anna", "to": "me", "cc": "anna", "bcc": "anna", "deliveredto": "info@", "list": "news.example.net", "subject": "offer",
	"body": "offer", "rfc822msgid": "1234@example.net", "filename": "pdf", "attachment": "pdf", "file": "pdf",
	"has": "attachment", "hasattachment": "yes", "hasattachments": "yes", "is": "unread", "in": "sent", "folder": "sent", "label": "work",
	"larger": "5M", "size": "5M", "smaller": "200k", "older_than": "1y", "newer_than": "7d",
	"after": exampleDate, "newer": exampleDate, "since": exampleDate, "before": exampleDate, "older": exampleDate, "until": exampleDate,
	"on": exampleDate, "date": exampleDate, "received": exampleDate, "sent": exampleDate,
}

const exampleDate = "2026/12/24"

var (
	sizePattern = regexp.MustCompile(`^(\d{1,13}(?:[.,]\d{1,3})?)([kmg]?)(b?)$`)
	// operatorPattern matches a term that looks like an operator and its value, unlike 10:30 or a URL.
	operatorPattern = regexp.MustCompile(`^([A-Za-z_]{2,20}):[^/\\:]`)
	// ordinaryPrefixes precede a colon in subjects and links.
	ordinaryPrefixes = []string{"re", "fw", "fwd", "aw", "wg", "odp", "http", "https", "mailto", "tel", "sip", "urn", "cid", "doi"}
)

func isOperator(name string) bool { return operatorExamples[strings.ToLower(name)] != "" }

// query is a parsed search.
type query struct {
	access.Query
	In    string   // the value of "in:", as the user typed it
	Hints []string // about terms that were searched for as text, although they look like operators
	// refusal says why the search cannot be run as typed. Ignoring terms would change its results, and with them an action on all results.
	refusal string
	// tree lists the folder that In names and its subfolders, if it has any. Webmail.query sets it.
	tree []string
}

// searchParser parses the searches of a user.
type searchParser struct {
	now  time.Time
	lang *i18n.Language
	me   []string // the user's addresses
	// isLabel reports whether the value of "label:" names a label.
	isLabel func(value string) bool
}

func (s *Webmail) searchParser(v *request) searchParser {
	return s.searchParserIn(v, v.knownFolders, inbox)
}

// searchParserIn returns the parser for a search that begins in a mailbox. Only "label:" makes it call folders.
func (s *Webmail) searchParserIn(v *request, folders func() []access.Folder, mailbox string) searchParser {
	isLabel := func(value string) bool { return namesLabel(v, folders(), mailbox, value) }
	return searchParser{v.Now, v.Lang, s.personalAddresses(v.User), isLabel}
}

// parse parses a search. All terms must match, except that one of the terms joined by OR is enough.
// A term is a word, a "quoted phrase", an operator such as from:anna, has:file or before:2026, or a
// group (see scanTerm); a leading minus negates it. A year, month or day matches both text and dates.
func (d searchParser) parse(text string) query {
	b := queryBuilder{searchParser: d}
	q := query{Query: b.all(splitTerms(text)), Hints: b.hints}
	if len(b.folders) > 0 {
		q.In = b.folders[0]
	}
	isAnywhere := strings.EqualFold(q.In, "anywhere")
	switch {
	case b.terms > maxSearchTerms:
		q.refusal = d.lang.T("A search can have at most %d terms.", maxSearchTerms)
	case b.hasFolderCondition || len(slices.Compact(b.folders)) > 1 || b.excludesDiscarded && isAnywhere:
		q.refusal = d.lang.T("A search can name only one folder, without OR or a minus sign.")
	}
	return q
}

// queryBuilder collects what the terms of a search mean besides their access.Query.
type queryBuilder struct {
	searchParser
	terms   int
	folders []string // the values of "in:"
	hints   []string
	// hasFolderCondition is set if "in:" is negated or an operand of OR, which access.Query cannot express.
	hasFolderCondition bool
	excludesDiscarded  bool // Junk or Trash is excluded, as they are by default
}

// all converts a list of terms.
func (b *queryBuilder) all(terms []string) (q access.Query) {
	for isFirst := true; len(terms) > 0; isFirst = false {
		if !isFirst && startsWith("AND", terms) {
			terms = terms[1:]
		}
		var clause, other access.Query
		folders := len(b.folders)
		for clause, terms = b.next(terms); startsWith("OR", terms); {
			other, terms = b.next(terms[1:])
			clause, b.hasFolderCondition = anyOf(clause, other), b.hasFolderCondition || len(b.folders) > folders
		}
		narrow(&q, clause)
	}
	return q
}

// next converts the first term, or the first few if they spell a date, and returns the rest.
func (b *queryBuilder) next(terms []string) (q access.Query, rest []string) {
	if b.terms > maxSearchTerms {
		return q, nil
	}
	terms = b.joinDate(terms)
	term, isNegated := strings.CutPrefix(terms[0], "-")
	switch {
	case slices.Contains([]string{"-in:trash", "-in:spam", "-in:junk"}, strings.ToLower(terms[0])):
		b.terms, b.excludesDiscarded = b.terms+1, true
		return q, terms[1:]
	case isNegated && term != "" && term[0] != '-':
		folders := len(b.folders)
		if excluded := b.term(term); !reflect.ValueOf(excluded).IsZero() {
			q.Not = []access.Query{excluded}
		}
		b.hasFolderCondition = b.hasFolderCondition || len(b.folders) > folders
		return q, terms[1:]
	}
	return b.term(terms[0]), terms[1:]
}

// joinDate makes one term of the first two or three if they spell a date, as in "5. 3. 2019" or "after:March 2019".
func (d searchParser) joinDate(terms []string) []string {
	for n := min(len(terms), 3); n > 1; n-- {
		joined := strings.Join(terms[:n], " ")
		value := strings.TrimPrefix(joined, "-")
		if name, rest, hasColon := strings.Cut(value, ":"); hasColon && operatorExamples[strings.ToLower(name)] == exampleDate {
			value = rest
		}
		if from, _, isDate := parsePeriod(d.numericDate(value), d.now.Location()); isDate && d.isPlausible(from) {
			return append([]string{joined}, terms[n:]...)
		}
	}
	return terms
}

// numericDate rewrites a date with spaces or a month's name, such as "5. 3. 2019", "5. März 2019" or "March 5, 2019", as 5.3.2019.
func (d searchParser) numericDate(text string) string {
	parts := strings.FieldsFunc(text, func(r rune) bool { return r == '.' || r == ',' || unicode.IsSpace(r) })
	if len(parts) == 3 && d.month(parts[0]) > 0 {
		parts[0], parts[1] = parts[1], parts[0]
	}
	if i := len(parts) - 2; i >= 0 && d.month(parts[i]) > 0 {
		parts[i] = strconv.Itoa(int(d.month(parts[i])))
		return strings.Join(parts, ".")
	}
	return strings.ReplaceAll(strings.Join(strings.Fields(text), " "), ". ", ".")
}

// term converts a term that is not negated.
func (b *queryBuilder) term(term string) access.Query {
	b.terms++
	if terms, isGroup := groupTerms(term); isGroup {
		return b.all(terms)
	}
	name, value, hasColon := strings.Cut(term, ":")
	name, value = strings.ToLower(name), unquote(value)
	if q, ok := b.operator(name, value); ok {
		return q
	}
	switch {
	case hasColon && isOperator(name):
		b.hint(b.lang.T("“%s” was searched for as text. To use this operator, write for example %s", term, name+":"+operatorExamples[name]))
	case term == "AROUND", operatorPattern.MatchString(term) && !slices.Contains(ordinaryPrefixes, name):
		b.hint(b.lang.T("“%s” is not a search operator, so it was searched for as text.", term[:min(len(term), len(name)+1)]))
	}
	return b.text(term)
}

func (b *queryBuilder) hint(text string) {
	if len(b.hints) < maxSearchHints && !slices.Contains(b.hints, text) {
		b.hints = append(b.hints, text)
	}
}

// operator converts the term name:value, if it is valid.
func (b *queryBuilder) operator(name, value string) (q access.Query, ok bool) {
	if value == "" || !isOperator(name) {
		return q, false
	}
	lower, size := strings.ToLower(value), parseSize(value)
	from, until, isDate := parseDate(b.numericDate(value), b.now.Location())
	ago, isAgo := parseAge(lower, b.now)
	isState := name == "is" || name == "label" || name == "in"
	switch {
	case name == "label" && b.isLabel(value):
		q.WithFlags = []mailstore.Flag{mailstore.Flag(labelPlaceholder + value)}
	case name == "from":
		q = b.participant(value, "From")
	case name == "to":
		q = b.participant(value, "To", "Cc")
	case name == "cc", name == "bcc":
		q = b.participant(value, name)
	case name == "list", name == "deliveredto", name == "rfc822msgid":
		field := map[string]string{"list": "List-Id", "deliveredto": "Delivered-To", "rfc822msgid": "Message-ID"}[name]
		q.Fields = []access.Field{{Name: field, Value: value}}
	case name == "subject":
		q.Subject = []string{value}
	case name == "body":
		q.Body = []string{value}
	case name == "has" && meansAttachment(lower), strings.HasPrefix(name, "hasattachment") && (lower == "yes" || lower == "true"):
		q.HasAttachments = true
	case name == "filename", name == "attachment", name == "file":
		q.HasAttachments, q.Text = true, []string{strings.TrimPrefix(value, "*")}
	case isState && lower == "unread", name == "is" && lower == "new":
		q.WithoutFlags = []mailstore.Flag{mailstore.Seen}
	case name == "is" && lower == "read":
		q.WithFlags = []mailstore.Flag{mailstore.Seen}
	case name == "is" && (lower == "answered" || lower == "replied"):
		q.WithFlags = []mailstore.Flag{mailstore.Answered}
	case (name == "is" || name == "has") && slices.Contains([]string{"flagged", "flag", "starred", "star", "important"}, lower),
		isState && lower == "starred":
		q.WithFlags = []mailstore.Flag{mailstore.Flagged}
	case (name == "larger" || name == "size") && size > 0:
		q.LargerThanBytes = size
	case name == "smaller" && size > 0:
		q.SmallerThanBytes = size
	case (name == "before" || name == "older") && isDate:
		q.Before = from
	case name == "until" && isDate:
		q.Before = until
	case (name == "after" || name == "newer" || name == "since") && isDate: // as in Gmail, after the midnight that starts the day
		q.Since = from
	case (name == "on" || name == "date" || name == "received" || name == "sent") && isDate:
		q.Since, q.Before = from, until
	case (name == "older_than" || name == "older" || name == "before") && isAgo:
		q.Before = ago
	case (name == "newer_than" || name == "newer" || name == "after" || name == "since") && isAgo:
		q.Since = ago
	case name == "is" && lower == "snoozed":
		b.folders = append(b.folders, snooze.Folder)
	case name == "in", name == "folder", name == "label", name == "is" && (lower == "sent" || lower == "draft"):
		b.folders = append(b.folders, value)
	default:
		return q, false
	}
	return q, true
}

// participant matches a name or address in any of the fields. "me" stands for exactly the user's addresses.
func (d searchParser) participant(value string, fields ...string) access.Query {
	values := []string{value}
	if strings.EqualFold(value, "me") && len(d.me) > 0 {
		values = nil
		for _, address := range d.me {
			values = append(values, "<"+address+">")
		}
	}
	var alternatives []access.Query
	for _, name := range fields {
		for _, value := range values {
			var q access.Query
			for piece := range strings.SplitSeq(value, "*") { // as in j*@example.net
				q.Fields = append(q.Fields, access.Field{Name: name, Value: piece})
			}
			alternatives = append(alternatives, q)
		}
	}
	return anyOf(alternatives...)
}

// anyOf matches what at least one of the queries matches. There must be one.
func anyOf(queries ...access.Query) access.Query {
	q := queries[0]
	for _, other := range queries[1:] {
		q = access.Query{Or: [][2]access.Query{{q, other}}}
	}
	return q
}

// narrow adds the criteria of other to q.
func narrow(q *access.Query, other access.Query) {
	q.Subject, q.Text, q.Body = append(q.Subject, other.Subject...), append(q.Text, other.Text...), append(q.Body, other.Body...)
	q.Fields, q.Not, q.Or = append(q.Fields, other.Fields...), append(q.Not, other.Not...), append(q.Or, other.Or...)
	q.WithFlags, q.WithoutFlags = append(q.WithFlags, other.WithFlags...), append(q.WithoutFlags, other.WithoutFlags...)
	q.HasAttachments, q.LargerThanBytes = q.HasAttachments || other.HasAttachments, max(q.LargerThanBytes, other.LargerThanBytes)
	q.SmallerThanBytes = cmp.Or(min(q.SmallerThanBytes, other.SmallerThanBytes), q.SmallerThanBytes, other.SmallerThanBytes)
	if other.Since.After(q.Since) {
		q.Since = other.Since
	}
	if !other.Before.IsZero() && (q.Before.IsZero() || other.Before.Before(q.Before)) {
		q.Before = other.Before
	}
}

func meansAttachment(term string) bool {
	return strings.HasPrefix(term, "file") || strings.HasPrefix(term, "attachment")
}

// text converts a term that matches text and, if it can be a date, the date. An asterisk matches everything.
func (d searchParser) text(term string) access.Query {
	if r, _ := utf8.DecodeRuneInString(term[1:]); term[0] == '+' && unicode.IsLetter(r) { // Gmail's exact word, not a phone number
		term = term[1:]
	}
	plain := unquote(term)
	if plain == "" || term == "*" {
		return access.Query{}
	}
	from, until, isDate := parsePeriod(d.numericDate(plain), d.now.Location())
	if month := d.month(plain); month > 0 && month != time.May { // "may" is also a common word
		from = time.Date(d.now.Year(), month, 1, 0, 0, 0, 0, d.now.Location())
		if from.After(d.now) {
			from = from.AddDate(-1, 0, 0)
		}
		until, isDate = from.AddDate(0, 1, 0), true
	}
	if isDate && plain == term && d.isPlausible(from) {
		return textOrDate(plain, from, until)
	}
	return access.Query{Text: []string{plain}}
}

func textOrDate(text string, from, until time.Time) access.Query {
	return anyOf(access.Query{Text: []string{text}}, access.Query{Since: from, Before: until})
}

// isPlausible reports whether mail can date from t. A number such as 7420 is not a year.
func (d searchParser) isPlausible(t time.Time) bool {
	return t.Year() >= 1980 && t.Year() <= d.now.Year()+1
}

// month parses a month name in English or the page's language. It returns 0 for any other term.
func (d searchParser) month(term string) time.Month {
	term = access.Fold(term)
	for m := time.January; m <= time.December; m++ {
		for _, name := range []string{m.String(), d.lang.T(m.String()), d.lang.T(m.String() + "§alone")} {
			if access.Fold(name) == term {
				return m
			}
		}
	}
	return 0
}

// parseAge parses an age such as 10d, 2w, 3m or 1y, and returns the time that long before now.
func parseAge(text string, now time.Time) (time.Time, bool) {
	if len(text) < 2 {
		return now, false
	}
	n, err := strconv.Atoi(text[:len(text)-1])
	if err != nil || n < 0 || n > 10_000 {
		return now, false
	}
	switch text[len(text)-1] {
	case 'd':
		return now.AddDate(0, 0, -n), true
	case 'w':
		return now.AddDate(0, 0, -7*n), true
	case 'm':
		return now.AddDate(0, -n, 0), true
	case 'y':
		return now.AddDate(-n, 0, 0), true
	}
	return now, false
}

// parseSize parses a size such as 5MB, 1.5M or 200k and returns it in bytes, or 0 if it is invalid. A number
// without a unit is in bytes, as in Gmail, except that one below 1000 is in megabytes.
func parseSize(text string) int64 {
	m := sizePattern.FindStringSubmatch(strings.ToLower(text))
	if m == nil {
		return 0
	}
	n, _ := strconv.ParseFloat(strings.Replace(m[1], ",", ".", 1), 64)
	unit := map[string]float64{"": 1, "k": 1e3, "m": 1e6, "g": 1e9}[m[2]]
	if m[2]+m[3] == "" && n < 1000 {
		unit = 1e6
	}
	return int64(math.Round(min(n*unit, 1e12)))
}

// parseDate is parsePeriod for the value of an operator, where Gmail's formats cannot be anything else. A date
// such as 4/5/2026 is refused, because its day and month could be either way around.
func parseDate(text string, zone *time.Location) (from, until time.Time, ok bool) {
	for _, layout := range []string{"2006/1/2", "2006-1-2", "1/2/2006", "2/1/2006"} {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			if ok && !t.Equal(from) {
				return time.Time{}, time.Time{}, false
			}
			from, until, ok = t, t.AddDate(0, 0, 1), true
		}
	}
	if ok {
		return from, until, true
	}
	if t, err := time.ParseInLocation("2006/1", text, zone); err == nil {
		return t, t.AddDate(0, 1, 0), true
	}
	return parsePeriod(text, zone)
}

// parsePeriod parses a day, month or year, and returns its start and end.
func parsePeriod(text string, zone *time.Location) (from, until time.Time, ok bool) {
	for layout, length := range map[string][3]int{
		"2006": {1, 0, 0}, "2006-01": {0, 1, 0}, "1/2006": {0, 1, 0}, "1.2006": {0, 1, 0}, time.DateOnly: {0, 0, 1}, "2.1.2006": {0, 0, 1},
	} {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, t.AddDate(length[0], length[1], length[2]), true
		}
	}
	return from, until, false
}
