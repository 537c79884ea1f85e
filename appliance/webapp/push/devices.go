package push

import (
	"cmp"
	"context"
	"crypto/ecdh"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/setting"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/users/accounts"
	"posthouse/mesh/domain"
)

// version is the format of a choice, and of a device in accounts.PushDevices.
const version = 1

// choiceKey holds what a user wants to be notified of, as a choice.
var choiceKey = setting.Attribute{Name: "push.choice", Label: setting.Label{Name: "notification settings", IsPrivate: true}}

const (
	maxDevices  = 8
	maxEndpoint = 1500 // bytes: Microsoft's are the longest, some 500
)

// device is a browser in which a user has turned on notifications. It is stored as JSON. The audit log shows only the start of
// the value, which does not include the keys.
type device struct {
	Version int    `json:"version"`
	Name    string `json:"name"` // such as "Chrome, Android"
	Since   int64  `json:"since"`
	// Language is the browser's language, used if the user has not chosen one.
	Language string `json:"language"`
	// PasswordVersion is the user's password version at the time of subscription. Changing the
	// password stops notifications, just as it ends sessions, so that someone who stole the old
	// password can no longer read subjects.
	PasswordVersion uint64 `json:"password"`
	// NotBefore is the user's credentials.Factors.NotBefore at that time. Signing out everywhere changes it, with the same effect.
	NotBefore int64 `json:"not_before,omitempty"`
	// Endpoint is the URL assigned by the browser's push service. Key and Auth, in base64url,
	// encrypt the messages sent to it (RFC 8291 section 2).
	Endpoint string `json:"endpoint"`
	Key      string `json:"key"`
	Auth     string `json:"auth"`
}

// id identifies a device among those of a user. A browser that subscribes twice has one ID.
func (d *device) id() string {
	h := sha256.Sum256([]byte(d.Endpoint))
	return hex.EncodeToString(h[:6])
}

// check validates a device that comes from a browser or another office.
func (d *device) check() error {
	u, err := url.Parse(d.Endpoint)
	switch {
	case d.Version != version:
		return fmt.Errorf("unknown device record version %d", d.Version)
	case err != nil || len(d.Endpoint) > maxEndpoint || u.Scheme != "https" || u.Hostname() == "" || u.User != nil:
		return errors.New("invalid push service URL")
	case u.Port() != "" && u.Port() != "443":
		return errors.New("the push service must use port 443")
	case len(d.Name) > 100 || len(d.Language) > 10:
		return errors.New("the device name is too long")
	}
	key, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(d.Key, "="))
	if err == nil {
		_, err = ecdh.P256().NewPublicKey(key)
	}
	auth, failed := base64.RawURLEncoding.DecodeString(strings.TrimRight(d.Auth, "="))
	if err != nil || failed != nil || len(auth) != 16 {
		return errors.New("the device keys are invalid")
	}
	return nil
}

// deviceOf decodes a device, or returns nil.
func deviceOf(text string) *device {
	var d device
	if text == "" || json.Unmarshal([]byte(text), &d) != nil || d.Version != version {
		return nil
	}
	return &d
}

// devicesOf returns a user's devices, the oldest first.
func devicesOf(u *domain.User) (all []*device) {
	for _, text := range accounts.PushDevices.All(u) {
		if d := deviceOf(text); d != nil {
			all = append(all, d)
		}
	}
	slices.SortFunc(all, func(a, b *device) int { return cmp.Or(cmp.Compare(a.Since, b.Since), strings.Compare(a.id(), b.id())) })
	return all
}

// isActive reports whether a device still gets notifications.
func (d *device) isActive(u *domain.User) bool {
	return d.PasswordVersion == u.CredVersion && !u.Disabled && d.NotBefore == credentials.FactorsOf(u).NotBefore
}

// The senders whose mail causes a notification.
const (
	fromPeople     = "people" // all but lists and newsletters
	fromColleagues = "colleagues"
	fromNobody     = "nobody"
)

// choice holds a user's notification preferences. It is stored as JSON.
type choice struct {
	Version     int    `json:"version"`
	Mail        string `json:"mail"`
	Meetings    bool   `json:"meetings"`
	ShowPreview bool   `json:"show"` // include the sender and subject, or the meeting title
}

func (c *choice) check() error {
	if c.Version != version || !slices.Contains([]string{fromPeople, fromColleagues, fromNobody}, c.Mail) {
		return errors.New("invalid notification preference")
	}
	return nil
}

// choiceOf returns a user's preferences.
func choiceOf(u *domain.User) choice { return parseChoice(choiceKey.Of(u)) }

// parseChoice decodes the value of choiceKey. It returns the defaults if the value is empty or invalid.
func parseChoice(text string) choice {
	var c choice
	if json.Unmarshal([]byte(text), &c) != nil || c.check() != nil {
		return choice{version, fromPeople, true, true}
	}
	return c
}

// errDevices means that a user already has maxDevices devices.
var errDevices = fmt.Errorf("a user can receive notifications on at most %d devices", maxDevices)

// checkChange validates a change of a user's attributes.
func checkChange(u *domain.User, change map[string]string) error {
	ids := map[string]bool{}
	for _, d := range devicesOf(u) {
		ids[accounts.PushDevices.Name+d.id()] = true
	}
	for k, text := range change {
		switch {
		case k == choiceKey.Name:
			var c choice
			if err := errors.Join(json.Unmarshal([]byte(text), &c), c.check()); err != nil {
				return err
			}
		case strings.HasPrefix(k, accounts.PushDevices.Name) && text == "":
			delete(ids, k)
		case strings.HasPrefix(k, accounts.PushDevices.Name):
			d := deviceOf(text)
			if d == nil || accounts.PushDevices.Name+d.id() != k {
				return errors.New("invalid device record")
			}
			if err := d.check(); err != nil {
				return err
			}
			ids[k] = true
		default:
			return fmt.Errorf("%q is not a notification attribute", k)
		}
	}
	if len(ids) > maxDevices {
		return errDevices
	}
	return nil
}

// apply changes a user's attributes at a master candidate. Each device has its own attribute, and no value is derived
// from a stored one, so concurrent changes need no condition.
func (p *Push) apply(ctx context.Context, who string, u *domain.User, change map[string]string) error {
	if err := checkChange(u, change); err != nil {
		return err
	}
	if !onlyRemovesDevices(u, change) && !p.limiter.allow(u.ID) {
		return errTooManyChanges
	}
	_, err := p.h.Company.ProposeAs(ctx, who, &domain.UpdateUser{User: u.ID, Attributes: change})
	return err
}
