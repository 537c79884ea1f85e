package listimport

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"posthouse/appliance/core/charset"
	"posthouse/appliance/core/table"
)

// Credential is a line of a list of users on another server.
type Credential struct {
	Line int
	// Fields holds the address and up to two more values: the user name and the password. The caller decides which of them a
	// single value is. A password is exactly as written.
	Fields []string
}

// role is the meaning of a column. The first three are its index in Credential.Fields.
type role int

const (
	addressRole role = iota
	loginRole
	passwordRole
	unusedRole
	unknownRole
)

// roleOf recognizes a whole heading in English, Czech or German. Unlike headed, it must not match a value such as "password1".
func roleOf(heading string) role {
	name, isOld, isNew := "", false, false
	for word := range strings.FieldsFuncSeq(fold(heading), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }) {
		switch word {
		case "old", "source", "stara", "stare", "stary", "starem", "alte", "alter", "altes", "alten":
			isOld = true
		case "new", "target", "nova", "nove", "novy", "neue", "neuer", "neues":
			isNew = true
		case "on", "the", "server", "imap", "na", "serveru", "auf", "dem":
		default:
			name += word
		}
	}

	switch name {
	case "address", "email", "mail", "emailaddress", "mailaddress", "mailbox", "primarysmtpaddress",
		"adresa", "emailovaadresa", "schranka", "adresse", "emailadresse", "postfach":
		if isOld {
			return loginRole
		}
		return addressRole
	case "user", "username", "login", "loginname", "account", "userprincipalname",
		"uzivatel", "uzivatelskejmeno", "prihlasovacijmeno", "ucet", "benutzer", "benutzername", "anmeldename", "konto":
		if isNew {
			return addressRole
		}
		return loginRole
	case "password", "passwd", "pass", "pwd", "heslo", "passwort", "kennwort":
		if isNew {
			return unusedRole
		}
		return passwordRole
	case "note", "notes", "comment", "fullname", "displayname", "office", "poznamka", "pobocka", "notiz", "bemerkung", "standort":
		return unusedRole
	}
	return unknownRole
}

// countHeadings returns how many cells of a row are headings that are read. A user's row has none.
func countHeadings(cells []string) (count int) {
	if slices.ContainsFunc(cells, hasAt) {
		return 0
	}
	for _, cell := range cells {
		if roleOf(cell) <= passwordRole {
			count++
		}
	}
	return count
}

func isHeadingRow(r table.Row) bool {
	count := countHeadings(r.Cells)
	return count > 1 || count == 1 && roleOf(r.Cells[0]) <= loginRole
}

// isAccount reports whether a cell can be an address, or the part before the @.
func isAccount(cell string) bool { return !strings.ContainsAny(strings.TrimSpace(cell), " \t,;:|") }

// RateRow is table.Options.CountHeadings for a list whose first column has addresses. It also counts such an address, so that
// the character after it is the separator, whatever the other values contain.
func RateRow(cells []string) int {
	if len(cells) < 2 {
		return 0
	}
	rating := countHeadings(cells)
	endsAtTab := strings.Contains(strings.TrimLeft(cells[0], " \t"), "\t")
	if isAccount(cells[0]) && !endsAtTab {
		rating++
	}
	return rating
}

// ParseCredentials reads a list of users' credentials for another server, from a text file or a workbook. Without headings, a line
// has an address and up to two more values. Errors never quote a line, because it may contain a password.
func ParseCredentials(data []byte) ([]Credential, error) {
	rows, isEncodingKnown, err := readCredentialRows(requoteTabbed(data))
	if err != nil {
		return nil, err
	}
	headings, rows := cutHeadings(rows)
	columns, err := chooseColumns(headings, rows)
	if err != nil {
		return nil, err
	}

	var all []Credential
	for _, r := range rows {
		if slices.Equal(r.Cells, headings.Cells) {
			continue
		}
		fields := pickFields(r.Cells, columns)
		values := strings.Join(fields, "")
		switch {
		case r.IsHidden:
			return nil, fmt.Errorf("line %d is hidden; show it, or delete it", r.Line)
		case r.HasOpenQuote, strings.Contains(values, "\n"):
			return nil, fmt.Errorf("line %d lacks a closing quotation mark", r.Line)
		case len(r.Cells) > max(len(headings.Cells), int(passwordRole)+1), columns != nil && len(r.Cells) > len(headings.Cells):
			return nil, fmt.Errorf("line %d has more fields than address, user name and password; "+
				"enclose any value that contains a comma or semicolon in quotes", r.Line)
		case fields[0] == "":
			return nil, fmt.Errorf("line %d has no address", r.Line)
		case !isAccount(fields[0]):
			return nil, fmt.Errorf("line %d must start with an address followed by a comma or semicolon", r.Line)
		case !isEncodingKnown && len(values) > utf8.RuneCountInString(values): // a wrong guess would change a password
			return nil, fmt.Errorf(`line %d is not encoded in UTF-8; save the list as "CSV UTF-8"`, r.Line)
		}
		all = append(all, Credential{Line: r.Line, Fields: fields})
	}
	if len(all) == 0 {
		return nil, errors.New("the list contains no users")
	}
	return all, nil
}

