package card

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/charset"
	"posthouse/appliance/core/table"
	"posthouse/freebusy/ical"
)

const (
	// maxColumns allows for Google, which adds columns until its largest contact fits. Outlook has about 90.
	maxColumns = 500
	// maxWorkbookBytes keeps an import below 100 MB of memory besides the upload, including the garbage
	// that accumulates between collections.
	maxWorkbookBytes = 16_000_000
	// googleSeparator separates several values in one cell.
	googleSeparator = " ::: "
	// googleAllContacts is the label that Google gives every contact.
	googleAllContacts = "* myContacts"
)

// contactTable is a sheet whose headings have been found.
type contactTable struct {
	sheet    table.Sheet
	headings table.Row
	position int // of the headings among the nonempty rows
	columns  []column
	isText   bool
	order    DateOrder
	now      time.Time
}

func openTable(data []byte, o Options, now time.Time) (*File, error) {
	source, err := table.Read(data, table.Options{Encoding: o.Encoding, MaxRows: MaxCards + table.HeadingRows, MaxColumns: maxColumns,
		MaxCellBytes: ical.MaxSize, MaxStoredBytes: maxWorkbookBytes, ISODates: true, CountHeadings: rateHeadings})
	if errors.Is(err, table.ErrPDF) || errors.Is(err, table.ErrNotSpreadsheet) {
		return nil, ErrFile
	} else if err != nil {
		return nil, err
	}
	f := &File{}
	var t *contactTable
	for _, sheet := range source.Sheets {
		if found := findHeadings(sheet); found != nil {
			if f.Sheets = append(f.Sheets, sheet.Name); t == nil || sheet.Name == o.Sheet {
				t = found
			}
		}
	}
	if t == nil {
		return nil, ErrFile
	}
	t.isText, t.now = source.Encoding != "", now
	if t.isText && charset.Identify(data, "") == "" {
		f.GuessedEncoding = source.Encoding
	}
	f.Sheet, f.TitleRows = t.sheet.Name, t.position
	if err := t.survey(f, o.DateOrder); err != nil {
		return nil, err
	}
	f.Entries = func(yield func(Entry) bool) {
		for row := range t.rows() {
			if !yield(t.entry(row)) {
				return
			}
		}
	}
	return f, nil
}

// findHeadings takes the row with the most known headings, which skips any titles above it. It
// returns nil if there is none, or no row below it.
func findHeadings(sheet table.Sheet) *contactTable {
	t, best, position := &contactTable{sheet: sheet}, 0, 0
	for row := range sheet.Rows {
		if rating := rateHeadings(row.Cells); rating > best {
			t.headings, t.position, best = row, position, rating
		}
		if position++; position == table.HeadingRows {
			break
		}
	}
	if best == 0 || t.position == position-1 && position < table.HeadingRows {
		return nil
	}
	t.columns = columnsOf(t.headings.Cells)
	return t
}

// rows yields the rows below the headings, except repetitions of the headings.
func (t *contactTable) rows() iter.Seq[table.Row] {
	return func(yield func(table.Row) bool) {
		position := 0
		for row := range t.sheet.Rows {
			if position++; position > t.position && !slices.Equal(row.Cells, t.headings.Cells) && !yield(row) {
				return
			}
		}
	}
}

// honorific matches the values that show a column "Title" to precede the name.
var honorific = regexp.MustCompile(`(?i)^(mr|mrs|ms|mx|miss|dr|prof|sir|herr|frau|ing|mgr|bc)\b|^\pL+\.`)

