package ical

import (
	"regexp"
	"strings"
)

// callProperties contain nothing but the link of a call. The first is that of RFC 7986 section 5.11.
var callProperties = []string{"CONFERENCE", "X-GOOGLE-CONFERENCE", "X-MICROSOFT-SKYPETEAMSMEETINGURL",
	"X-MICROSOFT-ONLINEMEETINGEXTERNALLINK"}

var httpsLink = regexp.MustCompile(`(?i)https://[^\s<>"]+`)

// Calls returns the properties of an event that are meant for the link of a call, the standard ones first.
func (c *Component) Calls() (calls []*Property) {
	for _, name := range callProperties {
		calls = append(calls, c.All(name)...)
	}
	return calls
}

// RemoveCalls removes an event's Calls, and their links from the texts that repeat them.
func (c *Component) RemoveCalls() {
	const punctuation = ".,;:!?)"
	isCall := map[string]bool{}
	for _, p := range c.Calls() {
		isCall[strings.TrimRight(strings.TrimSpace(p.Text()), punctuation)] = true
	}
	if len(isCall) == 0 {
		return
	}
	c.Del(callProperties...)

	for _, name := range []string{"DESCRIPTION", "LOCATION", "URL"} {
		text := httpsLink.ReplaceAllStringFunc(c.Text(name), func(link string) string {
			if isCall[strings.TrimRight(link, punctuation)] {
				return ""
			}
			return link
		})
		if text == c.Text(name) {
			continue
		}

		c.Del(name)
		if name == "DESCRIPTION" {
			c.Del("X-ALT-DESC", "STYLED-DESCRIPTION")
		}
		if strings.TrimSpace(text) != "" {
			c.SetText(name, strings.TrimSpace(text))
		}
	}
}