func readCredentialRows(data []byte) (rows []table.Row, isEncodingKnown bool, err error) {
	options := table.Options{
		MaxRows:         1_000_000,
		MaxColumns:      maxCells,
		MaxCellBytes:    MaxFileBytes,
		IsVerbatim:      true,
		HasComments:     true,
		OnOtherSpelling: func(string) {}, // a password of digits may be displayed with leading zeros
		CountHeadings:   RateRow,
	}
	file, err := table.Read(data, options)
	if err == nil && file.Encoding != "" {
		if options.Separator = findRareSeparator(file.Sheets[0]); options.Separator != 0 {
			file, err = table.Read(data, options)
		}
	}
	if err != nil {
		return nil, false, explain(err)
	}

	for _, sheet := range file.Sheets {
		found := slices.Collect(sheet.Rows)
		mayBeUser := func(r table.Row) bool { return isAccount(r.Cells[0]) || slices.ContainsFunc(r.Cells, hasAt) }
		if len(file.Sheets) > 1 && !slices.ContainsFunc(found, mayBeUser) {
			continue // a sheet of notes
		}
		if len(rows) > 0 {
			return nil, false, errors.New("the workbook has several sheets; keep only the one with the users")
		}
		rows = append(rows, found...)
	}
	return rows, file.Encoding == "" || charset.Identify(data, "") != "", nil
}

// findRareSeparator returns the first comma or semicolon of a sheet with one column, or 0. In a list in which most users have only
// an address, it is too rare to be detected.
func findRareSeparator(sheet table.Sheet) (separator byte) {
	for r := range sheet.Rows {
		if len(r.Cells) > 1 {
			return 0
		}
		if i := strings.IndexAny(r.Cells[0], ",;"); i >= 0 && separator == 0 {
			separator = r.Cells[0][i]
		}
	}
	return separator
}

// cutHeadings returns the row with the headings, if any, and the rows of the users. Titles may precede the headings.
func cutHeadings(rows []table.Row) (headings table.Row, users []table.Row) {
	hasAddress := func(r table.Row) bool { return slices.ContainsFunc(r.Cells, hasAt) }
	usesAddresses := slices.ContainsFunc(rows, func(r table.Row) bool { return hasAt(r.Cells[0]) })

	users = rows
	for i, r := range rows[:min(len(rows), table.HeadingRows)] {
		isFirstOrClear := i == 0 || countHeadings(r.Cells) > 1
		switch {
		case isHeadingRow(r) && isFirstOrClear:
			if countHeadings(r.Cells) >= countHeadings(headings.Cells) {
				headings = r
			}
			users = rows[i+1:]
		case hasAddress(r), isAccount(r.Cells[0]) && (headings.Cells != nil || len(r.Cells) > 1 && !usesAddresses):
			return headings, users
		}
	}
	return headings, users
}

// chooseColumns returns the column of each role, or -1. It returns nil for the order that needs no headings.
func chooseColumns(headings table.Row, users []table.Row) ([]int, error) {
	roles := make([]role, len(headings.Cells))
	for i, heading := range headings.Cells {
		roles[i] = roleOf(heading)
	}
	if i := slices.Index(roles, loginRole); i >= 0 && !slices.Contains(roles, addressRole) {
		roles[i] = addressRole
	}

	fitsDefault := !slices.ContainsFunc(users, func(r table.Row) bool { return len(r.Cells) > int(passwordRole)+1 })
	for i, r := range roles[:min(len(roles), int(passwordRole)+1)] {
		isSecondAddress := role(i) == loginRole && r == addressRole && roles[0] == addressRole
		isUnclaimed := r == unknownRole && !slices.Contains(roles, role(i))
		fitsDefault = fitsDefault && (r == role(i) || isUnclaimed || isSecondAddress)
	}
	if fitsDefault || len(roles) == 0 {
		return nil, nil
	}

	columns := []int{-1, -1, -1}
	for i, r := range roles {
		if r > passwordRole {
			continue
		}
		if columns[r] >= 0 {
			return nil, fmt.Errorf("the headings of columns %d and %d in line %d mean the same; rename one",
				columns[r]+1, i+1, headings.Line)
		}
		columns[r] = i
	}
	return columns, nil
}

// pickFields returns the value of Credential.Fields.
func pickFields(cells []string, columns []int) []string {
	fields := slices.Clone(cells)
	if columns != nil {
		fields = nil
		for _, i := range columns {
			fields = append(fields, row{cells: cells}.cell(i))
		}
	}

	fields[0] = tidy(fields[0])
	if found := addresses(fields[0]); len(found) == 1 {
		fields[0] = found[0]
	}
	return fields
}
