package preferences

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/layout"
	"posthouse/appliance/users/portal"
	"posthouse/appliance/webapp/assistants"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

const (
	// assistantParam selects the page and its form. Its value is a colleague's
	// ID, which a reused address cannot take over while the form is open, or "" for the list.
	assistantParam = "assistant"
	assistantsURL  = "/me?" + assistantParam + "="
	// maxAssistantFormBytes allows for one field per folder.
	maxAssistantFormBytes = 1 << 20
)

// Assistants holds what colleagues may do for the local users; see assistants.Service.
type Assistants interface {
	List(ctx context.Context, manager *domain.User) (map[mesh.ID]assistants.Rights, error)
	Set(ctx context.Context, manager, assistant *domain.User, rights assistants.Rights) error
}

type colleague struct {
	ID, Name, Address string
	IsDisabled        bool
	HasRights         bool
	assistants.Rights
}

type assistantsBody struct {
	Notice, Error string
	Assistants    []colleague
	Candidates    []colleague
	Chosen        *colleague // nil on the list
	Folders       []target   // those that can be shared
	// SendingObstacle says why sending on behalf cannot be allowed, or is "".
	SendingObstacle string
}

func (p *Preferences) serveAssistants(w http.ResponseWriter, r *http.Request, who portal.User) {
	l := i18n.FromRequest(r)
	b := assistantsBody{Error: undone(r, l.T(pressAgain))}
	if r.URL.Query().Has("done") {
		b.Notice = l.T("Permissions saved.")
	}
	p.renderAssistants(w, r, who, http.StatusOK, b)
}

func (p *Preferences) renderAssistants(w http.ResponseWriter, r *http.Request, who portal.User, code int, b assistantsBody) {
	l := i18n.FromRequest(r)
	err := p.listColleagues(r, who, &b)
	if err == nil {
		b.Folders, err = p.shareableFolders(r.Context(), l, who)
	}
	if err != nil {
		p.failed(w, r, who, "cannot list assistants", err, assistantsURL)
		return
	}

	if err := assistants.CheckSending(p.h.Company.State()); err != nil {
		b.SendingObstacle = p.explainSharingError(r, who, err)
	}
	p.render(w, r, code, "assistants.html", layout.Page{Title: i18n.Text("Assistants"), User: who, Body: b})
}

func (p *Preferences) listColleagues(r *http.Request, who portal.User, b *assistantsBody) error {
	state := p.h.Company.State()
	manager, exists := state.User(who.ID)
	if !exists {
		return errors.New("the user was deleted")
	}
	all, err := p.d.Assistants.List(r.Context(), manager)
	if err != nil {
		return err
	}

	chosen := r.URL.Query().Get(assistantParam)
	byName := func(a, b *domain.User) int { return strings.Compare(accounts.DisplayName(a), accounts.DisplayName(b)) }
	for _, u := range slices.SortedStableFunc(slices.Values(state.Users()), byName) {
		c := colleague{ID: u.ID.String(), Name: accounts.DisplayName(u), Address: u.Address, IsDisabled: u.Disabled}
		c.Rights, c.HasRights = all[u.ID]
		switch {
		case c.HasRights:
			b.Assistants = append(b.Assistants, c)
		case assistants.CanAssist(u, manager):
			b.Candidates = append(b.Candidates, c)
		default:
			continue
		}
		if c.ID == chosen {
			b.Chosen = &c
		}
	}
	return nil
}

func (p *Preferences) shareableFolders(ctx context.Context, l *i18n.Language, who portal.User) (all []target, err error) {
	mail, err := p.d.Mail.Open(ctx, who.ID, who.Mailbox)
	if err != nil {
		return nil, err
	}

	folders, err := mail.Folders(ctx)
	for _, f := range folders {
		if access.CanGrant(f.Use) {
			all = append(all, target{f.Name, l.FolderName(f.Name, string(f.Use))})
		}
	}
	return all, err
}

// setAssistant handles the form. After an error, the page shows the rights that are in effect rather than those entered.
func (p *Preferences) setAssistant(w http.ResponseWriter, r *http.Request, who portal.User) {
	r.Body = http.MaxBytesReader(w, r.Body, maxAssistantFormBytes)
	err := r.ParseForm()
	rights, isValid := parseRights(r.PostForm)
	if err != nil || !isValid {
		http.Error(w, "The form is incomplete.", http.StatusBadRequest)
		return
	}

	l := i18n.FromRequest(r)
	state := p.h.Company.State()
	id, _ := mesh.ParseID(r.URL.Query().Get(assistantParam)) // no user has an invalid one
	assistant, hasAssistant := state.User(id)
	manager, hasManager := state.User(who.ID)
	if !hasAssistant || !hasManager {
		p.renderAssistants(w, r, who, http.StatusNotFound, assistantsBody{Error: l.T("This colleague’s account no longer exists.")})
		return
	}

	if err := p.d.Assistants.Set(r.Context(), manager, assistant, rights); err != nil {
		text := l.T("Not all changes were saved. This page shows the current permissions.") + " " + p.explainSharingError(r, who, err)
		p.renderAssistants(w, r, who, http.StatusUnprocessableEntity, assistantsBody{Error: text})
		return
	}
	http.Redirect(w, r, assistantsURL+"&done=saved", http.StatusSeeOther)
}

func parseRights(form url.Values) (rights assistants.Rights, isValid bool) {
	if form.Has("remove") {
		return rights, true
	}

	rights.Calendar = form.Get("calendar")
	rights.SendsOnBehalf = form.Has("send")
	rights.Folders = map[string]string{}
	for field := range form {
		if folder, isFolder := strings.CutPrefix(field, "folder:"); isFolder && form.Get(field) != "" {
			rights.Folders[folder] = form.Get(field)
		}
	}

	levels := []string{"", apitypes.AccessRead, apitypes.AccessWrite, assistants.AccessDelegate}
	return rights, form.Has("calendar") && slices.Contains(levels, rights.Calendar)
}

func (p *Preferences) explainSharingError(r *http.Request, who portal.User, err error) string {
	if refusal, ok := errors.AsType[*apitypes.Error](err); ok {
		return i18n.FromRequest(r).Translate(refusal.Text)
	}
	return p.refusal(r, who, err)
}
