package doctext

import (
	"archive/zip"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"unicode/utf8"

	"posthouse/simtest/need"
)

func fixture(t testing.TB, name string) []byte {
	t.Helper()
	file, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func textOf(t *testing.T, file []byte) Text {
	t.Helper()
	text, err := Request(t.Context(), Unconfined(slog.Default()), bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// zipped takes pairs of a name and a content.
func zipped(parts ...string) []byte {
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for i := 0; i < len(parts); i += 2 {
		w, _ := z.Create(parts[i])
		io.WriteString(w, parts[i+1])
	}
	z.Close()
	return b.Bytes()
}

func relationship(kind, target string) string {
	return fmt.Sprintf(`<Relationship Id="%s" Type="http://example.test/%s" Target="%[1]s"/>`, target, kind)
}

// openXML returns a file whose main part is word/main.xml.
func openXML(main string, more ...string) []byte {
	return zipped(append(more, "_rels/.rels", relationship("officeDocument", "/word/main.xml"), `Word\Main.xml`, main)...)
}

func workbook(sheets int, cells string) []byte {
	return zipped("xl/workbook.xml", strings.Repeat(`<sheet name="S" id="a"/>`, sheets),
		"xl/_rels/workbook.xml.rels", relationship("worksheet", "a"), "xl/a", "<row>"+cells+"</row>")
}

// checkLanguages expects the files with an extension to end as given, with their last word in place of %s.
func checkLanguages(t *testing.T, extension, end string) {
	for _, l := range []struct{ code, phrase, word string }{
		{"cs", "Příliš žluťoučký kůň úpěl ďábelské ódy", "Předávací"},
		{"de", "Zwölf Boxkämpfer jagen Viktor über den großen Deich", "Schließfachgebühr"},
		{"ja", "来月の会議で新しいサービスについて説明します", "見積書番号"},
	} {
		got := textOf(t, fixture(t, l.code+extension))
		phrases := strings.Count(strings.Join(strings.Fields(got.Content), " "), l.phrase)
		if got.IsPartial || phrases != 20 || !strings.HasSuffix(got.Content, fmt.Sprintf(end, l.word)) {
			t.Errorf("%s%s has the phrase %d times: %#v", l.code, extension, phrases, got)
		}
	}
}

func TestFilesFromLibreOffice(t *testing.T) {
	const text, sheet, slide = "\nOak\t\t12\n%s\nFooter", "\n\nLast\n19.99\t19.99\t5.3\t%s", "\n%s"
	for extension, end := range map[string]string{".docx": text, ".odt": text, ".xlsx": sheet, ".ods": sheet, ".pptx": slide, ".odp": slide} {
		checkLanguages(t, extension, end)
	}

	for _, name := range []string{"encrypted.docx", "encrypted.odt"} {
		if got := textOf(t, fixture(t, name)); got.Content != "" {
			t.Errorf("%s: %#v", name, got)
		}
	}
}

func TestPartPDFFilesFromLibreOffice(t *testing.T) {
	need.Programs(t, PDFProgram)
	checkLanguages(t, ".pdf", "\n%s\n\nFooter")

	whole := fixture(t, "cs.pdf")
	for name, c := range map[string]struct {
		file []byte
		want Text
	}{
		"encrypted": {fixture(t, "encrypted.pdf"), Text{IsPartial: true}},
		"scan":      {fixture(t, "scan.pdf"), Text{}},
		"damaged":   {whole[:len(whole)/2], Text{IsPartial: true}},
		"prefixed":  {append([]byte("\ufeff\r\n"), whole...), textOf(t, whole)},
	} {
		if got := textOf(t, c.file); got != c.want {
			t.Errorf("%s: %#v", name, got)
		}
	}
}

func TestMarkup(t *testing.T) {
	for want, file := range map[string][]byte{
		"kept":      openXML(`<p><del><t>a</t></del><moveFrom><t>b</t></moveFrom><instrText>c</instrText><ins><t>kept</t></ins></p>`),
		"box":       openXML(`<p><Choice><p><t>box</t></p></Choice><Fallback><p><t>box</t></p></Fallback></p>`),
		"a-b\tc\nd": openXML(`<p><t>a</t><pPr><tab/></pPr><noBreakHyphen/><t>b</t><tab/><t>c</t><br/><t>d</t></p>`),
		"東京が":       openXML("<p><t>東</t><ruby><rt><t>きょう</t></rt><rubyBase><t>京</t></rubyBase></ruby><t>か\u3099</t></p>"),
		"once":      openXML(`<t>once</t>`, "word/_rels/main.xml.rels", relationship("header", "main.xml")),
		"2\n1": openXML(`<sldId id="a" r:id="b"/><sldId id="b" r:id="a"/>`, "word/a", "<p><t>1</t></p>", "word/b", "<p><t>2</t></p>",
			"word/_rels/main.xml.rels", relationship("slide", "a")+relationship("slide", "b")),
		"a b c":    zipped("content.xml", "<tracked-changes><p>x</p></tracked-changes><p>a\n b<s c='999999999'/>c</p>"),
		"S\n19.99": workbook(1, "<c><v>19.989999999999998</v></c>"),
		"":         zipped("notes.txt", "not a document"),

		strings.Repeat("S\n1\n\n", 30) + "S\n1": workbook(31, "<c><v>1</v></c>"),
	} {
		if got := textOf(t, file); got.Content != want || got.IsPartial || got.HasTrackedChanges != (want == "kept") {
			t.Errorf("got %#v, want %q", got, want)
		}
	}
}

func withChunk(name, content string) []byte {
	return openXML(`<p><t>a</t></p><altChunk r:id="`+name+`"/><p><t>z</t></p>`,
		"word/_rels/main.xml.rels", relationship("aFChunk", name), "word/"+name, content)
}

func TestInsertedFilesAreReadInPlace(t *testing.T) {
	const archive = "MIME-Version: 1.0\nContent-Type: multipart/related;\n boundary=\"b\"\n\n--b\nContent-Type: text/html; charset=utf-8\n" +
		"Content-Transfer-Encoding: quoted-printable\n\n<b class=3D\"x\">Jalo=\nvec =C4=8D</b>\n--b--\n"
	const page = "<style>p{}</style><p>Ju<b>ni</b>per &amp;\n oak<table><tr><td><p>1<td>2<tr><td>3</table>"
	for _, c := range []struct {
		name, content string
		want          Text
	}{
		{"c.html", page, Text{Content: "a\nJuniper & oak\n1\t2\n3\nz"}},
		{"c.mht", archive, Text{Content: "a\nJalovec č\nz"}},
		{"c.txt", "Note: 1 < 2", Text{Content: "a\nNote: 1 < 2\nz"}},
		{"c.docx", string(withChunk("c.txt", "inner")), Text{Content: "a\na\ninner\nz\nz"}},
		{"deep.docx", string(withChunk("c.docx", string(openXML("<t>x</t>")))), Text{Content: "a\na\nz\nz", IsPartial: true}},
		{"c.rtf", `{\rtf1 text}`, Text{Content: "a\nz", IsPartial: true}},
	} {
		if got := textOf(t, withChunk(c.name, c.content)); got != c.want {
			t.Errorf("%s: %#v", c.name, got)
		}
	}
}

func TestTextFilesInAnyEncoding(t *testing.T) {
	for file, want := range map[string]string{
		"item;count\r\nhornbeam;4\r\n":          "item;count\nhornbeam;4",
		"P\xf8\xedli\x9a \x9elu\x9dou\xe8k\xfd": "Příliš žluťoučký",
		"\xff\xfeo\x00a\x00k\x00":               "oak",
		"<!DOCTYPE html><title>x</title>oak":    "oak",
		"\x89PNG\r\n\x1a\n\x00\x00\x00\rIHDR":   "",
	} {
		if got := textOf(t, []byte(file)); got != (Text{Content: want}) {
			t.Errorf("got %#v, want %q", got, want)
		}
	}
}

func TestCellsAreShownAsFormattedAndFoundAsStored(t *testing.T) {
	got := textOf(t, fixture(t, "orders.xlsx"))
	if !strings.HasSuffix(got.Content, "Shift\t08:30\nDelivery\t2026-07-02 14:15\nDiscount\t15%\nTotal\t1028.67") {
		t.Errorf("%q", got.Content)
	}
	if want := "02.07.2026\n2.7.2026\n7/2/2026\n0.15\n1028,67\n1028.66666666667\n"; got.OtherSpellings != want {
		t.Errorf("%q", got.OtherSpellings)
	}

	got = textOf(t, zipped("mimetype", "application/vnd.oasis.opendocument.spreadsheet", "content.xml",
		`<table><table-row><table-cell value="0.15"><p>15 %</p></table-cell><table-cell date-value="2027-02-15T08:30:00"><p>15.02.27 08:30`+
			`</p></table-cell></table-row></table>`))
	if got != (Text{Content: "15 %\t15.02.27 08:30", OtherSpellings: "0.15\n2027-02-15\n"}) {
		t.Errorf("%#v", got)
	}
}

func TestIdeographsAreRepaired(t *testing.T) {
	if got := string(repairIdeographs([]byte("\u2f92積\n書\nof\n書"))); got != "見積書\nof\n書" {
		t.Error(got)
	}
}

func checkLimited(t *testing.T, name string, file []byte) {
	var got Text
	synctest.Test(t, func(t *testing.T) { got = textOf(t, file) }) // so that no timeout comes before the limit
	if !got.IsPartial || !strings.Contains(got.Content, "start") || strings.Contains(got.Content, "end") {
		t.Errorf("%s: %.40q, partial: %t", name, got.Content, got.IsPartial)
	}
}

func TestALimitKeepsTheStart(t *testing.T) {
	for name, middle := range map[string]string{
		"text":   strings.Repeat("<t>"+strings.Repeat("ř", 1000)+"</t>", 1100),
		"token":  "<t>" + strings.Repeat("a", 2*maxTokenBytes) + "</t>",
		"depth":  strings.Repeat("<a>", 1000) + strings.Repeat("</a>", 1000),
		"entity": `<!DOCTYPE t [<!ENTITY e "end">]><t>&e;</t>`,
	} {
		checkLimited(t, name, openXML("<t>start</t>"+middle+"<t>end</t>"))
	}
}

func TestPartZipBombs(t *testing.T) {
	filler := strings.Repeat("<a/>"+strings.Repeat(" ", 100_000), 800)
	checkLimited(t, "text", openXML("<t>start</t>"+filler+"<t>end</t>"))
	checkLimited(t, "workbook", workbook(1, "<c><v>start</v></c></row><row>"+filler+"<c><v>end</v></c>"))
}

func TestOnlyAFailureBeforeTheGreetingIsAnError(t *testing.T) {
	const greeting = "\x00\x00\x00\x00\x00"
	for name, c := range map[string]struct {
		outputs        []string // of each attempt
		hangs, isError bool
		want           Text
	}{
		"does not start": {outputs: []string{""}, isError: true},
		"is shut down":   {outputs: []string{greeting, ""}, isError: true},
		"crashes":        {outputs: []string{greeting, greeting}, want: Text{IsPartial: true}},
		"hangs":          {outputs: []string{greeting, greeting}, hangs: true, want: Text{IsPartial: true}},
		"sends too much": {outputs: []string{greeting + "\x00\xff\xff\xff\xff", greeting}, want: Text{IsPartial: true}},
		"recovers":       {outputs: []string{greeting, greeting + "\x00\x00\x00\x00\x03a\xffb"}, want: Text{Content: "ab"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			dial := func(context.Context) (net.Conn, error) {
				client, server := net.Pipe()
				output := c.outputs[0]
				c.outputs = c.outputs[1:]
				go io.Copy(io.Discard, server)
				go func() {
					io.WriteString(server, output)
					if !c.hangs {
						server.Close()
					}
				}()
				return client, nil
			}

			got, err := Request(t.Context(), dial, strings.NewReader("file"))
			if got != c.want || (err != nil) != c.isError {
				t.Errorf("the extractor %s: %#v, %v", name, got, err)
			}
		})
	}
}

// FuzzExtract also uses its input as the XML of each format, which a mutated zip file would rarely reach.
func FuzzExtract(f *testing.F) {
	for _, name := range []string{"cs.docx", "de.xlsx", "ja.odp"} {
		f.Add(fixture(f, name))
	}
	f.Add([]byte(`<tr><tc><p><t>a</t><s/><del/></p></tc></tr><c r="B1"><v>1.5</v></c><sldId r:id="a"/>` + relationship("slide", "a")))

	f.Fuzz(func(t *testing.T, data []byte) {
		xml := string(data)
		for _, file := range [][]byte{data, openXML(xml, "word/_rels/main.xml.rels", xml), zipped("content.xml", xml), workbook(1, xml),
			withChunk("chunk", xml)} {
			if text := extract(t.Context(), file).Content; len(text) > MaxTextBytes || !utf8.ValidString(text) {
				t.Errorf("%d bytes: %.100q", len(text), text)
			}
		}
	})
}
