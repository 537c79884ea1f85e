package ui

import (
	"context"
	"net/http"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

const phonesPath = devicesPath + "/phones"

type phonesBody struct {
	apitypes.CompanyPhones
	listing
	Rows []apitypes.UserPhone
}

// IsIncomplete reports whether the phones of some users are unknown.
func (b phonesBody) IsIncomplete() bool { return len(b.Unreachable) > 0 }

func (s *Server) phonesPage(ctx context.Context, x *frame, r *http.Request) error {
	all, err := api.CompanyPhones.Call(ctx, s.node)
	if err != nil {
		return err
	}

	l := i18n.FromContext(ctx)
	q := strings.TrimSpace(r.FormValue("q"))
	var matches []apitypes.UserPhone
	for _, p := range all.Phones {
		if q == "" || has(q, p.Name, p.ID, p.UserName, p.Address, s.displayName(p.Office), l.Translate(p.State.Label())) {
			matches = append(matches, p)
		}
	}

	body := phonesBody{CompanyPhones: all}
	body.Rows, body.listing = paginate(r, matches, len(all.Phones))
	x.file = "phones"
	x.JSON = api.Prefix + string(api.CompanyPhones)
	x.Body = body
	return nil
}
