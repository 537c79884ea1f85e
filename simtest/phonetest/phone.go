// Package phonetest is a strict model of an Exchange ActiveSync client, written from Microsoft's specifications. It shares
// only the WBXML codec with the server, and has libwbxml check that. It checks every response against schema.txt.
// Tests write requests as XML.
package phonetest

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"

	"posthouse/appliance/webapp/activesync/wbxml"
)

// Phone is one device. It is not safe for concurrent use, except that Ping may run beside other commands.
type Phone struct {
	T                                testing.TB
	Transport                        http.RoundTripper
	URL, User, Password, ID, Version string
	PolicyKey                        string
	// UsesBase64 selects the binary form of the query, for Sync and Ping.
	UsesBase64 bool
	// SkipsLibWBXML saves the time for the second decoder.
	SkipsLibWBXML bool
	// SkipsSchema accepts the responses of an older release.
	SkipsSchema bool
	// IsLost, if not nil, decides whether a response fails to arrive.
	IsLost func() bool
	// Options is sent with a folder's first request for items.
	Options string

	FolderKey string
	Folders   map[string]*Folder
	// Reloads counts the folders whose sync key the server has refused.
	Reloads int
	serial  int
}

// HTTPError is the status code of a response other than 200 OK.
type HTTPError int

func (e HTTPError) Error() string { return fmt.Sprint("HTTP status ", int(e)) }

// ErrLost means that IsLost has discarded the response.
var ErrLost = errors.New("the response was lost")

// Parse converts XML to elements. A prefix names the code page, and "</>" closes any element.
func Parse(t testing.TB, text string) *wbxml.Node {
	t.Helper()
	d := xml.NewDecoder(strings.NewReader(strings.ReplaceAll(text, "</>", "</x>")))
	open := []*wbxml.Node{{}}
	for {
		token, err := d.RawToken()
		if errors.Is(err, io.EOF) && len(open) == 1 {
			return open[0].Children[0]
		}
		if err != nil || len(open) == 0 {
			t.Fatalf("%v in %s", err, text)
		}
		parent := open[len(open)-1]
		switch token := token.(type) {
		case xml.StartElement:
			n := &wbxml.Node{Space: token.Name.Space, Name: token.Name.Local}
			n.IsOpaque = n.Name == "Mime" || n.Name == "Content"
			parent.Add(n)
			open = append(open, n)
		case xml.EndElement:
			if len(parent.Children) > 0 {
				parent.Value = ""
			}
			open = open[:len(open)-1]
		case xml.CharData:
			parent.Value += string(token)
		}
	}
}

func (p *Phone) query(command string) string {
	if !p.UsesBase64 {
		return url.Values{"Cmd": {command}, "User": {p.User}, "DeviceId": {p.ID}, "DeviceType": {"Model"}}.Encode()
	}
	version, _ := strconv.Atoi(strings.ReplaceAll(p.Version, ".", ""))
	key, _ := strconv.Atoi(p.PolicyKey)
	data := []byte{byte(version), map[string]byte{"Sync": 0, "Ping": 18}[command], 9, 4, byte(len(p.ID))}
	data = append(data, p.ID+"\x04"...)
	data = binary.LittleEndian.AppendUint32(data, uint32(key))
	return base64.StdEncoding.EncodeToString(append(data, "\x05Model"...))
}

