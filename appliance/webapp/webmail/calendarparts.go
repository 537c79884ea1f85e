package webmail

import (
	"bytes"
	"io"
	"slices"
	"strings"

	"posthouse/appliance/core/charset"
	"posthouse/freebusy/ical"
	"posthouse/freebusy/schedule"
	"posthouse/mailstore/access"
)

// readCalendar returns the calendar data of a message in UTF-8, or nil if it has none. Files that are not scheduling messages, such
// as one for each leg of a journey, are merged.
func (s *Webmail) readCalendar(v *request, m *access.Message) ([]byte, error) {
	parts := m.Body.CalendarParts()
	if winmail := m.Body.Winmail(); winmail != nil && !slices.ContainsFunc(parts, isCalendarText) {
		if data, err := s.readWinmail(v, m, winmail); data != nil || err != nil {
			return data, err
		}
	}
	if len(parts) == 0 {
		return nil, nil
	}
	main := parts[max(0, slices.IndexFunc(parts, isCalendarText))]
	text, err := readCalendarPart(v, m, main)
	if err != nil || len(parts) == 1 || len(parts) > schedule.MaxPersonalCopies {
		return text, err
	}
	merged, size := parsePublished(text), len(text)
	if merged == nil {
		return text, nil
	}
	seen := map[string]bool{}
	for _, c := range merged.Sub {
		seen[string(c.Bytes())] = true
	}
	for _, p := range parts {
		if p == main {
			continue
		}
		more, err := readCalendarPart(v, m, p)
		if size += len(more); err != nil || size > ical.MaxSize {
			return text, err
		}
		if file := parsePublished(more); file != nil {
			for _, c := range file.Sub {
				if content := string(c.Bytes()); !seen[content] {
					seen[content], merged.Sub = true, append(merged.Sub, c)
				}
			}
		}
	}
	return merged.Bytes(), nil
}

func isCalendarText(p *access.Part) bool { return p.Type == "text/calendar" }

func (s *Webmail) readWinmail(v *request, m *access.Message, p *access.Part) ([]byte, error) {
	r, err := v.Mail.Open(v.Context(), m.ID, p.Number)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return s.d.Calendars.ReadWinmail(r, &m.Envelope)
}

// parsePublished returns calendar data whose METHOD is PUBLISH or missing, and nil for anything else.
func parsePublished(text []byte) *ical.Component {
	c, err := ical.Parse(text)
	if method := strings.TrimSpace(c.Value("METHOD")); err != nil || method != "" && !strings.EqualFold(method, "PUBLISH") {
		return nil
	}
	return c
}

// readCalendarPart leaves out the files that do not fit in an event. If only the Content-Type has the method, it adds a METHOD.
func readCalendarPart(v *request, m *access.Message, p *access.Part) ([]byte, error) {
	data, err := readWithFiles(v, m, p)
	data = ical.Fit(data)
	for _, param := range p.Params {
		if param.Name == "method" && !bytes.Contains(data, []byte("\nMETHOD:")) {
			if c, err := ical.Parse(data); err == nil {
				c.Set("METHOD", param.Value)
				data = c.Bytes()
			}
		}
	}
	return data, err
}

// readWithFiles returns a calendar part in UTF-8. It reads at most one byte more than ical.Fit accepts.
func readWithFiles(v *request, m *access.Message, p *access.Part) ([]byte, error) {
	var r io.ReadCloser
	var err error
	if isCalendarText(p) {
		r, err = v.Mail.Text(v.Context(), m.ID, p.Number)
	} else {
		r, err = v.Mail.Open(v.Context(), m.ID, p.Number)
	}
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data, err := io.ReadAll(io.LimitReader(r, ical.MaxSizeWithFiles+1))
	return bytes.ToValidUTF8(ical.Clean([]byte(charset.Decode(data, p.Charset).Text)), []byte("\ufffd")), err
}
