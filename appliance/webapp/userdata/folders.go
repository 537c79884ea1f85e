package userdata

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/users/accounts"
	"posthouse/appliance/users/sharing"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh"
	"posthouse/mesh/domain"
)

// People share folders of theirs with colleagues. Which ones stands in the domain state, so that the
// colleagues' offices know where to ask; the home of the mailbox alone writes it, and opens them.

const (
	// foldersPath is where an office that can lead writes it for one that cannot: the attribute, of
	// the person who asks.
	foldersPath = "/offices/shared-folders-change"
	// askLimit is for offices that are asked while somebody waits for a page.
	askLimit = 3 * time.Second
)

var noLeader = apitypes.Errorf(apitypes.Unavailable, "folder.leader",
	"No master candidate is reachable, or all of them run an older version of Posthouse.")

var errPrivateFolder = apitypes.Errorf(apitypes.Usage, "folder.use", "The Drafts, Junk and Trash folders cannot be shared.")

// SharedFolders lists the folders that a user has shared. It runs at that user's home office.
func (p *Service) SharedFolders(_ context.Context, address string) ([]apitypes.SharedFolder, error) {
	u, err := mailRules{p}.user(address)
	if err != nil {
		return nil, err
	}
	box, err := p.Store.Mail().Mailbox(u.Mailbox)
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
		all = append(all, p.spoken(st.Name, f))
	}
	slices.SortFunc(all, func(a, b apitypes.SharedFolder) int { return strings.Compare(a.Folder, b.Folder) })
	return all, nil
}

func (p *Service) spoken(name string, f sharing.Folder) apitypes.SharedFolder {
	addresses := func(ids []mesh.ID) []string {
		out := []string{}
		for _, id := range ids {
			if a := p.Accounts.TargetAddress(domain.Target{ID: id}); a != "" { // not of who was deleted
				out = append(out, a)
			}
		}
		return out
	}
	return apitypes.SharedFolder{Folder: name, Writers: addresses(f.Members), Readers: addresses(f.Readers)}
}

// ShareFolder grants, changes or revokes access to a folder. It runs at the owner's home office.
func (p *Service) ShareFolder(ctx context.Context, r apitypes.FolderShare) (out apitypes.SharedFolder, err error) {
	owner, err := mailRules{p}.user(r.Owner)
	if err != nil {
		return out, err
	}
	if _, box := sharing.MailboxOf(owner); box && r.Access != apitypes.AccessNone {
		return out, &apitypes.Error{Kind: apitypes.Usage, Code: "folder.owner",
			Text:     owner.Address + " is a shared mailbox and can only be shared as a whole.",
			NextStep: "posthouse shared set " + owner.Address + " --add " + r.With}
	}
	with, err := p.insider(owner, r.With)
	if err != nil {
		return out, err
	}
	p.sharing.Lock()
	defer p.sharing.Unlock()
	// All is written anew below: whom an answer that was lost has shut out must not come back with it.
	if !p.Offices.IsCandidate(p.Offices.Self()) && p.Company.WaitUntilCaughtUp(ctx) != nil {
		return out, noLeader
	}
	owner, err = mailRules{p}.user(owner.Address) // somebody may have changed it since
	if err != nil {
		return out, err
	}
	grant, err := p.folder(ctx, owner, r.Folder)
	if err != nil {
		return out, err
	}
	box, err := p.Store.Mail().Mailbox(owner.Mailbox)
	if err != nil {
		return out, err
	}
	if _, isDiscarded, _ := grant.Resolve(box); isDiscarded && r.Access != apitypes.AccessNone {
		return out, errPrivateFolder // the share would give no access
	}
	all := slices.DeleteFunc(slices.Clone(sharing.FoldersOf(owner)), func(f sharing.Folder) bool {
		_, _, err := f.Grant(false).Resolve(box)
		return errors.Is(err, mailstore.ErrNoFolder)
	})
	i := slices.IndexFunc(all, func(f sharing.Folder) bool { return mailstore.SameFolder(f.UIDValidity, grant.Folder) })
	if i < 0 {
		i, all = len(all), append(all, sharing.Folder{})
	}
	f := &all[i]
	f.UIDValidity, f.Name = grant.Folder, grant.Name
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
			return out, apitypes.Errorf(apitypes.NotFound, "folder.with",
				"The folder “%s” is not shared with %s, or is shared only through a group.",
				f.Name,
				r.With)
		}
	default:
		return out, apitypes.Errorf(apitypes.Usage, "folder.access", "The access level must be %s, %s or %s.", apitypes.AccessRead,
			apitypes.AccessWrite,
			apitypes.AccessNone)
	}
	text, err := sharing.FormatFolders(all)
	if err != nil {
		return out, err
	}
	if len(text) > sharing.MaxAttributeBytes {
		return out, &apitypes.Error{Kind: apitypes.Usage, Code: "folder.full",
			NextStep: "Share with a group instead, or stop sharing folders that are no longer needed.",
			Text:     "This mailbox has reached the limit for folder sharing."}
	}
	out = p.spoken(f.Name, *f)
	if err := p.noteFolders(ctx, owner, text); err != nil {
		return out, err
	}
	is := map[string]string{apitypes.AccessRead: "was shared with %s (can view)", apitypes.AccessWrite: "was shared with %s (can edit)",
		apitypes.AccessNone: "is no longer shared with %s"}[r.Access]
	text = fmt.Sprintf("The folder “%s” of %s "+is, f.Name, owner.Address, p.Accounts.TargetAddress(domain.Target{ID: with}))
	if err := p.Company.RecordAuditAs(ctx, cmp.Or(p.Company.ActorName(ctx), owner.Address), text); err != nil {
		p.Log.Warn("cannot record folder sharing in the audit log", "user", owner.Address, "err", err)
	}
	if r.Access != apitypes.AccessNone {
		out.Outdated = p.outdated(ctx, owner, with)
	}
	return out, nil
}

