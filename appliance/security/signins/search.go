package signins

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/security/credentials"
	"posthouse/appliance/security/signin"
	"posthouse/mesh"
)

const (
	defaultLimit = 100
	// searchTimeout allows for reading an office's whole history.
	searchTimeout = 20 * time.Second
)

// query is a search as offices exchange it. Zero values match everything, except administrators.
type query struct {
	// Accounts has at most a user and an administrator of the same name.
	Accounts []credentials.Account `cbor:"1,keyasint,omitempty"`
	// Name selects deleted accounts by their last name, in lower case.
	Name string `cbor:"2,keyasint,omitempty"`
	// Home selects the users of one office.
	Home       mesh.NodeID            `cbor:"3,keyasint,omitempty"`
	WithAdmins bool                   `cbor:"4,keyasint,omitempty"`
	Network    netip.Prefix           `cbor:"5,keyasint"`
	Protocol   signin.Protocol        `cbor:"6,keyasint,omitempty"`
	Outcome    apitypes.SignInOutcome `cbor:"7,keyasint,omitempty"`
	// Since and Until are in nanoseconds since 1970.
	Since int64 `cbor:"8,keyasint,omitempty"`
	Until int64 `cbor:"9,keyasint,omitempty"`
	// AfterFirst and AfterOffice identify the last hit of the previous page.
	AfterFirst  int64       `cbor:"10,keyasint,omitempty"`
	AfterOffice mesh.NodeID `cbor:"11,keyasint,omitempty"`
	Limit       int         `cbor:"12,keyasint,omitempty"`
	// IsSummary asks for summarizeHere's answer about the one account.
	IsSummary bool `cbor:"13,keyasint,omitempty"`
}

func (q *query) isWellFormed() bool {
	if q.IsSummary {
		return len(q.Accounts) == 1
	}
	return len(q.Accounts) <= 2 && q.Limit > 0 && q.Limit <= maxHits
}

func newestFirst(a, b hit) int {
	return cmp.Or(cmp.Compare(b.Entry.First, a.Entry.First), cmp.Compare(a.office, b.office))
}

// matches applies the conditions that concern the entry.
func (q *query) matches(h *hit) bool {
	e := &h.Entry
	return (!q.Network.IsValid() || q.Network.Contains(e.From)) && (q.Protocol == "" || q.Protocol == e.Protocol) &&
		(q.Outcome == "" || q.Outcome == e.Outcome || q.Outcome == apitypes.SignInFailed && !e.isSuccess()) &&
		e.Last >= q.Since && (q.Until == 0 || e.First < q.Until) &&
		(q.AfterFirst == 0 || e.First < q.AfterFirst || e.First == q.AfterFirst && h.office > q.AfterOffice)
}

// matchesAccount applies the conditions that concern the account, which had the given name when the entry was recorded.
func (s *Service) matchesAccount(q *query, a credentials.Account, name string) bool {
	if a.IsAdmin && !q.WithAdmins || len(q.Accounts) > 0 && !slices.Contains(q.Accounts, a) {
		return false
	}
	if q.Name != "" {
		if name = strings.ToLower(s.currentName(a, name)); name != q.Name && !strings.HasPrefix(name, q.Name+"@") {
			return false
		}
	}
	if q.Home == 0 {
		return true
	}
	u, ok := s.state.UserOrDeleted(a.ID)
	return ok && s.state.OfficeOf(u) == q.Home
}

// currentName returns an account's name, or former if the account no longer exists.
func (s *Service) currentName(a credentials.Account, former string) string {
	if u, ok := s.state.UserOrDeleted(a.ID); ok && !a.IsAdmin {
		return u.Address
	}
	name, _ := a.Name(s.state)
	return cmp.Or(name, former)
}

