package listpages

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/mesh"
	"posthouse/mesh/panics"
)

// formatter lets a template describe held posts in the user's language and time zone.
type formatter struct {
	language *i18n.Language
	zone     *time.Location
}

func (s *Service) formatterFor(r *http.Request) formatter {
	return formatter{i18n.FromRequest(r), layout.TimeZone(r, s.h.Company.TimeZone())}
}

// DescribeReason returns a sentence, in the page's language, that explains why a post is held for
// moderation. The argument is an apitypes.HeldPost.Reason.
func (f formatter) DescribeReason(reason string) string {
	return mailinglists.Reason(reason).Describe(f.language)
}

// FormatTime formats t as a date and a time of day, in the page's language and time zone.
func (f formatter) FormatTime(t time.Time) string {
	return f.language.Date(t.In(f.zone), "2 January 2006") + ", " + f.language.Time(t.In(f.zone))
}

// listRow is a list as one user sees it.
type listRow struct {
	Address, Name, Office string
	listStatus
	IsModerator, MayJoin bool
	IsUnreachable        bool // so listStatus is unknown
}

// listsPage is the data of lists.html.
type listsPage struct {
	formatter
	Notice, Error string
	Moderated     []listRow
	Memberships   []listRow // the user's lists, and those that the user can join
	Unreachable   []string  // offices whose lists are missing
	// Leaving is the list that the user is about to leave and cannot join again, or "".
	Leaving string
}

func (s *Service) serveLists(w http.ResponseWriter, r *http.Request, who portal.User) {
	l, query := i18n.FromRequest(r), r.URL.Query()
	var page listsPage
	switch action(query.Get("done")) {
	case actionJoin:
		page.Notice = l.T("You have joined the mailing list.")
	case actionLeave:
		page.Notice = l.T("You have left the mailing list.")
	case actionApprove:
		page.Notice = l.T("The post is being sent to the members.")
	case actionReject:
		page.Notice = l.T("The post was rejected.")
	}
	if query.Has(portal.NotSavedParam) {
		page.Error = l.T("The action was not completed. Try again.")
	}
	page.Leaving = query.Get("leave")
	s.showLists(w, r, http.StatusOK, who, page)
}

func (s *Service) showLists(w http.ResponseWriter, r *http.Request, code int, who portal.User, page listsPage) {
	page.formatter = s.formatterFor(r)
	for _, row := range s.listRows(r.Context(), who) {
		if row.IsModerator {
			page.Moderated = append(page.Moderated, row)
		}
		if row.IsUnreachable && !slices.Contains(page.Unreachable, row.Office) {
			page.Unreachable = append(page.Unreachable, row.Office)
		} else if !row.IsUnreachable && (row.IsMember || row.MayJoin) {
			page.Memberships = append(page.Memberships, row)
		}
	}
	s.render(w, r, code, "lists.html", layout.Page{Title: page.language.T("Mailing lists"), Section: "settings", User: who, Body: page})
}

// listRows asks all homes concurrently. It believes each only about its own lists.
func (s *Service) listRows(ctx context.Context, who portal.User) (rows []listRow) {
	lists, responses := s.d.Lists.Lists(), map[mesh.NodeID]*response{}
	var wg sync.WaitGroup
	for _, l := range lists {
		if responses[l.Home] != nil {
			continue
		}
		out := new(response)
		responses[l.Home] = out
		wg.Go(func() {
			if err := panics.Catch(s.h.Log, "mailing list page", func() (err error) {
				*out, err = s.call(ctx, l.Home, who.Address, request{Action: actionOverview})
				return err
			}); err != nil {
				s.h.Log.Debug("mailing lists are missing from a user's page", "user", who.Address, "err", err)
			}
		})
	}
	wg.Wait()
	for _, l := range lists {
		status, ok := responses[l.Home].Lists[l.ID.String()]
		status.Held = status.Held[:min(len(status.Held), heldPostsShown)]
		rows = append(rows, listRow{Address: l.Address, Name: l.Name, Office: s.h.Company.State().NodeName(l.Home), listStatus: status,
			IsModerator: s.d.Lists.IsModerator(l, who.ID), MayJoin: s.d.Lists.MaySubscribe(l, who.Address), IsUnreachable: !ok})
	}
	return rows
}

// callAs sends a signed-in user's request to the list's home. Both offices check a moderator, so that a removal takes
// effect as soon as either knows of it.
func (s *Service) callAs(ctx context.Context, who portal.User, q request) (response, error) {
	l, err := s.d.Lists.Find(q.List)
	if err != nil {
		return response{}, err
	}
	if q.Action != actionJoin && q.Action != actionLeave && !s.d.Lists.IsModerator(l, who.ID) {
		return response{}, errNotModerator
	}
	return s.call(ctx, l.Home, who.Address, q)
}

func (s *Service) showFailure(w http.ResponseWriter, r *http.Request, who portal.User, err error) {
	code, text := s.explain(i18n.FromRequest(r), err)
	s.showLists(w, r, code, who, listsPage{Error: text})
}

// postPage is the data of post.html.
type postPage struct {
	formatter
	apitypes.HeldPostPreview
	List string
}

func (s *Service) servePost(w http.ResponseWriter, r *http.Request, who portal.User) {
	q := request{Action: actionPreview, List: r.URL.Query().Get("list"), Post: r.URL.Query().Get("id")}
	out, err := s.callAs(r.Context(), who, q)
	if err == nil && out.Preview == nil {
		err = errors.New("the list's home sent no preview")
	}
	if err != nil {
		s.showFailure(w, r, who, err)
		return
	}
	page := postPage{s.formatterFor(r), *out.Preview, q.List}
	s.render(w, r, http.StatusOK, "post.html", layout.Page{Title: page.language.T("Held post"), Section: "settings", User: who, Body: page})
}

func (s *Service) serveAction(a action) portal.Page {
	return func(w http.ResponseWriter, r *http.Request, who portal.User) {
		form, err := portal.ReadFormUpTo(w, r, maxFormBytes)
		if err != nil {
			http.Redirect(w, r, mailinglists.ModerationPath+"?"+portal.NotSavedParam+"=yes", http.StatusSeeOther)
			return
		}
		q := request{Action: a, List: form.Get("list"), Post: form.Get("id"), Reason: form.Get("reason")}
		if _, err := s.callAs(r.Context(), who, q); err != nil {
			s.showFailure(w, r, who, err)
			return
		}
		http.Redirect(w, r, mailinglists.ModerationPath+"?done="+string(a), http.StatusSeeOther)
	}
}
