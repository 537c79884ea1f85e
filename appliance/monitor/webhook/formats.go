package webhook

import (
	"encoding/json"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// The formats of a call. apitypes.WebhookFormats lists them.
const (
	formatJSON       = "json"
	formatSlack      = "slack" // the same body as formatJSON
	formatTeams      = "teams"
	formatDiscord    = "discord"
	formatGoogleChat = "google-chat"
	formatTelegram   = "telegram"
	formatNtfy       = "ntfy"
	formatGotify     = "gotify"
	formatPushover   = "pushover"
	formatText       = "text"
)

// maxMessageLength fits Pushover's 1,024 characters, and Discord's 2,000 after escaping. The link leads to the whole text.
const maxMessageLength = 850

// maxBodyBytes is below ntfy's default limit for the whole body, in which the text occurs several times.
const maxBodyBytes = 4000

// detectFormat returns the format for the service that a URL shows.
func detectFormat(u *url.URL) string {
	isIn := func(domains ...string) bool {
		return slices.ContainsFunc(domains, func(d string) bool { return strings.HasSuffix("."+strings.ToLower(u.Hostname()), "."+d) })
	}
	switch {
	case isIn("logic.azure.com", "logic.azure.us", "api.powerplatform.com", "powerautomate.com", "flow.microsoft.com"):
		return formatTeams
	case isIn("hooks.slack.com"), isIn("discord.com", "discordapp.com") && strings.HasSuffix(u.Path, "/slack"):
		return formatSlack
	case isIn("discord.com", "discordapp.com"):
		return formatDiscord
	case isIn("chat.googleapis.com"):
		return formatGoogleChat
	case isIn("api.telegram.org"):
		return formatTelegram
	case isIn("api.pushover.net"):
		return formatPushover
	case strings.HasPrefix(strings.ToLower(u.Hostname()), "ntfy."):
		return formatNtfy
	case strings.HasSuffix(u.Path, "/message") && u.Query().Has("token"):
		return formatGotify
	}
	return formatJSON
}

type object = map[string]any

// encodeToFit is encode with the texts shortened to what the services accept.
func encodeToFit(format string, u *url.URL, p payload) ([]byte, http.Header, error) {
	for length := maxMessageLength; ; length /= 2 {
		body, header, err := encode(format, u, p.shortened(format, length))
		if format != formatNtfy || len(body) <= maxBodyBytes || length == 0 {
			return body, header, err
		}
	}
}

// encode returns the body and the header of a call. A service's fields are added to the payload's, which existing receivers read.
func encode(format string, u *url.URL, p payload) ([]byte, http.Header, error) {
	header := http.Header{"Content-Type": {"application/json"}}
	body, err := json.Marshal(p)
	var fields object
	if err == nil {
		err = json.Unmarshal(body, &fields)
	}
	if err != nil {
		return nil, nil, err
	}
	message := p.plain
	linked := message + "\n" + p.URL
	query := u.Query()
	switch format {
	case formatText:
		return []byte(linked), http.Header{"Content-Type": {"text/plain; charset=utf-8"}}, nil
	case formatGoogleChat: // it refuses unknown fields, and has no escape for its mentions and links
		fields = object{"text": strings.NewReplacer("<", "‹", ">", "›").Replace(linked)}
		header.Set("Content-Type", "application/json; charset=UTF-8")
	case formatTeams:
		fields["type"] = "message"
		fields["attachments"] = []object{{"contentType": "application/vnd.microsoft.card.adaptive", "content": adaptiveCard(p)}}
	case formatDiscord:
		fields["content"] = markdownCharacter.ReplaceAllString(message, `\$0`) + "\n" + p.URL
		fields["allowed_mentions"] = object{"parse": []string{}}
	case formatTelegram:
		fields["chat_id"] = query.Get("chat_id")
		fields["parse_mode"] = "HTML" // which has the escapes of the field text
	case formatPushover:
		fields["token"] = query.Get("token")
		fields["user"] = query.Get("user")
		fields["message"] = message
	case formatGotify:
		fields["message"] = linked
		fields["priority"] = 5 // phones stay silent below 4
	case formatNtfy: // without a template, it shows the body as it is
		fields["message"] = linked
		if !slices.ContainsFunc([]string{"x-template", "template", "tpl"}, query.Has) {
			header.Set("X-Template", "yes")
			header.Set("X-Message", "{{.message}}")
		}
	default:
		return body, header, nil
	}
	body, err = json.Marshal(fields)
	return body, header, err
}

var markdownCharacter = regexp.MustCompile("[\\\\*_~`|<\\[]")

// adaptiveCard uses text runs, because a text block would interpret Markdown in the replies that alerts quote.
func adaptiveCard(p payload) object {
	var blocks []object
	for line := range strings.SplitSeq(p.plain, "\n") {
		blocks = append(blocks, object{"type": "RichTextBlock", "inlines": []object{{"type": "TextRun", "text": line}}})
	}
	return object{"type": "AdaptiveCard", "version": "1.2", "body": blocks,
		"actions": []object{{"type": "Action.OpenUrl", "title": "Posthouse", "url": p.URL}}}
}
