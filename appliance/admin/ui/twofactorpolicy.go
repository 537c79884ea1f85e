package ui

import (
	"context"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
)

// maxTwoFactorRows is the number of accounts that the card lists. The search finds the others.
const maxTwoFactorRows = 50

// twoFactorView is the body of the two-factor card.
type twoFactorView struct {
	apitypes.TwoFactorStatus // with the accounts that match Query, those that have not enrolled first
	Query                    string
	Total, Enrolled          int
	More                     int // matching accounts that are not listed
	IsInGrace                bool
}

// IsOverdue reports whether two-factor authentication is enforced and the grace period has ended.
// An account that has not enrolled may then need an administrator's reset before it can enroll.
func (v twoFactorView) IsOverdue() bool {
	return (v.Mode == "external" || v.Mode == "required") && !v.IsInGrace
}

func (s *Server) twoFactorCard() securityCard {
	return securityCard{name: "TwoFactor", operation: api.TwoFactorStatus, load: s.loadTwoFactor,
		acts: map[string]action{"two-factor-set": s.setTwoFactor, "two-factor-reset": s.resetTwoFactor}}
}

func (s *Server) loadTwoFactor(ctx context.Context, r *http.Request) (any, error) {
	status, err := api.TwoFactorStatus.Call(ctx, s.node)
	v := twoFactorView{TwoFactorStatus: status, Query: strings.TrimSpace(r.FormValue("q")), Total: len(status.Accounts),
		IsInGrace: time.Now().Before(status.Deadline)}
	var missing, enrolled []apitypes.TwoFactorAccount
	for _, a := range status.Accounts {
		if a.IsEnrolled {
			v.Enrolled++
		}
		switch {
		case !has(v.Query, a.Account, a.Name, a.Office):
		case a.IsEnrolled && !a.NeedsReset:
			enrolled = append(enrolled, a)
		default:
			missing = append(missing, a)
		}
	}
	matches := slices.Concat(missing, enrolled)
	v.Accounts = matches[:min(len(matches), maxTwoFactorRows)]
	v.More = len(matches) - len(v.Accounts)
	return v, err
}

func (s *Server) setTwoFactor(ctx context.Context, r *http.Request) (done, error) {
	mode, d := r.PostFormValue("mode"), done{Back: securityPath}
	change := apitypes.SettingsChange{TwoFactor: &mode}
	if text := strings.TrimSpace(r.PostFormValue("grace")); text != "" {
		days, err := strconv.Atoi(text)
		if err != nil {
			return d, apitypes.Errorf(apitypes.Usage, "settings.two-factor", i18n.Text("Enter the grace period as a number of days."))
		}
		change.TwoFactorGraceDays = &days
	}
	return d, api.ChangeSettings.Do(ctx, s.node, change)
}

func (s *Server) resetTwoFactor(ctx context.Context, r *http.Request) (done, error) {
	reset := apitypes.TwoFactorReset{User: r.PostFormValue("user"), Administrator: r.PostFormValue("administrator")}
	d := done{Back: securityPath}
	if r.PostFormValue("from") == "user" {
		d.Back = person(reset.User)
	}
	return d, api.ResetTwoFactor.Do(ctx, s.node, reset)
}
