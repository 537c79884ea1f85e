package mailreport

import (
	"archive/zip"
	"bytes"
	"compress/flate"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf16"

	"posthouse/mailstore/mime"
)

const (
	dmarcHead = `<?xml version="1.0" encoding="UTF-8"?>
<feedback><report_metadata><org_name>Receiver</org_name><email>reports@receiver.test</email><report_id>r&amp;1</report_id>
<date_range><begin>1700006400</begin><end>1700092799</end></date_range></report_metadata>
<policy_published><domain>Company.Test</domain><p>none</p></policy_published>`
	dmarcReport = dmarcHead + `
<record><row><source_ip>192.0.2.1</source_ip><count>12</count>
<policy_evaluated><disposition>none</disposition><dkim>pass</dkim><spf>fail</spf></policy_evaluated></row>
<identifiers><header_from>company.test</header_from></identifiers>
<auth_results><dkim><domain>company.test</domain><selector>s1</selector><result>pass</result></dkim>
<spf><domain>other.test</domain><result>softfail</result></spf></auth_results></record>
<record><row><source_ip>2001:db8::5</source_ip><count>3</count><policy_evaluated><dkim>fail</dkim><spf>fail</spf>
<reason><type>local_policy</type><comment>arc=pass</comment></reason></policy_evaluated></row></record>
</feedback>`
	tlsReport = `{"organization-name":"Sender","date-range":{"start-datetime":"2023-11-15T00:00:00Z"},"report-id":"t1","policies":[
{"policy":{"policy-type":"sts","policy-domain":"company.test","mx-host":["hq.company.test"]},
"summary":{"total-successful-session-count":40,"total-failure-session-count":2},"failure-details":[{"failed-session-count":2,
"result-type":"certificate-expired","receiving-mx-hostname":"hq.company.test.","failure-reason-code":"too\u001b\u202eold"}]},
{"policy":{"policy-domain":"company.test"},"summary":{"total-successful-session-count":1},"failure-details":null}]}`
)

var (
	begin     = time.Date(2023, 11, 15, 0, 0, 0, 0, time.UTC)
	wantDMARC = Report{ID: "r&1", Domain: "company.test", Begin: begin, Rows: []Row{
		{Source: netip.MustParseAddr("192.0.2.1"), Count: 12, PassesDKIM: true,
			Results: []AuthResult{{Domain: "company.test", Selector: "s1", IsDKIM: true, Passes: true}, {Domain: "other.test"}}},
		{Source: netip.MustParseAddr("2001:db8::5"), Count: 3, IsForwarded: true}}}
	wantTLS = Report{IsTLS: true, ID: "t1", Domain: "company.test", Begin: begin, Succeeded: 41, Failed: 2,
		Failures: []Failure{{"certificate-expired", "hq.company.test", "too  old", 2}}}
)

func gzipped(s string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	w.Write([]byte(s))
	w.Close()
	return b.String()
}

func zipped(files ...string) string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, content := range files {
		f, _ := w.Create("report.xml")
		f.Write([]byte(content))
	}
	w.Close()
	return b.String()
}

