package autoconfig

import (
	"net/http"
	"net/url"
	"strings"
)

// ActiveSyncPath is the URL path of Exchange ActiveSync.
const ActiveSyncPath = "/Microsoft-Server-ActiveSync"

// activeSyncParam is the query parameter that requests a profile for ActiveSync.
const activeSyncParam = "activesync"

// ActiveSyncURL returns the URL for ActiveSync clients.
func (s Servers) ActiveSyncURL() *url.URL { return s.URL(ActiveSyncPath) }

// ActiveSyncProfileURL returns the URL of a profile's variant for ActiveSync.
func (Servers) ActiveSyncProfileURL(profileURL string) string {
	if strings.Contains(profileURL, "?") {
		return profileURL + "&" + activeSyncParam
	}
	return profileURL + "?" + activeSyncParam
}

// ForRequest returns the settings for the variant of a profile that a request names.
func (s Servers) ForRequest(r *http.Request) Servers {
	s.UsesActiveSync = s.HasActiveSync && r.URL.Query().Has(activeSyncParam)
	return s
}