// Colleagues returns the users with whom the given user can share data, sorted by name.
func (p *Service) Colleagues(userID mesh.ID) []*domain.User {
	all := slices.DeleteFunc(slices.Clone(p.state.Users()), func(u *domain.User) bool { return u.ID == userID || !IsColleague(u) })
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

// insider finds the person or group of the company with whom a folder is shared.
func (p *Service) insider(owner *domain.User, address string) (mesh.ID, error) {
	id := p.Accounts.ResolveTarget(strings.TrimSpace(address)).ID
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

// folder finds a folder by its name. One that only holds others becomes a folder.
func (p *Service) folder(ctx context.Context, owner *domain.User, name string) (g access.Grant, err error) {
	box, err := p.Store.Mail().Mailbox(owner.Mailbox)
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

// noteFolders has the company know what somebody of this office shares.
func (p *Service) noteFolders(ctx context.Context, u *domain.User, text string) error {
	if p.Offices.IsCandidate(p.Offices.Self()) {
		return p.writeFolders(ctx, cmp.Or(p.Company.ActorName(ctx), u.Address), u, text)
	}
	v := p.Offices.View()
	var leaders []mesh.Member // the master first
	for _, m := range v.Members {
		switch {
		case !p.Offices.IsCandidate(m.ID) || m.State != mesh.Serving:
		case m.ID == v.Master:
			leaders = slices.Insert(leaders, 0, m)
		default:
			leaders = append(leaders, m)
		}
	}
	for _, m := range leaders {
		said, err := p.askLeader(ctx, m.ID, u, text)
		if err != nil {
			p.Log.Info("office did not record folder sharing", "peer", m.Name, "err", err)
			continue
		}
		if said != "" {
			return apitypes.Errorf(apitypes.Unavailable, "folder.leader", "%s: %s", m.Name, said)
		}
		return p.Company.WaitUntilCaughtUp(ctx) // the page shows it
	}
	return noLeader
}

// askLeader has another office note it. said is why it does not.
func (p *Service) askLeader(ctx context.Context, to mesh.NodeID, u *domain.User, text string) (said string, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://node"+foldersPath, strings.NewReader(text))
	if err != nil {
		return "", err
	}
	a, err := p.Transport(to, u.Address).RoundTrip(r)
	if err != nil {
		return "", err
	}
	defer a.Body.Close()
	b, err := io.ReadAll(io.LimitReader(a.Body, 1<<10))
	switch a.StatusCode {
	case http.StatusNoContent:
		return "", nil
	case http.StatusUnprocessableEntity:
		return string(bytes.TrimSpace(b)), err
	}
	return "", errors.New(a.Status)
}

// serveFolders answers askLeader. An office is believed about its own people.
func (p *Service) serveFolders(w http.ResponseWriter, r *http.Request) {
	u, ok := p.state.Login(apitypes.ActorFromContext(r.Context()).Name)
	if !ok {
		http.Error(w, "This office does not accept requests from your office on behalf of that user.", http.StatusForbidden)
		return
	}
	b, err := io.ReadAll(http.MaxBytesReader(w, r.Body, sharing.MaxAttributeBytes))
	if _, known := sharing.ParseFolders(string(b)); err != nil || !known {
		http.Error(w, "This office runs an older version. Update it first.", http.StatusUnprocessableEntity)
		return
	}
	if err := p.writeFolders(r.Context(), u.Address, u, string(b)); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (p *Service) writeFolders(ctx context.Context, who string, u *domain.User, text string) error {
	_, err := p.Company.ProposeAs(ctx, who, &domain.UpdateUser{User: u.ID, Attributes: map[string]string{sharing.FoldersAttribute: text}})
	return err
}

// outdated returns the offices of those with whom something is shared that do not know it yet.
func (p *Service) outdated(ctx context.Context, owner *domain.User, with mesh.ID) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, askLimit)
	defer cancel()
	homes := map[mesh.NodeID]bool{p.Offices.Self(): true}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, u := range sharing.ExpandUsers(p.state, with) {
		if homes[u.Home] {
			continue
		}
		homes[u.Home] = true
		wg.Go(func() {
			if !sharing.SupportsFolders(ctx, p.Transport(u.Home, owner.Address)) {
				mu.Lock()
				defer mu.Unlock()
				names = append(names, p.state.OfficeName(u.Home))
			}
		})
	}
	wg.Wait()
	slices.Sort(names)
	return names
}
