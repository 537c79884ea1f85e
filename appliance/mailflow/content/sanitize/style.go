package sanitize

import (
	"regexp"
	"strings"

	"github.com/tdewolff/parse/v2"
	"github.com/tdewolff/parse/v2/css"
)

const (
	maxValueBytes = 256 << 10 // a value can contain an image
	maxTokens     = 4096      // of one selector list or declaration
	maxMediaDepth = 3
)

// What a style may consist of. Anything that does not match in full is dropped, so a browser cannot
// read the output differently than the tokenizer did.
var (
	safeSelectors = regexp.MustCompile(`^(?:[\s>+~,*]|[.#]?(?:[\w-]|[^\x00-\x7f]|\\[^0-9a-fA-F\s<])+|` +
		`:(?:not|is|lang|nth-(?:last-)?(?:child|of-type))\([\w\s.+-]*\)|::?[a-zA-Z-]+|` +
		`\[[\w-]+\s*(?:[~|^$*]?=\s*(?:"[^"\\<\n\r\f]*"|'[^'\\<\n\r\f]*'|[\w-]+))?\s*\])+$`)
	safeMediaQuery = regexp.MustCompile(`^(?:[\w\s,-]|\([\w\s:.-]*\))+$`)
	safeProperty   = regexp.MustCompile(`^(?:(?:align|background|border|column|flex|font|grid|justify|list-style|margin)(?:-[a-z]+)*|` +
		`(?:outline|overflow|padding|table|text|word)(?:-[a-z]+)*|(?:min-|max-)?(?:width|height)|box-(?:sizing|shadow)|` +
		`caption-side|clear|color|direction|display|empty-cells|float|gap|hyphens|letter-spacing|line-(?:height|break)|` +
		`object-fit|opacity|order|tab-size|unicode-bidi|vertical-align|visibility|white-space)$`)
	safeString    = regexp.MustCompile(`^(?:"(?:[\w .,&-]|[^\x00-\x7f])*"|'(?:[\w .,&-]|[^\x00-\x7f])*')$`)
	safeFunctions = set("rgb( rgba( hsl( hsla( calc( min( max( clamp( linear-gradient( radial-gradient( minmax( repeat(")
	// viewportHeight matches a length that depends on the frame's height, which depends on the page.
	viewportHeight = regexp.MustCompile(`(?i)\d[dsl]?v(?:h|b|min|max)$`)
)

var (
	colorless   = regexp.MustCompile(`(?i)^\s*(?:inherit|initial|unset|none|transparent|windowtext|currentcolor|auto)\b[^#(]*$`)
	black       = regexp.MustCompile(`(?i)^(?:black|#000|#000000|rgb\(0, ?0, ?0\))( ?!important)?$`)
	white       = regexp.MustCompile(`(?i)^(?:white|#fff|#ffffff|rgb\(255, ?255, ?255\))( ?!important)?$`)
	backgrounds = set("background background-color bgcolor")
)

// systemColor returns the system color that replaces black text or a white background, or "" for
// any other value. A text that supports dark mode keeps its own colors.
func (c *cleaner) systemColor(name, value string) string {
	if c.declaresDark || c.isFragment {
		return ""
	}
	if m := black.FindStringSubmatch(value); m != nil && (name == "color" || name == "text") {
		return "canvastext" + m[1]
	}
	if m := white.FindStringSubmatch(value); m != nil && backgrounds[name] {
		return "canvas" + m[1]
	}
	return ""
}

type token struct {
	kind css.TokenType
	text string
}

func newLexer(text string) *css.Lexer { return css.NewLexer(parse.NewInputString(text)) }

// readTokens returns the tokens before the next brace or semicolon, without surrounding white
// space, and the token that ended them. It returns no tokens if there are too many.
func readTokens(l *css.Lexer) (tokens []token, end css.TokenType) {
	for {
		switch kind, text := l.Next(); kind {
		case css.ErrorToken, css.SemicolonToken, css.LeftBraceToken, css.RightBraceToken:
			if len(tokens) > maxTokens {
				return nil, kind
			}
			return trimSpace(tokens), kind
		case css.CommentToken, css.CDOToken, css.CDCToken:
			tokens = append(tokens[:min(len(tokens), maxTokens)], token{css.WhitespaceToken, " "})
		default:
			tokens = append(tokens[:min(len(tokens), maxTokens)], token{kind, string(text)})
		}
	}
}

func trimSpace(tokens []token) []token {
	for len(tokens) > 0 && tokens[0].kind == css.WhitespaceToken {
		tokens = tokens[1:]
	}
	for len(tokens) > 0 && tokens[len(tokens)-1].kind == css.WhitespaceToken {
		tokens = tokens[:len(tokens)-1]
	}
	return tokens
}

func join(tokens []token) string {
	var b strings.Builder
	for _, t := range tokens {
		b.WriteString(t.text)
	}
	return b.String()
}

// skipBlock skips to the end of the block whose opening brace was just read.
func skipBlock(l *css.Lexer) {
	for depth := 1; depth > 0; {
		switch kind, _ := l.Next(); kind {
		case css.ErrorToken:
			return
		case css.LeftBraceToken:
			depth++
		case css.RightBraceToken:
			depth--
		}
	}
}

