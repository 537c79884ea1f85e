package filter

import (
	"archive/zip"
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"posthouse/mailstore/mime/tnef/tneftest"
)

// zipOf returns a zip file with the given names and contents, which alternate.
func zipOf(files ...string) string {
	var b strings.Builder
	w := zip.NewWriter(&b)
	for i := 0; i < len(files); i += 2 {
		header := &zip.FileHeader{Name: files[i]}
		if files[i+1] != "" {
			header.Method = zip.Deflate
		}
		entry, _ := w.CreateHeader(header)
		io.WriteString(entry, files[i+1])
	}
	w.Close()
	return b.String()
}

// rawZip returns a zip file with one entry whose header is taken as given.
func rawZip(header zip.FileHeader, content string) string {
	var b strings.Builder
	w := zip.NewWriter(&b)
	header.CompressedSize64 = uint64(len(content))
	entry, _ := w.CreateRaw(&header)
	io.WriteString(entry, content)
	w.Close()
	return b.String()
}

func nestedZip(levels int, content string) string {
	for range levels {
		content = zipOf("inner", content)
	}
	return content
}

func zipWithEntries(n int) string {
	files := make([]string, 2*n)
	for i := range n {
		files[2*i] = fmt.Sprint(i)
	}
	return zipOf(files...)
}

// rar4 returns a RAR 4 file with one empty entry and no checksums.
func rar4(mainFlags, fileFlags uint16, name string) string {
	b := binary.LittleEndian.AppendUint16([]byte(rar4Signature+"\x00\x00\x73"), mainFlags)
	b = append(b, "\x0d\x00\x00\x00\x00\x00\x00\x00"+"\x00\x00\x74"...)
	b = binary.LittleEndian.AppendUint16(b, 0x8000|fileFlags)
	b = append(append(b, byte(32+len(name)), 0), make([]byte, 19)...)
	return string(append(b, byte(len(name)), 0, 0, 0, 0, 0)) + name
}

// rar5 returns a RAR 5 file with one empty entry and no checksums.
func rar5(name, extra string) string {
	header := string([]byte{2, 1, byte(len(extra)), 0, 0, 0, 0, 0, byte(len(name))}) + name + extra
	return rar5Signature + "\x00\x00\x00\x00" + string([]byte{byte(len(header))}) + header
}

