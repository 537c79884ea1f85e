package calendarfiles

import (
	"bufio"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/i18n"
	"posthouse/appliance/webapp/calendar"
	"posthouse/freebusy/ical"
	"posthouse/mailstore/calendars"
	"posthouse/mailstore/davd"
	"posthouse/mesh/panics"
)

var (
	errNoCalendar  = refuse(http.StatusNotFound, i18n.Text("This calendar no longer exists."))
	errUnreachable = refuse(http.StatusServiceUnavailable, i18n.Text("The office that hosts this calendar is unreachable. Try again later."))
)

// export sends a calendar or task list as one file.
func (s *Service) export(v *request, id string) error {
	_, all, err := s.readable(v)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(c calendar.Calendar) bool { return c.ID == id })
	if i < 0 {
		return errNoCalendar
	}
	name, read := label(v.lang, all[i]), s.readOwn
	if !all[i].Mine {
		read = s.readShared
	}
	out := &download{w: v.ResponseWriter, fileName: strings.Map(safeInFileName, name) + ".ics"}
	buffer := bufio.NewWriterSize(out, 64<<10)
	file := ical.NewFileWriter(buffer, name, s.h.Now())
	err = read(v, id, func(data []byte) error {
		o, err := ical.Parse(data)
		if err != nil { // no app can show it either
			s.h.Log.Warn("skipping an unreadable event", "mailbox", v.user.Mailbox.String(), "err", err)
			return nil
		}
		return file.Write(o)
	})
	if err == nil {
		err = errors.Join(file.Close(), buffer.Flush())
	}
	if err != nil && out.hasStarted {
		s.h.Log.Info("calendar export was interrupted", "user", v.user.Address, "err", err)
		panic(http.ErrAbortHandler) // the browser must not take a part for the whole
	}
	return err
}

func safeInFileName(r rune) rune {
	if r < ' ' || strings.ContainsRune(`/\:*?"<>|`, r) {
		return '_'
	}
	return r
}

// download sets the header on the first write, so that an earlier error can still be shown as a page.
type download struct {
	w          http.ResponseWriter
	fileName   string
	hasStarted bool
}

// Write implements io.Writer: it writes to the response, and sets the header of a file download
// before the first bytes.
func (d *download) Write(b []byte) (int, error) {
	if h := d.w.Header(); !d.hasStarted {
		d.hasStarted = true
		h.Set("Content-Type", "text/calendar; charset=utf-8")
		h.Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": d.fileName}))
		h.Set("Cache-Control", "no-store")
	}
	return d.w.Write(b)
}

func (s *Service) readOwn(v *request, id string, write func([]byte) error) error {
	var writeErr error
	err := s.h.Store.Calendars().Objects(v.user.Mailbox, id, func(o *calendars.Object) bool {
		writeErr = write(o.Data)
		return writeErr == nil
	})
	return errors.Join(err, writeErr)
}

const queryAll = `<c:calendar-query xmlns:d="DAV:" xmlns:c="urn:ietf:params:xml:ns:caldav"><d:prop><c:calendar-data/></d:prop>` +
	`<c:filter><c:comp-filter name="VCALENDAR"/></c:filter></c:calendar-query>`

// readShared reads a colleague's calendar as the user's calendar app would, wherever it is hosted.
func (s *Service) readShared(v *request, id string, write func([]byte) error) error {
	// Without the server in its context, a proxy to another office does not panic when the connection breaks.
	ctx, cancel := context.WithCancel(context.WithValue(v.Context(), http.ServerContextKey, nil))
	defer cancel()
	path := davd.Prefix + "calendars/" + url.PathEscape(v.user.Address) + "/" + url.PathEscape(id) + "/"
	r, err := http.NewRequestWithContext(ctx, "REPORT", path, strings.NewReader(queryAll))
	if err != nil {
		return err
	}
	r.Header.Set("Depth", "1")
	body, pipe := io.Pipe()
	done := make(chan struct{})
	go func() {
		defer close(done)
		pipe.CloseWithError(panics.Catch(s.h.Log, "calendar export", func() error {
			s.d.ServeDAV(&pipedResponse{PipeWriter: pipe, header: http.Header{}}, r, v.user)
			return nil
		}))
	}()
	defer func() {
		cancel()
		body.Close()
		<-done
	}()
	for decoder := xml.NewDecoder(body); ; {
		token, err := decoder.Token()
		var data []byte
		switch t := token.(type) {
		case xml.StartElement:
			if t.Name.Local == "calendar-data" {
				err = decoder.DecodeElement(&data, &t)
			}
		case xml.EndElement:
			if t.Name.Local == "multistatus" {
				return nil
			}
		}
		if errors.Is(err, errNoCalendar) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w: %v", errUnreachable, err)
		} else if len(data) > 0 {
			if err := write(data); err != nil {
				return err
			}
		}
	}
}

// pipedResponse passes the body of a Multi-Status response to a pipe. Any other status becomes the pipe's error.
type pipedResponse struct {
	*io.PipeWriter
	header http.Header
}

// Header implements http.ResponseWriter: it returns a header that is never sent.
func (p *pipedResponse) Header() http.Header { return p.header }

// WriteHeader implements http.ResponseWriter. Any status other than 207 Multi-Status is a failure,
// which the reader of the response body receives as an error.
func (p *pipedResponse) WriteHeader(status int) {
	if status == http.StatusNotFound || status == http.StatusForbidden {
		p.CloseWithError(errNoCalendar)
	} else if status != http.StatusMultiStatus {
		p.CloseWithError(fmt.Errorf("status %d", status))
	}
}
