// Package foldershares grants and revokes access to a user's mail folders. Package users/sharing enforces it.
//
// The folders that a user shares are listed in the domain state, so that the colleagues' offices know where to ask. The
// mailbox's home office changes the list and opens the folders. An administrator who removes a reference changes it too.
package foldershares

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/part"
	"posthouse/appliance/core/peer"
	"posthouse/appliance/core/setting"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// Accounts resolves and notifies users and groups.
type Accounts interface {
	// ResolveTarget looks up a user or group of the company by address.
	ResolveTarget(address string) domain.Target
	// TargetAddress returns the address of a user or group, or "" if it was deleted.
	TargetAddress(domain.Target) string
	// NotifyOfAccess tells a user that the calling administrator gave someone access to the user's data.
	NotifyOfAccess(ctx context.Context, address, subject, sentence string)
}

// Owners finds the owners of folders.
type Owners interface {
	// FindUser returns the user or shared mailbox with an address, or an error for the caller of an operation.
	FindUser(address string) (*domain.User, error)
}

// Deps holds what a Service needs from other features.
type Deps struct {
	Accounts Accounts
	Owners   Owners
}

// Service shares the folders of this office's users. It is safe for concurrent use.
type Service struct {
	h       part.Host
	d       Deps
	state   *domain.Machine
	sharing chan struct{} // holds a token while folder shares are changed; see editFolders
}

// New returns a Service.
func New(h part.Host, d Deps) *Service {
	return &Service{h: h, d: d, state: h.Company.State(), sharing: make(chan struct{}, 1)}
}

// Part returns the operations on shared folders, and the call with which branch-only offices store a change.
func (p *Service) Part() part.Part {
	return part.Part{
		Name:     "folder shares",
		Securing: &part.Securing{List: p.listForSecuring, Restore: p.restoreAfterSecuring},
		Ops: []api.Route{
			api.SharedFolders.Handle(api.RouteToHome(api.SharedFolders, p.h.Offices, func(a string) string { return a }, p.SharedFolders)),
			api.ShareFolder.Handle(api.RouteToHome(api.ShareFolder, p.h.Offices,
				func(r apitypes.FolderShare) string { return r.Owner }, p.shareFolderAsAdmin)),
		},
		Calls: []peer.Endpoint{p.foldersEndpoint()},
	}
}

// foldersCall has a master candidate store the list for a branch-only office. The body is the attribute's new value.
// The parameter ifUnchangedParam holds a domain.Command.IfUnchanged in hexadecimal.
var foldersCall = peer.Call[peer.Raw, peer.None]{Path: "/offices/shared-folders-change", From: peer.ForUser,
	MaxBytes: sharing.MaxAttributeBytes, Timeout: time.Minute, Errors: map[int]error{http.StatusConflict: errFoldersChanged}}

const ifUnchangedParam = "if-unchanged"

var errFoldersChanged = errors.New("the shared folders were changed by another request")

var errNoCandidate = apitypes.Errorf(apitypes.Unavailable, "folder.leader", "No master candidate is reachable.")

var errPrivateFolder = apitypes.Errorf(apitypes.Usage, "folder.use", "The Drafts, Junk and Trash folders cannot be shared.")

// SharedFolders lists the folders that a user has shared. It runs at that user's home office.
func (p *Service) SharedFolders(_ context.Context, address string) ([]apitypes.SharedFolder, error) {
	u, err := p.d.Owners.FindUser(address)
	if err != nil {
		return nil, err
	}
	box, err := p.h.Store.Mail().Mailbox(u.Mailbox)
	if err != nil {
		return nil, err
	}
	all := []apitypes.SharedFolder{}
	for _, f := range sharing.FoldersOf(u) {
		st, discarded, err := f.Grant(false).Resolve(box)
		if discarded || errors.Is(err, mailstore.ErrNoFolder) {
			continue
		}
		if err != nil {
			return nil, err
		}
		all = append(all, p.describeFolder(st.Name, f))
	}
	slices.SortFunc(all, func(a, b apitypes.SharedFolder) int { return strings.Compare(a.Folder, b.Folder) })
	return all, nil
}