// survey makes the decisions that depend on all values of a column, and records them in f.
func (t *contactTable) survey(f *File, selected DateOrder) error {
	find := func(r role) int { return slices.IndexFunc(t.columns, func(c column) bool { return c.role == r }) }
	birthday, prefix := find(roleBirthday), find(rolePrefix)
	isIgnored := make([]bool, len(t.columns))
	var birthdays []string
	count, honorifics := 0, 0
	for row := range t.rows() {
		if count++; count > MaxCards {
			return ErrMany
		}
		if t.check(row) != nil {
			continue
		}
		for i, cell := range row.Cells[:min(len(row.Cells), len(t.columns))] {
			switch c := t.columns[i]; {
			case cell == "" || isIgnored[i] || c.heading == "":
			case c.role == roleUnknown:
				isIgnored[i] = !noDate.MatchString(cell)
			case c.role == roleSetting:
				isIgnored[i] = !slices.Contains(defaultSettings, strings.Join(headingWords(cell), " "))
			case i == birthday:
				birthdays = append(birthdays, unescapeFormula(cell))
			case i == prefix && honorific.MatchString(cell):
				honorifics++
			case i == prefix:
				honorifics--
			}
		}
	}
	if count == 0 {
		return ErrFile
	}
	if honorifics < 0 && t.columns[prefix].words == "title" && find(roleJobTitle) < 0 {
		t.columns[prefix].role = roleJobTitle
	}
	for i, c := range t.columns {
		if isIgnored[i] {
			f.IgnoredColumns = append(f.IgnoredColumns, c.heading)
		}
	}
	if birthday >= 0 {
		f.Dates = chooseDateOrder(birthdays, selected, t.now)
		f.Dates.Column, t.order = t.columns[birthday].heading, f.Dates.Order
	}
	return nil
}

// check returns an error for a row that is too large or whose values may be in the wrong columns.
func (t *contactTable) check(row table.Row) error {
	size, fields := 0, 0
	for _, cell := range row.Cells {
		size, fields = size+len(cell), fields+countFields(cell)+strings.Count(cell, ":::")+strings.Count(cell, "@")
	}
	switch {
	case row.HasOpenQuote:
		return ErrOpenQuote
	case t.isText && len(row.Cells) > t.headings.Width:
		return ErrExtraCells
	case size > ical.MaxSize:
		return ErrLarge
	case fields > MaxCardFields:
		return ErrCardFields
	}
	return nil
}

// rowReader converts one row into a card.
type rowReader struct {
	Entry
	values        [roleCount]string   // of the roles that occur once
	labels        map[string][]string // by column key
	postal        []*postalCells
	customLabels  int
	exchangeEmail int // the position in Omitted, from 1, of an Exchange address in the latest email column
}

// postalCells are the cells of one postal address, indexed by role from roleBox.
type postalCells struct {
	column column
	cells  [roleCount - roleBox]string
}

func (t *contactTable) entry(row table.Row) Entry {
	if err := t.check(row); err != nil {
		return Entry{Line: row.Line, Err: err}
	}
	r := &rowReader{Entry: Entry{Card: New(""), Line: row.Line}, labels: map[string][]string{}}
	for i := range row.Cells {
		row.Cells[i] = replaceControls(row.Cells[i])
	}
	for i, c := range t.columns[:min(len(row.Cells), len(t.columns))] {
		if c.role == roleLabel && row.Cells[i] != "" {
			r.labels[c.key] = strings.Split(row.Cells[i], googleSeparator)
		}
	}
	for i, cell := range row.Cells {
		var c column
		if i < len(t.columns) {
			c = t.columns[i]
		}
		if cell = strings.TrimSpace(unescapeFormula(cell)); cell != "" {
			r.read(c, cell)
		}
	}
	r.setNames()
	for _, address := range r.postal {
		r.addPostal(address)
	}
	if text := r.values[roleBirthday]; text != "" && !noDate.MatchString(text) {
		written := parseWrittenDate(text)
		if d := written.in(t.order, t.now); d.Day > 0 {
			r.Card.setBirthday(d)
		} else if t.order == "" && slices.ContainsFunc(dateOrders, func(o DateOrder) bool { return written.in(o, t.now).Day > 0 }) {
			r.OpenBirthday = text
		} else {
			r.omit(t.columns[slices.IndexFunc(t.columns, func(c column) bool { return c.role == roleBirthday })], text)
		}
	}
	if r.Card.isEmpty() {
		r.Err = ErrNothing
	} else if len(r.Card.c.Props) > MaxCardFields/2 {
		r.Err = ErrCardFields
	} else if r.Card.isTooLarge() {
		r.Err = ErrLarge
	}
	return r.Entry
}

