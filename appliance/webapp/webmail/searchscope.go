package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"posthouse/mailstore"
	"posthouse/mailstore/access"
	"posthouse/mesh/panics"
)

const (
	// everywhere is the location.Scope that covers all mailboxes, including Junk and Trash. No folder can have this name.
	everywhere = "*"
	// maxMergedOffset limits the paging of a search everywhere, because each page reads all results before it.
	maxMergedOffset = 20 * pageSize
	// sharedSearchTimeout is how long a search everywhere waits for a shared mailbox.
	sharedSearchTimeout = 15 * time.Second
	// maxScopeLinks is the number of shared mailboxes that are offered above the results. The search form offers all.
	maxScopeLinks = 3
)

// mailboxes are the mailboxes that are shared with a user.
type mailboxes []SharedMailbox

// containing returns the mailbox that has a folder, or nil for one of the user's own.
func (all mailboxes) containing(folder string) *SharedMailbox {
	if i := slices.IndexFunc(all, func(x SharedMailbox) bool { return folder == x.Name || isSubfolder(folder, x.Name) }); i >= 0 {
		return &all[i]
	}
	return nil
}

// placeTitle returns the title of a folder, after that of its mailbox if it is shared.
func (all mailboxes) placeTitle(v *request, f access.Folder) string {
	box := all.containing(f.Name)
	switch {
	case box == nil:
		return folderTitle(v, f)
	case f.Name == box.Name:
		return box.Title
	}
	f.Name = f.Name[len(box.Name)+1:]
	return box.Title + " / " + folderTitle(v, f)
}

// query parses the search of p. If the search names a folder or "anywhere", that replaces the scope of p.
func (s *Webmail) query(v *request, p *location) (query, error) {
	q := s.searchParserIn(v, v.knownFolders, p.mailbox()).parse(p.Search)
	if q.refusal != "" {
		return q, &userError{http.StatusUnprocessableEntity, q.refusal}
	}
	if q.In == "" {
		return q, nil
	}
	folders, err := v.Mail.Folders(v.Context())
	switch name := findFolder(v, folders, q.In, p.mailbox()); {
	case name == everywhere:
		p.Folder, p.Scope = "", everywhere
	case len(withSubfolders(folders, name)) > 1:
		p.Folder, p.Scope, q.tree = "", name, withSubfolders(folders, name)
	case name != "":
		p.Folder, p.Scope = name, ""
	default:
		q.Text = append(q.Text, q.In)
		q.Hints = append(q.Hints, v.Lang.T("There is no folder “%s”, so the name was searched for as text.", q.In))
	}
	return q, err
}

// withSubfolders returns the folders that "in:" covers. An inbox stands alone, because all folders of a shared mailbox are below it.
func withSubfolders(all []access.Folder, root string) (names []string) {
	for _, f := range all {
		if !f.NoSelect && (f.Name == root || isSubfolder(f.Name, root) && inboxOf(root) != root) {
			names = append(names, f.Name)
		}
	}
	return names
}

// searchedFolders returns the arguments of access.Mail.Search that together cover the list at p.
func (s *Webmail) searchedFolders(v *request, p location, q query) ([]string, error) {
	if q.tree != nil {
		return q.tree, nil
	}
	if p.Scope != everywhere {
		return []string{p.searchedFolder()}, nil
	}
	names := []string{""}
	for _, box := range s.sharedMailboxes(v) {
		names = append(names, box.AllFolders())
	}
	folders, err := v.Mail.Folders(v.Context())
	for _, root := range folders {
		if root.Use != mailstore.Junk && root.Use != mailstore.Trash {
			continue
		}
		for _, name := range withSubfolders(folders, root.Name) {
			if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names, err
}

// search returns the page of messages that p lists. A search omits a shared mailbox that fails, and says so in p.Warnings.
func (s *Webmail) search(v *request, p *readPage, q query) (access.Page, error) {
	names, err := s.searchedFolders(v, p.location, q)
	if err != nil {
		return access.Page{}, err
	}
	ctx, skip, limit := v.Context(), p.Offset, pageSize
	if len(names) > 1 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, sharedSearchTimeout)
		defer cancel()
		p.Offset = min(p.Offset, maxMergedOffset)
		skip, limit = 0, p.Offset+pageSize
	}
	pages, errs, slots := make([]access.Page, len(names)), make([]error, len(names)), make(chan struct{}, parallelRows)
	var wg sync.WaitGroup
	for i, name := range names {
		slots <- struct{}{}
		wg.Go(func() {
			errs[i] = panics.Catch(s.h.Log, "search", func() (err error) {
				q := bindLabels(q.Query, v.Lang, v.knownFolders, name)
				if p.shared.containing(name) == nil {
					pages[i], err = v.Mail.Search(v.Context(), name, q, skip, limit)
				} else {
					pages[i], err = v.Mail.Search(ctx, name, q, skip, limit)
				}
				return err
			})
			<-slots
		})
	}
	wg.Wait()
	for i, err := range errs {
		box, isGone := p.shared.containing(names[i]), errors.Is(err, mailstore.ErrNoFolder)
		switch {
		case err == nil:
			p.DocumentGap = cmp.Or(p.DocumentGap, pages[i].DocumentGap)
			continue
		case isGone && len(names) > 1: // deleted just now
		case box == nil || !p.IsSearch() || isGone || errors.Is(err, access.ErrTooManyKeys):
			return access.Page{}, err
		default:
			s.h.Log.Info("cannot search a shared mailbox", "mailbox", box.Address, "err", err)
			p.warn(v.Lang.T("The mailbox “%s” is unreachable and was not searched. Try again later.", box.Title))
		}
		pages[i] = access.Page{Order: q.Order}
	}
	if len(names) == 1 {
		return pages[0], nil
	}
	page := mergePages(pages, q.Order, p.Offset)
	if page.HasMore && p.Offset+pageSize > maxMergedOffset {
		p.warn(v.Lang.T("To see more results, search one mailbox or add a search term."))
		p.isCutOff = true
	}
	return page, nil
}

