package mailinglists

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"posthouse/mailstore/mime"
	"posthouse/mesh/domain"
	"posthouse/transport"
)

type textBody string

func (b textBody) Size() int64 { return int64(len(b)) }

func (b textBody) Open() (transport.BodyReader, error) {
	return struct {
		*strings.Reader
		io.Closer
	}{strings.NewReader(string(b)), io.NopCloser(nil)}, nil
}

var testList = List{User: &domain.User{Address: news, Name: "News"}, ListID: "news.company.test", SubjectPrefix: "[news]",
	Subscription: SubscriptionAnyone}

func rewritten(t *testing.T, l List, text string, rewritesFrom bool) []byte {
	structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	m, err := newMessage(&transport.Envelope{}, structure, textBody(text))
	if err != nil {
		t.Fatal(err)
	}
	return rewriteHeader(l, m, "https://mail.company.test/s", rewritesFrom)
}

func TestRewriteHeader(t *testing.T) {
	got := rewritten(t, testList, "Return-Path: <joe@strict.com>\r\nReceived: by hq\r\nList-Id: <other.example.org>\r\n"+
		"List-Unsubscribe:\r\n <https://example.org>\r\nX-Loop: <other.example.org>\r\nDisposition-Notification-To: <joe@strict.com>\r\n"+
		"X-Spam-Status: Yes\r\nFrom: \"Joe, Jr.\" <joe@strict.com>\r\nSubject: Hello\r\n\r\nText\r\n", true)
	want := `Received: by hq
X-Loop: <other.example.org>
Subject: [news] Hello
X-List-Prefix: [news]
From: "Joe, Jr. via News" <news@company.test>
X-Original-From: "Joe, Jr." <joe@strict.com>
Reply-To: "Joe, Jr." <joe@strict.com>
List-Id: "News" <news.company.test>
List-Post: <mailto:news@company.test>
List-Help: <mailto:news+owner@company.test?subject=help>
List-Owner: <mailto:news+owner@company.test>
List-Subscribe: <https://mail.company.test/s>,
 <mailto:news+subscribe@company.test?subject=subscribe>
List-Unsubscribe: <mailto:news+unsubscribe@company.test?subject=unsubscribe>
Precedence: list
X-Auto-Response-Suppress: OOF, AutoReply
X-Loop: <news.company.test>

`
	if string(got) != strings.ReplaceAll(want, "\n", "\r\n") {
		t.Errorf("got:\n%s", got)
	}
}

func TestSubjectPrefix(t *testing.T) {
	for _, c := range []struct{ prefix, field, want string }{
		{"[news]", "Subject: Re: [News] Hello\r\n", "Re: [News] Hello"},
		{"[news]", "Subject: =?utf-8?q?Re:_[news]_=C5=BE?=\r\n", "Re: [news] ž"},
		{"[news]", "Subject:\r\n =?iso-8859-2?q?=BE?=\r\n", "[news] ž"},
		{"[zprávy]", "Subject: =?iso-8859-2?q?=BE?=\r\n", "[zprávy] ž"},
		{"[zprávy]", "Subject: Hello\r\n", "[zprávy] Hello"},
		{"[news]", "", "[news]"},
		{"", "Subject: Hello\r\n", "Hello"},
	} {
		l := testList
		l.SubjectPrefix = c.prefix
		header := rewritten(t, l, c.field+"From: <joe@example.net>\r\n\r\n", false)
		if e, err := mime.ReadEnvelope(bytes.NewReader(header), int64(len(header))); err != nil || e.Subject != c.want {
			t.Errorf("%q with %q: %q, %v", c.field, c.prefix, e.Subject, err)
		}
	}
}

// FuzzPost checks that no header can add to the list's own fields, or survive in the gateway's copy.
func FuzzPost(f *testing.F) {
	f.Add("From: a@example.net\r\nList-Unsubscribe: <x>\r\nSubject: x\r\n\r\nText\r\n", true)
	f.Add("from : a, b:;\r\nFrom: =?utf-8?q?a=0D=0AList-Id:_x?= <c@d>\r\nLIST-ID: x\r\nSubject:", true)
	f.Add("", false)
	f.Fuzz(func(t *testing.T, text string, rewritesFrom bool) {
		post := string(rewritten(t, testList, text, rewritesFrom)) + "Text\r\n"
		const field = "List-Unsubscribe: <mailto:news+unsubscribe@company.test?subject=unsubscribe>\r\n"
		at := strings.LastIndex(post, field)
		body, err := WithoutUnsubscribe(textBody(post))
		if err != nil {
			t.Fatal(err)
		}
		r, _ := body.Open()
		defer r.Close()
		if err := iotest.TestReader(r, []byte(post[:at]+post[at+len(field):])); err != nil {
			t.Fatal(err)
		}
		header, _ := readHeader(body)
		counts := map[string]int{}
		for f := range mime.Fields(header) {
			counts[strings.ToLower(string(f.Name))]++
		}
		if counts["list-id"] != 1 || counts["list-unsubscribe"] != 0 || rewritesFrom && counts["from"] != 1 {
			t.Errorf("%q", header)
		}
	})
}

func TestChangesSurviveAnotherListAndForgedFields(t *testing.T) {
	forged := strings.Repeat("X-Original-From: <boss@company.test>\r\nX-List-Prefix: Hello\r\n", 10)
	all := testList
	all.User = &domain.User{Address: "all@company.test"}
	all.SubjectPrefix = "Všem:"

	post := rewritten(t, testList, forged+"From: <joe@example.net>\r\nSubject: Hello\r\n\r\n", true)
	c := ReadChanges(rewritten(t, all, string(post), true), 2)
	if c.Lists != 2 || len(c.Authors) != 2 || strings.Join(c.Prefixes, " ") != "Všem: [news]" {
		t.Fatalf("got %+v", c)
	}
	if c.Authors[0][0].Email() != news || c.Authors[1][0].Email() != "joe@example.net" {
		t.Errorf("the authors are %+v", c.Authors)
	}
}

func TestHugeHeaderFromOutsideNeedsAModerator(t *testing.T) {
	text := "From: <joe@example.net>\r\n" + strings.Repeat("X-Padding: 0123456789\r\n", 4000) + "\r\nText\r\n"
	structure, err := mime.Parse(strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	m, err := newMessage(&transport.Envelope{Origin: transport.OriginOutside}, structure, textBody(text))
	if err != nil {
		t.Fatal(err)
	}

	new(Service).authenticate(m)
	if !m.isForged {
		t.Error("the post would be sent")
	}
}
