package table

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"slices"
	"strings"
)

// Excel workbooks (ECMA-376 part 1, section 18) and OpenDocument spreadsheets (OpenDocument 1.3
// part 3, section 9.1) are XML files in a zip archive. Only their cells are read, as text.

// Limits on a workbook.
const (
	maxUnpackedBytes     = 70_000_000
	maxWorkbookTextBytes = 17_000_000
	maxWorkbookCells     = 1_200_000
	maxSheets            = 20
	// No spreadsheet program reaches the following limits.
	maxDefinitions = 100_000 // styles or relationships
	maxZipEntries  = 10_000
	maxTokenBytes  = 1 << 20
	maxDepth       = 100
)

type workbook struct {
	options Options
	parts   map[string]*zip.File
	sheets  []Sheet
	rows    []Row // of the last sheet
	// The amounts read so far.
	unpackedBytes, textBytes, cells int
}

func readWorkbook(data []byte, o Options) ([]Sheet, error) {
	if bytes.Count(data, []byte("PK\x01\x02")) > maxZipEntries { // archive/zip allocates for each entry
		return nil, ErrNotSpreadsheet
	}
	archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, ErrDamagedZip
	}
	w := workbook{options: o, parts: map[string]*zip.File{}}
	for _, f := range archive.File {
		w.parts[strings.TrimPrefix(f.Name, "/")] = f
	}
	switch {
	case w.parts["xl/workbook.xml"] != nil:
		err = w.readExcel()
	case w.parts["content.xml"] != nil:
		err = w.readOpenDocument()
	default:
		return nil, ErrNotSpreadsheet
	}
	if _, isLimit := errors.AsType[*LimitError](err); err != nil && !isLimit {
		return nil, ErrBadWorkbook
	}
	return w.sheets, err
}

func (w *workbook) addSheet(name string) {
	w.sheets, w.rows = append(w.sheets, Sheet{Name: name, Rows: slices.Values([]Row(nil))}), nil
}

// addRow appends a row to the last sheet, unless the row is empty.
func (w *workbook) addRow(line int, cells []string) error {
	row := Row{Line: line, Cells: withoutTrailingEmpty(cells), Width: len(cells)}
	if len(row.Cells) == 0 || len(w.sheets) == 0 {
		return nil
	}
	if len(w.rows) == w.options.MaxRows {
		return &LimitError{Limit: Rows, Max: w.options.MaxRows}
	}
	if w.cells += len(row.Cells); w.cells > maxWorkbookCells {
		return &LimitError{Limit: WorkbookCells, Max: maxWorkbookCells}
	}
	for _, cell := range row.Cells { // shared and repeated cells count each time they are used
		if w.textBytes += len(cell); w.textBytes > MaxTextBytes {
			return &LimitError{Limit: TextBytes, Max: MaxTextBytes}
		}
	}
	w.rows = append(w.rows, row)
	w.sheets[len(w.sheets)-1].Rows = slices.Values(w.rows)
	return nil
}

// setCells stores text in count columns of a row, beginning at column first.
func (w *workbook) setCells(cells []string, line, first, count int, text string) ([]string, error) {
	o, end := w.options, first+count
	if len(text) > o.MaxCellBytes {
		return nil, &LimitError{Limit: CellBytes, Max: o.MaxCellBytes, Line: line}
	}
	if end > o.MaxColumns && text != "" && !o.IgnoreExcess {
		return nil, &LimitError{Limit: Columns, Max: o.MaxColumns, Line: line}
	}
	for i := first; i < min(end, o.MaxColumns); i++ {
		for len(cells) <= i {
			cells = append(cells, "")
		}
		cells[i] = text
	}
	return cells, nil
}

// parser reads the XML of one part and bounds what encoding/xml holds in memory.
type parser struct {
	workbook          *workbook
	source            io.Reader
	decoder           *xml.Decoder
	tokenBytes, depth int
	textBytes         int
}

// Read supplies the decoder with unpacked bytes.
func (p *parser) Read(b []byte) (int, error) {
	n, err := p.source.Read(b)
	if p.workbook.unpackedBytes += n; p.workbook.unpackedBytes > maxUnpackedBytes {
		return 0, &LimitError{Limit: WorkbookBytes, Max: maxUnpackedBytes}
	}
	if p.tokenBytes += n; p.tokenBytes > maxTokenBytes {
		return 0, ErrBadWorkbook
	}
	return n, err
}

func (p *parser) token() (xml.Token, error) {
	p.tokenBytes = 0
	token, err := p.decoder.Token()
	switch token.(type) {
	case xml.StartElement:
		if p.depth++; p.depth > maxDepth {
			return nil, ErrBadWorkbook
		}
	case xml.EndElement:
		p.depth--
	}
	return token, err
}

// skip reads to the end of the element that has just started.
func (p *parser) skip() error {
	for depth := p.depth; p.depth >= depth; {
		if _, err := p.token(); err != nil {
			return err
		}
	}
	return nil
}

// eachElement calls visit for each start tag of a part; visit may read further. A missing part has
// no elements.
func (w *workbook) eachElement(part string, visit func(*parser, xml.StartElement) error) error {
	if w.parts[part] == nil {
		return nil
	}
	source, err := w.parts[part].Open()
	if err != nil {
		return err
	}
	defer source.Close()
	p := &parser{workbook: w, source: source}
	p.decoder = xml.NewDecoder(p)
	for {
		token, err := p.token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if e, ok := token.(xml.StartElement); ok {
			err = visit(p, e)
		}
		if err != nil {
			return err
		}
	}
}

// text reads to the end of the current element and returns the text inside the named descendants.
// Comments and phonetic guides are skipped.
func (p *parser) text(names ...string) (string, error) {
	var text strings.Builder
	for open := []string{""}; len(open) > 0; {
		token, err := p.token()
		if err != nil {
			return "", err
		}
		switch t := token.(type) {
		case xml.StartElement:
			switch t.Name.Local {
			case "rPh", "annotation":
				if err := p.skip(); err != nil {
					return "", err
				}
				continue
			case "tab", "s": // OpenDocument
				text.WriteByte(' ')
			case "p", "line-break":
				text.WriteByte('\n')
			}
			open = append(open, t.Name.Local)
		case xml.EndElement:
			open = open[:len(open)-1]
		case xml.CharData:
			if slices.ContainsFunc(names, func(name string) bool { return slices.Contains(open, name) }) {
				text.Write(t)
			}
		}
		if p.textBytes+text.Len() > maxWorkbookTextBytes {
			return "", &LimitError{Limit: TextBytes, Max: maxWorkbookTextBytes}
		}
	}
	p.textBytes += text.Len()
	return cleanCell(strings.ReplaceAll(text.String(), "_x000D_", "\r")), nil // Excel's escape for CR
}

func attribute(e xml.StartElement, name string) string {
	for _, a := range e.Attr {
		if a.Name.Local == name {
			return a.Value
		}
	}
	return ""
}
