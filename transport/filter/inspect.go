package filter

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"posthouse/mailstore/mime"
	"posthouse/mailstore/mime/tnef"
	"posthouse/transport"
)

// Limits on the inspection of one message. docs/limits.md lists them.
const (
	maxNesting       = 5 // archives and encoded messages inside each other
	maxEntries       = 10_000
	maxUnpackedBytes = 100 << 20 // of the archives and encoded messages themselves; other files are not unpacked
	maxInspectTime   = 10 * time.Second
)

// maxUnpacking is how many messages may have archives in memory at once.
const maxUnpacking = 2

// Reasons for holding a message. They are stored with it, so they must not be reworded.
const (
	reasonEncrypted   = "archive: encrypted"
	reasonUnknown7z   = "archive: 7z file that may be encrypted"
	reasonDamaged     = "archive: damaged or incomplete"
	reasonCompression = "archive: unsupported compression method"
	reasonNesting     = "archive: nested too deeply"
	reasonEntries     = "archive: too many files"
	reasonSize        = "archive: too large to inspect"
	reasonTime        = "archive: inspection took too long"

	reasonPrefix    = "archive: "
	rulePrefix      = "mail rule: "
	collectedPrefix = "collected: "
)

// withHold adds a reason for quarantine to a verdict. The stored reason starts with unscannedPrefix, so that only
// administrators can release the message.
func withHold(v transport.Verdict, reason string) transport.Verdict {
	if reason != "" {
		v.Quarantine = strings.TrimSuffix(unscannedPrefix+reason+"; "+v.Quarantine, "; ")
	}
	return v
}

// DisplayReason returns a stored reason for quarantine in the form that administrators see.
func DisplayReason(stored string) string {
	reason := strings.TrimPrefix(stored, unscannedPrefix)
	for _, prefix := range []string{reasonPrefix, rulePrefix, collectedPrefix, scanPrefix} {
		if strings.HasPrefix(reason, prefix) {
			return reason
		}
	}
	return stored
}

// HoldByRule adds the names of company rules to a stored reason for quarantine, which may be "".
func HoldByRule(stored, names string) string {
	return withHold(transport.Verdict{Quarantine: DisplayReason(stored)}, rulePrefix+names).Quarantine
}

// IsHeldByRule reports whether a stored reason comes from HoldByRule.
func IsHeldByRule(stored string) bool { return strings.HasPrefix(stored, unscannedPrefix+rulePrefix) }

// MayBeHarmful reports whether a stored reason means that the message has a virus or could not be checked completely. Unlike
// IsVirus, it does not count a company rule.
func MayBeHarmful(stored string) bool {
	if !IsHeldByRule(stored) {
		return IsVirus(stored)
	}
	reasons := DisplayReason(stored)
	isListed := func(prefix string) bool { return strings.Contains(reasons, "; "+prefix) }
	return IsVirus(reasons) || slices.ContainsFunc([]string{reasonPrefix, collectedPrefix, scanPrefix}, isListed)
}

// CheckUserAttachments is the part of Check that rejects a user's message for its attachment types.
func (f *Filter) CheckUserAttachments(ctx context.Context, body transport.Body) *transport.Fault {
	_, fault := f.checkAttachments(ctx, f.d.Settings(), false, body)
	return fault
}

// checkAttachments applies the rules for attachment types and archives. hold is the reason to quarantine the message, or "".
func (f *Filter) checkAttachments(ctx context.Context, s *Settings, isExternal bool,
	body transport.Body) (hold string, _ *transport.Fault) {
	findsTypes, findsEncrypted := s.InspectZip && len(s.Attachments) > 0, s.HoldEncrypted && isExternal
	if len(s.Attachments) == 0 && !findsEncrypted {
		return "", nil
	}
	in := inspector{ctx: ctx, slots: f.unpacking, blockedTypes: s.Attachments, opensFiles: findsTypes || findsEncrypted,
		checksEntries: findsTypes}
	if err := in.run(body); err != nil {
		return "", transport.AsFault(fmt.Errorf("inspect attachments: %w", err))
	}
	switch {
	case in.blocked != "" && in.isBlockedNested:
		return "", rejectf(Attachment, "Attachments of type %s are not accepted, even inside another file", "."+in.blocked)
	case in.blocked != "":
		return "", rejectf(Attachment, "Attachments of type %s are not accepted", "."+in.blocked)
	case in.incomplete != "" && !isExternal: // a user can fix the attachment, but would not learn of a quarantine
		return "", rejectf(Attachment, "An attachment cannot be checked for blocked file types (%v)", in.incomplete)
	case findsEncrypted:
		return cmp.Or(in.encrypted, in.incomplete), nil
	}
	return in.incomplete, nil
}