func (r *rowReader) omit(c column, value string) {
	r.Omitted = append(r.Omitted, Omission{c.heading, value})
}

var (
	emailAddress = regexp.MustCompile(`[^\s<>()\[\],;:"]+@[^\s<>()\[\],;:"'/]+`)
	// roundedNumber matches a phone number whose last digits a spreadsheet has already discarded.
	roundedNumber = regexp.MustCompile(`^\d([.,]\d+)?[eE]\+\d+$`)
)

func (r *rowReader) read(c column, cell string) {
	switch {
	case c.heading == "":
		r.omit(c, cell)
	case c.role <= roleLabel:
	case c.role == roleDisplayName: // for an Exchange user, only "Jana (jana@example.org)" has the real address
		if address := emailAddress.FindString(cell); address != "" && r.exchangeEmail > 0 {
			r.Omitted, r.exchangeEmail = slices.Delete(r.Omitted, r.exchangeEmail-1, r.exchangeEmail), 0
			r.addProperty("EMAIL", escape.Replace(address), "")
		}
	case c.role == roleEmail || c.role == rolePhone || c.role == roleWebsite:
		for i, value := range strings.Split(cell, googleSeparator) {
			r.addLine(c, strings.TrimSpace(value), r.kind(c, i))
		}
	case c.role == roleFormatted && emailAddress.FindString(cell) == cell: // a column "Address" can mean either
		r.addProperty("EMAIL", escape.Replace(cell), c.kind)
	case c.role == roleCategories:
		r.addCategories(cell)
	case c.role >= roleBox:
		i := slices.IndexFunc(r.postal, func(p *postalCells) bool { return p.column.key == c.key })
		if i < 0 {
			i, r.postal = len(r.postal), append(r.postal, &postalCells{column: c})
		}
		part := &r.postal[i].cells[c.role-roleBox]
		*part = strings.TrimPrefix(*part+", "+cell, ", ")
	case r.values[c.role] == "":
		r.values[c.role] = cell
	case c.role == roleNote:
		r.values[c.role] += "\n" + cell
	case r.values[c.role] != cell:
		r.omit(c, cell)
	}
}

// kind returns the kind or custom label of the nth value in a cell.
func (r *rowReader) kind(c column, n int) string {
	labels := r.labels[c.key]
	if labels == nil {
		return c.kind
	}
	label := strings.TrimSpace(strings.TrimPrefix(labels[min(n, len(labels)-1)], "*")) // Google marks the primary value
	words := headingWords(label)
	if kind := kindOfWords(words...); kind != "" || len(words) == 0 || slices.Contains([]string{"other", "smtp", "ex"}, words[0]) {
		return cmp.Or(kind, c.kind)
	}
	return label
}

func (r *rowReader) addLine(c column, value, kind string) {
	switch {
	case value == "":
	case c.role == roleWebsite:
		r.addProperty("URL", escapeLineBreaks.Replace(value), "")
	case c.role == rolePhone && strings.ContainsAny(value, "0123456789") && !roundedNumber.MatchString(value) &&
		!strings.Contains(value, "@"):
		r.addProperty("TEL", escape.Replace(strings.TrimPrefix(value, "'")), kind) // see phoneCell
	case c.role == rolePhone:
		r.omit(c, value)
	case hasPrefixFold(value, "/o="):
		r.omit(c, value)
		r.exchangeEmail = len(r.Omitted)
	default:
		r.exchangeEmail = 0
		addresses := emailAddress.FindAllString(value, -1)
		rest := strings.Trim(emailAddress.ReplaceAllString(strings.TrimPrefix(value, "mailto:"), ""), " ,;/\n")
		if len(addresses) == 0 || rest != "" && !strings.Contains(rest, "<>") { // a mistyped address must not become a wrong one
			r.omit(c, value)
			return
		}
		for _, address := range addresses {
			r.addProperty("EMAIL", escape.Replace(address), kind)
		}
	}
}

