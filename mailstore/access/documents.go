package access

import (
	"bytes"
	"io"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"posthouse/mailstore"
	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/display"
	"posthouse/mailstore/mime/searchtext"
	"posthouse/mailstore/words"
	"posthouse/mesh"
)

const (
	// maxGapChecks is how many unindexed messages a search examines before it assumes that one of them has a document.
	maxGapChecks = 200
	// matchContextBytes is the length of a DocumentMatch's excerpt on each side of the start of the match.
	matchContextBytes = 200
)

// DocumentGap is the reason why a search did not cover the text of some attachments.
type DocumentGap string

// The reasons. Their values are sent between offices.
const (
	DocumentsPending DocumentGap = "pending" // they are not indexed yet
	DocumentsOff     DocumentGap = "off"     // the extraction is turned off or unavailable
)

// DocumentMatch is an attachment whose text contains a search term.
type DocumentMatch struct {
	Name    string `json:"Name"`
	Excerpt string `json:"Excerpt"` // the text around the term
}

func extensionOf(name string) string { return strings.ToLower(path.Ext(strings.TrimRight(name, ". "))) }

// IsTextFile reports whether a name is that of a plain text file. Windows sends a CSV file with Excel's media type.
func IsTextFile(name string) bool {
	return slices.Contains([]string{".csv", ".tsv", ".txt", ".log", ".md", ".json", ".xml"}, extensionOf(name))
}

// IsDocument reports whether a file's name or lowercase media type is that of a PDF, Office Open XML or OpenDocument file.
// A text or HTML file counts if its type is not text, because it is then not searched as a part of the message.
func IsDocument(name, mediaType string) bool {
	extension := extensionOf(name)
	isText := IsTextFile(name) || extension == ".html" || extension == ".htm"
	if isText && !strings.HasPrefix(mediaType, "text/") && !strings.HasPrefix(mediaType, "message/") {
		return true
	}

	switch extension {
	case ".pdf", ".docx", ".docm", ".dotx", ".xlsx", ".xlsm", ".xltx", ".pptx", ".pptm", ".ppsx", ".potx",
		".odt", ".ott", ".ods", ".ots", ".odp", ".otp", ".odg":
		return true
	}
	return mediaType == "application/pdf" ||
		strings.HasPrefix(mediaType, "application/vnd.openxmlformats-officedocument.") ||
		strings.HasPrefix(mediaType, "application/vnd.oasis.opendocument.")
}

// needsExtraction reports whether a file is a document, or a text file whose encoding the extractor has to detect, as the preview does.
func needsExtraction(name, mediaType, charset string) bool {
	isPartOfReport := strings.HasPrefix(mediaType, "message/") || mediaType == "text/rfc822-headers" // package display names them .txt
	return IsDocument(name, mediaType) || IsTextFile(name) && charset == "" && !isPartOfReport
}

// mayHaveDocuments reports whether p has a document, or a container that package display unpacks.
func mayHaveDocuments(p *mime.Part) bool {
	if len(p.Children) > 0 {
		return slices.ContainsFunc(p.Children, mayHaveDocuments)
	}

	name := strings.ToLower(p.Filename())
	if name == "" && p.Type == "text" && p.Disposition == "attachment" {
		name = "attachment.txt" // as package display names it
	}
	isTNEF := name == "winmail.dat" || strings.HasSuffix(p.Subtype, "ms-tnef")
	isCMS := name == "smime.p7m" || strings.HasSuffix(p.Subtype, "pkcs7-mime")
	isContainer := isTNEF || isCMS || p.Type == "message"
	return isContainer || needsExtraction(name, p.Type+"/"+p.Subtype, p.Param("charset"))
}

// findDocuments returns the documents of a message and of the messages attached to it, as far as they can be read.
func findDocuments(msg *mailstore.Message, raw io.ReaderAt) (documents []*display.Part) {
	c, err := display.Read(display.Message{Structure: msg.Structure, Size: msg.Body.Size(), Open: display.ReaderSource(raw)}, nil)
	if err != nil {
		return nil
	}

	parts := c.Attachments
	for i := 0; i < len(parts) && len(documents) < maxDocuments; i++ {
		p := parts[i]
		if attached, _ := p.Message(); attached != nil {
			parts = append(parts, attached.Attachments...)
		} else if needsExtraction(p.Name, p.Type, p.Params["charset"]) {
			documents = append(documents, p)
		}
	}
	return documents
}

// documentSearch is the part of a search that covers attachments. It reads only stored texts. A nil one finds nothing.
type documentSearch struct {
	index    words.Documents
	mailbox  mesh.MailboxID
	found    *words.Results  // nil if the index is off or cannot be read
	position uint64          // found covers the records before this one
	isListed map[uint64]bool // the later records whose texts are stored

	variants map[int][]int // for a term of found, the terms from withoutEachHyphen

	reason, gap DocumentGap // gap becomes reason when a message is not covered
	gapChecks   int

	record uint64 // of the current message
	place  int    // of that message in found
}