// Post sends any body with more header fields, given as names and values, and returns the body of the response.
func (p *Phone) Post(command string, body []byte, header ...string) ([]byte, error) {
	address := p.URL + "/Microsoft-Server-ActiveSync?" + p.query(command)
	r, err := http.NewRequestWithContext(p.T.Context(), http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	r.SetBasicAuth(p.User, p.Password)
	r.Header.Set("Content-Type", "application/vnd.ms-sync.wbxml")
	if !p.UsesBase64 {
		r.Header.Set("MS-ASProtocolVersion", p.Version)
		r.Header.Set("X-MS-PolicyKey", cmp.Or(p.PolicyKey, "0"))
	}
	for field := range slices.Chunk(header, 2) {
		r.Header.Set(field[0], field[1])
	}
	response, err := p.Transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusServiceUnavailable && response.Header.Get("Retry-After") == "" {
		p.T.Errorf("%s: 503 without Retry-After", command)
	}
	if response.StatusCode != http.StatusOK {
		return nil, HTTPError(response.StatusCode)
	}

	data, err := io.ReadAll(response.Body)
	if err == nil && len(data) > 0 && !p.SkipsSchema {
		p.checkResponse(body, data, response.Header.Get("Content-Type"))
	}
	return data, err
}

func (p *Phone) checkResponse(request, response []byte, contentType string) {
	if contentType == "application/vnd.ms-sync.multipart" { // the first part is the document (MS-ASCMD section 2.2.1.10.1)
		offset := binary.LittleEndian.Uint32(response[4:])
		response = response[offset : offset+binary.LittleEndian.Uint32(response[8:])]
	}
	root, err := wbxml.Decode(string(response))
	if err != nil {
		p.T.Errorf("%v in %.200q", err, response)
		return
	}

	asked, _ := wbxml.Decode(string(request)) // tests also send invalid requests
	v := validator{version: p.Version, choosesFields: asked.Has("Fetch", "Options", "Schema")}
	for _, problem := range slices.Compact(slices.Sorted(slices.Values(v.validate(root)))) {
		p.T.Errorf("invalid response at version %s: %s", p.Version, problem)
	}
}

// Send performs a command. An empty response is nil.
func (p *Phone) Send(request *wbxml.Node) (*wbxml.Node, error) {
	body, err := wbxml.Encode(request)
	if err != nil {
		p.T.Fatal(err)
	}
	data, err := p.Post(request.Name, body)
	if err == nil && p.IsLost != nil && p.IsLost() {
		return nil, ErrLost
	}
	if err != nil || len(data) == 0 {
		return nil, err
	}
	response, err := wbxml.Decode(string(data))
	if err != nil || response.Name != request.Name {
		p.T.Fatalf("%s: %v in %q", request.Name, err, data)
	}
	if !p.SkipsLibWBXML {
		checkWithLibWBXML(p.T, data, response)
	}
	return response, nil
}

// Try performs a command in XML. It provisions the phone if the server demands that.
func (p *Phone) Try(format string, args ...any) (*wbxml.Node, error) {
	return p.sendProvisioned(Parse(p.T, fmt.Sprintf(format, args...)))
}

func (p *Phone) sendProvisioned(request *wbxml.Node) (*wbxml.Node, error) {
	response, err := p.Send(request)
	if status := response.Int("Status", 0); status < 142 || status > 144 {
		return response, err
	}
	if err := p.Provision(); err != nil {
		return nil, err
	}
	return p.Send(request)
}

// Do is Try for a command that must get a response.
func (p *Phone) Do(format string, args ...any) *wbxml.Node {
	p.T.Helper()
	response, err := p.Try(format, args...)
	if err != nil {
		p.T.Fatalf("%.60s: %v", format, err)
	}
	return response
}

// Policy is the format of a Provision request, with more elements for the policy.
const Policy = `<Provision:Provision><Settings:DeviceInformation><Set><Model>Model phone</></></>
	<Policies><Policy><PolicyType>MS-EAS-Provisioning-WBXML</>%s</></></>`

// Provision fetches and acknowledges the policy.
func (p *Phone) Provision() error {
	var acknowledgment, key string
	for range 2 {
		p.PolicyKey = key // none at first (MS-ASPROV section 3.1.5.1.1)
		response, err := p.Send(Parse(p.T, fmt.Sprintf(Policy, acknowledgment)))
		key = response.Text("Policies", "Policy", "PolicyKey")
		if key == "" {
			return cmp.Or(err, fmt.Errorf("no policy key in %s", response))
		}
		acknowledgment = "<PolicyKey>" + key + "</><Status>1</>"
	}
	p.PolicyKey = key
	return nil
}

// Ping waits for a change in one of the folders.
func (p *Phone) Ping(seconds int, folders ...*Folder) (*wbxml.Node, error) {
	var list strings.Builder
	for _, f := range folders {
		fmt.Fprintf(&list, "<Folder><Id>%s</></>", f.ID)
	}
	return p.Try("<Ping:Ping><HeartbeatInterval>%d</><Folders>%s</></>", seconds, &list)
}

// SendMail submits a message. A retry must have the same clientID.
func (p *Phone) SendMail(clientID, message string) error {
	response, err := p.Try("<ComposeMail:SendMail><ClientId>%s</><SaveInSentItems/><Mime>%s</></>", clientID, html.EscapeString(message))
	if response != nil {
		return fmt.Errorf("status %s", response.Text("Status"))
	}
	return err
}
