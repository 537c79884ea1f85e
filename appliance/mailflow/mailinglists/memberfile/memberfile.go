// Package memberfile reads and writes the members of a mailing list as a spreadsheet or a text file, and describes
// the result of an import. It only interprets columns: core/table reads the cells, and mailflow/compose the addresses in
// them. The admin console and the command line use it.
package memberfile

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/csvfile"
	"posthouse/appliance/core/table"
	"posthouse/appliance/mailflow/compose"
	"posthouse/mesh"
)

// Limits of a file.
const (
	MaxBytes   = 2 << 20 // the maximum size of a file that Read accepts
	maxRows    = 100_000
	maxColumns = 1 << 14 // a single line may hold all recipients
)

// File holds the addresses found in a file, in its order and without duplicates.
type File struct {
	Addresses    []string // those to add
	Unsubscribed []string // those that any line marks as unsubscribed
	Report
}

// Read extracts email addresses and their statuses from a text file or a workbook, of which it uses the first sheet with
// addresses. If a heading names an address column, only that column is read. Errors are of type *apitypes.Error.
func Read(data []byte) (File, error) {
	if len(data) > MaxBytes {
		return File{}, apitypes.Errorf(apitypes.Usage, "list.file", "The file cannot be larger than %d MB.", MaxBytes>>20)
	}
	content, err := table.Read(data, table.Options{MaxRows: maxRows, MaxColumns: maxColumns, MaxCellBytes: MaxBytes,
		MaxStoredBytes: 16 * MaxBytes, ISODates: true, CountHeadings: rateHeadings})
	if _, isLimit := errors.AsType[*table.LimitError](err); isLimit {
		return File{}, apitypes.Errorf(apitypes.Usage, "list.file", "The file has too many rows or columns. Copy the addresses "+
			"into a new file.")
	} else if err != nil {
		return File{}, apitypes.Errorf(apitypes.Usage, "list.file", "The file cannot be read. Choose an Excel workbook (.xlsx), "+
			"an OpenDocument spreadsheet (.ods) or a CSV file.")
	}
	var file File
	for _, sheet := range content.Sheets {
		switch found := readSheet(sheet); {
		case !found.hasAddresses():
		case file.hasAddresses():
			file.IgnoredSheets = append(file.IgnoredSheets, sheet.Name)
		default:
			file = found
		}
	}
	switch {
	case !file.hasAddresses():
		return File{}, apitypes.Errorf(apitypes.Usage, "list.file", "The file contains no email addresses.")
	case len(file.Addresses)+len(file.Unsubscribed) == 0:
		return File{}, apitypes.Errorf(apitypes.Usage, "list.file", "No address in the file can be added. %v", file.Describe()[0])
	}
	return file, nil
}

func (f File) hasAddresses() bool {
	return len(f.Addresses)+len(f.Unsubscribed)+len(f.InactiveLines)+len(f.UnknownStatusLines) > 0
}

func readSheet(sheet table.Sheet) (file File) {
	headings, columns := findColumns(sheet)
	address := slices.Index(columns, addressColumn)
	byKey, ignored := map[string]status{}, map[int]bool{}
	for row := range sheet.Rows {
		if row.Line <= headings.Line && !hasAt(row.Cells...) || slices.Equal(row.Cells, headings.Cells) {
			continue // a title or the headings
		}
		cells := row.Cells
		if address >= 0 {
			cells = cells[min(address, len(cells)):min(address+1, len(cells))]
		}
		found, isComplete := addressesIn(cells)
		if row.IsHidden || row.Line < headings.Line || row.HasOpenQuote && columns != nil {
			found = nil
		}
		if len(found) == 0 || !isComplete {
			file.SkippedLines = append(file.SkippedLines, row.Line)
		}
		if len(found) == 0 {
			continue
		}
		for i, cell := range row.Cells {
			if cell != "" && columns != nil && columnAt(columns, i) == otherColumn && (address >= 0 || !hasAt(cell)) {
				ignored[i] = true
			}
		}
		state, cause := statusOf(row.Cells, columns)
		if file.note(state, row.Line, cause); state != active && state != unsubscribed {
			continue
		}
		for _, a := range found {
			if before, ok := byKey[a.Key()]; ok && before >= state {
				continue
			}
			if byKey[a.Key()] = state; state == active {
				file.Addresses = append(file.Addresses, a.String())
			} else {
				file.Unsubscribed = append(file.Unsubscribed, a.String())
			}
		}
	}
	file.Addresses = slices.DeleteFunc(file.Addresses, func(text string) bool {
		a, _ := mesh.ParseAddress(text) // it was parsed above
		return byKey[a.Key()] == unsubscribed
	})
	for _, i := range slices.Sorted(maps.Keys(ignored)) {
		file.IgnoredColumns = append(file.IgnoredColumns, cmp.Or(columnAt(headings.Cells, i), strconv.Itoa(i+1)))
	}
	return file
}

func hasAt(cells ...string) bool {
	return slices.ContainsFunc(cells, func(cell string) bool { return strings.Contains(cell, "@") })
}

// addressesIn returns the addresses in cells. isComplete is false if it has left out something that looks like one.
func addressesIn(cells []string) (found []mesh.Address, isComplete bool) {
	if len(cells) > 0 && strings.HasPrefix(cells[0], "#") && hasAt(cells[0]) { // a member who was commented out
		return nil, false
	}
	isComplete = true
	for _, cell := range cells {
		if len(cell) > 1 && cell[0] == '\'' && strings.ContainsRune("=+-", rune(cell[1])) { // as Write escapes it
			cell = cell[1:]
		}
		entries := compose.ParseRecipients(cell)
		// In "jan novak@example.net", the space is more likely a typing error than the end of a name.
		isSplit := len(entries) == 2 && !entries[0].IsValid() && !strings.ContainsAny(cell, ",;<\t\n")
		for _, r := range entries {
			if a, err := mesh.ParseAddress(r.Address); err == nil && strings.Contains(a.Domain, ".") && !isSplit {
				found = append(found, a)
			} else if r.IsValid() || strings.ContainsAny(r.Name, "@<") {
				isComplete = false
			}
		}
	}
	return found, isComplete
}

// Write writes members as a CSV file that Read accepts and that is safe to open in a spreadsheet
// program. language, a code such as "en", selects the separator that such programs expect.
func Write(w io.Writer, language string, members []apitypes.ListMember) error {
	out := csvfile.NewWriter(w, language)
	out.Write("email", "name", "state", "since", "last_error")
	for _, m := range members {
		out.Write(m.Address, m.Name, m.State, m.Since.UTC().Format(time.DateOnly), m.LastError)
	}
	return out.Flush()
}