// searchHere returns this office's newest hits. It reads whole days until it has enough.
func (s *Service) searchHere(ctx context.Context, q *query) ([]hit, error) {
	today, self := dayOf(s.h.Now().UnixNano()), s.h.Offices.Self()
	newest := min(today, dayOf(cmp.Or(q.Until, math.MaxInt64)), dayOf(cmp.Or(q.AfterFirst, math.MaxInt64)))
	var hits []hit
	for day := newest; day >= max(today-apitypes.SignInRetentionDays, dayOf(q.Since)) && len(hits) < q.Limit; day-- {
		err := s.readDay(day, q.Accounts, func(a credentials.Account, r row) {
			if len(r.Entries) == 0 || !s.matchesAccount(q, a, r.Name) {
				return
			}
			for _, e := range r.Entries {
				if h := (hit{a, r.Name, e, self}); q.matches(&h) {
					hits = append(hits, h)
				}
			}
		})
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(hits, newestFirst)
	return hits[:min(len(hits), q.Limit)], nil
}

// Search returns the entries of the sign-in history that match a search. It handles the
// api.SearchSignIns operation.
func (s *Service) Search(ctx context.Context, search apitypes.SignInSearch) (apitypes.SignInList, error) {
	q, err := parseSearch(search)
	if err == nil {
		err = s.selectAccounts(ctx, &q, strings.TrimSpace(search.Account))
	}
	if err = cmp.Or(err, s.h.Lifecycle.CheckStarted()); err != nil {
		return apitypes.SignInList{}, err
	}
	list := s.list(ctx, q, searchTimeout)
	if q.Name != "" && len(list.SignIns) == 0 && len(list.Unreachable) == 0 && search.Page == "" {
		return list, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", search.Account)
	}
	return list, nil
}

// list returns one page of q.Limit entries from all offices.
func (s *Service) list(ctx context.Context, q query, timeout time.Duration) apitypes.SignInList {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	limit := q.Limit
	q.Limit++
	r := s.collect(ctx, q)
	list := apitypes.SignInList{SignIns: []apitypes.SignIn{}, Unreachable: r.unreachable}
	if len(r.hits) > limit {
		r.hits = r.hits[:limit]
		list.NextPage = fmt.Sprintf("%d-%s", r.hits[limit-1].Entry.First, r.hits[limit-1].office)
	}
	for i := range r.hits {
		list.SignIns = append(list.SignIns, s.describe(&r.hits[i]))
	}
	return list
}

// parseSearch converts everything but the account.
func parseSearch(search apitypes.SignInSearch) (query, error) {
	q := query{Protocol: signin.Protocol(strings.ToLower(search.Protocol)), Outcome: search.Outcome, Limit: cmp.Or(search.Limit, defaultLimit),
		Since: nanosOf(search.Since), Until: nanosOf(search.Until)}
	if q.Protocol == "smtp" {
		q.Protocol = signin.Submission
	}
	from := strings.TrimSpace(search.From)
	if address, err := netip.ParseAddr(from); err == nil {
		q.Network = netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen())
	} else if q.Network, err = netip.ParsePrefix(from); err != nil && from != "" {
		return q, apitypes.Errorf(apitypes.Usage, "signins.from", "%q is not an IP address or a network such as 203.0.113.0/24.", from)
	}
	first, office, _ := strings.Cut(search.Page, "-")
	q.AfterFirst, _ = strconv.ParseInt(first, 10, 64)
	q.AfterOffice, _ = mesh.ParseNodeID(office)
	outcomes := []apitypes.SignInOutcome{"", apitypes.SignInSuccess, apitypes.SignInFailed, apitypes.SignInWrongPassword,
		apitypes.SignInWrongCode, apitypes.SignInRefused}
	switch {
	case q.Protocol != "" && !q.Protocol.IsKnown():
		return q, apitypes.Errorf(apitypes.Usage, "signins.protocol",
			"%q is not a known protocol. Use one of these: %s.", q.Protocol, strings.Join(signin.ProtocolNames(), ", "))
	case !slices.Contains(outcomes, q.Outcome):
		return q, apitypes.Errorf(apitypes.Usage, "signins.outcome",
			"The outcome must be success, failed, wrong-password, wrong-code or refused.")
	case q.Limit < 0 || q.Limit > apitypes.MaxSignInsPerPage:
		return q, apitypes.Errorf(apitypes.Usage, "signins.limit", "A page can have from 1 to %d entries.", apitypes.MaxSignInsPerPage)
	case q.Until != 0 && q.Until <= q.Since:
		return q, apitypes.Errorf(apitypes.Usage, "signins.period", "The end date is before the start date.")
	case search.Page != "" && (q.AfterFirst <= 0 || q.AfterOffice == 0):
		return q, apitypes.Errorf(apitypes.Usage, "signins.page", "This page of results is not valid. Start the search again.")
	}
	return q, nil
}

// selectAccounts restricts q to what the caller may see, and to the accounts with the given name unless it is "".
func (s *Service) selectAccounts(ctx context.Context, q *query, name string) error {
	actor := apitypes.ActorFromContext(ctx)
	if q.WithAdmins = actor.Role == apitypes.CompanyAdmin || actor.Role == apitypes.Auditor; actor.Role == apitypes.OfficeAdmin {
		q.Home = actor.Office
	}
	if name == "" {
		return nil
	}
	address := name
	if !strings.Contains(name, "@") {
		address += "@" + s.h.Company.Name()
	}
	if u, ok := s.state.Login(address); ok {
		if err := s.h.Company.CheckUserAccess(ctx, u); err != nil {
			return err
		}
		q.Accounts = append(q.Accounts, credentials.Account{ID: u.ID})
	}
	if admin, ok := s.state.Admin(name); ok && q.WithAdmins {
		q.Accounts = append(q.Accounts, credentials.Account{ID: admin.ID, IsAdmin: true})
	}
	if len(q.Accounts) == 0 {
		if len(name) > maxTextBytes {
			return apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", name)
		}
		q.Name = strings.ToLower(name)
	}
	return nil
}

func (s *Service) describe(h *hit) apitypes.SignIn {
	e := &h.Entry
	x := apitypes.SignIn{At: timeOf(e.First), LastAt: timeOf(max(e.First, e.Last)), Count: e.Count, Account: s.currentName(h.Account, h.Name),
		IsAdmin: h.Account.IsAdmin, Outcome: e.Outcome, Reason: e.Reason, Protocol: string(e.Protocol), Method: string(e.Method),
		Factor: string(e.Factor), AppPassword: e.AppPasswordName, AppPasswordID: e.AppPasswordID, From: addressText(e.From),
		IsSummary: e.IsSummary, Browser: e.Browser, Office: s.state.NodeName(h.office), Session: e.Session}
	if e.Via != 0 && e.Via != h.office {
		x.Via = s.state.NodeName(e.Via)
	}
	return x
}

// nanosOf returns 0 for the zero time, and otherwise a positive number even for a time that int64 cannot hold.
func nanosOf(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return max(1, int64(t.Sub(time.Unix(0, 0))))
}

func timeOf(nanos int64) time.Time { return time.Unix(nanos/int64(time.Second), 0).UTC() }

func addressText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}
