package ui

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/mailstore/mime"
)

// quarantineBody is the data of the Quarantine page.
type quarantineBody struct {
	apitypes.CompanyQuarantine
	Query string
	Rows  []apitypes.QuarantinedMessage // the newest of Entries, newest first
	// Batch names as many of Entries as one request can act on, as words of the form OFFICE/ID.
	Batch     string
	BatchSize int
	Preview   *shown // nil if no message is open
	Period    period
	Chart     *chart // nil beside a search or a preview, and if the statistics cannot be read
	Allowed   []apitypes.OfficeSender
}

// shown is a text preview of a message. Nothing in it is executed or fetched.
type shown struct {
	apitypes.QuarantinedMessage
	Header      mime.Envelope
	Text        string
	Attachments []string
	Source      string
}

func (s *Server) quarantinePage(ctx context.Context, x *frame, r *http.Request) (err error) {
	x.Title, x.Page, x.file, x.Command, x.JSON = "Quarantine", "mail", "quarantine", "posthouse quarantine list", "/api/v1/quarantine/company"
	b := quarantineBody{Query: strings.TrimSpace(r.FormValue("find"))}
	if b.Query == "" {
		b.CompanyQuarantine, err = api.CompanyQuarantine.Call(ctx, s.node)
	} else {
		x.Command += " --search '" + strings.ReplaceAll(b.Query, "'", `'\''`) + "'"
		b.CompanyQuarantine, err = api.SearchQuarantine.Call(ctx, s.node, apitypes.QuarantineSearch{Text: b.Query})
	}
	if err != nil {
		return err
	}
	slices.Reverse(b.Entries)
	b.Rows, b.BatchSize = b.Entries[:min(len(b.Entries), mostRows)], min(len(b.Entries), apitypes.MaxQuarantineSelection)
	var batch strings.Builder
	for _, m := range b.Entries[:b.BatchSize] {
		fmt.Fprintf(&batch, "%s/%s ", m.Office, m.ID)
	}
	b.Batch = batch.String()
	x.Body = &b
	for _, q := range b.Entries {
		if q.ID != r.FormValue("id") || q.Office != r.FormValue("at") {
			continue
		}
		x.Command = "posthouse quarantine show " + q.ID
		text, err := api.ShowQuarantined.Call(ctx, s.node, apitypes.QueueSelector{Office: q.Office, ID: q.ID})
		if err != nil {
			return err
		}
		if b.Preview, err = readable(text); err != nil {
			return err
		}
		b.Preview.QuarantinedMessage = q
	}
	if b.Query == "" && b.Preview == nil {
		if b.Allowed, err = api.OfficeSenders.Call(ctx, s.node); err != nil {
			return err
		}
		b.Period = s.periodOf(ctx, r)
		// The quarantine stays usable without the history.
		if stats, err := api.Statistics.Call(ctx, s.node, apitypes.HistoryRequest{Since: b.Period.Since}); err == nil {
			b.Chart = &chart{Title: "Caught by the filter", Statistics: stats, Series: []series{
				{Title: "Spam§chart", Color: "gray", Value: func(i apitypes.Interval) float64 { return float64(i.Spam) }},
				{Title: "Viruses", Color: "red", Value: func(i apitypes.Interval) float64 { return float64(i.Viruses) }},
				{Title: "Blocked attachments", Color: "amber", Value: func(i apitypes.Interval) float64 { return float64(i.Attachments) }},
			}}
		}
	}
	return nil
}

// actOnQuarantined releases or deletes the selected messages, and lists those for which that failed.
func (s *Server) actOnQuarantined(ctx context.Context, r *http.Request) (done, error) {
	d, l := done{Back: "/mail/quarantine"}, i18n.FromContext(ctx)
	if query := r.PostFormValue("find"); query != "" {
		d.Back += "?find=" + url.QueryEscape(query)
	}
	var selection apitypes.QuarantineSelection
	for _, word := range strings.Fields(strings.Join(r.PostForm["messages"], " ")) {
		office, id, _ := strings.Cut(word, "/")
		selection.Messages = append(selection.Messages, apitypes.QuarantineRef{Office: office, ID: id})
	}
	var result apitypes.QuarantineResult
	var err error
	switch r.PostFormValue("do") {
	case "release":
		result, err = api.ReleaseSelection.Call(ctx, s.node, selection)
		d.Message = l.Count(len(result.Done), "Released %d message.|Released %d messages.")
	case "delete":
		result, err = api.DeleteSelection.Call(ctx, s.node, selection)
		d.Message = l.Count(len(result.Done), "Deleted %d message.|Deleted %d messages.")
	default:
		err = apitypes.Errorf(apitypes.Usage, "quarantine.action", "Choose whether to release or delete the messages.")
	}
	if err != nil || len(result.Failed) == 0 {
		return d, err
	}
	d.Text = d.Message + " " + l.Count(len(result.Failed), "The action failed for %d message:|The action failed for %d messages:")
	for _, f := range result.Failed {
		d.Lines = append(d.Lines, f.Office+" "+f.ID+": "+l.Translate(f.Reason))
	}
	return d, nil
}

func (s *Server) changeOfficeSender(ctx context.Context, r *http.Request) (done, error) {
	change := apitypes.OfficeSender{Office: r.PostFormValue("office"), Sender: s.address(ctx, r, "sender"), Remove: r.PostForm.Has("remove")}
	return done{Back: "/mail/quarantine"}, api.ChangeOfficeSender.Do(ctx, s.node, change)
}

// readable extracts a message's first text part and the names of its attachments.
func readable(source []byte) (*shown, error) {
	text := bytes.NewReader(source)
	m, err := mime.Parse(text, text.Size())
	if err != nil {
		return nil, err
	}
	out := &shown{Header: m.Envelope.ForDisplay(), Source: string(source)}
	var best *mime.Part
	var look func(*mime.Part)
	look = func(p *mime.Part) {
		name := p.Filename()
		switch {
		case name != "":
			out.Attachments = append(out.Attachments, name)
		case p.Type == "text" && (best == nil || best.Subtype == "html" && p.Subtype == "plain"):
			best = p
		}
		for _, c := range p.Children {
			look(c)
		}
	}
	look(m.Root)
	if best == nil {
		return out, nil
	}
	b, err := io.ReadAll(best.Text(io.NewSectionReader(text, best.Body, best.End-best.Body)))
	out.Text = string(b)
	return out, err
}
