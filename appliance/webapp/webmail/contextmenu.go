package webmail

import (
	"net/http"
	"slices"

	"posthouse/mailstore"
)

// menuParam asks for the context menu of a mail page's conversation or, if none is open, of its folder. The request is also
// a refresh, so that it marks nothing as read. See static/contextmenu.js.
const menuParam = "menu"

// folderMenu is the data of the "folder-menu" template.
type folderMenu struct {
	folder
	IsOwn      bool // the user has created it
	CanEmpty   bool
	CanShare   bool
	RenderedAt int64
}

// renderMenu responds with the context menu of p, whose folders are arranged and whose conversation is loaded.
func (s *Webmail) renderMenu(v *request, p *readPage) error {
	if c := p.Conversation; c != nil {
		i := slices.IndexFunc(c.Messages, func(m message) bool { return m.ID == c.opened })
		m := &c.Messages[i]
		m.Link = mailPage(v.URL.Query().Get("back")).String()
		m.LockReason = p.LockReason
		return s.render(v, http.StatusOK, "conversation-menu", frame{Body: m})
	}

	all := slices.Concat(p.Folders, p.Own, p.Shared)
	isListed := func(f folder) bool { return f.Name != "" && f.Name == p.Folder }
	i := slices.IndexFunc(all, isListed)
	if i < 0 || p.Unavailable != "" || v.Replica != nil {
		v.WriteHeader(http.StatusNoContent)
		return nil
	}
	menu := folderMenu{folder: all[i], IsOwn: slices.ContainsFunc(p.Own, isListed), RenderedAt: p.RenderedAt()}
	menu.CanEmpty = !menu.ReadOnly && menu.Messages > 0 && (menu.Use == mailstore.Trash || menu.Use == mailstore.Junk)
	menu.CanShare = menu.IsOwn && !menu.isDeleted || menu.Name == inbox
	return s.render(v, http.StatusOK, "folder-menu", frame{Body: menu})
}