func inUTF16(s string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(s)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// attached returns a message with a file whose media type says nothing.
func attached(file string) string {
	return "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\nContent-Type: text/html\r\n\r\n<p>A report<br>\r\n--b\r\n" +
		"Content-Type: text/plain\r\nContent-Transfer-Encoding: base64\r\n\r\n" +
		base64.StdEncoding.EncodeToString([]byte(file)) + "\r\n--b--\r\n"
}

func parse(t testing.TB, message string) *mime.Structure {
	s, err := mime.Parse(strings.NewReader(message), int64(len(message)))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func read(t testing.TB, message string) ([]Report, error) {
	return Read(parse(t, message), strings.NewReader(message))
}

func edited(s string, oldNew ...string) string { return strings.NewReplacer(oldNew...).Replace(s) }

var dmarcVariants = map[string]string{
	"plain":                     dmarcReport,
	"gzip":                      gzipped(dmarcReport),
	"gzip and a line break":     gzipped(dmarcReport) + "\r\n",
	"gzip twice":                gzipped(gzipped(dmarcReport)),
	"zip with another file":     zipped("Read me", dmarcReport),
	"byte order mark":           "\ufeff\r\n" + dmarcReport,
	"UTF-16LE":                  gzipped(inUTF16("\ufeff"+dmarcReport, binary.LittleEndian)),
	"UTF-16BE without a mark":   inUTF16(dmarcReport, binary.BigEndian),
	"Latin-1":                   edited(dmarcReport, "UTF-8", "ISO-8859-1", "Receiver", "Empf\xe4nger"),
	"DMARCbis":                  edited(dmarcReport, "<feedback>", `<feedback xmlns="urn:ietf:params:xml:ns:dmarc-2.0">`),
	"namespace prefix":          edited(dmarcReport, "<?", "<?", "</", "</d:", "<", "<d:"),
	"schema that is not closed": edited(dmarcReport, "<feedback>", `<xs:schema xmlns:xs="http://www.w3.org/2001/XMLSchema"><feedback>`),
	"unescaped text":            edited(dmarcReport, "reports@receiver.test", "<a@b.test>", "<header_from>", "<header_from>a<b & <c>"),
	"uppercase and spaces":      edited(dmarcReport, ">pass<", "> Pass\n<", ">12<", "> 12 <", "192.0.2.1", "::ffff:192.0.2.1"),
	"comments and CDATA":        edited(dmarcReport, "r&amp;1", "<![CDATA[r&1]]>", "<row>", "<!-- <count>9</count> --><row><x/>"),
	"empty record":              edited(dmarcReport, "</feedback>", "<record><row><source_ip/><count></count></row></record></feedback>"),
}

var tlsVariants = map[string]string{
	"plain":         tlsReport,
	"gzip":          gzipped(tlsReport),
	"no time zone":  edited(tlsReport, `00Z"`, `00"`),
	"quoted counts": edited(tlsReport, ":40", `:"40"`),
	"UTF-16":        inUTF16("\ufeff"+tlsReport, binary.LittleEndian),
}

func TestQuirksOfReportersGiveTheSameReport(t *testing.T) {
	for want, variants := range map[*Report]map[string]string{&wantDMARC: dmarcVariants, &wantTLS: tlsVariants} {
		for name, file := range variants {
			if got, err := read(t, attached(file)); err != nil || !reflect.DeepEqual(got, []Report{*want}) {
				t.Errorf("%s: got %+v, %v; want %+v", name, got, err, *want)
			}
		}
	}
}

func TestDamagedAndOversizedReportsAreRefused(t *testing.T) {
	packed := gzipped(dmarcReport)
	for name, c := range map[string]struct {
		file       string
		isTooLarge bool
	}{
		"truncated XML":  {file: strings.TrimSuffix(dmarcReport, "</feedback>")},
		"truncated gzip": {file: packed[:len(packed)-4]},
		"truncated zip":  {file: zipped(dmarcReport)[:200]},
		"truncated JSON": {file: tlsReport[:100]},
		"negative count": {file: edited(dmarcReport, ">12<", ">-12<")},
		"huge count":     {file: edited(tlsReport, ":40", ":9223372036854775807")},
		"no date":        {file: edited(dmarcReport, "1700006400", "today")},
		"no domain":      {file: edited(dmarcReport, "Company.Test", "a/b")},
		"deep XML":       {dmarcHead + strings.Repeat("<a>", 100), true},
		"deep gzip":      {gzipped(gzipped(packed)), true},
		"many files":     {zipped(make([]string, maxFiles)...), true},
		"many reports":   {strings.Repeat(dmarcReport, maxReports+1), true},
		"many values":    {`{"policies":[` + strings.Repeat("{},", maxJSONValues+1) + "{}]}", true},
		"text in pieces": {dmarcHead + strings.Repeat("piece of text<!---->", 6000), true},
	} {
		if got, err := read(t, attached(c.file)); len(got) > 0 || err == nil || errors.Is(err, ErrTooLarge) != c.isTooLarge {
			t.Errorf("%s: got %d reports, %v", name, len(got), err)
		}
	}
}

func TestLabel(t *testing.T) {
	for header, want := range map[string]string{
		"Subject: Report domain: Company.test Submitter: x\r\nContent-Type: application/zip": "company.test",
		`Content-Type: text/plain; name="receiver.test!company.test!1!2!x.xml.gz"`:           "company.test",
		"Content-Type: application/tlsrpt+gzip":                                              "",
		"Subject: Re: Report domain: company.test":                                           "none",
		"Content-Type: application/zip; name=photos.zip":                                     "none",
	} {
		got, isReport := Label(parse(t, header+"\r\n\r\ntext"))
		if !isReport {
			got = "none"
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", header, got, want)
		}
	}
}

// gigabyte returns valid gzip and ZIP files that hold head and then 1 GB of filler. It compresses 1 MB and repeats the block.
func gigabyte(head, filler string) map[string]string {
	block := func(s string) []byte {
		var b bytes.Buffer
		w, _ := flate.NewWriter(&b, flate.BestCompression) // so that the ZIP file itself is within maxBufferedBytes
		w.Write([]byte(s))
		w.Flush()
		return b.Bytes()
	}
	chunk := []byte(strings.Repeat(filler, 1<<20/len(filler)+1))
	stream := append(append(block(head), bytes.Repeat(block(string(chunk)), 1024)...), 3, 0) // an empty final block
	sum, size := crc32.ChecksumIEEE([]byte(head)), len(head)+1024*len(chunk)
	for range 1024 {
		sum = crc32.Update(sum, crc32.IEEETable, chunk)
	}
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	f, _ := w.CreateRaw(&zip.FileHeader{Name: "a.xml", Method: zip.Deflate, CRC32: sum, CompressedSize64: uint64(len(stream)),
		UncompressedSize64: uint64(size)})
	f.Write(stream)
	w.Close()
	trailer := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, sum), uint32(size))
	return map[string]string{"gzip": "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff" + string(stream) + string(trailer), "zip": archive.String()}
}