// inspector walks the attachments of one message, including the contents of archives and attached messages.
type inspector struct {
	ctx           context.Context
	slots         chan struct{} // see Filter.unpacking
	blockedTypes  []string
	opensFiles    bool // if false, only the names of MIME parts are checked
	checksEntries bool // blockedTypes applies to nested files too

	deadline      time.Time // set once a slot has been taken
	entries       int
	unpackedBytes int64

	blocked         string // the first blocked extension found
	isBlockedNested bool
	encrypted       string // reasonEncrypted, reasonUnknown7z or ""
	incomplete      string // the first reason why something could not be inspected
}

// run inspects a message. An error comes from the disk or the context, never from the content.
func (in *inspector) run(body transport.Body) error {
	r, err := body.Open()
	if err != nil {
		return err
	}
	defer func() {
		if !in.deadline.IsZero() {
			<-in.slots
		}
	}()
	return errors.Join(in.inspectMessage(r, body.Size(), 0), r.Close(), in.ctx.Err())
}

func (in *inspector) markIncomplete(reason string) { in.incomplete = cmp.Or(in.incomplete, reason) }

// shouldStop reports whether the outcome is settled or a limit forbids more work.
func (in *inspector) shouldStop() bool {
	isLate := !in.deadline.IsZero() && time.Now().After(in.deadline)
	if isLate {
		in.markIncomplete(reasonTime)
	}
	return isLate || in.blocked != "" || in.entries > maxEntries || in.ctx.Err() != nil
}

// countEntry counts a nested file and reports whether the inspection continues.
func (in *inspector) countEntry() bool {
	if in.entries++; in.entries > maxEntries {
		in.markIncomplete(reasonEntries)
	}
	return !in.shouldStop()
}

// checkName checks the name of a file. depth is the number of files around it.
func (in *inspector) checkName(name string, depth int) {
	if in.blocked == "" && (depth == 0 || in.checksEntries) {
		in.blocked, in.isBlockedNested = matchExtension(name, in.blockedTypes...), depth > 0
	}
}

func (in *inspector) inspectMessage(r io.ReaderAt, size int64, depth int) error {
	s, err := mime.Parse(r, size)
	if err != nil {
		return err
	}
	parts := []*mime.Part{s.Root}
	for i := 0; i < len(parts); i++ {
		parts = append(parts, parts[i].Children...)
		for _, name := range partNames(parts[i]) {
			in.checkName(name, depth)
		}
	}
	if !in.opensFiles {
		return nil
	}
	if s.Cut && len(parts) >= mime.MaxParts {
		in.markIncomplete(reasonEntries)
	}
	for _, p := range parts {
		if in.shouldStop() || depth > 0 && !in.countEntry() {
			break
		}
		if len(p.Children) > 0 {
			continue
		}
		if s.Cut && (p.Type == "multipart" || p.Body-p.Header >= mime.MaxHeaderSize) {
			in.markIncomplete(reasonNesting)
		}
		declared := formatByName(partNames(p)...)
		if p.IsMessage() {
			declared = formatMessage
		} else if p.Subtype == "zip" || p.Subtype == "x-zip-compressed" {
			declared = formatZip
		}
		if err := in.inspectFile(p.Filename(), declared, p.Open(r), p.DecodedSize(), depth); err != nil {
			return err
		}
	}
	return nil
}

// format is a kind of file that contains other files.
type format int

const (
	formatOther format = iota
	formatZip
	formatRAR4
	formatRAR5
	format7z
	formatTNEF
	formatMessage
)

// signatureBytes is the length of the longest signature.
const signatureBytes = 8

