// Package davclient reads a user's calendars, task lists and address books from another server by CalDAV (RFC 4791)
// and CardDAV (RFC 6352). It never changes anything there.
//
// The server is untrusted, so the size and duration of its responses are limited. Credentials are sent only over TLS,
// and only to the host that the Source names.
package davclient

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"
)

// Account gives read-only access to one user's collections. It is not safe for concurrent use.
type Account interface {
	// Collections lists the user's calendars and address books. The list is complete unless there is an error.
	Collections(ctx context.Context) ([]Collection, error)
	// List lists the objects in a collection. The list is complete unless there is an error.
	List(ctx context.Context, collection string) ([]Item, error)
	// Get returns one Object for each of the hrefs, in the same order. It accepts at most MaxBatch hrefs.
	Get(ctx context.Context, collection string, hrefs []string) ([]Object, error)
}

// MaxBatch is the number of objects that one call to Account.Get may request.
const MaxBatch = 100

// Kind is the type of a collection.
type Kind string

// Kind values.
const (
	Calendar    Kind = "calendar" // holds events or tasks
	AddressBook Kind = "addressbook"
)

// Collection is a calendar, a task list or an address book.
type Collection struct {
	Href  string `json:"href"` // escaped path on the server, ending in a slash
	Name  string `json:"name"`
	Color string `json:"color,omitempty"` // "#rrggbb"
	Kind  Kind   `json:"kind"`
	// Components names what a calendar may hold, such as VEVENT and VTODO. Empty means anything.
	Components []string `json:"components,omitempty"`
	// LeftOut, if set, is the reason why the collection cannot be read, for example that it belongs to a colleague.
	LeftOut string `json:"leftOut,omitempty"`
	// IsIntended means that leaving the collection out loses nothing, because it is known to be a colleague's, a subscription or
	// generated.
	IsIntended bool `json:"isIntended,omitempty"`
}

// Item identifies one version of an object.
type Item struct {
	Href string `json:"href"` // escaped path on the server
	ETag string `json:"etag"` // empty if the server has none
}

// Object is an iCalendar object or a vCard.
type Object struct {
	Href string `json:"href"`
	ETag string `json:"etag"`
	Data []byte `json:"data,omitempty"`
	// HasAttachments means that the object has files that are not part of Data.
	HasAttachments bool `json:"hasAttachments,omitempty"`
	// Problem, if set, is the reason why there is no Data.
	Problem string `json:"problem,omitempty"`
	// IsPermanent means that the Problem lies in the object, so that asking again cannot help.
	IsPermanent bool `json:"permanent,omitempty"`
}

// Source is a user's account on another server.
type Source struct {
	// URL is https://host, where the services are found by discovery (RFC 6764), or the URL of the service or the principal.
	URL      string
	Login    string // the user's name on the server
	Password string
	// Master, if set, is an account that can read all users' collections. Password is then its password.
	Master string
	// Fingerprint, if set, is the SHA-256 hash of the only certificate that is trusted. It also allows TLS 1.0 and 1.1.
	Fingerprint string
}

// Check reports what is wrong with the URL or the fingerprint.
func (s *Source) Check() error {
	_, err := s.parse()
	return err
}

func (s *Source) parse() (*url.URL, error) {
	u, err := url.Parse(s.URL)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, fmt.Errorf("%q is not a CalDAV or CardDAV address such as https://old.company.com", s.URL)
	}
	if b, err := hex.DecodeString(hexDigits(s.Fingerprint)); s.Fingerprint != "" && (err != nil || len(b) != sha256.Size) {
		return nil, errors.New("the fingerprint must be the SHA-256 hash of a certificate (64 hexadecimal digits)")
	}
	return u, nil
}

// hexDigits removes the separators from a fingerprint.
func hexDigits(fingerprint string) string {
	return strings.ToLower(strings.NewReplacer(":", "", " ", "").Replace(fingerprint))
}

// Deps holds the dependencies of an Account. Dial and Now are required.
type Deps struct {
	Dial  func(ctx context.Context, network, address string) (net.Conn, error)
	Now   func() time.Time
	Roots *x509.CertPool // trusted CAs; nil means the system's
	// Waiting is called when the server has asked for a pause or has dropped a connection.
	Waiting func(until time.Time)
}

// Errors that callers can tell apart with errors.Is.
var (
	ErrLogin       = errors.New("rejected the sign-in")
	ErrUnreachable = errors.New("is unreachable")
	// ErrNotOffered means that the server has neither service, or no account for this user.
	ErrNotOffered = errors.New("offers no calendars or contacts")
	// ErrNoAccount is the ErrNotOffered of a server that has a service and has accepted the credentials.
	ErrNoAccount = fmt.Errorf("%w", ErrNotOffered)
)

// UntrustedError means that the server's certificate is not issued by a trusted CA or does not match Source.Fingerprint.
type UntrustedError struct {
	Host        string `json:"host"`
	Fingerprint string `json:"fingerprint"` // of the certificate that the server presented
	Reason      string `json:"reason"`
}

func (e *UntrustedError) Error() string {
	return fmt.Sprintf("the certificate of %s is not trusted (%s). If this is the correct server, specify its fingerprint: %s",
		e.Host, e.Reason, e.Fingerprint)
}

// Open returns the account of src.Login. It connects only when a method is called, and keeps no connection open.
func Open(d Deps, src Source) Account { return &account{deps: d, src: src} }

// account implements Account over HTTPS.
type account struct {
	deps Deps
	src  Source

	client      *client               // nil until the first call
	collections map[string]collection // the readable ones, by href; nil until they have been listed
}

// collection is the location of a readable Collection.
type collection struct {
	url  *url.URL
	kind Kind
}
