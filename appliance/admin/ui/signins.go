package ui

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/csvfile"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/security/signin"
)

const (
	signInsPath       = "/security/history"
	signInsExportPath = signInsPath + "/export"
	// maxExportedSignIns bounds the memory for an export, which is collected first so that it is either complete or refused.
	maxExportedSignIns = 100_000
)

// signInsTab is the sign-in history. It also has the buttons of the card "Sign-in and devices" on a user's page.
func (s *Server) signInsTab() securityTab {
	onUserPage := func(do func(ctx context.Context, address string, r *http.Request) error) action {
		return func(ctx context.Context, r *http.Request) (done, error) {
			address := r.PostFormValue("address")
			return done{Back: person(address) + "#sign-in"}, do(ctx, address, r)
		}
	}
	return securityTab{path: signInsPath, operation: api.SearchSignIns, load: s.loadSignIns,
		handlers: map[string]http.HandlerFunc{"GET " + signInsExportPath: s.exportSignIns},
		acts: map[string]action{
			"sign-out": onUserPage(func(ctx context.Context, address string, _ *http.Request) error {
				return api.SignOutEverywhere.Do(ctx, s.node, address)
			}),
			"session-end": onUserPage(func(ctx context.Context, address string, r *http.Request) error {
				return api.EndSession.Do(ctx, s.node, apitypes.SessionRef{Address: address, Session: r.PostFormValue("session")})
			}),
			"phone-change": onUserPage(func(ctx context.Context, address string, r *http.Request) error {
				change := apitypes.PhoneChange{Address: address, Phone: r.PostFormValue("id"), Action: apitypes.PhoneAction(r.PostFormValue("do"))}
				return api.ChangePhone.Do(ctx, s.node, change)
			}),
			"app-password-revoke": onUserPage(func(ctx context.Context, address string, r *http.Request) error {
				return api.RevokeAppPassword.Do(ctx, s.node, apitypes.AppPasswordRevocation{Address: address, AppPassword: r.PostFormValue("id")})
			}),
		}}
}

type signInsBody struct {
	apitypes.SignInList
	Form          url.Values // the search fields
	Protocols     []choice
	Rows          []signin.Labeled
	ExportURL     string
	Paging        paging
	RetentionDays int
}

// signInSearch reads the search form. It also returns the fields that are filled in.
func (s *Server) signInSearch(r *http.Request) (search apitypes.SignInSearch, form url.Values, err error) {
	form = filledFields(r, "account", "from", "protocol", "outcome", "since", "until")
	search = apitypes.SignInSearch{Account: form.Get("account"), From: form.Get("from"), Protocol: form.Get("protocol"),
		Outcome: apitypes.SignInOutcome(form.Get("outcome")), Page: r.FormValue("page")}
	search.Since, search.Until, err = apitypes.ParseDays(form.Get("since"), form.Get("until"), s.timeZone())
	return search, form, err
}

func (s *Server) loadSignIns(ctx context.Context, x *frame, r *http.Request) error {
	search, form, err := s.signInSearch(r)
	b := &signInsBody{Form: form, ExportURL: signInsExportPath + "?" + form.Encode(), RetentionDays: apitypes.SignInRetentionDays}
	x.file, x.Body, x.Command, x.JSON = "signins", b, "posthouse sign-ins", api.Prefix+"openapi.json"
	for _, p := range signin.ProtocolNames() {
		if p != string(signin.Admin) || x.Actor.Role == apitypes.CompanyAdmin || x.Actor.Role == apitypes.Auditor {
			b.Protocols = append(b.Protocols, choice{p, signin.ProtocolLabels(i18n.FromContext(ctx), p)})
		}
	}
	if err == nil {
		b.SignInList, err = api.SearchSignIns.Call(ctx, s.node, search)
	}
	if err != nil {
		return s.showSearchError(x, err)
	}
	b.Rows = signin.Label(i18n.FromContext(ctx), b.SignIns)
	b.Paging = logPaging(signInsPath+"?"+form.Encode(), search.Page, b.NextPage)
	return nil
}

