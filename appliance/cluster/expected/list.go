package expected

import (
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/hostname"
	"posthouse/appliance/core/i18n/phrase"
	"posthouse/appliance/core/table"
)

// row is one office of a request.
type row struct {
	apitypes.Announcement
	sheet string // "" unless the list has several sheets
	line  int    // in the list, or 0
	// problem says why the row cannot be read as an office, or is nil.
	problem *phrase.Message
	// warning says in English what was guessed, or is "".
	warning string
}

// column is the meaning of a list's column.
type column int

const (
	unknownColumn column = iota
	nameColumn
	fromColumn
	hostColumn
	displayNameColumn
	noteColumn // ignored
)

// defaultColumns returns the documented order, which needs no headings.
func defaultColumns() []column {
	return []column{nameColumn, fromColumn, hostColumn, displayNameColumn}
}

// columnOf recognizes a heading in English, Czech or German by its letters, without case or accents.
func columnOf(heading string) column {
	letters := strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, norm.NFKD.String(heading))

	switch letters {
	case "name", "office", "officename", "nazev", "pobocka", "nazevpobocky", "standort", "standortname":
		return nameColumn
	case "from", "address", "ip", "ipaddress", "publicip", "publicaddress", "publicipaddress", "adresa", "ipadresa", "adresse", "ipadresse":
		return fromColumn
	case "host", "hostname", "fqdn", "nazevserveru":
		return hostColumn
	case "displayname", "display", "shown", "zobrazovanynazev", "anzeigename":
		return displayNameColumn
	case "note", "notes", "comment", "comments", "remark", "remarks", "poznamka", "notiz", "bemerkung", "kommentar":
		return noteColumn
	}
	return unknownColumn
}

// countHeadings returns the number of different known headings in a row. A row with an address has none, because an office
// may be named "office".
func countHeadings(cells []string) int {
	if slices.ContainsFunc(cells, isAddress) {
		return 0
	}

	found := map[column]bool{}
	for _, cell := range cells {
		found[columnOf(cell)] = true
	}
	delete(found, unknownColumn)
	return len(found)
}

// isAddress reports whether a cell holds an IP address or a full DNS name.
func isAddress(cell string) bool {
	_, err := netip.ParseAddr(cell)
	return err == nil || hostname.IsValid(strings.TrimSuffix(cell, "."))
}

// findHeadings returns the index of the row with the headings, or -1. Only a title may precede it.
func findHeadings(rows []table.Row) int {
	for i, r := range rows {
		if countHeadings(r.Cells) > 1 {
			return i
		}
		if slices.ContainsFunc(r.Cells, isAddress) {
			break
		}
	}

	first := rows[0].Cells
	if countHeadings(first) == 1 && columnOf(first[0]) != unknownColumn {
		return 0
	}

	// A heading such as "host.name" looks like an address, but no office has a word as its address.
	hasWordAsAddress := len(first) > 1 && first[1] != "" && !strings.ContainsAny(first[1], ".:")
	if hasWordAsAddress && columnOf(first[0]) == nameColumn {
		return 0
	}
	return -1
}

// parseList reads one office from each row of a table.
func parseList(data []byte) ([]row, error) {
	if len(data) > apitypes.MaxAnnouncementListBytes {
		return nil, apitypes.Errorf(apitypes.Usage, "expected.list", "The list of offices is larger than %d KB.",
			apitypes.MaxAnnouncementListBytes>>10)
	}

	file, err := table.Read(data, table.Options{
		MaxRows:        maxEntries + table.HeadingRows,
		MaxColumns:     20,
		MaxCellBytes:   1 << 10,
		MaxStoredBytes: 1 << 20,
		CountHeadings:  countHeadings,
	})
	if err != nil {
		return nil, apitypes.Errorf(apitypes.Usage, "expected.list", "The list of offices cannot be read: %v.", err)
	}

	sheets := slices.DeleteFunc(file.Sheets, func(s table.Sheet) bool { return len(slices.Collect(s.Rows)) == 0 })
	hasSeveralSheets := len(sheets) > 1

	var rows []row
	for _, sheet := range sheets {
		for _, r := range parseSheet(slices.Collect(sheet.Rows), hasSeveralSheets) {
			if hasSeveralSheets {
				r.sheet = sheet.Name
			}
			rows = append(rows, r)
		}
	}
	return rows, nil
}

