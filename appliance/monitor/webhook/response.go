package webhook

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"posthouse/mesh/textfit"
)

const (
	maxResponseBytes = 8 << 10
	maxReasonLength  = 200
	// unknownCheck is the body with which Healthchecks.io answers a URL that names no check, with status 200. Its other such
	// body, "OK (rate limited)", is no failure: the check has just had other calls.
	unknownCheck = "OK (not found)"
)

// statusError is a service's negative response.
type statusError struct {
	status     int
	reason     string        // printable, and without the URL's secrets
	retryAfter time.Duration // not positive if the service has asked for no pause
}

func (e *statusError) Error() string {
	if e.reason == "" {
		return fmt.Sprintf("HTTP status %d", e.status)
	}
	return fmt.Sprintf("HTTP status %d: %s", e.status, e.reason)
}

// refusesCall reports whether the service may accept other calls, but will probably refuse this one again.
func (e *statusError) refusesCall() bool {
	general := []int{http.StatusTooManyRequests, http.StatusRequestTimeout, http.StatusProxyAuthRequired}
	return e.status/100 == 4 && !slices.Contains(general, e.status)
}

// checkResponseOf returns a *statusError unless the service at u has accepted the call.
func checkResponseOf(u *url.URL, response *http.Response, now time.Time) error {
	data, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // the status counts even without the body
	body := strings.TrimSpace(string(data))
	if response.StatusCode/100 == 2 && body != unknownCheck {
		return nil
	}

	words := strings.FieldsFunc(redact(reasonIn(body), u), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	reason := textfit.Shorten(strings.ToValidUTF8(strings.Join(words, " "), "?"), maxReasonLength)
	return &statusError{
		status:     response.StatusCode,
		reason:     strings.TrimSuffix(reason, "."),
		retryAfter: parseRetryAfter(response.Header.Get("Retry-After"), now),
	}
}

// parseRetryAfter reads a number of seconds or a date (RFC 9110 section 10.2.3).
func parseRetryAfter(value string, now time.Time) time.Duration {
	if date, err := http.ParseTime(value); err == nil {
		return date.Sub(now)
	}
	seconds, _ := strconv.ParseInt(value, 10, 32)
	return time.Duration(seconds) * time.Second
}

// reasonIn returns the explanation in a body of JSON or plain text, and "" for a web page.
func reasonIn(body string) string {
	if strings.HasPrefix(body, "<") {
		return ""
	}

	var value any
	if json.Unmarshal([]byte(body), &value) != nil {
		return body
	}
	return reasonInJSON(value)
}

func reasonInJSON(value any) string {
	switch value := value.(type) {
	case object:
		for _, key := range []string{"description", "errorDescription", "message", "errors", "error"} {
			if value[key] != nil {
				return reasonInJSON(value[key])
			}
		}
		return strings.TrimPrefix(fmt.Sprint(value), "map")
	case []any:
		var reasons []string
		for _, element := range value {
			reasons = append(reasons, reasonInJSON(element))
		}
		return strings.Join(reasons, "; ")
	}
	return fmt.Sprint(value)
}

var wordPattern = regexp.MustCompile(`[\pL\d]+`)

// redact replaces the words that occur in a URL's credentials, path or query values. Comparing words finds a secret however
// the service has escaped its punctuation.
func redact(text string, u *url.URL) string {
	password, _ := u.User.Password()
	credentials := u.User.Username() + ":" + password
	path := strings.TrimSuffix(u.Path, "/message") // Gotify's is no secret, and is common in reasons
	parts := []string{credentials, base64.StdEncoding.EncodeToString([]byte(credentials)), path}
	for key, values := range u.Query() {
		parts = append(parts, values...)
		if values[0] == "" {
			parts = append(parts, key)
		}
	}

	plain := strings.Join(parts, " ")
	secrets := wordPattern.FindAllString(plain+" "+url.QueryEscape(plain), -1)
	return wordPattern.ReplaceAllStringFunc(text, func(word string) string {
		const minDistinctBytes = 8 // a shorter string can be a part of another word by chance
		for _, secret := range secrets {
			if strings.EqualFold(word, secret) || len(secret) >= minDistinctBytes && strings.Contains(word, secret) {
				return "…"
			}
		}
		return word
	})
}
