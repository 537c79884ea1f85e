package unsubscribe

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"posthouse/appliance/core/peer"
	"posthouse/mesh"
)

const (
	maxOffices     = 3 // other offices that are asked
	maxOfficeBytes = 64 << 10
	// linkTimeout is the time for the way to another office and back.
	linkTimeout = 5 * time.Second
)

var (
	keyCall  = newCall("/offices/unsubscribe/key", lookupTimeout)
	postCall = newCall("/offices/unsubscribe/post", postTimeout)
)

func newCall(path string, timeout time.Duration) peer.Call[officeRequest, officeResponse] {
	return peer.Call[officeRequest, officeResponse]{Path: path, From: peer.ForUser, MaxBytes: maxOfficeBytes, Timeout: timeout + linkTimeout,
		FailureStatus: http.StatusBadGateway}
}

type officeRequest struct {
	KeyName string `json:"key,omitempty"` // the DNS name of a DKIM key
	URL     string `json:"url,omitempty"`
}

type officeResponse struct {
	Records     []string `json:"records,omitempty"`
	Status      int      `json:"status,omitempty"` // of the list server's response
	IsNotPublic bool     `json:"notPublic,omitempty"`
}

// officeRoute is the connection of another office.
type officeRoute struct {
	offices peer.Offices
	office  mesh.NodeID
	user    string
}

func (r officeRoute) lookupTXT(ctx context.Context, name string) ([]string, error) {
	response, err := keyCall.As(r.user).Do(ctx, r.offices, r.office, officeRequest{KeyName: name})
	return response.Records, err
}

func (r officeRoute) post(ctx context.Context, target *url.URL) (int, error) {
	response, err := postCall.As(r.user).Do(ctx, r.offices, r.office, officeRequest{URL: target.String()})
	if response.IsNotPublic {
		return 0, ErrNotPublic
	}
	return response.Status, err
}

// Calls returns the endpoints through which other offices reach the Internet.
func (s *Service) Calls() []peer.Endpoint {
	return []peer.Endpoint{keyCall.Handle(s.h.Offices, s.serveKey), postCall.Handle(s.h.Offices, s.servePost)}
}

func (s *Service) serveKey(ctx context.Context, _ peer.Caller, in officeRequest) (officeResponse, error) {
	if !strings.Contains(in.KeyName, "._domainkey.") { // RFC 6376 section 3.6.2.1
		return officeResponse{}, peer.ErrInvalid
	}
	records, err := s.direct.lookupTXT(ctx, in.KeyName)
	return officeResponse{Records: records}, err
}

func (s *Service) servePost(ctx context.Context, _ peer.Caller, in officeRequest) (officeResponse, error) {
	target, err := url.Parse(in.URL)
	if err != nil || !acceptsPost(target) {
		return officeResponse{}, peer.ErrInvalid
	}
	status, err := s.direct.post(ctx, target)
	if errors.Is(err, ErrNotPublic) {
		return officeResponse{IsNotPublic: true}, nil
	}
	return officeResponse{Status: status}, err
}