func (p *Service) describeFolder(name string, f sharing.Folder) apitypes.SharedFolder {
	addresses := func(ids []mesh.ID) []string {
		out := []string{}
		for _, id := range ids {
			if a := p.d.Accounts.TargetAddress(domain.Target{ID: id}); a != "" { // omits deleted users and groups
				out = append(out, a)
			}
		}
		return out
	}
	return apitypes.SharedFolder{Folder: name, Writers: addresses(f.Members), Readers: addresses(f.Readers)}
}

// ShareFolder grants, changes or revokes access to a folder. It runs at the owner's home office.
func (p *Service) ShareFolder(ctx context.Context, r apitypes.FolderShare) (out apitypes.SharedFolder, err error) {
	owner, err := p.d.Owners.FindUser(r.Owner)
	if err != nil {
		return out, err
	}
	if _, box := sharing.MailboxOf(owner); box && r.Access != apitypes.AccessNone {
		return out, apitypes.Errorf(apitypes.Usage, "folder.owner", "%s is a shared mailbox and can only be shared as a whole.", owner.Address).
			WithNext("posthouse shared member add %s %s", owner.Address, r.With)
	}
	with, err := p.findGrantee(owner, r.With)
	if err != nil {
		return out, err
	}
	grant, err := p.folder(ctx, owner, r.Folder)
	if err != nil {
		return out, err
	}
	box, err := p.h.Store.Mail().Mailbox(owner.Mailbox)
	if err != nil {
		return out, err
	}
	if _, isDiscarded, _ := grant.Resolve(box); isDiscarded && r.Access != apitypes.AccessNone {
		return out, errPrivateFolder // the share would give no access
	}
	if err := p.editFolders(ctx, owner, func(all []sharing.Folder) ([]sharing.Folder, error) {
		all = slices.DeleteFunc(all, func(f sharing.Folder) bool {
			_, _, err := f.Grant(false).Resolve(box)
			return errors.Is(err, mailstore.ErrNoFolder)
		})
		i := slices.IndexFunc(all, func(f sharing.Folder) bool { return mailstore.SameFolder(f.UIDValidity, grant.Folder) })
		if i < 0 {
			i, all = len(all), append(all, sharing.Folder{})
		}
		all[i].UIDValidity, all[i].Name = grant.Folder, grant.Name
		err := setAccess(&all[i], with, r)
		out = p.describeFolder(grant.Name, all[i])
		return all, err
	}); err != nil {
		return apitypes.SharedFolder{}, err
	}
	is := map[string]string{apitypes.AccessRead: "was shared with %s (can view)", apitypes.AccessWrite: "was shared with %s (can edit)",
		apitypes.AccessNone: "is no longer shared with %s"}[r.Access]
	text := fmt.Sprintf("The folder “%s” of %s "+is, grant.Name, owner.Address, p.d.Accounts.TargetAddress(domain.Target{ID: with}))
	if err := p.h.Company.RecordAuditAs(ctx, cmp.Or(p.h.Company.ActorName(ctx), owner.Address), text); err != nil {
		p.h.Log.Warn("cannot record folder sharing in the audit log", "user", owner.Address, "err", err)
	}
	return out, nil
}

// setAccess gives the user or group with the given ID the access that r requests.
func setAccess(f *sharing.Folder, with mesh.ID, r apitypes.FolderShare) error {
	others := func(ids []mesh.ID) []mesh.ID {
		return slices.DeleteFunc(slices.Clone(ids), func(id mesh.ID) bool { return id == with })
	}
	had := len(f.Members) + len(f.Readers)
	f.Members, f.Readers = others(f.Members), others(f.Readers)
	switch r.Access {
	case apitypes.AccessWrite:
		f.Members = append(f.Members, with)
	case apitypes.AccessRead:
		f.Readers = append(f.Readers, with)
	case apitypes.AccessNone:
		if len(f.Members)+len(f.Readers) == had {
			return apitypes.Errorf(apitypes.NotFound, "folder.with", "The folder “%s” is not shared with %s, or is shared only through a group.",
				f.Name, r.With)
		}
	default:
		return apitypes.Errorf(apitypes.Usage, "folder.access", "The access level must be %s, %s or %s.", apitypes.AccessRead,
			apitypes.AccessWrite, apitypes.AccessNone)
	}
	return nil
}

