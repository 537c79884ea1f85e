package ui

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/filtering/senderfile"
	"posthouse/mesh"
	"posthouse/mesh/textsearch"
)

const sendersPath = "/mail/senders"

// routeFiltering adds the pages of the trace, the filter and the sender lists, and the quarantine's bulk actions.
func (s *Server) routeFiltering(mux router) {
	mux.HandleFunc("GET "+tracePath, s.page(s.tracePage))
	mux.HandleFunc("GET "+filterPage, s.page(s.showFilter))
	mux.HandleFunc("GET "+sendersPath, s.page(s.sendersPage))
	mux.HandleFunc("POST /act/senders", s.act(s.changeSenders, mux))
	mux.HandleFunc("POST /act/mail-sources", s.act(s.changeMailSources, mux))
	mux.HandleFunc("POST /act/quarantine-selected", s.act(s.actOnQuarantined, mux))
	mux.HandleFunc("POST /act/office-sender", s.act(s.changeOfficeSender, mux))
}

type sendersBody struct {
	Query       string
	Rows        []senderRow // up to mostRows of the matching entries
	More        int
	Total       int
	UsedPercent int
	apitypes.MailSources
}

type senderRow struct {
	Entry     string
	IsAllowed bool
}

func (s *Server) sendersPage(ctx context.Context, x *frame, r *http.Request) error {
	x.Title, x.Page, x.file = "Allowed and blocked senders", "mail", "senders"
	x.Command, x.JSON = "posthouse filter sender list", "/api/v1/filter/senders"
	lists, err := api.Senders.Call(ctx, s.node)
	if err != nil {
		return err
	}
	entries := slices.Concat(lists.Allowed, lists.Blocked)
	b := sendersBody{Query: strings.TrimSpace(r.FormValue("find")), Total: len(entries), UsedPercent: 100 * lists.UsedBytes / lists.MaxBytes}
	at := strings.LastIndexByte(b.Query, '@') + 1
	find := textsearch.Phrase(b.Query[:at]+mesh.DomainKey(b.Query[at:]), strings.ToLower) // entries have domains in ASCII form
	for i, entry := range entries {
		switch {
		case !find.Matches(entry):
		case len(b.Rows) < mostRows:
			b.Rows = append(b.Rows, senderRow{entry, i < len(lists.Allowed)})
		default:
			b.More++
		}
	}
	b.MailSources, err = api.MailSources.Call(ctx, s.node)
	x.Body = b
	return err
}

func (s *Server) changeMailSources(ctx context.Context, r *http.Request) (done, error) {
	change := apitypes.MailSourceChange{Action: r.PostFormValue("do"), Sources: r.PostForm["source"]}
	return done{Back: sendersPath, Message: i18n.Text("Saved.")}, api.ChangeMailSources.Do(ctx, s.node, change)
}

// changeSenders allows, blocks or removes the senders that were typed, uploaded or selected.
func (s *Server) changeSenders(ctx context.Context, r *http.Request) (done, error) {
	d := done{Back: sendersPath}
	if err := r.ParseMultipartForm(maxUpload); err != nil && !errors.Is(err, http.ErrNotMultipart) {
		return d, apitypes.Errorf(apitypes.Usage, "senders.file", "The file is larger than 2 MB, or the upload was incomplete.")
	}
	if query := r.PostFormValue("find"); query != "" {
		d.Back += "?find=" + url.QueryEscape(query)
	}
	entries, err := senderfile.Parse([]byte(r.PostFormValue("senders")))
	if err != nil {
		return d, err
	}
	if file, _, err := r.FormFile("file"); err == nil {
		defer file.Close()
		data, err := io.ReadAll(io.LimitReader(file, senderfile.MaxBytes+1))
		if err != nil {
			return d, err
		}
		uploaded, err := senderfile.Parse(data)
		if err != nil {
			return d, err
		}
		entries = append(entries, uploaded...)
	}
	change, err := senderfile.Change(r.PostFormValue("do"), append(entries, r.PostForm["entry"]...))
	if err != nil {
		return d, err
	}
	result, err := api.ChangeSenders.Call(ctx, s.node, change)
	var lines []string
	for _, line := range result.Describe() {
		lines = append(lines, i18n.FromContext(ctx).Translate(line))
	}
	d.Message = strings.Join(lines, " ")
	return d, err
}
