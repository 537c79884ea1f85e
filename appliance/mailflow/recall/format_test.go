package recall

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/part/parttest"
	"posthouse/mesh"
	"posthouse/transport"
)

// These are the rows, requests and the header field in their first format. Never change them.
const (
	annaHex     = "01000000000000000000000000000000"
	borisHex    = "02000000000000000000000000000000"
	idHex       = "01000000000000000000000000000000"
	keyHex      = "3fb34803d2a2483f2022d1b4780d3376"
	storedStamp = "X-Posthouse-Submission: " + idHex + ".0000000000000002\r\n"

	storedSubmission = `"id":"` + idHex + `","origin":"0000000000000002","sent":946720800,` +
		`"mailboxes":["` + borisHex + `"],"external":["x@y"]`
	withdrawRequest = `{"age":60,"id":"` + idHex + `","origin":"0000000000000002","mailboxes":["` + borisHex + `"]}`
	findRequest     = `{"sender":"` + annaHex + `","key":"` + keyHex + `","age":5}`
)

func TestRowsKeepTheirFormat(t *testing.T) {
	want := map[string]string{
		"recall/sent/20000101/" + keyHex + "/" + idHex: `{"sender":"` + annaHex + `",` + storedSubmission + `}`,
		"rules/" + annaHex + "/recall/request/" + keyHex: `{"requested":946720800,"submissions":[{` + storedSubmission +
			`,"states":{"` + borisHex + `":"recalled"}}]}`,
		"rules/" + borisHex + "/recall/answer/" + idHex + ".0000000000000002": `{"state":"recalled","expires":955378800}`,
	}
	inCompany(t, func(c *company) {
		c.must(c.offices[brno].service.RecordSent(c.t.Context(),
			Sent{ID: transport.MessageID{1}, Sender: anna, MessageID: messageID, Mailboxes: []mesh.MailboxID{boris},
				External: []string{"x@y"}}))
		c.recall("boris=recalled x@y=external")
		got := map[string]string{}
		for _, o := range c.offices {
			c.must(o.Rows.Scan("", func(key string, value []byte) bool { got[key] = string(value); return true }))
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got  %v\nwant %v", got, want)
		}
	})
}

func TestEncodingsKeepTheirMeaning(t *testing.T) {
	message := identity{transport.MessageID{1}, brno}
	if got := string(message.stamp()); got != storedStamp {
		t.Errorf("the stamp has changed to %q", got)
	}
	for text, want := range map[string]any{
		withdrawRequest: &request{AgeSeconds: 60, ID: message.ID, Origin: brno, Mailboxes: []mesh.MailboxID{boris}},
		findRequest:     &request{Sender: anna, Key: messageKey(anna, messageID), AgeSeconds: 5},
		`{"now":7,"submissions":[{` + storedSubmission + `}],"tooLate":true,"states":{"` + borisHex + `":"read"}}`: &response{
			Now: 7, IsTooLate: true, States: states{boris: AlreadyRead},
			Submissions: []*submission{{identity: message, SentAt: 946720800,
				Mailboxes: []mesh.MailboxID{boris}, External: []string{"x@y"}}}},
		`{"requested":1,"unanswered":["0000000000000001"],"failure":"too-late"}`: &recall{
			RequestedAt: 1, Unanswered: []mesh.NodeID{hq}, Failure: tooLate},
		`["not-found","unreachable"]`:                                                 &[]failure{notFound, unreachable},
		`["older","no-copy","disabled","failed"]`:                                     &[]State{OlderOffice, NoCopy, Disabled, Failed},
		`["/offices/recall/find","/offices/recall/relay","/offices/recall/withdraw"]`: &[]string{findPath, relayPath, withdrawPath},
	} {
		got := reflect.New(reflect.TypeOf(want).Elem()).Interface()
		if err := json.Unmarshal([]byte(text), got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s decodes to %+v, %v", text, got, err)
		}
	}
}

// post passes a withdrawal request to s, and returns the status.
func post(ctx context.Context, s *Service, body []byte) int {
	w := httptest.NewRecorder()
	s.endpoint(withdrawPath).Handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, "POST", withdrawPath, bytes.NewReader(body)))
	return w.Code
}

func FuzzRequest(f *testing.F) {
	for _, seed := range []string{withdrawRequest, findRequest, "null", `{"age":-1}`, `{"age":9223372036854775807}`, `{"mailboxes":[null]}`,
		strings.Replace(withdrawRequest, "[", "["+strings.Repeat(`"`+annaHex+`",`, maxMailboxes), 1),
		strings.Repeat("[", 2*maxRequestBytes)} {
		f.Add([]byte(seed))
	}
	o := parttest.NewOffice(f)
	s := New(o.Host(), Deps{PrepareMailbox: func(context.Context, mesh.MailboxID) (bool, error) { return false, nil }})
	f.Fuzz(func(t *testing.T, body []byte) {
		if post(api.WithPeer(t.Context(), hq), s, body) == http.StatusBadRequest {
			return
		}
		var q, again *request
		if err := json.Unmarshal(body, &q); err != nil || len(body) > maxRequestBytes {
			t.Fatalf("accepted %d bytes: %v", len(body), err)
		}
		if len(q.Mailboxes) > maxMailboxes || q.age() < 0 || q.age() > maxAge || len(q.Mailboxes) > 0 && q.Origin == 0 {
			t.Fatalf("accepted %+v", q)
		}
		encoded, err := json.Marshal(q)
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(encoded, &again); err != nil || again.check() != nil {
			t.Fatal(err)
		}
		if reencoded, err := json.Marshal(again); err != nil || !bytes.Equal(reencoded, encoded) {
			t.Fatalf("%s becomes %s, %v", encoded, reencoded, err)
		}
	})
}