// The sum of all allocations is an upper bound of the extra memory that does not depend on the garbage collector.
func TestReportOfOneGigabyteIsRefusedInLittleMemory(t *testing.T) {
	for _, c := range []struct{ name, head, filler, limit string }{
		{"many rows", dmarcHead, "<record><row><count>1</count></row></record>", "rows"},
		{"one token", dmarcHead + "<record>", "a", "too long"},
		{"many comments", dmarcHead, "<!--" + strings.Repeat("a", 4000) + "-->", "unpacked"},
		{"one JSON string", `{"report-id":"`, "a", "a file of"},
	} {
		for format, file := range gigabyte(c.head, c.filler) {
			message := attached(file)
			structure := parse(t, message)
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			reports, err := Read(structure, strings.NewReader(message))
			runtime.ReadMemStats(&after)
			megabytes := float64(after.TotalAlloc-before.TotalAlloc) / 1e6
			t.Logf("%s, %s: %.1f MB allocated: %v", c.name, format, megabytes, err)
			if len(reports) > 0 || !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), c.limit) || megabytes >= 100 {
				t.Errorf("%s, %s: %d reports, %.1f MB, %v", c.name, format, len(reports), megabytes, err)
			}
		}
	}
}

// TestPublicSamples reads the directory in REPORT_SAMPLES. Its totals.json maps the path of each sample, a report or a
// message (.eml), to the passed and failed messages or sessions, as counted by another program.
func TestPublicSamples(t *testing.T) {
	dir := os.Getenv("REPORT_SAMPLES")
	if dir == "" {
		t.Skip("REPORT_SAMPLES is not set")
	}
	var totals map[string][2]int64
	data, err := os.ReadFile(filepath.Join(dir, "totals.json"))
	if err := errors.Join(err, json.Unmarshal(data, &totals)); err != nil || len(totals) == 0 {
		t.Fatalf("no totals: %v", err)
	}
	for name, want := range totals {
		data, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		message := attached(string(data))
		if strings.HasSuffix(name, ".eml") {
			message = edited(string(data), "\r\n", "\r\n", "\n", "\r\n")
			if _, isReport := Label(parse(t, message)); !isReport {
				t.Errorf("%s is not recognized as a report", name)
			}
		}
		reports, err := read(t, message)
		var got [2]int64
		for _, r := range reports {
			got[0], got[1] = got[0]+r.Succeeded, got[1]+r.Failed
			for _, row := range r.Rows {
				if row.PassesDKIM || row.PassesSPF {
					got[0] += row.Count
				} else {
					got[1] += row.Count
				}
			}
		}
		if err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", name, got, err, want)
		}
	}
	t.Logf("%d samples", len(totals))
}

func fuzzFiles(f *testing.F, seeds map[string]string) {
	for _, file := range seeds {
		f.Add(file)
	}
	f.Fuzz(func(t *testing.T, file string) {
		var p parser
		_ = p.readFile(strings.NewReader(file), 0)
		for _, r := range p.reports {
			texts, counts := []string{r.ID, r.Domain}, []int64{r.Succeeded, r.Failed, r.Begin.Unix()}
			for _, row := range r.Rows {
				counts = append(counts, row.Count)
				for _, x := range row.Results {
					texts = append(texts, x.Domain, x.Selector)
				}
			}
			for _, x := range r.Failures {
				texts, counts = append(texts, x.Type, x.Host, x.Detail), append(counts, x.Sessions)
			}
			for _, s := range texts {
				if len(s) > 4*maxTextRunes || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
					t.Errorf("text %q", s)
				}
			}
			for _, n := range counts {
				if n < 0 {
					t.Errorf("count %d", n)
				}
			}
		}
	})
}

func FuzzDMARCReport(f *testing.F) { fuzzFiles(f, dmarcVariants) }

func FuzzTLSReport(f *testing.F) { fuzzFiles(f, tlsVariants) }