func (c *cleaner) addStyleSheet(text string) { c.styles.WriteString(c.rules(newLexer(text), 0)) }

// rules sanitizes a style sheet, or the block of an @media rule. Other at-rules are dropped.
func (c *cleaner) rules(l *css.Lexer, depth int) string {
	var b strings.Builder
	for {
		prelude, end := readTokens(l)
		switch {
		case end == css.ErrorToken, end == css.RightBraceToken && depth > 0:
			return b.String()
		case end != css.LeftBraceToken: // @import, @charset
		case len(prelude) > 1 && strings.EqualFold(prelude[0].text, "@media"):
			query := strings.ToLower(join(trimSpace(prelude[1:])))
			if depth == maxMediaDepth || !safeMediaQuery.MatchString(query) || c.isForPaper && isDarkQuery(query) {
				skipBlock(l)
			} else if rules := c.rules(l, depth+1); rules != "" {
				c.hasDarkStyles = c.hasDarkStyles || isDarkQuery(query)
				b.WriteString("@media " + query + "{" + rules + "}\n")
			}
		case safeSelectors.MatchString(join(prelude)):
			switch declarations := c.declarations(l); {
			case declarations == "":
			case c.isFragment:
				c.addInlineRules(join(prelude), declarations, depth > 0)
			case c.isForPaper:
				b.WriteString(join(paperSelectors(prelude)) + "{" + declarations + "}\n")
			default:
				b.WriteString(join(prelude) + "{" + declarations + "}\n")
			}
		default:
			skipBlock(l)
		}
	}
}

func (c *cleaner) styleAttribute(text string) string { return c.declarations(newLexer(text)) }

// declarations sanitizes the rest of a declaration block or style attribute.
func (c *cleaner) declarations(l *css.Lexer) string {
	var b strings.Builder
	for {
		tokens, end := readTokens(l)
		if end == css.LeftBraceToken { // a nested rule
			skipBlock(l)
			continue
		}
		b.WriteString(c.declaration(tokens))
		if end != css.SemicolonToken {
			return b.String()
		}
	}
}

func (c *cleaner) declaration(tokens []token) string {
	if len(tokens) < 3 {
		return ""
	}
	name, rest := strings.ToLower(tokens[0].text), trimSpace(tokens[1:])
	if rest[0].kind != css.ColonToken {
		return ""
	}
	rest = trimSpace(rest[1:])
	value := join(rest)
	c.noteColorScheme(name, value)
	if value == "" || len(value) > maxValueBytes || !safeProperty.MatchString(name) || !isSafeValue(name, rest) {
		return ""
	}
	isBackground := strings.HasPrefix(name, "background")
	for i, t := range rest {
		if t.kind != css.URLToken {
			continue
		}
		if !isBackground && !strings.HasPrefix(name, "list-style") && !strings.HasPrefix(name, "border-image") {
			return "" // the image would count as displayed
		}
		rest[i].text = "none"
		if url := c.imageURL(strings.Trim(t.text[len("url("):len(t.text)-1], " \t\r\n\f\"'")); url != "" {
			rest[i].text = formatURL(url)
		}
		value = ""
	}
	if value == "" {
		value = join(rest)
	}
	if name == "color" || isBackground {
		if color := c.systemColor(name, value); color != "" {
			value = color
		} else if !colorless.MatchString(value) {
			c.setsColors = true
		}
	}
	return name + ":" + value + ";"
}

// isSafeValue reports whether every token in a property's value is known to be harmless.
func isSafeValue(name string, tokens []token) bool {
	// A negative margin could draw later content over earlier content.
	depth, isMargin := 0, strings.HasPrefix(name, "margin")
	for _, t := range tokens {
		isSafe := false
		switch t.kind {
		case css.WhitespaceToken, css.CommaToken:
			isSafe = true
		case css.IdentToken, css.HashToken:
			isSafe = !strings.Contains(t.text, `\`)
		case css.NumberToken, css.PercentageToken, css.DimensionToken:
			isSafe = !strings.Contains(t.text, `\`) && !(isMargin && t.text[0] == '-') &&
				(t.kind != css.DimensionToken || !viewportHeight.MatchString(t.text))
		case css.DelimToken:
			isSafe = strings.Contains("/!*+-", t.text)
		case css.StringToken:
			isSafe = safeString.MatchString(t.text)
		case css.URLToken:
			isSafe = strings.EqualFold(t.text[:len("url(")], "url(") && strings.HasSuffix(t.text, ")")
		case css.FunctionToken:
			depth++
			isSafe = safeFunctions[strings.ToLower(t.text)] && !isMargin
		case css.RightParenthesisToken:
			depth--
			isSafe = depth >= 0
		}
		if !isSafe {
			return false
		}
	}
	return depth == 0
}

var urlEscaper = strings.NewReplacer(`"`, "%22", `\`, "%5C", "<", "%3C", ">", "%3E", "(", "%28", ")", "%29", "'", "%27",
	" ", "%20", "{", "%7B", "}", "%7D")

func formatURL(url string) string { return `url("` + urlEscaper.Replace(url) + `")` }
