package removal

import (
	"io"
	"strings"
	"testing"
	"time"

	"posthouse/appliance/core/apitypes"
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

func identified(t *testing.T, text string) *message {
	t.Helper()
	m, err := identify(nil, textBody(text), func(*header) bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// withHeader returns the body of original under other fields.
func withHeader(fields ...string) string {
	return strings.Join(fields, "\r\n") + "\r\n\r\nConfirm it.\r\n"
}

const (
	fromAuthor  = "From: IT <it@example.net>"
	fromList    = "From: IT via News <news@company.test>"
	namesAuthor = "X-Original-From: IT <it@example.net>"
	sentByList  = "X-Loop: <news.company.test>"
)

func TestOrderCoversCopiesWithAChangedHeader(t *testing.T) {
	o := order{Sender: "it@example.net", Contents: []string{contentOfText(t, original)}, Until: 100}
	forged := strings.Repeat("X-Earlier-From: <a@example.org>\r\nX-List-Prefix: P\r\n", 20) + sentByList
	for name, c := range map[string]struct {
		text      string
		isCovered bool
	}{
		"a forward":      {"Delivered-To: anna@company.test\r\n" + original, true},
		"a list's From":  {withHeader(fromList, "Subject: Password", namesAuthor, sentByList), true},
		"a prefix":       {withHeader(fromAuthor, "Subject: To all: Password", "X-List-Prefix: To all:", sentByList), true},
		"a post of 1.6":  {withHeader(fromList, "Subject: [news] Password", namesAuthor, sentByList), true},
		"the filter":     {withHeader(fromAuthor, "Subject: [Unverified sender] Password"), true},
		"forged fields":  {withHeader(fromAuthor, "Subject: Password", forged), true},
		"forged, posted": {withHeader(forged, fromList, "Subject: [news] Password", "X-List-Prefix: [news]", namesAuthor), true},
		"two lists": {withHeader("Subject: [all] [news] Password", "X-List-Prefix: [news]", "X-Earlier-From: <it@example.net>", sentByList,
			"X-List-Prefix: [all]", "From: <all@company.test>", "X-Original-From: <news@company.test>", sentByList), true},

		"another author": {withHeader(fromList, "Subject: Password", "X-Original-From: <hr@example.net>", sentByList), false},
		"another body":   {withHeader(fromList, "Subject: Password", namesAuthor, sentByList) + "Do not.\r\n", false},
		"its own tag":    {withHeader(fromAuthor, "Subject: [old] Password"), false},
		"a posted tag":   {withHeader(fromAuthor, "Subject: [news] [old] Password", "X-List-Prefix: [news]", sentByList), false},
	} {
		if got := o.matches(identified(t, c.text), time.Unix(50, 0)); got != c.isCovered {
			t.Errorf("%s: covered is %t", name, got)
		}
	}
}

func TestRemovingAForgedCopyLeavesTheMessageThatItNames(t *testing.T) {
	forged := identified(t, withHeader("From: <thief@example.org>", "Subject: Password", namesAuthor, sentByList))
	for _, sender := range []string{"thief@example.org", "it@example.net"} {
		o := order{Sender: sender, Contents: []string{forged.content}, Until: 100}
		if !o.matches(forged, time.Unix(50, 0)) || o.matches(identified(t, original), time.Unix(50, 0)) {
			t.Errorf("the order for %s misses the forged message, or covers the honest one", sender)
		}
	}
}

func TestPreviewGroupsOnlyTheCopiesThatAnOrderWouldCover(t *testing.T) {
	got := groupByOriginal([]apitypes.FoundMessage{
		{Content: "post", Copies: []apitypes.FoundCopy{{Address: "member", Originals: []string{"absent", "original"}}, {Address: "other"}}},
		{Content: "second post", Copies: []apitypes.FoundCopy{{Address: "nested", Originals: []string{"post", "original"}}}},
		{Content: "original", Copies: []apitypes.FoundCopy{{Address: "anna"}}},
	})

	var places []string
	for _, m := range got {
		for _, c := range m.Copies {
			places = append(places, m.Content+"/"+c.Address)
		}
	}
	if want := "original/member original/nested original/anna post/other"; strings.Join(places, " ") != want {
		t.Errorf("got %v", places)
	}
}

func TestOrderForOneAuthorLeavesAnothersEqualPostOpen(t *testing.T) {
	const list = "news@company.test"
	received := time.Unix(50, 0)
	removed := identified(t, withHeader(fromList, "Subject: Password", namesAuthor, sentByList))
	all := orders{{Sender: "it@example.net", Contents: []string{removed.content}, Until: 100}}

	for author, want := range map[string]bool{"it@example.net": true, "hr@example.net": false} {
		post := identified(t, withHeader(fromList, "Subject: Password", "X-Original-From: <"+author+">", sentByList))
		if got := all[0].matches(post, received); got != want {
			t.Errorf("the post of %s is removed: %t", author, got)
		}

		found := apitypes.FoundMessage{Content: post.content, Copies: []apitypes.FoundCopy{{Received: received, Originals: post.originals}}}
		if got := all.covering(found, author) != nil; got != want {
			t.Errorf("the preview shows the post of %s as removed: %t", author, got)
		}

		r := report{Sender: list, Received: received, Content: post.content, Originals: post.originals, Authors: []string{author}}
		if got := r.isCoveredBy(all); got != want {
			t.Errorf("the report of the post of %s is closed: %t", author, got)
		}
	}
}
