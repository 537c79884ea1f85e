package push

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/SherClockHolmes/webpush-go"
)

// recorder is a push service that remembers its last request.
type recorder struct{ last *http.Request }

func (r *recorder) RoundTrip(request *http.Request) (*http.Response, error) {
	r.last = request
	return &http.Response{StatusCode: http.StatusCreated, Body: http.NoBody}, nil
}

// sendThrough encrypts and signs a payload as Push.post does.
func sendThrough(t *testing.T, transport http.RoundTripper, host string, payload []byte) {
	t.Helper()
	private, public, err := webpush.GenerateVAPIDKeys()
	if err != nil {
		t.Fatal(err)
	}
	subscription := &webpush.Subscription{Endpoint: "https://" + host + "/1", Keys: webpush.Keys{P256dh: browserKey, Auth: browserAuth}}
	response, err := webpush.SendNotification(payload, subscription, &webpush.Options{HTTPClient: &http.Client{Transport: transport},
		RecordSize: recordSize(len(payload)), VAPIDPublicKey: public, VAPIDPrivateKey: private})
	if err != nil {
		t.Fatalf("payload of %d bytes: %v", len(payload), err)
	}
	response.Body.Close()
}

func TestMessagesFitMozillasBridgeToAndroid(t *testing.T) {
	escaped := truncate(strings.Repeat("<", 1000)) // six bytes each in JSON
	longest, err := json.Marshal(note{Title: escaped, Text: escaped, Topic: strings.Repeat("t", 32), Open: strings.Repeat("o", 300),
		At: 1 << 32, Clock: "12:00"})
	if err != nil {
		t.Fatal(err)
	}
	for _, payload := range [][]byte{[]byte("{}"), make([]byte, 409), make([]byte, 410), longest} {
		var service recorder
		sendThrough(t, &service, "push.example.net", payload)
		if n := base64.RawURLEncoding.EncodedLen(int(service.last.ContentLength)); n > 3800 {
			t.Errorf("a payload of %d bytes takes %d in base64", len(payload), n)
		}
	}
}

func TestTokenIsReusedForEachService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var service recorder
		var cache tokenCache
		tokenFor := func(host, identity string) string {
			sendThrough(t, &tokenTransport{next: &service, cache: &cache, identity: identity}, host, []byte("{}"))
			return service.last.Header.Get("Authorization")
		}
		first := tokenFor("a.example.net", "key")
		time.Sleep(5 * time.Hour)
		if first == "" || tokenFor("a.example.net", "key") != first {
			t.Error("the token was not reused")
		}
		if tokenFor("b.example.net", "key") == first || tokenFor("a.example.net", "new key") == first {
			t.Error("the token was used for another service or key")
		}
		time.Sleep(time.Hour)
		if tokenFor("a.example.net", "key") == first {
			t.Error("the token was not renewed")
		}
	})
}
