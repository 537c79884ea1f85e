package activesync

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/activesync/devices"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/labels"
	"posthouse/mailstore/rows"
)

// status is a status code of the protocol. As an error, it becomes the Status of the command or of one of its parts.
type status int

func (s status) Error() string { return "ActiveSync status " + strconv.Itoa(int(s)) }

func (s status) element() *wbxml.Node { return wbxml.Int("Status", s) }

// The codes that all commands share (MS-ASCMD section 2.2.2).
const (
	success            status = 1
	invalidWBXML       status = 102
	invalidXML         status = 103
	invalidMIME        status = 107
	submissionFailed   status = 120
	deviceBlocked      status = 129
	notProvisionable   status = 139
	wipeRequested      status = 140
	notProvisioned     status = 142
	policyChanged      status = 143
	wrongPolicyKey     status = 144
	itemNotFound       status = 150
	missingMoveAlways  status = 155
	actionNotSupported status = 156
	tooManyDevices     status = 177
)

// statusOf returns the status for the outcome of one part of a command, or err if the whole command fails.
func statusOf(err error) (status, error) {
	if s, ok := errors.AsType[status](err); ok {
		return s, nil
	}
	return success, err
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// ifGone replaces the error for a missing item with a status.
func ifGone(err error, s status) error {
	if isAny(err, mailstore.ErrExpunged, mailstore.ErrNoFolder, calendars.ErrNoObject, calendars.ErrNoCollection) {
		return s
	}
	return err
}

// httpError is a refusal that the protocol expresses in HTTP.
type httpError struct {
	code int
	text string
}

func (e *httpError) Error() string { return e.text }

var (
	errOff      = &httpError{http.StatusForbidden, "ActiveSync is turned off. Ask your administrator."}
	errQuery    = &httpError{http.StatusBadRequest, "The request needs a command, a device ID and a version from 14.0 to 16.1."}
	errCommand  = &httpError{http.StatusNotImplemented, "This command is not supported."}
	errTooLarge = &httpError{http.StatusRequestEntityTooLarge, "The request exceeds the maximum message size."}
	errBusy     = &httpError{http.StatusServiceUnavailable, "The mailbox is temporarily unavailable."}
)

var versions = map[string]items.Version{"14.0": items.V140, "14.1": items.V141, "16.0": items.V160, "16.1": items.V161}

// request is one command of a device.
type request struct {
	*Server
	ctx  context.Context
	w    http.ResponseWriter
	http *http.Request

	command, space       string
	deviceID, deviceType string
	login, policyKey     string
	version              items.Version
	acceptsMultipart     bool

	// These are set at the user's home.
	who     portal.User
	isOwn   func(address string) bool
	now     time.Time // in the user's zone
	mail    *access.Mailbox
	session *session
	body    *wbxml.Node
	drafts  map[string]access.Message // see loadDrafts
	parts   []string                  // of a multipart response, after the WBXML
	isLarge bool                      // the request holds a token of session.large
	spools  []*spooled

	// These are set by loadMailFolders.
	labels   labels.Set
	language string // of the labels' titles
}

// parseRequest reads the query and the header (MS-ASHTTP section 2.2.1). The result is never nil.
func (s *Server) parseRequest(w http.ResponseWriter, in *http.Request) (*request, error) {
	r := &request{Server: s, ctx: in.Context(), w: w, http: in.Clone(in.Context())}
	if name, password, ok := in.BasicAuth(); ok {
		r.login = name[strings.LastIndexByte(name, '\\')+1:] // without a Windows domain
		r.http.SetBasicAuth(r.login, password)
	}
	if in.Method == http.MethodOptions {
		return r, nil
	}
	if query := in.URL.Query(); query.Has("Cmd") {
		r.command = query.Get("Cmd")
		r.deviceID = query.Get("DeviceId")
		r.deviceType = query.Get("DeviceType")
		r.version = versions[in.Header.Get("MS-ASProtocolVersion")]
		r.acceptsMultipart = in.Header.Get("MS-ASAcceptMultiPart") == "T"
	} else if !r.parseBase64Query(in.URL.RawQuery) {
		return r, errQuery
	}
	if key, err := strconv.ParseUint(in.Header.Get("X-MS-PolicyKey"), 10, 32); err == nil && key != 0 {
		r.policyKey = strconv.FormatUint(key, 10)
	}
	r.space = commands[r.command].space
	switch {
	case r.version == 0 || !devices.IsValidID(r.deviceID):
		return r, errQuery
	case r.space == "":
		return r, errCommand
	}
	return r, nil
}

// parseBase64Query reads the binary form of the query (MS-ASHTTP section 2.2.1.1.1.1).
func (r *request) parseBase64Query(query string) (ok bool) {
	const optionsTag, multipartOption = 7, 2
	query, _ = url.PathUnescape(query) // an invalid one is empty
	data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(query, "="))
	if err != nil || len(data) < 4 {
		return false
	}
	r.version = versions[fmt.Sprintf("%d.%d", data[0]/10, data[0]%10)]
	for name, c := range commands {
		if c.code == data[1] {
			r.command = name
		}
	}
	rest := bytes.NewBuffer(data[4:])
	ok = true
	field := func() []byte {
		length, err := rest.ReadByte()
		ok = ok && err == nil && int(length) <= rest.Len()
		return rest.Next(int(length))
	}
	r.deviceID = string(field())
	if !devices.IsValidID(r.deviceID) {
		r.deviceID = fmt.Sprintf("%X", r.deviceID)
	}
	if key := field(); len(key) == 4 && binary.LittleEndian.Uint32(key) != 0 {
		r.policyKey = fmt.Sprint(binary.LittleEndian.Uint32(key))
	}
	r.deviceType = string(field())
	for rest.Len() > 0 {
		tag := rest.Next(1)[0]
		if value := field(); tag == optionsTag && len(value) == 1 {
			r.acceptsMultipart = value[0]&multipartOption != 0
		}
	}
	return ok
}