// sample returns a file that Info-ZIP or 7-Zip has written.
func sample(t testing.TB, name string) string {
	data, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func attach(contentType, name, content string) string {
	return "Content-Type: multipart/mixed; boundary=b" + name + "\r\n\r\n--b" + name + "\r\n\r\nhello\r\n--b" + name + "\r\n" +
		"Content-Type: " + contentType + "; name=" + name + "\r\nContent-Transfer-Encoding: base64\r\n\r\n" +
		base64.StdEncoding.EncodeToString([]byte(content)) + "\r\n--b" + name + "--\r\n"
}

func attachFile(name, content string) string {
	return attach("application/octet-stream", name, content)
}

func TestArchivesAreInspected(t *testing.T) {
	const nested = "550 Attachments of type .exe are not accepted, even inside another file"
	program, harmless := zipOf("a.txt", "hello", "dir/Setup.EXE", "MZ"), zipOf("a.txt", "hello", "node.js/", "", "exe", "x")
	document := []string{"[Content_Types].xml", "<a/>", "word/document.xml", "<a/>", "word/printerSettings/1.bin", "x"}
	held := func(reason string) string { return "held: " + reason }
	settings := &Settings{Attachments: []string{"exe", "js", "xml", "bin"}, InspectZip: true, HoldEncrypted: true}
	for _, c := range []struct{ name, message, want string }{
		{"harmless", attachFile("a.zip", harmless), "inbox"},
		{"empty archive", attachFile("a.zip", zipOf()), "inbox"},
		{"not an archive", attachFile("a.zip", "hello"), "inbox"},
		{"blocked type", attachFile("a.zip", program), nested},
		{"misleading name and type", attach("text/plain", "a.pdf", program), nested},
		{"leading junk", attachFile("a.zip", "junk"+program), nested},
		{"zip64", attachFile("a.zip", sample(t, "zip64.zip")), nested},
		{"trailing dots and spaces", attachFile("a.zip", zipOf("a.exe. .", "")), nested},
		{"NUL in the name", attachFile("a.zip", zipOf("a.exe\x00.txt", "")), nested},
		{"data stream", attachFile("a.zip", zipOf("a.exe::$DATA", "")), nested},
		{"code page 852", attachFile("a.zip", zipOf("p\xfd\xa1loha.exe", "")), nested},
		{"Unicode path", attachFile("a.zip", rawZip(zip.FileHeader{Name: "a", Extra: []byte("up\x0a\x00\x01crc_a.exe")}, "")), nested},
		{"other name in the local header", attachFile("a.zip", strings.Replace(harmless, "a.txt", "a.exe", 1)), nested},
		{"concatenated", attachFile("a.zip", program+harmless), nested},
		{"truncated", attachFile("a.zip", program[:len(program)-30]), nested},
		{"deepest level", attachFile("a.zip", nestedZip(maxNesting-1, program)), nested},
		{"attached message", "Content-Type: message/rfc822\r\n\r\n" + attachFile("a.zip", program), nested},
		{"encoded message", attach("message/rfc822", "a", attachFile("a.zip", program)), nested},
		{"message in an archive", attachFile("a.zip", zipOf("a.eml", attachFile("a.exe", "MZ"))), nested},
		{"winmail.dat", attachFile("winmail.dat", string(tneftest.Stream(tneftest.File("a.zip", []byte(program))))), nested},
		{"blocked name in an encrypted archive", attachFile("a.zip", rawZip(zip.FileHeader{Name: "a.exe", Flags: 1}, "x")), nested},

		{"docx", attachFile("a.docx", zipOf(document...)), "inbox"},
		{"odt in an archive", attachFile("a.zip", zipOf("a.odt", zipOf("META-INF/manifest.xml", "<a/>", "content.xml", "<a/>"))), "inbox"},
		{"program in a docx", attachFile("a.docx", zipOf(append(document, "a.exe", "MZ")...)), nested},
		{"archive that imitates a docx", attachFile("a.zip", zipOf(document...)), "550 Attachments of type .xml"},

		{"most entries", attachFile("a.zip", zipWithEntries(maxEntries)), "inbox"},
		{"too many entries", attachFile("a.zip", zipWithEntries(maxEntries+1)), held(reasonEntries)},
		{"too deep", attachFile("a.zip", nestedZip(maxNesting, program)), held(reasonNesting)},
		{"too large", attachFile("a.zip", rawZip(zip.FileHeader{Name: "a", UncompressedSize64: 1 << 40}, program)), held(reasonSize)},
		{"large ordinary file", attachFile("a.zip", rawZip(zip.FileHeader{Name: "a", UncompressedSize64: 1 << 40}, strings.Repeat("x", 99))),
			"inbox"},
		{"understated size", attachFile("a.zip", rawZip(zip.FileHeader{Name: "a", UncompressedSize64: 1}, program)), held(reasonDamaged)},
		{"hidden entries", attachFile("a.zip", nestedZip(1, program)+harmless), held(reasonDamaged)},
		{"damaged", attachFile("a.zip", harmless[:50]), held(reasonDamaged)},
		{"LZMA", attachFile("a.zip", rawZip(zip.FileHeader{Name: "a", Method: 14}, "x")), held(reasonCompression)},
		{"too many MIME parts", "Content-Type: multipart/mixed; boundary=b\r\n\r\n" + strings.Repeat("--b\r\n\r\nx\r\n", 1001),
			held(reasonEntries)},

		{"ZipCrypto", attachFile("a.zip", sample(t, "zipcrypto.zip")), held(reasonEncrypted)},
		{"nested AES", attachFile("a.zip", nestedZip(1, sample(t, "aes.zip"))), held(reasonEncrypted)},
		{"7z", attachFile("a.7z", sample(t, "single.7z")), "inbox"},
		{"7z with encrypted contents", attachFile("a.7z", sample(t, "single-encrypted.7z")), held(reasonEncrypted)},
		{"7z with an encrypted header", attachFile("a.7z", sample(t, "header-encrypted.7z")), held(reasonEncrypted)},
		{"7z with a compressed header", attachFile("a.7z", sample(t, "several.7z")), held(reasonUnknown7z)},
		{"encrypted 7z with a compressed header", attachFile("a.7z", sample(t, "several-encrypted.7z")), held(reasonUnknown7z)},
		{"RAR 4", attachFile("a.rar", rar4(0, 0, "a.txt")), "inbox"},
		{"RAR 4 with a program", attachFile("a.rar", rar4(0, 0, "a.exe")), nested},
		{"RAR 4 with encrypted contents", attachFile("a.rar", rar4(0, 4, "a.txt")), held(reasonEncrypted)},
		{"RAR 4 with encrypted headers", attachFile("a.rar", rar4(0x80, 0, "a.txt")), held(reasonEncrypted)},
		{"RAR 5", attachFile("a.rar", rar5("a.txt", "\x02\x03\x00")), "inbox"},
		{"RAR 5 with a program", attachFile("a.rar", rar5("a.exe", "")), nested},
		{"RAR 5 with encrypted contents", attachFile("a.rar", rar5("a.txt", "\x02\x03\x00\x02\x01\x00")), held(reasonEncrypted)},
		{"RAR 5 with encrypted headers", attachFile("a.rar", rar5Signature+"crc_\x02\x04\x00"), held(reasonEncrypted)},
		{"truncated RAR", attachFile("a.rar", rar5("a.txt", "")[:20]), held(reasonDamaged)},
	} {
		synctest.Test(t, func(t *testing.T) { // virtual time keeps a busy machine from reaching the time limit
			f := New(Deps{Settings: func() *Settings { return settings }, Logger: slog.New(slog.DiscardHandler)})
			if got := outcome(f.Check(t.Context(), outside(), nil, memory(c.message))); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s: got %q, want %q", c.name, got, c.want)
			}
		})
	}
}

