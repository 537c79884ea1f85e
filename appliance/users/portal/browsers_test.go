package portal

import "testing"

func TestBrowserName(t *testing.T) {
	for agent, want := range map[string]string{
		"Mozilla/5.0 (Linux; Android 15; Pixel 9) Chrome/143.0 Mobile Safari/537.36":     "Chrome, Android",
		"Mozilla/5.0 (iPhone; like Mac OS X) Version/18.5 Safari/604.1":                  "Safari, iPhone",
		"Mozilla/5.0 (Windows NT 10.0; Win64; x64) Chrome/143.0 Safari/537.36 Edg/143.0": "Edge, Windows",
		"Mozilla/5.0 (X11; Linux x86_64; rv:146.0) Gecko/20100101 Firefox/146.0":         "Firefox, Linux",
		"curl/8": "Browser",
	} {
		if got := BrowserName(agent); got != want {
			t.Errorf("%s: %q, want %q", agent, got, want)
		}
	}
}
