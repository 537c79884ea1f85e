package doctext

import (
	"archive/zip"
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"posthouse/appliance/core/table"
)

const (
	maxZipEntries    = 20_000
	maxUnpackedBytes = 70_000_000
	maxTokenBytes    = 1 << 20
	maxDepth         = 200
	maxNameBytes     = 256
)

// archive is the zip file of an Office Open XML (ECMA-376) or OpenDocument file.
type archive struct {
	ctx           context.Context
	out           *output
	unread        map[string]*zip.File // by partKey; each part is read once, which ends circular references
	unpackedBytes int64
}

// partKey normalizes the name of a part. Names ignore case, and some Windows programs write backslashes.
func partKey(name string) string {
	return path.Join("/", strings.ToLower(strings.ReplaceAll(name, `\`, "/")))
}

func readOfficeFile(ctx context.Context, file []byte, out *output) error {
	if bytes.Count(file, []byte("PK\x01\x02")) > maxZipEntries { // archive/zip allocates for each entry
		return errLimit
	}
	z, err := zip.NewReader(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return err
	}

	a := &archive{ctx: ctx, out: out, unread: map[string]*zip.File{}}
	for _, f := range z.File {
		a.unread[partKey(f.Name)] = f
	}

	kind := a.openDocumentKind()
	switch {
	case kind == "spreadsheet", a.unread["/xl/workbook.xml"] != nil:
		return readWorkbook(file, out)
	case kind == "text": // headers and footers belong to the page styles
		return cmp.Or(a.readOpenDocument("/content.xml"), a.readOpenDocument("/styles.xml"))
	case a.unread["/content.xml"] != nil:
		return a.readOpenDocument("/content.xml")
	}
	return a.readOpenXML("/")
}

// openDocumentKind returns the end of an OpenDocument media type, such as "text".
func (a *archive) openDocumentKind() string {
	f := a.unread["/mimetype"]
	if f == nil {
		return ""
	}
	r, err := f.Open()
	if err != nil {
		return ""
	}
	defer r.Close()

	mediaType, _ := io.ReadAll(io.LimitReader(r, 100))
	kind := strings.TrimPrefix(string(mediaType), "application/vnd.oasis.opendocument.")
	return strings.TrimSuffix(kind, "-template")
}

// eachToken calls visit for the XML of a part, except within the skipped elements. A missing part is empty.
func (a *archive) eachToken(name string, skipped []string, visit func(xml.Token)) error {
	f := a.unread[name]
	if f == nil {
		return nil
	}
	delete(a.unread, name)
	r, err := f.Open()
	if err != nil {
		return err
	}
	defer r.Close()

	source := &io.LimitedReader{R: r}
	decoder := xml.NewDecoder(source)
	depth, skippedDepth := 0, 0
	for a.out.err == nil && a.ctx.Err() == nil {
		source.N = maxTokenBytes
		token, err := decoder.RawToken() // Token would also store every namespace declaration
		a.unpackedBytes += maxTokenBytes - source.N
		switch {
		case source.N == 0, a.unpackedBytes > maxUnpackedBytes, depth > maxDepth, depth < 0:
			return errLimit
		case err == io.EOF && depth == 0:
			return nil
		case err != nil:
			return err
		}

		if e, isStart := token.(xml.StartElement); isStart {
			depth++
			if skippedDepth == 0 && slices.Contains(skipped, e.Name.Local) {
				skippedDepth = depth
			}
		}
		if skippedDepth == 0 {
			visit(token)
		}
		if _, isEnd := token.(xml.EndElement); isEnd {
			if skippedDepth == depth {
				skippedDepth = 0
			}
			depth--
		}
	}
	return cmp.Or(a.out.err, a.ctx.Err())
}

// attribute returns the value of an attribute whose name has, or lacks, a namespace prefix.
func attribute(e xml.StartElement, name string, hasPrefix bool) string {
	for _, a := range e.Attr {
		if a.Name.Local == name && (a.Name.Space != "") == hasPrefix {
			return a.Value
		}
	}
	return ""
}

// layout writes the white space for the elements of both formats, whose names do not conflict.
type layout struct {
	out               *output
	paragraphs, cells int // that are open
}

func (l *layout) visit(token xml.Token) {
	switch e := token.(type) {
	case xml.StartElement:
		switch e.Name.Local {
		case "p", "h":
			l.paragraphs++
			l.breakLine()
		case "br", "cr", "line-break":
			l.breakLine()
		case "tab", "ptab":
			l.out.add("\t")
		case "s":
			l.out.separate(' ')
		case "noBreakHyphen":
			l.out.add("-")
		case "tc", "table-cell":
			l.cells++
		}
	case xml.EndElement:
		switch e.Name.Local {
		case "p", "h":
			l.paragraphs--
			l.breakLine()
		case "tc", "table-cell":
			l.cells--
			l.out.text = bytes.TrimRight(l.out.text, " ")
			l.out.add("\t")
		case "tr", "table-row":
			l.out.separate('\n')
		}
	}
}

func (l *layout) breakLine() {
	if l.cells > 0 {
		l.out.separate(' ')
	} else {
		l.out.separate('\n')
	}
}

func (a *archive) readOpenDocument(name string) error {
	skipped := []string{"tracked-changes", "ruby-text", "note-citation", "binary-data", "desc", "page-number"}
	l := layout{out: a.out}
	return a.eachToken(name, skipped, func(token xml.Token) {
		l.visit(token)
		text, _ := token.(xml.CharData)
		if l.paragraphs == 0 {
			return
		}

		for i, c := range text {
			if c <= ' ' { // white space collapses (OpenDocument 1.1 section 5.1.1)
				a.out.separate(' ')
			} else {
				a.out.Write(text[i : i+1])
			}
		}
	})
}

// readOpenXML reads a part of a Word or PowerPoint file, and then the parts that it refers to. "/" is the package itself.
func (a *archive) readOpenXML(name string) error {
	// These hold tab stops, a second copy of a text box, tracked removals and phonetic guides.
	skipped := []string{"pPr", "lstStyle", "Fallback", "del", "moveFrom", "rt"}
	l := layout{out: a.out}
	var slides []string // relationship IDs
	isInText := false
	err := a.eachToken(name, skipped, func(token xml.Token) {
		l.visit(token)
		switch t := token.(type) {
		case xml.StartElement:
			isInText = t.Name.Local == "t"
			if t.Name.Local == "sldId" && len(slides) < maxZipEntries {
				slides = append(slides, attribute(t, "id", true))
			}
		case xml.EndElement:
			isInText = false
		case xml.CharData:
			if isInText {
				a.out.Write(t)
			}
		}
	})
	if err != nil {
		return err
	}

	related, err := a.relatedParts(name, slides)
	for _, part := range related {
		err = cmp.Or(err, a.readOpenXML(part))
	}
	return err
}

// relatedParts returns the given slides, in order, and the other parts with text that a part refers to (ECMA-376 part 2).
func (a *archive) relatedParts(name string, slides []string) (parts []string, err error) {
	dir, base := path.Split(name)
	targets := map[string]string{}
	var others []string
	err = a.eachToken(dir+"_rels/"+base+".rels", nil, func(token xml.Token) {
		e, isStart := token.(xml.StartElement)
		if !isStart || len(targets)+len(others) > maxZipEntries {
			return
		}
		target := attribute(e, "Target", false)
		if !path.IsAbs(target) {
			target = dir + target
		}
		if len(target) > maxNameBytes {
			return
		}

		switch path.Base(attribute(e, "Type", false)) {
		case "slide":
			targets[attribute(e, "Id", false)] = partKey(target)
		case "officeDocument", "header", "footer", "footnotes", "endnotes", "comments", "notesSlide", "diagramData", "chart":
			others = append(others, partKey(target))
		}
	})

	for _, id := range slides {
		parts = append(parts, targets[id])
	}
	return append(parts, others...), err
}

// longFraction matches a number that Excel has stored with more digits than it displays, such as 19.989999999999998.
var longFraction = regexp.MustCompile(`^-?\d+\.\d{8,}(E-\d+)?$`)

func readWorkbook(file []byte, out *output) error {
	workbook, err := table.ReadWorkbook(file, table.Options{
		MaxSheets:    1000,
		MaxRows:      200_000,
		MaxColumns:   1000,
		MaxCellBytes: 128 << 10,
		IgnoreExcess: true,
		ISODates:     true,
	})

	for _, sheet := range workbook.Sheets {
		out.add("\n" + sheet.Name + "\n")
		for row := range sheet.Rows {
			for _, cell := range row.Cells {
				if longFraction.MatchString(cell) {
					number, _ := strconv.ParseFloat(cell, 64)
					cell = strconv.FormatFloat(number, 'g', 15, 64)
				}
				out.add(strings.ReplaceAll(cell, "\n", " ") + "\t")
			}
			if out.err != nil {
				return out.err
			}
			out.separate('\n')
		}

		if workbook.HasSkippedSheets || len(sheet.WideLines) > 0 {
			err = errLimit
		}
	}
	return err
}