func TestArchiveSettings(t *testing.T) {
	program, encrypted := attachFile("a.zip", zipOf("a.exe", "MZ")), attachFile("a.zip", sample(t, "aes.zip"))
	damaged := attachFile("a.zip", zipOf("a.txt", "hello")[:50])
	for _, c := range []struct {
		settings, message  string
		external, internal string
	}{
		{"attachments=exe", program, "inbox", "inbox"},
		{"attachments=exe inspect-zip=yes senders.0=[+example.net]", program, "550", "550"},
		{"attachments=exe inspect-zip=yes", encrypted, "inbox", "inbox"},
		{"attachments=exe inspect-zip=yes", damaged, "held", "550 An attachment cannot be checked"},
		{"inspect-zip=yes", damaged, "inbox", "inbox"},
		{"attachments=exe encrypted-archives=quarantine", program, "inbox", "inbox"},
		{"encrypted-archives=quarantine senders.0=[+example.net]", encrypted, "held", "inbox"},
		{"encrypted-archives=quarantine", damaged, "held", "inbox"},
	} {
		settings := map[string]string{}
		for word := range strings.FieldsSeq(c.settings) {
			name, value, _ := strings.Cut(word, "=")
			settings[name] = value
		}
		w := newWorld(t, &rspamd{says: `{"action":"no action","symbols":{"R_SPF_ALLOW":{},"DMARC_NA":{}}}`}, settings)
		message := memory("From: zora@example.net\r\n" + c.message)
		external, internal := outcome(w.Check(t.Context(), outside(), nil, message)), outcome(w.Check(t.Context(), colleague(), nil, message))
		if !strings.HasPrefix(external, c.external) || !strings.HasPrefix(internal, c.internal) {
			t.Errorf("%s: got %q and %q, want %q and %q", c.settings, external, internal, c.external, c.internal)
		}
	}
}

