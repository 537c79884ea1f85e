package sanitize

// The styles of every page. A text that is black on white, or has styles for dark mode, follows the
// user's color scheme and gets the webmail's font. Any other text assumes a white background and
// the browser's default sizes.
const (
	baseStyles = "body{margin:0 18px;overflow-wrap:break-word}pre{white-space:pre-wrap}img:not(td img){max-width:100%;object-fit:contain}" +
		"blockquote[type=cite]{margin:0;padding-inline-start:12px;border-inline-start:3px solid #8fa3bf}"
	lightStyles = ":root{color-scheme:light;font:medium " + fonts + "}body{margin:8px 18px}" +
		"body[leftmargin],body[marginwidth]{margin:0}" // senders only ever set them to 0
	adaptiveStyles = ":root{color-scheme:light dark;font:15px/1.5 " + fonts + "}code,pre{font-size:13px}"
	fonts          = "system-ui,\"Segoe UI\",Roboto,\"DejaVu Sans\",sans-serif"
	// systemColorStyles make the attributes for black and white follow the color scheme.
	systemColorStyles = "body[text],font[color]{color:canvastext}[bgcolor]{background:none}"
	// finalStyles follow the message's own. The frame takes the page's height, so the page must not
	// take the frame's.
	finalStyles = "html,body{height:auto!important;min-height:0!important}summary::-webkit-details-marker{display:none}" +
		"@media print{details::details-content{content-visibility:visible}}"
)

// document returns the complete page.
func (c *cleaner) document() string {
	styles := baseStyles + lightStyles
	switch {
	case !c.setsColors:
		styles = baseStyles + adaptiveStyles + systemColorStyles
	case c.declaresDark && c.hasDarkStyles:
		styles = baseStyles + adaptiveStyles
	}
	return "<!doctype html><html" + formatAttributes(c.htmlAttrs) + `><head><meta charset="utf-8"><title></title><style>` + styles +
		"</style><style>" + c.styles.String() + "</style><style>" + finalStyles + "</style></head>" +
		"<body" + formatAttributes(c.bodyAttrs) + ">" + c.foldedBody() + "</body></html>"
}