// Colleagues returns the users with whom the given user can share data, sorted by name.
func Colleagues(state *domain.Machine, userID mesh.ID) []*domain.User {
	all := slices.DeleteFunc(slices.Clone(state.Users()), func(u *domain.User) bool { return u.ID == userID || !IsColleague(u) })
	slices.SortStableFunc(all, func(a, b *domain.User) int { return strings.Compare(accounts.DisplayName(a), accounts.DisplayName(b)) })
	return all
}

// IsColleague reports whether u counts as a colleague: an enabled user who is not a room or a shared
// mailbox. Users can share data with their colleagues.
func IsColleague(u *domain.User) bool { return !u.Disabled && isPerson(u) }

func isPerson(u *domain.User) bool {
	_, room := accounts.RoomOf(u)
	_, box := sharing.MailboxOf(u)
	return !room && !box
}

// findGrantee finds the user or group of the company with whom a folder is shared.
func (p *Service) findGrantee(owner *domain.User, address string) (mesh.ID, error) {
	id := p.d.Accounts.ResolveTarget(strings.TrimSpace(address)).ID
	u, person := p.state.User(id)
	switch {
	case id.IsZero():
		return id, apitypes.Errorf(apitypes.NotFound, "folder.with", "No one in the company has the address %s.", address)
	case id == owner.ID:
		return id, apitypes.Errorf(apitypes.Usage, "folder.with", "%s is the owner and already has access.", owner.Address)
	case person && !isPerson(u):
		return id, apitypes.Errorf(apitypes.Usage, "folder.with", "%s is not a user or group.", u.Address)
	}
	return id, nil
}

// folder finds a folder by its name. A name that only has subfolders is created as a folder.
func (p *Service) folder(ctx context.Context, owner *domain.User, name string) (g access.Grant, err error) {
	box, err := p.h.Store.Mail().Mailbox(owner.Mailbox)
	if err != nil {
		return g, err
	}
	all := box.Folders()
	i := slices.IndexFunc(all, func(f mailstore.FolderInfo) bool { return f.Name == name })
	if i < 0 {
		i = slices.IndexFunc(all, func(f mailstore.FolderInfo) bool { return strings.EqualFold(f.Name, name) })
	}
	if i < 0 || all[i].NoSelect && !all[i].Children {
		return g, apitypes.Errorf(apitypes.NotFound, "folder.unknown", "%s has no folder “%s”.", owner.Address, name)
	}
	if !access.CanGrant(all[i].Use) {
		return g, errPrivateFolder
	}
	if all[i].NoSelect {
		if err := box.CreateFolder(ctx, all[i].Name, ""); err != nil {
			return g, err
		}
	}
	f, err := box.Folder(all[i].Name)
	if err != nil {
		return g, err
	}
	st, err := f.Status()
	return access.Grant{Folder: st.UIDValidity, Name: st.Name}, err
}

