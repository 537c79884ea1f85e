// Package sanitize converts the HTML of a message into an inert page that keeps the message's
// appearance. The page cannot run scripts, ask for input, load remote content before the user
// agrees, or cover the surrounding page. The package also prepares HTML for the editor. All
// input must be UTF-8.
//
// The input is processed as a stream of tokens, never as a tree: markup that is known to be safe is
// written out again, and the rest is dropped. The running time is therefore linear in the size of
// the input, however its tags are nested. The response that carries the page has its own Content
// Security Policy, which enforces the same restrictions.
package sanitize

import "posthouse/appliance/mailflow/content/quoting"

// Limits of the output.
const (
	maxPageBytes  = 8 << 20 // the output ends with the token that exceeds it
	maxDepth      = 200     // of nested elements; deeper ones are dropped, but their text stays
	maxFormatting = 12      // open elements that browsers repeat in each paragraph, such as <b>
)

// Options configure Clean.
type Options struct {
	// ImageURL returns the URL of the message's image with the given Content-ID, or "".
	ImageURL func(contentID string) string
	// AllowRemoteImages keeps the URLs of images on other servers.
	AllowRemoteImages bool
	// ComposeURL is the URL of the compose page, including its "?". It replaces mailto links.
	ComposeURL string
	// LinkWarning returns the note for a link that leads to a host other than the one in its text.
	LinkWarning func(host string) string
	// VerifiedSender is the sender's authenticated domain, or "". A link whose text names that domain
	// may lead anywhere, because newsletters count clicks on other servers.
	VerifiedSender string
	// Folding says which quotes are folded.
	Folding quoting.Policy
	// FoldLabel is the accessible name of the control that unfolds a quote.
	FoldLabel string
}

// Page is the result of Clean.
type Page struct {
	HTML string
	// HasRemoteImages is set if the input has images on other servers, whether allowed or not.
	HasRemoteImages bool
	// ContentIDs identify the message's own images that the page displays.
	ContentIDs []string
	// IsTruncated is set if the end of the input is missing because the page became too large.
	IsTruncated bool
}

// Clean converts an HTML text to a page for a frame.
func Clean(text string, o Options) Page {
	c := cleaner{options: o}
	c.run(text)
	c.page.HTML = c.document()
	return c.page
}

// Inspect returns what Clean reports about a text, without the HTML. It assumes that the message
// has every image that the text references.
func Inspect(text string) Page {
	c := cleaner{options: Options{
		ImageURL: func(string) string { return "cid" }, LinkWarning: func(string) string { return "" },
	}}
	c.run(text)
	return c.page
}

// Fragment sanitizes HTML for the editor, where it becomes part of the webmail's own page. It keeps
// no attributes by which that page could mistake an element for its own, and no style sheets: simple
// rules are copied into style attributes instead. The function imageURL maps each image's src to the
// new one, or to "" to drop the image; nil drops all.
func Fragment(text string, imageURL func(src string) string) string {
	fragment, _ := Quote(text, imageURL)
	return fragment
}

// Quote is like Fragment, and also reports whether the fragment looks like the input: no style
// rule, image or background was dropped, and no limit was reached.
func Quote(text string, imageURL func(src string) string) (fragment string, isLossless bool) {
	c := cleaner{isFragment: true, editorImageURL: imageURL}
	c.run(text)
	return c.out.String(), !c.isLossy && !c.page.IsTruncated
}
