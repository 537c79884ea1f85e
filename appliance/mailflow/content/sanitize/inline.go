package sanitize

import (
	"regexp"
	"slices"
	"strings"

	"golang.org/x/net/html"
)

// Limits on the style rules that are copied into a fragment's elements.
const (
	maxInlineRules     = 100
	maxInlineRuleBytes = 1 << 10
)

var (
	simpleSelector = regexp.MustCompile(`^([a-zA-Z][a-zA-Z0-9]*)?(?:\.([\w-]+)|#([\w-]+))?(:link)?$`)
	// stateSelector matches rules that do not apply to a message as it first appears.
	stateSelector = regexp.MustCompile(`:(?:visited|hover|active|focus)$`)
	background    = regexp.MustCompile(`(?:^|;)background(?:-color)?:([^;]*)`)
)

// inlineRule is a style rule that selects by one element's own name, class or ID. Outlook formats
// every message with such rules.
type inlineRule struct {
	name, class, id string // "" matches any
	specificity     int
	declarations    string
}

// addInlineRules records a rule for the elements that follow. Any other kind of rule is lost.
func (c *cleaner) addInlineRules(selectors, declarations string, isConditional bool) {
	for selector := range strings.SplitSeq(selectors, ",") {
		selector = strings.TrimSpace(selector)
		m := simpleSelector.FindStringSubmatch(selector)
		switch {
		case stateSelector.MatchString(selector):
		case m == nil || selector == "" || isConditional || len(c.inlineRules) == maxInlineRules || len(declarations) > maxInlineRuleBytes:
			c.isLossy = true
		case strings.EqualFold(m[1], "body"), strings.EqualFold(m[1], "html"):
			c.isLossy = c.isLossy || setsBackground(declarations)
		default:
			r := inlineRule{name: strings.ToLower(m[1]), class: m[2], id: m[3], declarations: declarations}
			if m[4] != "" && r.name == "" {
				r.name = "a"
			}
			for i, weight := range []int{1, 10, 100, 10} { // CSS Selectors Level 3, section 9
				if m[i+1] != "" {
					r.specificity += weight
				}
			}
			c.inlineRules = append(c.inlineRules, r)
			slices.SortStableFunc(c.inlineRules, func(a, b inlineRule) int { return a.specificity - b.specificity })
			c.isLossy = c.isLossy || c.hasElements // the rule comes too late for them
		}
	}
}

// setsBackground reports whether sanitized declarations set a background other than white.
func setsBackground(declarations string) bool {
	return slices.ContainsFunc(background.FindAllStringSubmatch(declarations, -1), func(m []string) bool {
		return !white.MatchString(m[1]) && !colorless.MatchString(m[1])
	})
}

// applyInlineRules puts the rules that match t before the style attribute in attrs, which overrides them.
func (c *cleaner) applyInlineRules(t *html.Token, attrs []html.Attribute) []html.Attribute {
	c.hasElements = c.hasElements || allowed[t.Data]
	if len(c.inlineRules) == 0 || !allowed[t.Data] {
		return attrs
	}
	classes, id := strings.Fields(attribute(t.Attr, "class")), attribute(t.Attr, "id")
	var style strings.Builder
	for _, r := range c.inlineRules {
		if (r.name == "" || r.name == t.Data) && (r.class == "" || slices.Contains(classes, r.class)) && (r.id == "" || r.id == id) {
			style.WriteString(r.declarations)
		}
	}
	if style.Len() == 0 {
		return attrs
	}
	style.WriteString(attribute(attrs, "style"))
	attrs = slices.DeleteFunc(attrs, func(a html.Attribute) bool { return a.Key == "style" })
	return append(attrs, html.Attribute{Key: "style", Val: style.String()})
}
