package ui

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const apiTokensPath = accountPath + "/tokens"

// serveWithToken serves an API request that has a bearer token (RFC 6750 section 2.1), and reports whether it had one.
// Pages never look at the token, and a cookie does not make up for a wrong one.
func (s *Server) serveWithToken(w http.ResponseWriter, r *http.Request) bool {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		return false
	}
	who, err := s.d.Logins.AuthenticateToken(r.Context(), strings.TrimSpace(token), remote(r))
	if err != nil {
		api.WriteError(w, err)
		return true
	}
	MarkAuthenticated(r)
	s.calls.ServeHTTP(w, r.WithContext(apitypes.WithActor(r.Context(), who)))
	return true
}

func (s *Server) routeAPITokens(mux router) {
	mux.HandleFunc("GET "+apiTokensPath, s.page(s.apiTokensPage))
	mux.HandleFunc("POST /act/api-token-add", s.act(s.addAPIToken, mux))
	mux.HandleFunc("POST /act/api-token-revoke", s.act(func(ctx context.Context, r *http.Request) (done, error) {
		return done{Back: apiTokensPath}, api.RevokeAPIToken.Do(ctx, s.node, apiTokenOf(r))
	}, mux))
}

func apiTokenOf(r *http.Request) apitypes.APITokenRef {
	return apitypes.APITokenRef{Administrator: r.PostFormValue("administrator"), Name: r.PostFormValue("name")}
}

func (s *Server) apiTokensPage(ctx context.Context, x *frame, _ *http.Request) (err error) {
	x.Title, x.Page, x.Command = i18n.FromContext(ctx).T("API tokens"), "apitokens", "posthouse admin token list"
	var body struct {
		apitypes.APITokenList
		Admins []apitypes.Administrator // only for a company administrator
	}
	if body.APITokenList, err = api.APITokens.Call(ctx, s.node, apitypes.APITokenQuery{}); err == nil && x.Can().Mesh {
		body.Admins, err = api.Administrators.Call(ctx, s.node)
	}
	x.Body = body
	return err
}

func (s *Server) addAPIToken(ctx context.Context, r *http.Request) (done, error) {
	days, _ := strconv.Atoi(r.PostFormValue("days")) // the operation refuses 0
	t, err := api.CreateAPIToken.Call(ctx, s.node, apitypes.APITokenRequest{APITokenRef: apiTokenOf(r), Days: &days})
	return done{Back: apiTokensPath, Text: i18n.FromContext(ctx).T("Copy the API token now. It will not be shown again."),
		Lines: []string{t.Token}}, err
}
