package webmail

import (
	"testing"

	"posthouse/mailstore/access"
)

func TestDocumentPreviewStaysText(t *testing.T) {
	const want = "<p>&lt;b&gt;<table><tr><td>a<td><td>&lt;i&gt;<tr><td>c<td>d</table><p>e"
	if got := renderDocument("<b>\na\t\t<i>\nc\td\ne"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestARowNamesTheDocumentOfAnyOfItsMessages(t *testing.T) {
	match := access.DocumentMatch{Name: "offer.pdf", Excerpt: "solid oak"}
	if got := documentMatch([]access.Message{{}, {FoundIn: &match}}, highlighter{"oak"}); got == nil || *got != match {
		t.Errorf("got %v", got)
	}
}
