package feeds

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"posthouse/appliance/webapp/internet"
	"posthouse/mailstore/calendars"
	"posthouse/mesh"
)

// An office without an Internet connection has another office fetch the calendar and forward the response.

const (
	// readPath takes a fetchRequest as JSON. The response is the server's, with the header passedOn set to fromWeb.
	// If the server did not respond, that header names the problem.
	readPath = "/offices/feeds/read"
	passedOn = "Posthouse-Passed-On"
	fromWeb  = "web"
)

// fetchRequest is the calendar that another office is to read.
type fetchRequest struct {
	Address      string `json:"address"`
	ETag         string `json:"etag,omitempty"`
	LastModified string `json:"modified,omitempty"`
}

// fetchElsewhere asks the other candidates for a calendar that this one cannot reach. It returns nil if none of them can.
func (f *Feeds) fetchElsewhere(ctx context.Context, m mesh.MailboxID, x *calendars.Feed) *http.Response {
	body, err := json.Marshal(fetchRequest{x.Address, x.ETag, x.Modified})
	u, isUser := f.h.Company.State().UserByMailbox(m)
	if err != nil || !isUser {
		return nil
	}
	for _, id := range internet.OtherCandidates(f.h.Offices) {
		r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+id.String()+readPath, bytes.NewReader(body))
		if err != nil {
			return nil
		}
		w, err := f.h.Offices.Transport(id, u.Address).RoundTrip(r)
		if err != nil {
			continue
		}
		if w.Header.Get(passedOn) == fromWeb {
			return w
		}
		w.Body.Close() // it does not reach the server either
	}
	return nil
}

// serveOffice fetches a calendar for another office.
func (f *Feeds) serveOffice(w http.ResponseWriter, r *http.Request) {
	var want fetchRequest
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4*maxAddress)).Decode(&want); err != nil {
		http.Error(w, "The request is malformed.", http.StatusBadRequest)
		return
	}
	u, err := parseAddress(want.Address)
	if err == nil {
		ctx, cancel := context.WithTimeout(r.Context(), readLimit)
		defer cancel()
		var a *http.Response
		if a, err = f.get(ctx, &calendars.Feed{Address: u.String(), ETag: want.ETag, Modified: want.LastModified}); err == nil {
			defer a.Body.Close()
			for _, name := range []string{"Content-Type", "ETag", "Last-Modified"} {
				if v := a.Header.Get(name); v != "" {
					w.Header().Set(name, v)
				}
			}
			w.Header().Set(passedOn, fromWeb)
			w.WriteHeader(a.StatusCode)
			if _, err := io.Copy(w, io.LimitReader(a.Body, maxFile+1)); err != nil {
				panic(http.ErrAbortHandler) // the other office must not take a part for the whole
			}
			return
		}
	}
	if p, ok := errors.AsType[*problem](err); ok {
		w.Header().Set(passedOn, p.name)
	}
	http.Error(w, "The server is unreachable from this office.", http.StatusBadGateway)
}