func TestHeldArchiveIsScannedAndOnlyForAdministrators(t *testing.T) {
	r := &rspamd{says: `{"action":"no action"}`}
	w := newWorld(t, r, map[string]string{"encrypted-archives": "quarantine"})
	message := memory(attachFile("a.zip", sample(t, "aes.zip")))
	v, _ := w.Check(t.Context(), outside(), nil, message)
	if v.Quarantine != "CLAM_VIRUS_FAIL: not scanned for viruses, archive: encrypted" || !IsVirus(v.Quarantine) {
		t.Errorf("the stored reason is %q", v.Quarantine)
	}
	r.says = `{"action":"reject","symbols":{"CLAM_VIRUS":{}}}`
	if got := outcome(w.Check(t.Context(), outside(), nil, message)); !strings.Contains(got, "550 The message contains a virus") {
		t.Errorf("a virus beside the archive: %s", got)
	}
}

// endlessReader returns data forever, with a delay for each read.
type endlessReader time.Duration

func (r endlessReader) Read(p []byte) (int, error) {
	time.Sleep(time.Duration(r))
	return len(p), nil
}

func TestInspectionStopsAtItsLimits(t *testing.T) {
	for delay, want := range map[time.Duration]string{0: reasonSize, time.Second: reasonTime} {
		synctest.Test(t, func(t *testing.T) {
			in := inspector{ctx: t.Context(), slots: make(chan struct{}, 1), unpackedBytes: maxUnpackedBytes - 4<<20}
			if data, err := in.load(endlessReader(delay), 0); data != nil || err != nil || in.incomplete != want {
				t.Errorf("got %d bytes, %v, %q; want %q", len(data), err, in.incomplete, want)
			}
		})
	}
}

// No content causes an error or a panic, and a blocked name that archive/zip can see never passes.
func FuzzInspect(f *testing.F) {
	for _, seed := range []string{nestedZip(2, zipOf("a.exe", "MZ")), zipOf("a.eml", attachFile("a.zip", zipOf("b", "c"))),
		sample(f, "zip64.zip"), sample(f, "aes.zip"), sample(f, "several.7z"), rar4(0, 0x104, "a.txt"), rar5("a.txt", "\x02\x01\x00"),
		string(tneftest.Stream(tneftest.File("a.zip", []byte(zipOf("a", "b")))))} {
		f.Add([]byte(seed))
	}
	settings := &Settings{Attachments: []string{"exe"}, InspectZip: true, HoldEncrypted: true}
	f.Fuzz(func(t *testing.T, data []byte) {
		filter := New(Deps{})
		hold, fault := filter.checkAttachments(t.Context(), settings, true, memory(attachFile("a.zip", string(data))))
		if fault != nil && fault.Code != 550 || len(filter.unpacking) != 0 {
			t.Fatalf("fault %v, %d slots still taken", fault, len(filter.unpacking))
		}
		archive, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
		if err != nil || hold != "" || fault != nil {
			return
		}
		for _, file := range archive.File {
			if strings.HasSuffix(file.Name, ".exe") {
				t.Errorf("%q passed", file.Name)
			}
		}
	})
}

func TestARuleDoesNotMakeAMessageHarmful(t *testing.T) {
	for before, want := range map[string]bool{
		"":                                 false,
		"spam score 9.0":                   false,
		HoldByRule("", "Trainees"):         false,
		unscannedPrefix + "spam score 9.0": true,
		unscannedPrefix + reasonEncrypted:  true,
		unscannedPrefix + reasonScanFailed: true,
		virusSymbol + " Eicar":             true,
	} {
		held := HoldByRule(before, "Contracts")
		if MayBeHarmful(before) != want || MayBeHarmful(held) != want || !IsVirus(held) {
			t.Errorf("%q: harmful %t, for administrators only %t", held, MayBeHarmful(held), IsVirus(held))
		}
	}
}
