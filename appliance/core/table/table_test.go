package table

import (
	"archive/zip"
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
)

var small = Options{MaxRows: 5, MaxColumns: 4, MaxCellBytes: 30, ISODates: true}

// describe returns the rows of a file as "line:cell|cell", or the error.
func describe(data []byte) string {
	file, err := Read(data, small)
	if limit, ok := errors.AsType[*LimitError](err); ok {
		return fmt.Sprintf("line %d: %v", limit.Line, err)
	} else if err != nil {
		return err.Error()
	}
	var rows []string
	for _, sheet := range file.Sheets {
		for row := range sheet.Rows {
			rows = append(rows, fmt.Sprintf("%d:%s", row.Line, strings.Join(row.Cells, "|")))
			if row.HasOpenQuote {
				rows = append(rows, "(open quote)")
			}
		}
	}
	return strings.Join(rows, " ")
}

func TestText(t *testing.T) {
	for text, want := range map[string]string{
		"a,b\rc,d\r\n\ne,f\r\r\ng,h\x1a":      "1:a|b 2:c|d 4:e|f 5:g|h",
		"a;b\n\"x\r\n\"\"y\"\"\" ; 12\"\nc;d": "1:a|b 2:x\n\"y\"|12\" 4:c|d",
		"sep=:\na,b,c:d\ne,f,g:h":             "1:a,b,c|d 2:e,f,g|h",
		"\"sep=;\"\r\na,b\r\nc,d":             "1:a|b 2:c|d",
		"a,b\n\"c,d\n\"e\",f":                 "1:a|b 2:\"c|d (open quote) 3:e|f",
		"a,b\n\"Bob\" Smith,d":                "1:a|b 2:\"Bob\" Smith|d",
		"\"a,b\";\n\n\"c,d\";":                "1:a|b 3:c|d",
		"a,b,,,,,,\nc,d,,,,,,":                "1:a|b 2:c|d",
		"\"A B\" <a@x>\n\"C D\" <c@x>":        "1:\"A B\" <a@x> 2:\"C D\" <c@x>", // encoding/csv merges these lines
		"a,b\nc,d,,,e":                        "line 2: more than 4 cells in a row",
		"a" + strings.Repeat(",", 20_000):     "line 1: more than 4 cells in a row",
		"a,b\nc," + strings.Repeat("x", 31):   "line 2: more than 30 bytes in a cell",
		strings.Repeat("a,b\n", 6):            "line 0: more than 5 rows",
		"%PDF-1.7":                            ErrPDF.Error(),
		"PK\x03\x04":                          ErrDamagedZip.Error(),
	} {
		if got := describe([]byte(text)); got != want {
			t.Errorf("%.40q: %q, want %q", text, got, want)
		}
	}
}

// archive returns a zip file with the given pairs of name and content.
func archive(pairs ...string) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for i := 0; i < len(pairs); i += 2 {
		part, _ := w.Create(pairs[i])
		part.Write([]byte(pairs[i+1]))
	}
	w.Close()
	return b.Bytes()
}

func excelFile(properties, cells string) []byte {
	return archive("xl/workbook.xml", `<workbook>`+properties+`<sheet name="A" r:id="1"/></workbook>`,
		"xl/_rels/workbook.xml.rels", `<Relationship Id="1" Target="a.xml"/>`,
		"xl/styles.xml", `<s><numFmts><numFmt numFmtId="164" formatCode="0&quot; days&quot;"/></numFmts><cellStyleXfs><xf/></cellStyleXfs>`+
			`<cellXfs><xf numFmtId="164"/><xf numFmtId="14"/></cellXfs></s>`,
		"xl/a.xml", `<row r="3">`+cells+`</row>`)
}

func TestWorkbooks(t *testing.T) {
	const cells = `<c s="1"><v>31149</v></c><c r="C3"><v>31149</v></c><c><v>4.20777123456E11</v></c>`
	for want, data := range map[string][]byte{
		"3:1985-04-12||31149|420777123456":   excelFile("", cells),
		"3:1989-04-13||31149|420777123456":   excelFile(`<workbookPr date1904="1"/>`, cells),
		"line 3: more than 4 cells in a row": excelFile("", `<c r="XFD3"><v>1</v></c>`),
		ErrBadWorkbook.Error():               excelFile("", strings.Repeat("<a>", 200)),
		ErrNotSpreadsheet.Error():            archive("word/document.xml", ""),
		"line 1: more than 4 cells in a row": archive("content.xml",
			`<table><table-row><table-cell number-columns-repeated="99999"><p>a</p></table-cell></table-row></table>`),
	} {
		if got := describe(data); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func FuzzRead(f *testing.F) {
	f.Add([]byte("sep=;\r\na;\"b\r\"\"\";c\n\"d"))
	f.Add([]byte("\xff\xfea\x00\t\x00b\x00"))
	f.Add(excelFile("", `<c s="1"><v>1</v></c>`))
	f.Fuzz(func(t *testing.T, data []byte) {
		file, _ := Read(data, small)
		for _, sheet := range file.Sheets {
			count := 0
			for row := range sheet.Rows {
				if count++; count > small.MaxRows || len(row.Cells) == 0 || len(row.Cells) > row.Width || row.Width > small.MaxColumns {
					t.Fatalf("row %d: %+v", count, row)
				}
			}
		}
	})
}

func TestExcelEscapes(t *testing.T) {
	for text, want := range map[string]string{"a_x000D__x000A_b": "a\r\nb", "_x005F_x000D_": "_x000D_", "_xD83D__xDE00_": "😀",
		"a_x0000_b": "ab", "max_x12_": "max_x12_"} {
		if got := unescapeExcel(text); got != want {
			t.Errorf("%q became %q, want %q", text, got, want)
		}
	}
}