// addProperty adds an escaped value with a kind, or with a custom label in the form that Apple and Google use.
func (r *rowReader) addProperty(name, value, kind string) {
	p := &ical.Property{Name: name, Value: value}
	r.Card.c.Add(p)
	switch kind {
	case "":
	case Mobile:
		p.SetParam("TYPE", "CELL")
	case Work, Home, Fax:
		p.SetParam("TYPE", strings.ToUpper(kind))
	default:
		r.customLabels++
		p.Name = fmt.Sprintf("ITEM%d.%s", r.customLabels, name)
		r.Card.c.Add(&ical.Property{Name: fmt.Sprintf("ITEM%d.X-ABLABEL", r.customLabels), Value: escape.Replace(kind)})
	}
}

func (r *rowReader) addCategories(cell string) {
	separator := ";"
	if strings.Contains(cell, googleSeparator) {
		separator = googleSeparator
	}
	var names []string
	for name := range strings.SplitSeq(cell, separator) {
		name = strings.TrimPrefix(strings.TrimSpace(name), "* ")
		if name != "" && "* "+name != googleAllContacts && name != "My Contacts" {
			names = append(names, name)
		}
	}
	if names != nil {
		r.addProperty("CATEGORIES", joinEscaped(",", names...), "")
	}
}

func joinEscaped(separator string, values ...string) string {
	escaped := make([]string, len(values))
	for i, value := range values {
		escaped[i] = escape.Replace(value)
	}
	return strings.Join(escaped, separator)
}

func (r *rowReader) setNames() {
	v := &r.values
	for _, role := range []role{roleGiven, roleFamily, roleFullName} {
		v[role] = strings.Join(strings.Fields(v[role]), " ")
	}
	if full := v[roleFullName]; v[roleGiven] == "" && v[roleFamily] == "" {
		if family, given, ok := strings.Cut(full, ", "); ok && !strings.ContainsAny(given, ".,") { // not "Acme, Inc."
			v[roleGiven], v[roleFamily] = given, family
		} else if i := strings.LastIndexByte(full, ' '); i > 0 {
			v[roleGiven], v[roleFamily] = full[:i], full[i+1:]
		} else {
			v[roleGiven] = full
		}
	} else if (v[roleGiven] == "" || v[roleFamily] == "") && full != "" {
		r.Card.c.Set("FN", escape.Replace(full))
	}
	r.Card.c.Set("N", joinEscaped(";", v[roleFamily], v[roleGiven], v[roleMiddle], v[rolePrefix], v[roleSuffix]))
	organization := escape.Replace(v[roleCompany])
	if v[roleDepartment] != "" {
		organization += ";" + escape.Replace(v[roleDepartment])
	}
	r.Card.set("ORG", organization)
	r.Card.set("NICKNAME", escape.Replace(v[roleNickname]))
	r.Card.set("TITLE", escape.Replace(v[roleJobTitle]))
	r.Card.set("NOTE", escape.Replace(v[roleNote]))
}

// addPostal adds the addresses in a set of cells; Google puts several with the same label in one.
func (r *rowReader) addPostal(p *postalCells) {
	const street, formatted = roleStreet - roleBox, roleFormatted - roleBox
	for n := 0; p.cells != (postalCells{}).cells; n++ {
		var parts [len(p.cells)]string
		for i := range p.cells {
			parts[i], p.cells[i], _ = strings.Cut(p.cells[i], strings.TrimSpace(googleSeparator))
			parts[i] = strings.TrimSpace(parts[i])
		}
		rest := parts[formatted]
		for _, part := range parts[:formatted] {
			rest = strings.Replace(rest, part, "", 1)
		}
		if parts[street] == "" && strings.Trim(rest, ", \n") != "" {
			parts[street] = parts[formatted]
		}
		if value := joinEscaped(";", parts[:formatted]...); strings.Trim(value, ";") != "" {
			r.addProperty("ADR", value, r.kind(p.column, n))
		}
	}
}
