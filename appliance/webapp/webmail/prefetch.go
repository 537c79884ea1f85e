package webmail

import (
	"strings"

	"posthouse/mailstore/access"
)

// prefetchPage announces what loadList and, if withConversation is set, loadConversation will read. For a mailbox at
// another office, that takes one round trip.
func (s *Webmail) prefetchPage(v *request, p *readPage, withConversation bool) {
	at := p.location
	q, err := s.query(v, &at)
	if err != nil || q.tree != nil {
		return // loadList reports the error, and a view has only one folder
	}
	var folders folderList
	if at.Sort == sortSender { // the only order that depends on the folder; listing them may take a round trip
		folders, _ = v.Mail.Folders(v.Context())
	}
	q.Order = at.Sort.searchOrder(folders.named(at.Folder).Use)
	q.Query = bindLabels(q.Query, v.Lang, v.knownFolders, at.searchedFolder())
	view := access.View{Folder: at.searchedFolder(), Query: q.Query, Skip: at.Offset, Limit: pageSize,
		HasSummaries: p.IsThreaded && !at.IsSearch()}
	if ref, err := access.ParseRef(at.Open); err == nil && withConversation {
		view.Open, view.IsThreaded = ref, p.IsThreaded
		for text := range strings.FieldsSeq(at.Expanded) {
			if ref, err := access.ParseRef(text); err == nil {
				view.Expanded = append(view.Expanded, ref)
			}
		}
		if isVisit(v) { // chooseExpanded has room for this many besides the opened and the newest message
			view.MarksUpTo = maxExpanded - 2 - len(view.Expanded)
		}
	}
	access.Prefetch(v.Context(), v.Mail, view)
}

// isVisit reports whether the user will see the page, which is not so for a refresh or for a browser's prefetch.
func isVisit(v *request) bool { return !isRefresh(v) && v.Request.Header.Get("Sec-Purpose") == "" }