func (l *messageList) warn(text string) {
	if !slices.Contains(l.Warnings, text) {
		l.Warnings = append(l.Warnings, text)
	}
}

// mergePages merges lists, each from its first message, and returns the page after skip messages.
func mergePages(lists []access.Page, order access.Order, skip int) access.Page {
	page, isCounted := access.Page{Order: order}, true
	for _, l := range lists {
		page.Total += max(l.Total, len(l.Messages))
		page.HasMore, isCounted = page.HasMore || l.HasMore, isCounted && (!l.HasMore || l.Total > 0)
	}
	for n := 0; ; n++ {
		var next *access.Page
		for i := range lists {
			if l := &lists[i]; len(l.Messages) > 0 && (next == nil || compareMessages(order, &l.Messages[0], &next.Messages[0]) < 0) {
				next = l
			}
		}
		if next == nil || n == skip+pageSize {
			if page.HasMore = page.HasMore || next != nil; !isCounted {
				page.Total = 0
			}
			return page
		}
		if n >= skip {
			page.Messages = append(page.Messages, next.Messages[0])
		}
		next.Messages = next.Messages[1:]
	}
}

func compareMessages(order access.Order, a, b *access.Message) int {
	newestFirst := b.Received.Compare(a.Received)
	name := func(m *access.Message) string { return access.Fold(cmp.Or(author(m).Name, email(author(m)))) }
	switch order {
	case access.OldestFirst:
		return -newestFirst
	case access.LargestFirst:
		return cmp.Or(cmp.Compare(b.Size, a.Size), newestFirst)
	case access.BySender:
		return cmp.Or(strings.Compare(name(a), name(b)), newestFirst)
	}
	return newestFirst
}

// searchFields returns the hidden fields with which the search box keeps the scope, or searches the mailbox of the listed folder.
func (p *readPage) searchFields() map[string]string {
	switch {
	case p.Folder != "" && p.IsSearch() && !p.namesScope:
		return map[string]string{"in": p.Folder}
	case p.Scope == everywhere && p.namesScope, p.Folder == "" && p.Scope == "",
		p.mailbox() != inbox && p.shared.containing(p.mailbox()) == nil: // the user's own folder is named like a shared one
		return nil
	}
	return map[string]string{"scope": cmp.Or(p.Folder, p.Scope)}
}

// searchLabel returns the label of the search box in a shared mailbox, or "".
func (p *readPage) searchLabel() string {
	if box := p.shared.containing(p.mailbox()); box != nil {
		return p.lang.T("Search in %s", box.Title)
	}
	return ""
}

// ScopeLinks returns the links that repeat the search in the folder where it began, in a mailbox, or everywhere.
func (p *readPage) ScopeLinks() (links []filter) {
	terms := slices.DeleteFunc(splitTerms(p.Search), func(term string) bool {
		return p.namesScope && p.parser.parse(term).In != ""
	})
	add := func(title, folder, scope string, isActive bool) {
		at := location{Folder: folder, Scope: scope, Search: strings.Join(terms, " "), Sort: p.Sort}
		if at.Search == "" && folder == "" {
			at.Search = "*"
		}
		links = append(links, filter{Title: title, Address: at.ListURL(), IsActive: isActive})
	}
	origin, isWholeMailbox := cmp.Or(p.Folder, p.Scope), p.Folder == "" && !p.isTree
	open := p.shared.containing(origin)
	if f, ok := p.folders[origin]; ok {
		title := p.titles[origin]
		if open != nil {
			f.Name = cmp.Or(strings.TrimPrefix(f.Name[len(open.Name):], "/"), inbox)
			title = open.Title + " / " + p.lang.FolderName(f.Name, string(f.Use))
		}
		if p.isTree {
			links = append(links, filter{Title: p.lang.T("%s and subfolders", title), Address: p.ListURL(), IsActive: true})
		}
		add(title, origin, "", p.Folder != "")
	}
	if open != nil {
		add(open.Title, "", origin, isWholeMailbox)
	}
	own := p.lang.T("All folders")
	if len(p.shared) > 0 {
		own = p.lang.T("My mailbox")
	}
	if p.mailbox() == inbox && origin != everywhere {
		add(own, "", origin, isWholeMailbox)
	} else {
		add(own, "", "", false)
	}
	for i := range p.shared[:min(len(p.shared), maxScopeLinks)] {
		if box := &p.shared[i]; box != open {
			add(box.Title, "", box.Name, false)
		}
	}
	add(p.lang.T("Everywhere"), "", everywhere, p.Scope == everywhere)
	return links
}

// IsEverywhere reports whether the search covers all mailboxes, including Junk and Trash.
func (p location) IsEverywhere() bool { return p.Scope == everywhere }