func formatBySignature(head []byte) format {
	hasSignature := func(signatures ...string) bool {
		return slices.ContainsFunc(signatures, func(s string) bool { return bytes.HasPrefix(head, []byte(s)) })
	}
	switch {
	case hasSignature(zipLocalSignature, "PK\x05\x06", "PK\x07\x08", "PK00"+zipLocalSignature): // also empty and split archives
		return formatZip
	case hasSignature(rar4Signature):
		return formatRAR4
	case hasSignature(rar5Signature):
		return formatRAR5
	case hasSignature(sevenZipSignature):
		return format7z
	case hasSignature("\x78\x9f\x3e\x22"):
		return formatTNEF
	}
	return formatOther
}

// formatByName recognizes the formats that need not start with a signature.
func formatByName(names ...string) format {
	for _, name := range names {
		switch matchExtension(name, "zip", "eml") {
		case "zip":
			return formatZip
		case "eml":
			return formatMessage
		}
	}
	return formatOther
}

// inspectFile looks into a file if it contains other files. Its signature overrides the declared
// format. sizeHint is untrusted. An error is r's own.
func (in *inspector) inspectFile(name string, declared format, r io.Reader, sizeHint int64, depth int) error {
	buffered := bufio.NewReaderSize(r, signatureBytes)
	head, err := buffered.Peek(signatureBytes)
	if err != nil && err != io.EOF {
		return err
	}
	kind := cmp.Or(formatBySignature(head), declared)
	if kind == formatOther {
		return nil
	}
	if depth >= maxNesting {
		in.markIncomplete(reasonNesting)
		return nil
	}
	data, err := in.load(buffered, sizeHint)
	if err != nil || data == nil {
		return err
	}
	depth++
	if declared == formatZip && kind != formatZip { // a zip file may start with anything, even another signature
		in.inspectZip(name, data, depth)
	}
	switch kind {
	case formatZip:
		in.inspectZip(name, data, depth)
	case formatRAR4:
		in.inspectRAR4(data, depth)
	case formatRAR5:
		in.inspectRAR5(data, depth)
	case format7z:
		in.inspect7z(data)
	case formatTNEF:
		return in.inspectTNEF(data, depth)
	case formatMessage:
		return in.inspectMessage(bytes.NewReader(data), int64(len(data)), depth)
	}
	return nil
}

// load reads a file into memory. It returns nil if a limit is reached.
func (in *inspector) load(r io.Reader, sizeHint int64) ([]byte, error) {
	if in.deadline.IsZero() {
		select {
		case in.slots <- struct{}{}:
			in.deadline = time.Now().Add(maxInspectTime)
		case <-in.ctx.Done():
			return nil, context.Cause(in.ctx)
		}
	}
	if sizeHint < 0 || sizeHint > maxUnpackedBytes-in.unpackedBytes {
		in.markIncomplete(reasonSize)
		return nil, nil
	}
	const chunkBytes = 1 << 20 // between checks of the limits
	var b bytes.Buffer
	for !in.shouldStop() {
		n, err := b.ReadFrom(io.LimitReader(r, chunkBytes))
		switch in.unpackedBytes += n; {
		case err != nil:
			return nil, err
		case in.unpackedBytes > maxUnpackedBytes:
			in.markIncomplete(reasonSize)
			return nil, nil
		case n < chunkBytes:
			return b.Bytes(), nil
		}
	}
	return nil, nil
}

// inspectTNEF looks into a winmail.dat, whose files Outlook and the webmail show as attachments.
func (in *inspector) inspectTNEF(data []byte, depth int) error {
	m, err := tnef.Parse(data)
	if err != nil {
		in.markIncomplete(reasonDamaged)
		return nil
	}
	for _, file := range m.Files {
		if !in.countEntry() {
			break
		}
		in.checkName(file.Name, depth)
		declared := formatByName(file.Name)
		if file.Type == "message/rfc822" {
			declared = formatMessage
		}
		if err := in.inspectFile(file.Name, declared, bytes.NewReader(file.Data), int64(len(file.Data)), depth); err != nil {
			return err
		}
	}
	return nil
}