// parseSheet takes at least one row. If the meaning of the columns is unclear, it returns a single row with that problem.
func parseSheet(source []table.Row, hasOtherSheets bool) (rows []row) {
	columns := defaultColumns()
	warning := ""
	excess := phrase.New("Enter at most four values, separated by commas: name, address, host name and display name.")
	hasAddress := func(r table.Row) bool { return slices.ContainsFunc(r.Cells, isAddress) }

	at := findHeadings(source)
	switch {
	case at >= 0:
		var problem *phrase.Message
		headings, isGuessed := completeHeadings(source[at].Cells, source[at+1:])
		if isGuessed {
			warning = phrase.New("Columns without a known heading were read in this order: name, address, host name, display name.").String()
		}

		columns, problem = parseHeadings(headings)
		if problem != nil {
			return []row{{line: source[at].Line, problem: problem}}
		}
		excess = phrase.New("A value is in a column without a heading.")
	case hasOtherSheets && !slices.ContainsFunc(source, hasAddress):
		warning = phrase.New("A sheet has no headings or addresses. If it does not list offices, withdraw its announcements.").String()
	}

	for _, r := range source[at+1:] {
		office, hasExcess := parseOffice(r.Cells, columns)
		parsed := row{Announcement: office, line: r.Line, warning: warning}
		switch {
		case r.IsHidden:
			parsed.problem = phrase.New("The row is hidden. Show it, or delete it.")
		case r.HasOpenQuote:
			parsed.problem = phrase.New("A closing quotation mark is missing.")
		case countHeadings(r.Cells) > 1:
			parsed.problem = phrase.New("Headings can appear only once, above the first office.")
		case hasExcess:
			parsed.problem = excess
		}
		rows = append(rows, parsed)
	}
	return rows
}

// completeHeadings replaces unknown, repeated and missing headings with the default ones, if the known headings are in the default order.
// isGuessed is true if such a column has a value.
func completeHeadings(given []string, offices []table.Row) (headings []string, isGuessed bool) {
	defaults := []string{"name", "address", "host name", "display name"}
	headings = slices.Concat(given, make([]string, len(defaults)))
	if !hasDefaultOrder(headings) {
		return given, false
	}

	for i, heading := range headings {
		c := columnOf(heading)
		hasValue := slices.ContainsFunc(offices, func(r table.Row) bool { return i < len(r.Cells) && r.Cells[i] != "" })
		switch {
		case c == noteColumn, slices.Index(defaultColumns(), c) == i:
		case !hasValue:
			headings[i] = ""
		case i < len(defaults):
			headings[i] = defaults[i]
			isGuessed = true
		}
	}
	return headings, isGuessed
}

// hasDefaultOrder reports whether the name and each other known heading occur in their default position. It takes at least four headings.
func hasDefaultOrder(headings []string) bool {
	for i, c := range defaultColumns() {
		isPresent := slices.ContainsFunc(headings, func(heading string) bool { return columnOf(heading) == c })
		if isPresent && columnOf(headings[i]) != c {
			return false
		}
	}
	return columnOf(headings[0]) == nameColumn
}

// parseHeadings returns the meaning of each column, or the first problem. An empty heading yields unknownColumn.
func parseHeadings(headings []string) (columns []column, problem *phrase.Message) {
	for _, heading := range headings {
		c := columnOf(heading)
		earlier := slices.Index(columns, c)
		switch {
		case heading == "" || c == noteColumn:
		case c == unknownColumn:
			return nil, phrase.New("The heading %q is unknown. Use name, address, host name, display name or note.", heading)
		case earlier >= 0:
			return nil, phrase.New("The headings %q and %q mean the same. Rename or delete one column.", headings[earlier], heading)
		}
		columns = append(columns, c)
	}

	if !slices.Contains(columns, nameColumn) {
		return nil, phrase.New("The column with the heading “name” is missing.")
	}
	return columns, nil
}

// parseOffice reads a row's cells. hasExcess is true if a value is outside the known columns.
func parseOffice(cells []string, columns []column) (office apitypes.Announcement, hasExcess bool) {
	for i, cell := range cells {
		if i == len(columns) {
			return office, true
		}

		switch columns[i] {
		case nameColumn:
			office.Name = cell
		case fromColumn:
			office.From = cell
		case hostColumn:
			office.Host = cell
		case displayNameColumn:
			office.DisplayName = norm.NFC.String(cell)
		case unknownColumn:
			hasExcess = hasExcess || cell != ""
		}
	}
	return office, hasExcess
}