func (x *DocumentIndexer) search(mailbox mesh.MailboxID, terms []words.Term) *documentSearch {
	off := &documentSearch{reason: DocumentsOff}
	if !x.d.IsOn() {
		return off
	}

	s := &documentSearch{index: x.index, mailbox: mailbox, reason: DocumentsPending}
	if x.failures.Load() > 0 {
		s.reason = DocumentsOff
	}

	s.variants = map[int][]int{}
	terms = slices.Clone(terms)
	for i, term := range terms {
		for _, variant := range withoutEachHyphen(term.Folded) {
			s.variants[i] = append(s.variants[i], len(terms))
			terms = append(terms, words.Term{Kinds: term.Kinds, Folded: variant})
		}
	}

	// The position is read first, because the index may advance meanwhile. The index logs its errors.
	var err error
	if s.position, err = x.index.Position(); err != nil {
		return off
	}
	if s.isListed, err = x.index.ListedFrom(mailbox, s.position); err != nil {
		return off
	}
	if s.found, err = x.index.Find(mailbox, terms); err != nil {
		return off
	}
	return s
}

// seek switches to a message, and notes whether it has documents that are not covered.
func (s *documentSearch) seek(f *mailstore.Folder, info *mailstore.Info) {
	if s == nil {
		return
	}
	s.record, s.place = info.Record, -1
	if s.found != nil {
		s.place = s.found.IndexOf(s.record)
	}
	if s.gap != "" || s.record < s.position || s.isListed[s.record] {
		return
	}

	s.gapChecks++
	msg, err := f.Message(info.UID)
	if s.gapChecks > maxGapChecks || err == nil && mayHaveDocuments(msg.Structure.Root) {
		s.gap = s.reason
	}
}

func (s *documentSearch) foundGap() DocumentGap {
	if s == nil {
		return ""
	}
	return s.gap
}

// indexMatch returns the index's answer for a key and the current message.
func (s *documentSearch) indexMatch(k key) words.Match {
	switch {
	case s == nil || k.term < 0:
		return words.MatchNo
	case s.place >= 0:
		match := s.found.Match(k.term, s.place)
		mayMatch := func(term int) bool { return s.found.Match(term, s.place) != words.MatchNo }
		if match == words.MatchNo && slices.ContainsFunc(s.variants[k.term], mayMatch) {
			return words.MatchMaybe
		}
		return match
	case s.isListed[s.record]:
		return words.MatchMaybe
	}
	return words.MatchNo
}

// contains reports whether a document of the current message contains a key.
func (s *documentSearch) contains(k key) bool {
	return s.indexMatch(k) == words.MatchYes || s.find(k) != nil
}

// find returns the first document of the current message that contains a key, or nil.
func (s *documentSearch) find(k key) *DocumentMatch {
	if s.indexMatch(k) == words.MatchNo {
		return nil
	}

	list, _, _ := s.index.List(s.mailbox, s.record)
	for _, document := range list {
		text, _, _ := s.index.Text(document.Digest)
		folded := searchtext.AppendFolded(nil, text)
		at := bytes.Index(folded, k.text)
		for _, variant := range withoutEachHyphen(k.text) {
			if at < 0 && extensionOf(document.Name) == ".pdf" {
				at = bytes.Index(folded, variant)
			}
		}
		if at >= 0 {
			return &DocumentMatch{Name: document.Name, Excerpt: textAround(text, at)}
		}
	}
	return nil
}

// withoutEachHyphen returns a phrase without each of its first inner hyphens in turn. The text of a PDF file has lost those at the
// ends of lines.
func withoutEachHyphen(phrase []byte) (variants [][]byte) {
	const maxVariants = 4
	for i := 1; i < len(phrase)-1 && len(variants) < maxVariants; i++ {
		if phrase[i] == '-' {
			variants = append(variants, slices.Concat(phrase[:i], phrase[i+1:]))
		}
	}
	return variants
}

// explain returns a document of the current message that contains a text that q asks for, or nil.
func (s *documentSearch) explain(q *query) *DocumentMatch {
	for _, k := range slices.Concat(q.text, q.body) {
		if match := s.find(k); match != nil {
			return match
		}
	}

	for _, alternatives := range q.or {
		for _, alternative := range alternatives {
			if match := s.explain(alternative); match != nil {
				return match
			}
		}
	}
	return nil
}

// textAround returns the part of text around an offset in its folded form.
func textAround(text []byte, foldedOffset int) string {
	var folded []byte
	at := 0
	for foldedOffset > 0 && at < len(text) {
		_, size := utf8.DecodeRune(text[at:])
		folded = searchtext.AppendFolded(folded[:0], text[at:at+size])
		foldedOffset -= len(folded)
		at += size
	}

	around := text[max(0, at-matchContextBytes):min(len(text), at+matchContextBytes)]
	return strings.TrimSpace(strings.ToValidUTF8(string(around), ""))
}