// smallBodyBytes limits the requests that carry no items. Others beyond it take turns.
const smallBodyBytes = 64 << 10

func (r *request) readBody() (err error) {
	var text strings.Builder
	if _, err := io.Copy(&text, io.LimitReader(r.http.Body, smallBodyBytes+1)); err != nil {
		return err
	}
	if text.Len() == 0 && (r.command == "Ping" || r.command == "Sync") {
		return nil
	}

	if text.Len() > smallBodyBytes {
		r.body, err = r.decodeLarge(io.MultiReader(strings.NewReader(text.String()), r.http.Body))
	} else {
		r.body, err = wbxml.Decode(text.String())
	}
	if errors.Is(err, wbxml.ErrInvalid) {
		return invalidWBXML
	}
	if err != nil {
		return err
	}
	if r.body.Name != r.command {
		return invalidXML
	}
	return nil
}

// decodeLarge spools a request's body and decodes it. Messages and attachments stay in the spool.
func (r *request) decodeLarge(body io.Reader) (*wbxml.Node, error) {
	if r.session == nil || r.command == "Ping" {
		return nil, errTooLarge
	}
	if err := r.reserveMemory(); err != nil {
		return nil, err
	}

	limit := 2 * r.h.Company.MaxMessageBytes() // so that the author of a message above the limit gets an explanation
	document, err := r.spool(func(w io.Writer) error {
		size, err := io.Copy(w, io.LimitReader(body, limit+1))
		if size > limit {
			return errTooLarge
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	if r.command == "Sync" {
		return wbxml.DecodeFrom(document, "Data", "Content")
	}
	return wbxml.DecodeFrom(document, "Mime")
}

// reserveMemory waits until the request may hold a whole message, in memory or in a spool.
func (r *request) reserveMemory() error {
	if r.isLarge {
		return nil
	}
	err := acquire(r.ctx, r.session.large)
	r.isLarge = err == nil
	return err
}

func (r *request) release() {
	r.discardSpools(0)
	if r.isLarge {
		<-r.session.large
	}
	r.isLarge = false
}

// root returns the root element of the response.
func (r *request) root(children ...*wbxml.Node) *wbxml.Node {
	return wbxml.New(r.space+":"+r.command, children...)
}

// sortByName puts elements into the order of a schema's sequence. Those with the same name keep their order.
func sortByName(elements []*wbxml.Node, names ...string) {
	slices.SortStableFunc(elements, func(a, b *wbxml.Node) int { return slices.Index(names, a.Name) - slices.Index(names, b.Name) })
}

func (r *request) isMultipart() bool { return r.acceptsMultipart && r.command == "ItemOperations" }

// respond writes the response. An unexpected error makes the device try again later, so that it keeps all that it has.
func (r *request) respond(root *wbxml.Node, err error) {
	if s, ok := errors.AsType[status](err); ok {
		root = r.root(s.element())
		err = nil
	}
	var data []byte
	if err == nil && root != nil {
		data, err = wbxml.Encode(root)
	}
	if err != nil {
		r.fail(err)
		return
	}
	header := r.w.Header()
	header.Set("Content-Type", "application/vnd.ms-sync.wbxml")
	if r.isMultipart() {
		header.Set("Content-Type", "application/vnd.ms-sync.multipart")
		data = joinParts(append([]string{string(data)}, r.parts...))
	}
	header.Set("Cache-Control", "no-store")
	header.Set("Content-Length", strconv.Itoa(len(data)))
	r.w.Write(data)
}

func (r *request) fail(err error) {
	refusal, isRefusal := errors.AsType[*httpError](err)
	if !isRefusal {
		refusal = errBusy
		if !isAny(err, context.Canceled, rows.ErrHeld, mailstore.ErrNotHome) {
			r.h.Log.Warn("ActiveSync request failed", "user", r.who.Address, "command", r.command, "err", err)
		}
	}
	if refusal == errBusy {
		r.w.Header().Set("Retry-After", "60")
	}
	http.Error(r.w, refusal.text, refusal.code)
}

// joinParts returns a multipart response (MS-ASCMD section 2.2.1.10.1).
func joinParts(parts []string) []byte {
	data := binary.LittleEndian.AppendUint32(nil, uint32(len(parts)))
	offset := 4 + 8*len(parts)
	for _, p := range parts {
		data = binary.LittleEndian.AppendUint32(data, uint32(offset))
		data = binary.LittleEndian.AppendUint32(data, uint32(len(p)))
		offset += len(p)
	}
	for _, p := range parts {
		data = append(data, p...)
	}
	return data
}

const digestBytes = 10

// digest returns 20 hexadecimal digits that identify a list of texts.
func digest(texts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(texts, "\x00")))
	return hex.EncodeToString(sum[:digestBytes])
}

// digestFrom is digest for one text that may be large.
func digestFrom(text io.Reader) (string, error) {
	hash := sha256.New()
	_, err := io.Copy(hash, text)
	return hex.EncodeToString(hash.Sum(nil)[:digestBytes]), err
}

// randomKey returns a positive decimal number of at most the given number of bits.
func (r *request) randomKey(bits int) (string, error) {
	var number uint64
	err := binary.Read(r.h.Env.Random, binary.BigEndian, &number)
	return strconv.FormatUint(max(1, number>>(64-bits)), 10), err
}
