package push

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/SherClockHolmes/webpush-go"

	"posthouse/mesh/domain"
)

// keyName names the company's key in the settings. The value is the public key, with which browsers subscribe, and the secret
// holds a keys value.
const keyName = "push.key"

// keys is the key pair that identifies the company to push services (RFC 8292), in base64url. It is stored as JSON.
type keys struct {
	Version int    `json:"version"`
	Public  string `json:"public"`
	Private string `json:"private"`
}

// AddVAPIDKey generates the company's key for signing push notifications (VAPID, RFC 8292) and adds it to the
// settings change c. It does nothing if there is a key already. Only the master office should call it, because
// a device that subscribed with one key does not receive messages signed with another.
func AddVAPIDKey(state *domain.Machine, c *domain.SetSettings) error {
	if _, ok := state.Settings().Secrets[keyName]; ok {
		return nil
	}
	private, public, err := webpush.GenerateVAPIDKeys()
	if err != nil {
		return fmt.Errorf("generate notification key: %w", err)
	}
	text, err := json.Marshal(keys{version, public, private})
	if err != nil {
		return err
	}
	box, err := state.SealSecret(keyName, text)
	if err != nil {
		return err
	}
	c.Values[keyName], c.Secrets[keyName] = public, box
	return nil
}

// publicKey is "" until the company has a key.
func (p *Push) publicKey() string { return p.state.Settings().Values[keyName] }

// openKey returns the company's key. It succeeds only at a master candidate.
func (p *Push) openKey() (k keys, err error) {
	text, err := p.state.Secret(keyName)
	switch {
	case err != nil:
		return k, err
	case text == nil:
		return k, errors.New("the company has no notification key yet")
	}
	if err = json.Unmarshal(text, &k); err == nil && k.Version != version {
		err = fmt.Errorf("unknown notification key version %d", k.Version)
	}
	return k, err
}
