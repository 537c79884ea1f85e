package table

import (
	"encoding/xml"
	"math"
	"path"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
)

// excel holds what the cells of an .xlsx file refer to.
type excel struct {
	*workbook
	sharedStrings []string
	isDateStyle   []bool         // by style index; empty without Options.ISODates
	formats       []numberFormat // by style index; empty without Options.OnOtherSpelling
	uses1904      bool           // dates count from 1904, as in old versions for the Mac
}

// readExcel reads the visible sheets of an .xlsx file.
func (w *workbook) readExcel() error {
	w.isExcel = true
	x := &excel{workbook: w}
	names, parts, err := x.listSheets()
	if err == nil {
		err = x.readSharedStrings()
	}
	if err == nil && w.options.ISODates {
		err = x.readStyles()
	}
	if err == nil && w.options.OnOtherSpelling != nil {
		err = x.readFormats()
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		w.addSheet(names[i])
		err = x.readSheet(parts[i])
	}
	return err
}

func (x *excel) listSheets() (names, parts []string, err error) {
	targets := map[string]string{}
	if err := x.eachElement("xl/_rels/workbook.xml.rels", func(_ *parser, e xml.StartElement) error {
		target, isAbsolute := strings.CutPrefix(attribute(e, "Target"), "/")
		if !isAbsolute {
			target = path.Join("xl", target)
		}
		if targets[attribute(e, "Id")] = target; len(targets) > maxDefinitions {
			return ErrBadWorkbook
		}
		return x.store(len(attribute(e, "Id")) + len(target))
	}); err != nil {
		return nil, nil, err
	}
	err = x.eachElement("xl/workbook.xml", func(_ *parser, e xml.StartElement) error {
		switch {
		case e.Name.Local == "workbookPr" && attribute(e, "date1904") != "":
			x.uses1904, _ = strconv.ParseBool(attribute(e, "date1904"))
		case e.Name.Local != "sheet" || strings.Contains(strings.ToLower(attribute(e, "state")), "hidden"):
		case len(parts) < x.options.MaxSheets:
			names, parts = append(names, attribute(e, "name")), append(parts, targets[attribute(e, "id")])
			return x.store(len(attribute(e, "name")))
		case !x.options.IgnoreExcess:
			return &LimitError{Limit: Sheets, Max: x.options.MaxSheets}
		default:
			x.hasSkippedSheets = true
		}
		return nil
	})
	return names, parts, err
}

func (x *excel) readSharedStrings() error {
	return x.eachElement("xl/sharedStrings.xml", func(p *parser, e xml.StartElement) error {
		if e.Name.Local != "si" {
			return nil
		}
		if len(x.sharedStrings) == maxWorkbookCells {
			return &LimitError{Limit: WorkbookCells, Max: maxWorkbookCells}
		}
		text, err := p.text("t")
		if err != nil {
			return err
		}
		x.sharedStrings = append(x.sharedStrings, text)
		return x.store(len(text))
	})
}

// excelEscapes matches a run of UTF-16 code units in the form _x000D_ (ECMA-376 part 1, section 22.9.2.19).
var excelEscapes = regexp.MustCompile(`(?:_x[0-9A-Fa-f]{4}_)+`)

// unescapeExcel decodes the escapes in a cell's text, except that it removes NUL.
func unescapeExcel(text string) string {
	if !strings.Contains(text, "_x") {
		return text
	}
	return excelEscapes.ReplaceAllStringFunc(text, func(run string) string {
		var units []uint16
		for ; run != ""; run = run[len("_x000D_"):] {
			if unit, _ := strconv.ParseUint(run[2:6], 16, 16); unit != 0 {
				units = append(units, uint16(unit))
			}
		}
		return string(utf16.Decode(units))
	})
}

// formatLiterals matches the parts of a number format that are not placeholders.
var formatLiterals = regexp.MustCompile(`"[^"]*"|\[[^]]*\]|\\.`)

// readStyles finds the styles that display a number as a date (ECMA-376 part 1, section 18.8.30).
func (x *excel) readStyles() error {
	isDateFormat := map[string]bool{"14": true, "15": true, "16": true, "17": true, "22": true}
	inCellStyles := false
	return x.eachElement("xl/styles.xml", func(p *parser, e xml.StartElement) error {
		switch {
		case len(isDateFormat)+len(x.isDateStyle) > maxDefinitions:
			return ErrBadWorkbook
		case p.depth == 2:
			inCellStyles = e.Name.Local == "cellXfs"
		case p.depth == 3 && e.Name.Local == "numFmt":
			code := formatLiterals.ReplaceAllString(attribute(e, "formatCode"), "")
			isDateFormat[attribute(e, "numFmtId")] = strings.ContainsAny(code, "dDyY")
			return x.store(len(attribute(e, "numFmtId")))
		case inCellStyles && e.Name.Local == "xf":
			x.isDateStyle = append(x.isDateStyle, isDateFormat[attribute(e, "numFmtId")])
		}
		return nil
	})
}

