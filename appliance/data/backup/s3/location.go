package s3

import "net/http"

// maxAttempts is how often a request is sent before its failure is reported.
const maxAttempts = 3

// locationRetrier repeats a failed request for the bucket's region, which the library sends only once.
type locationRetrier struct{ http.RoundTripper }

// RoundTrip implements http.RoundTripper.
func (l locationRetrier) RoundTrip(r *http.Request) (*http.Response, error) {
	isLocation := r.Method == http.MethodGet && r.URL.Query().Has("location")
	for attempt := 1; ; attempt++ {
		response, err := l.RoundTripper.RoundTrip(r)
		if err == nil || !isLocation || attempt == maxAttempts || r.Context().Err() != nil {
			return response, err
		}
	}
}
