package table

import (
	"cmp"
	"encoding/xml"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// readOpenDocument reads the visible sheets of an .ods file.
func (w *workbook) readOpenDocument() error {
	line, nextLine, style, isHidden := 0, 1, "", map[string]bool{}
	var cells []string
	endRow := func() error {
		row := cells
		cells = cells[:0]
		return w.addRow(line, row)
	}
	if err := w.eachElement("content.xml", func(p *parser, e xml.StartElement) error {
		switch e.Name.Local {
		case "style":
			style = attribute(e, "name")
		case "table-properties":
			if isHidden[style] = attribute(e, "display") == "false"; len(isHidden) > maxDefinitions {
				return ErrBadWorkbook
			}
			return w.store(len(style))
		case "table":
			if isHidden[attribute(e, "style-name")] {
				return p.skip()
			}
			if err := endRow(); err != nil {
				return err
			}
			if len(w.sheets) == w.options.MaxSheets {
				return &LimitError{Limit: Sheets, Max: w.options.MaxSheets}
			}
			w.addSheet(attribute(e, "name"))
			nextLine = 1
			return w.store(len(attribute(e, "name")))
		case "table-row":
			if err := endRow(); err != nil {
				return err
			}
			visibility := attribute(e, "visibility")
			line, w.isRowHidden = nextLine, visibility == "collapse" || visibility == "filter"
			nextLine += repeatCount(e, "number-rows-repeated")
		case "table-cell", "covered-table-cell":
			text, err := p.text("p")
			if err != nil {
				return err
			}
			if report := w.options.OnOtherSpelling; report != nil {
				day, _, _ := strings.Cut(attribute(e, "date-value"), "T")
				if stored := cmp.Or(day, attribute(e, "value")); !strings.Contains(text, stored) {
					report(stored)
				}
				if ungrouped := withoutGrouping(text, attribute(e, "value")); ungrouped != text {
					report(ungrouped)
				}
			} else if date := attribute(e, "date-value"); date != "" && w.options.ISODates {
				text, _, _ = strings.Cut(date, "T")
				w.pendingBytes += len(date)
			} else if number := attribute(e, "value"); number != "" && strings.Contains(text, "E+") {
				text = plainNumber(number)
				w.pendingBytes += len(number)
			}
			cells, err = w.setCells(cells, line, len(cells), repeatCount(e, "number-columns-repeated"), text)
			return err
		}
		return nil
	}); err != nil {
		return err
	}
	return endRow()
}

// repeatCount returns how many identical rows or cells an element stands for.
func repeatCount(e xml.StartElement, name string) int {
	n, err := strconv.Atoi(attribute(e, name))
	if err != nil || n < 1 || n > 1<<20 {
		return 1
	}
	return n
}

// groupSeparator matches a separator of thousands in any locale, with the digits after it.
var groupSeparator = regexp.MustCompile(`[\pZ.,'’]\d{3}`)

// withoutGrouping removes the separators of thousands from a displayed number. The stored value tells how many there are.
func withoutGrouping(shown, stored string) string {
	const maxGroups = 10
	whole, _, _ := strings.Cut(strings.TrimPrefix(stored, "-"), ".")
	for _, at := range slices.Backward(groupSeparator.FindAllStringIndex(shown, min(max(len(whole)-1, 0)/3, maxGroups))) {
		if at[0] > 0 && shown[at[0]-1] >= '0' && shown[at[0]-1] <= '9' {
			shown = shown[:at[0]] + shown[at[1]-3:]
		}
	}
	return shown
}