// readFormats finds the number format of each style.
func (x *excel) readFormats() error {
	byID := map[string]numberFormat{}
	for id, code := range builtInFormats {
		byID[id] = parseFormat(code)
	}

	inCellStyles := false
	return x.eachElement("xl/styles.xml", func(p *parser, e xml.StartElement) error {
		id := attribute(e, "numFmtId")
		switch {
		case len(x.formats) > maxDefinitions:
			return ErrBadWorkbook
		case p.depth == 2:
			inCellStyles = e.Name.Local == "cellXfs"
		case p.depth == 3 && e.Name.Local == "numFmt" && len(byID) < maxFormats:
			byID[id] = parseFormat(attribute(e, "formatCode"))
		case inCellStyles && e.Name.Local == "xf":
			x.formats = append(x.formats, byID[id])
		}
		return nil
	})
}

func (x *excel) readSheet(part string) error {
	line, cells := 0, []string(nil)
	if err := x.eachElement(part, func(p *parser, e xml.StartElement) error {
		switch e.Name.Local {
		case "row":
			if err := x.addRow(line, cells); err != nil {
				return err
			}
			line, cells = line+1, cells[:0]
			x.isRowHidden, _ = strconv.ParseBool(attribute(e, "hidden"))
			if n, err := strconv.Atoi(attribute(e, "r")); err == nil {
				line = n
			}
		case "c":
			column := columnIndex(attribute(e, "r"))
			if column < 0 {
				column = len(cells)
			}
			text, err := p.text("v", "t")
			if err == nil {
				cells, err = x.setCells(cells, line, column, 1, x.value(e, text))
			}
			return err
		}
		return nil
	}); err != nil {
		return err
	}
	return x.addRow(line, cells)
}

// columnIndex returns the zero-based column of a cell reference, such as 27 for AB7, or -1.
func columnIndex(reference string) int {
	n := 0
	for _, c := range strings.TrimRight(reference, "0123456789") {
		if c < 'A' || c > 'Z' || n > maxPaddedColumns {
			return -1
		}
		n = n*26 + int(c-'A') + 1
	}
	return n - 1
}

// value returns the content of a cell whose stored text is given.
func (x *excel) value(cell xml.StartElement, text string) string {
	switch attribute(cell, "t") {
	case "s":
		if i, err := strconv.Atoi(text); err == nil && i >= 0 && i < len(x.sharedStrings) {
			return x.sharedStrings[i]
		}
		return ""
	case "", "n":
		number, err := strconv.ParseFloat(text, 64)
		style, _ := strconv.Atoi(attribute(cell, "s"))
		if err == nil && x.options.OnOtherSpelling != nil && !math.IsInf(number, 0) && !math.IsNaN(number) {
			return x.display(number, style)
		}
		if err == nil && style >= 0 && style < len(x.isDateStyle) && x.isDateStyle[style] && number >= 1 && number < 3e6 {
			return x.epoch().AddDate(0, 0, int(number)).Format(time.DateOnly)
		}
		return plainNumber(text)
	case "e", "b": // errors such as #N/A, and Booleans
		return ""
	}
	return text
}

// display applies the number format of a style.
func (x *excel) display(number float64, style int) string {
	var format numberFormat
	if style >= 0 && style < len(x.formats) {
		format = x.formats[style]
	}

	shown, others := format.apply(number, x.epoch())
	known := shown
	for _, other := range others {
		if !strings.Contains(known, other) {
			x.options.OnOtherSpelling(other)
			known += "\n" + other
		}
	}
	return shown
}

// epoch returns the day 0 of serial day numbers. Excel counts February 29, 1900, which did not exist, so dates
// are right from March 1900 on.
func (x *excel) epoch() time.Time {
	if x.uses1904 {
		return time.Date(1904, 1, 1, 0, 0, 0, 0, time.UTC)
	}
	return time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC)
}

// plainNumber writes out an integer, because a phone number may be stored as 4.20777123456E11.
func plainNumber(text string) string {
	if v, err := strconv.ParseFloat(text, 64); err == nil && v == float64(int64(v)) {
		return strconv.FormatInt(int64(v), 10)
	}
	return text
}