// editFolders stores what edit makes of the folders that a local user shares. edit may run several times. If it returns
// nil, nothing is stored.
func (p *Service) editFolders(ctx context.Context, owner *domain.User, edit func([]sharing.Folder) ([]sharing.Folder, error)) error {
	select {
	case p.sharing <- struct{}{}: // one at a time, so that a user's changes do not conflict
		defer func() { <-p.sharing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	update := p.h.Company.Update
	if !p.h.Offices.IsCandidate(p.h.Offices.Self()) {
		// An earlier change whose response was lost may have revoked access, and must not be undone.
		if p.h.Company.WaitUntilCaughtUp(ctx) != nil {
			return errNoCandidate
		}
		update = setting.Updater{State: p.state, CatchUp: p.h.Company.WaitUntilCaughtUp,
			Propose: func(ctx context.Context, b domain.Body, ifUnchanged []byte) (domain.Result, error) {
				return p.proposeFolders(ctx, owner, b.(*domain.UpdateUser).Attributes[sharing.FoldersAttribute.Name], ifUnchanged)
			}}.Update
	} else if p.h.Company.ActorName(ctx) == "" {
		ctx = apitypes.WithActor(ctx, apitypes.Actor{Name: owner.Address})
	}
	_, err := update(ctx, func() (domain.Body, error) {
		current, ok := p.state.User(owner.ID)
		if !ok {
			return nil, apitypes.Errorf(apitypes.NotFound, "user.unknown", "User %s does not exist.", owner.Address)
		}
		all, err := edit(slices.Clone(sharing.FoldersOf(current)))
		if all == nil || err != nil {
			return nil, err
		}
		text, err := sharing.FormatFolders(all)
		if len(text) > sharing.MaxAttributeBytes {
			return nil, &apitypes.Error{Kind: apitypes.Usage, Code: "folder.full", Text: "This mailbox has reached the limit for folder sharing.",
				NextStep: "Share with a group instead, or stop sharing folders that are no longer needed."}
		}
		return setFolders(owner, text), err
	})
	return err
}

func setFolders(u *domain.User, text string) domain.Body {
	return sharing.FoldersAttribute.Command(u.ID, text)
}

// proposeFolders makes foldersCall at the first master candidate that responds, starting with the master.
func (p *Service) proposeFolders(ctx context.Context, u *domain.User, text string, ifUnchanged []byte) (domain.Result, error) {
	v := p.h.Offices.View()
	var candidates []mesh.Member
	for _, m := range v.Members {
		switch {
		case !p.h.Offices.IsCandidate(m.ID) || m.State != mesh.Serving:
		case m.ID == v.Master:
			candidates = slices.Insert(candidates, 0, m)
		default:
			candidates = append(candidates, m)
		}
	}
	call := foldersCall.As(u.Address)
	call.Path += "?" + ifUnchangedParam + "=" + hex.EncodeToString(ifUnchanged)
	for _, m := range candidates {
		_, err := call.Do(ctx, p.h.Offices, m.ID, peer.Raw(text))
		switch refusal, _ := errors.AsType[*peer.StatusError](err); {
		case err == nil:
			return domain.Result{}, p.h.Company.WaitUntilCaughtUp(ctx) // the page shows the change
		case errors.Is(err, errFoldersChanged):
			return domain.Result{Code: domain.Stale}, err
		case refusal != nil && refusal.Status == http.StatusUnprocessableEntity:
			return domain.Result{}, apitypes.Errorf(apitypes.Unavailable, "folder.leader", "%s: %s", m.Name, refusal.Text)
		}
		p.h.Log.Info("office did not record folder sharing", "peer", m.Name, "err", err)
	}
	return domain.Result{}, errNoCandidate
}

// foldersEndpoint handles foldersCall. The Call cannot provide the handler, which needs the URL's parameter.
func (p *Service) foldersEndpoint() peer.Endpoint {
	return peer.Guard(p.h.Offices, "POST "+foldersCall.Path, foldersCall.From, http.HandlerFunc(p.serveFolders))
}

func (p *Service) serveFolders(w http.ResponseWriter, r *http.Request) {
	u, ok := p.state.Login(apitypes.ActorFromContext(r.Context()).Name)
	if !ok {
		http.Error(w, peer.ErrForbidden.Error(), http.StatusForbidden)
		return
	}
	b, err := io.ReadAll(http.MaxBytesReader(w, r.Body, foldersCall.MaxBytes))
	if _, isKnown := sharing.ParseFolders(string(b)); err != nil || !isKnown {
		http.Error(w, "This office runs an older version. Update it first.", http.StatusUnprocessableEntity)
		return
	}
	change, ifUnchanged := setFolders(u, string(b)), r.URL.Query().Get(ifUnchangedParam)
	switch _, err := p.h.Company.Update(r.Context(), func() (domain.Body, error) {
		// The caller repeats its request here if the response of another candidate was lost. That is no conflict.
		current, ok := p.state.User(u.ID)
		isRepeated := ok && sharing.FoldersAttribute.Of(current) == string(b)
		if !isRepeated && ifUnchanged != hex.EncodeToString(p.state.Fingerprint(change)) {
			return nil, errFoldersChanged
		}
		return change, nil
	}); {
	case errors.Is(err, errFoldersChanged):
		http.Error(w, err.Error(), http.StatusConflict)
	case err != nil:
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
	default:
		w.WriteHeader(http.StatusNoContent)
	}
}
