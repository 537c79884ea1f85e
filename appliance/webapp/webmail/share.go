package webmail

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/users/namesearch"
	"posthouse/mailstore/access"
)

// sharePage is the page on which users share one of their folders.
type sharePage struct {
	folder
	Grantees   []grantee
	Colleagues []Person // the suggestions
	Typed      string
	Error      string
}

// grantee is a user or group with whom a folder is shared.
type grantee struct {
	Person
	CanWrite bool
}

// canShare reports whether a folder belongs to the user and can be shared.
func canShare(f access.Folder) bool { return f.Shared == "" && access.CanGrant(f.Use) }

// newSharePage returns the page for the user's folder with the given name.
func (s *Webmail) newSharePage(v *request, name string) (*sharePage, error) {
	all, err := v.Mail.Folders(v.Context())
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(all, func(f access.Folder) bool { return f.Name == name && canShare(f) })
	if i < 0 {
		return nil, &userError{http.StatusNotFound, i18n.Text("This folder no longer exists.")}
	}
	return &sharePage{folder: folder{Folder: all[i], Title: folderTitle(v, all[i]), Address: location{Folder: name}.ListURL()}}, nil
}

// shareURL returns the URL of a folder's sharePage.
func shareURL(folder string) string {
	return "/webmail/share?" + url.Values{"folder": {folder}}.Encode()
}

// share shows who has access to a folder.
func (s *Webmail) share(v *request) error {
	p, err := s.newSharePage(v, v.URL.Query().Get("folder"))
	if err != nil {
		return err
	}
	return s.renderShare(v, http.StatusOK, p)
}

func (s *Webmail) renderShare(v *request, code int, p *sharePage) error {
	shared, err := s.d.Folders.SharedFolders(v.Context(), v.User.Address)
	if err != nil {
		return err
	}
	p.Colleagues = s.d.Directory.Colleagues(v.User)
	for _, f := range shared {
		if f.Folder != p.Name {
			continue
		}
		for i, address := range slices.Concat(f.Writers, f.Readers) {
			x := Person{Name: address, Address: address}
			if at := slices.IndexFunc(p.Colleagues, func(x Person) bool { return x.Address == address }); at >= 0 {
				x = p.Colleagues[at]
			}
			p.Grantees = append(p.Grantees, grantee{x, i < len(f.Writers)})
		}
	}
	return s.render(v, code, "share.html", frame{Title: v.Lang.T("Share “%s”", p.Title), User: v.User, Body: p})
}

// changeSharing changes one colleague's access to a folder.
func (s *Webmail) changeSharing(v *request) error {
	v.Body = http.MaxBytesReader(v.ResponseWriter, v.Body, maxForm)
	if err := v.ParseForm(); err != nil {
		return &userError{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	p, err := s.newSharePage(v, v.PostForm.Get("folder"))
	if err != nil {
		return err
	}
	p.Typed = strings.TrimSpace(v.PostForm.Get("who"))
	permissions := map[string]string{"read": apitypes.AccessRead, "write": apitypes.AccessWrite, "": apitypes.AccessNone}
	permission, ok := permissions[v.PostForm.Get("may")]
	if !ok {
		return &userError{http.StatusBadRequest, i18n.Text("This page is out of date. Reload it and try again.")}
	}
	colleagues := s.d.Directory.Colleagues(v.User)
	colleague, matches := namesearch.Find(colleagues, func(x Person) (string, string) { return x.Name, x.Address }, p.Typed)
	if permission == apitypes.AccessNone { // the colleague may have left since
		colleague, matches = Person{Address: p.Typed}, 1
	}
	if matches != 1 {
		p.Error = v.Lang.T("Select a colleague from the list.")
		return s.renderShare(v, http.StatusUnprocessableEntity, p)
	}
	_, err = s.d.Folders.ShareFolder(v.Context(),
		apitypes.FolderShare{Owner: v.User.Address, Folder: p.Name, With: colleague.Address, Access: permission})
	if e, refused := errors.AsType[*apitypes.Error](err); refused {
		if p.Error = v.Lang.Render(e.TextPhrase()); e.Code == "folder.full" {
			p.Error = v.Lang.T("You have reached the sharing limit. Share with a group instead, or remove access that is no longer needed.")
		}
		return s.renderShare(v, http.StatusUnprocessableEntity, p)
	}
	if err != nil {
		return err
	}
	http.Redirect(v.ResponseWriter, v.Request, shareURL(p.Name), http.StatusSeeOther)
	return nil
}