func (s *Server) exportSignIns(w http.ResponseWriter, r *http.Request) {
	ctx, ok := s.authorize(w, r, signInsPath)
	if !ok {
		return
	}
	search, form, err := s.signInSearch(r)
	var list apitypes.SignInList
	if err == nil {
		list, err = api.CollectSignIns(ctx, s.node, search, maxExportedSignIns)
	}
	if err == nil && list.NextPage != "" {
		err = apitypes.Errorf(apitypes.Usage, "signins.too-many", "An export can have at most %d entries. Choose a shorter period.",
			maxExportedSignIns)
	}
	if err != nil {
		s.sorry(w, r, err, signInsPath+"?"+form.Encode())
		return
	}
	name := "sign-ins"
	if len(list.Unreachable) > 0 {
		name += "-without-" + strings.Join(list.Unreachable, "-")
	}
	attach(w, "text/csv; charset=utf-8", name+".csv")
	if err := writeSignIns(w, i18n.FromContext(r.Context()), s.timeZone(), list.SignIns); err != nil {
		s.d.Log.Info("the export of the sign-in history was interrupted", "err", err)
	}
}

// writeSignIns writes a CSV file with the API's names and values, which spreadsheet programs set to language l open directly.
func writeSignIns(w io.Writer, l *i18n.Language, zone *time.Location, entries []apitypes.SignIn) error {
	out := csvfile.NewWriter(w, l.Code)
	out.Write(strings.Fields("at last_at count account admin outcome reason protocol method factor app_password " +
		"from summary browser office via")...)
	for _, e := range entries {
		out.Write(e.At.In(zone).Format(time.RFC3339), e.LastAt.In(zone).Format(time.RFC3339), strconv.Itoa(e.Count), e.Account,
			strconv.FormatBool(e.IsAdmin), string(e.Outcome), e.Reason, e.Protocol, e.Method, e.Factor, e.AppPassword, e.From,
			strconv.FormatBool(e.IsSummary), e.Browser, e.Office, e.Via)
	}
	return out.Flush()
}

// deviceCard is the data of the card "Sign-in and devices" on a user's page.
type deviceCard struct {
	apitypes.UserSessions
	Browsers     []signin.Labeled
	AppPasswords []appPasswordRow
	Phones       apitypes.PhoneList
	// IsIncomplete is true if an office did not respond, so there may be later uses and other sessions.
	IsIncomplete bool
}

type appPasswordRow struct {
	apitypes.AppPassword
	Protocols string
}

// FirstBrowsers returns the user's first five browser sessions, which are always visible on the page.
func (c *deviceCard) FirstBrowsers() []signin.Labeled { return c.Browsers[:min(len(c.Browsers), 5)] }

// OtherBrowsers returns the user's browser sessions after the first five (see FirstBrowsers).
func (c *deviceCard) OtherBrowsers() []signin.Labeled { return c.Browsers[len(c.FirstBrowsers()):] }

// loadDeviceCard returns what is available: the rest of the page is needed in any case, for example to disable the account.
func (s *Server) loadDeviceCard(ctx context.Context, address string) *deviceCard {
	var (
		c                               deviceCard
		apps                            apitypes.AppPasswordList
		sessionsErr, appsErr, phonesErr error
		wg                              sync.WaitGroup
	)
	wg.Go(func() { c.UserSessions, sessionsErr = api.UserSessions.Call(ctx, s.node, address) })
	wg.Go(func() { c.Phones, phonesErr = api.Phones.Call(ctx, s.node, address) })
	apps, appsErr = api.AppPasswords.Call(ctx, s.node, address)
	wg.Wait()
	err := errors.Join(sessionsErr, appsErr, phonesErr)
	if err != nil {
		s.d.Log.Warn("cannot list a user's devices", "user", address, "err", err)
	}
	l := i18n.FromContext(ctx)
	c.Browsers = signin.Label(l, c.Sessions)
	c.IsIncomplete = err != nil || len(c.Unreachable)+len(apps.Unreachable) > 0
	for _, p := range apps.AppPasswords {
		row := appPasswordRow{AppPassword: p}
		if p.LastUsed != nil {
			row.Protocols = signin.ProtocolLabels(l, p.LastUsed.Protocols...)
		}
		c.AppPasswords = append(c.AppPasswords, row)
	}
	return &c
}
