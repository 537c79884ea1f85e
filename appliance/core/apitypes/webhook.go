package apitypes

// Webhook describes the HTTP endpoint that receives alerts.
type Webhook struct {
	// Host is the host of its URL, or "" if no webhook is set.
	Host string `json:"host"`
	// Format is the format of the calls; see WebhookChange.
	Format string `json:"format,omitempty"`
}

// WebhookChange sets the webhook.
type WebhookChange struct {
	// URL begins with https:// or http://. A user name and password in it are sent with basic authentication.
	URL string `json:"url"`
	// Format is json, slack, teams, discord, google-chat, telegram, ntfy, gotify, pushover or text. If it is omitted, the
	// service that the URL shows decides, and any other URL gets json.
	Format string `json:"format,omitempty"`
}

// WebhookFormats returns the values of WebhookChange.Format.
func WebhookFormats() []string {
	return []string{"json", "slack", "teams", "discord", "google-chat", "telegram", "ntfy", "gotify", "pushover", "text"}
}

// Heartbeat describes the URL that each master candidate calls every minute while it can accept mail.
type Heartbeat struct {
	// Host is the host of the URL, or "" if none is set.
	Host string `json:"host"`
}

// HeartbeatChange sets the heartbeat URL.
type HeartbeatChange struct {
	// URL begins with https:// or http://. It is called with GET.
	URL string `json:"url"`
}
