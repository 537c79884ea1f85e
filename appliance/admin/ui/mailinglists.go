package ui

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
	"posthouse/appliance/core/i18n"
	"posthouse/appliance/mailflow/mailinglists"
	"posthouse/appliance/mailflow/mailinglists/memberfile"
)

const (
	mailingListsPath   = "/people/lists"
	mailingListPath    = mailingListsPath + "/edit"
	heldPostPath       = mailingListsPath + "/held"
	listExportPath     = mailingListsPath + "/export"
	listMembersPerPage = 50
	heldPostsShown     = 20
)

var mailingListKind = objectKind{Name: "mailing-list", Icon: "send", path: mailingListsPath}

func (s *Server) routeMailingLists(mux router) {
	mux.HandleFunc("GET "+mailingListsPath, s.page(s.mailingListsPage))
	mux.HandleFunc("GET "+mailingListPath, s.page(s.mailingListPage))
	mux.HandleFunc("GET "+heldPostPath, s.page(s.heldPostPage))
	mux.HandleFunc("GET "+listExportPath, s.exportListMembers)
	for name, f := range map[string]action{
		"add": s.addMailingList, "set": s.changeMailingList, "delete": s.deleteMailingList, "move": s.moveMailingList,
		"members-add": s.addListMembers, "member-remove": s.changeListMember(api.RemoveListMembers),
		"member-resume": s.changeListMember(api.ResumeListMembers), "approve": s.approvePost, "reject": s.rejectPost,
		"member-resubscribe": s.changeListMember(api.ResubscribeListMember), "member-erase": s.changeListMember(api.EraseListRecords),
	} {
		mux.HandleFunc("POST /act/mailing-list-"+name, s.act(f, mux))
	}
}

func mailingListURL(address string) string {
	return mailingListPath + "?list=" + url.QueryEscape(address)
}

func (s *Server) mailingListsPage(ctx context.Context, x *frame, r *http.Request) error {
	if list := r.URL.Query().Get(openField); list != "" {
		return s.showMailingList(ctx, x, list, nil)
	}
	x.Title, x.file, x.Command, x.JSON = "Mailing lists", "mailinglists", "posthouse mailing-list list", api.Prefix+string(api.MailingLists)
	all, err := api.MailingLists.Call(ctx, s.node)
	if err == nil {
		_, err = showObjects(x, r, mailingListKind, all, func(list apitypes.MailingList) summary { return s.summarizeList(ctx, list) })
	}
	return err
}

func (s *Server) summarizeList(ctx context.Context, list apitypes.MailingList) summary {
	l := i18n.FromContext(ctx).WithOfficeNames(s.displayName)
	row := summary{Key: list.Address, Name: list.Name, Office: list.Home, URL: mailingListURL(list.Address), keywords: list.Moderators}
	if list.Counts == nil {
		row.Warnings = []string{l.T("%s is not responding", l.Office(list.Home))}
		return row
	}
	row.Facts = []string{l.Count(list.Counts.Members, "%d member|%d members")}
	if list.Counts.Suspended > 0 {
		row.Facts = append(row.Facts, l.T("Suspended: %d", list.Counts.Suspended))
	}
	if list.Counts.Held > 0 {
		row.Warnings = []string{l.Count(list.Counts.Held, "%d held post|%d held posts")}
	}
	return row
}

// heldReasons lets a template describe why a post is held.
type heldReasons struct{ language *i18n.Language }

// DescribeReason returns a translated sentence that explains why a mailing list post is waiting for
// a moderator. reason is the value of apitypes.HeldPost.Reason.
func (h heldReasons) DescribeReason(reason string) string {
	return mailinglists.Reason(reason).Describe(h.language)
}

type mailingListBody struct {
	heldReasons
	apitypes.MailingList
	Held    []apitypes.HeldPost
	Search  apitypes.ListMemberSearch
	Page    apitypes.ListMemberPage
	Paging  paging
	Kind    objectKind
	Summary summary
	// HomeError says why the members and held posts are missing.
	HomeError *apitypes.Error
}

// memberSearch reads the search that the members' card shows. The card's buttons repeat it in their forms.
func memberSearch(list string, fields url.Values) apitypes.ListMemberSearch {
	offset, _ := strconv.Atoi(fields.Get("offset")) // anything else is the first page
	return apitypes.ListMemberSearch{List: list, Text: strings.TrimSpace(fields.Get("q")), SuspendedOnly: fields.Get("suspended") != "",
		Unsubscribed: fields.Get("unsubscribed") != "", Offset: max(offset, 0), Limit: listMembersPerPage}
}

func memberSearchURL(search apitypes.ListMemberSearch) string {
	query := url.Values{"list": {search.List}}
	if search.Text != "" {
		query.Set("q", search.Text)
	}
	if search.SuspendedOnly {
		query.Set("suspended", "yes")
	}
	if search.Unsubscribed {
		query.Set("unsubscribed", "yes")
	}
	if search.Offset > 0 {
		query.Set("offset", strconv.Itoa(search.Offset))
	}
	return mailingListPath + "?" + query.Encode() + "#members"
}

func (s *Server) mailingListPage(ctx context.Context, x *frame, r *http.Request) error {
	return s.showMailingList(ctx, x, r.URL.Query().Get("list"), r.URL.Query())
}

func (s *Server) showMailingList(ctx context.Context, x *frame, address string, query url.Values) (err error) {
	b := &mailingListBody{heldReasons: heldReasons{i18n.FromContext(ctx)}, Kind: mailingListKind}
	if b.MailingList, err = api.ShowMailingList.Call(ctx, s.node, address); err != nil {
		return err
	}
	x.Title, x.file, x.Body, b.Summary = b.Address, "mailinglist", b, s.summarizeList(ctx, b.MailingList)
	x.Command, x.JSON = "posthouse mailing-list show "+b.Address, api.Prefix+string(api.MailingLists)
	if b.Search = memberSearch(b.Address, query); b.Counts == nil {
		return nil // the settings can be changed without the home office
	}
	if b.Held, err = api.HeldPosts.Call(ctx, s.node, b.Address); err == nil {
		b.Page, err = api.ListMembers.Call(ctx, s.node, b.Search)
	}
	if err == nil && len(b.Page.Members) == 0 && b.Page.Matches > 0 { // the last member of the last page was removed
		b.Search.Offset = (b.Page.Matches - 1) / listMembersPerPage * listMembersPerPage
		b.Page, err = api.ListMembers.Call(ctx, s.node, b.Search)
	}
	if err != nil {
		b.HomeError = s.explain(err)
	}
	b.Held = b.Held[:min(len(b.Held), heldPostsShown)]
	b.Paging = newPaging(b.Search.Offset, listMembersPerPage, b.Page.Matches, func(offset int) string {
		other := b.Search
		other.Offset = offset
		return memberSearchURL(other)
	})
	return nil
}

func (s *Server) heldPostPage(ctx context.Context, x *frame, r *http.Request) error {
	ref := apitypes.HeldPostRef{List: r.FormValue("list"), ID: r.FormValue("id")}
	post, err := api.ShowHeldPost.Call(ctx, s.node, ref)
	x.Title, x.Page, x.file = "Held post", "people", "heldpost"
	x.Command, x.JSON = "posthouse mailing-list held "+ref.List+" "+ref.ID, api.OpenAPIPath
	x.Body = struct {
		heldReasons
		List string
		apitypes.HeldPostPreview
	}{heldReasons{i18n.FromContext(ctx)}, ref.List, post}
	return err
}

func mailingListChange(address string, r *http.Request) apitypes.MailingListChange {
	change := apitypes.MailingListChange{Address: address, Home: given(r, "home"), Policy: given(r, "policy"),
		Subscription: given(r, "subscription"), Name: ifPresent(r, "title"), SubjectPrefix: ifPresent(r, "prefix"),
		BaseModerators: baseList(r, "moderators")}
	change.HasUnsubscribeFooter, _ = onOrOff(r, "unsubscribe_footer")
	if r.PostForm.Has("moderators") {
		change.Moderators = new(append([]string{}, names(r.PostFormValue("moderators"))...))
	}
	return change
}

func (s *Server) addMailingList(ctx context.Context, r *http.Request) (done, error) {
	l, err := api.CreateMailingList.Call(ctx, s.node, mailingListChange(s.address(ctx, r, "address"), r))
	if err != nil {
		return done{Back: mailingListsPath}, err
	}
	return done{Back: mailingListURL(l.Address)}, nil
}

func (s *Server) changeMailingList(ctx context.Context, r *http.Request) (done, error) {
	dropUnchanged(r)
	list := r.PostFormValue("list")
	return done{Back: mailingListURL(list)}, api.ChangeMailingList.Do(ctx, s.node, mailingListChange(list, r))
}

func (s *Server) deleteMailingList(ctx context.Context, r *http.Request) (done, error) {
	list := cmp.Or(r.PostFormValue("list"), r.PostFormValue("name"))
	if err := api.DeleteMailingList.Do(ctx, s.node, list); err != nil {
		return done{Back: mailingListURL(list)}, err
	}
	return done{Back: mailingListsPath}, nil
}

func (s *Server) moveMailingList(ctx context.Context, r *http.Request) (done, error) {
	list := r.PostFormValue("list")
	if err := api.MoveMailbox.Do(ctx, s.node, apitypes.MoveRequest{User: list, To: r.PostFormValue("to")}); err != nil {
		return done{Back: mailingListURL(list)}, err
	}
	return done{Back: "/people", Quiet: true}, nil // that page shows the progress of moves
}

// addListMembers adds the typed addresses and those in the uploaded file.
func (s *Server) addListMembers(ctx context.Context, r *http.Request) (done, error) {
	list := r.URL.Query().Get("list") // the body may be unreadable
	d := done{Back: mailingListURL(list)}
	file, err := uploadedMembers(r)
	if err != nil {
		return d, err
	}
	addresses := append(names(r.PostFormValue("addresses")), file.Addresses...)
	result, err := api.AddListMembers.Call(ctx, s.node,
		apitypes.ListAddresses{List: list, Addresses: addresses, Unsubscribed: file.Unsubscribed})
	l := i18n.FromContext(ctx)
	d.Message = l.T("Members added: %d. Already members: %d.", result.Changed, result.Existing)
	for _, note := range append(memberfile.DescribeResult(result), file.Describe()...) {
		d.Message += " " + l.Render(note)
	}
	return d, err
}

// uploadedMembers reads the form's file, and returns the zero File if none was selected.
func uploadedMembers(r *http.Request) (memberfile.File, error) {
	if err := r.ParseMultipartForm(maxUpload); errors.Is(err, http.ErrNotMultipart) {
		return memberfile.File{}, nil
	} else if err != nil {
		return memberfile.File{}, apitypes.Errorf(apitypes.Usage, "list.file", "The file is larger than 2 MB, or the upload was incomplete.")
	}
	defer r.MultipartForm.RemoveAll()
	f, _, err := r.FormFile("file")
	if errors.Is(err, http.ErrMissingFile) {
		return memberfile.File{}, nil
	} else if err != nil {
		return memberfile.File{}, err
	}
	defer f.Close()
	data, err := io.ReadAll(f)
	if err != nil {
		return memberfile.File{}, err
	}
	return memberfile.Read(data)
}

func (s *Server) changeListMember(op api.Op[apitypes.ListAddresses, apitypes.ListMemberResult]) action {
	return func(ctx context.Context, r *http.Request) (done, error) {
		list := r.PostFormValue("list")
		return done{Back: memberSearchURL(memberSearch(list, r.PostForm))},
			op.Do(ctx, s.node, apitypes.ListAddresses{List: list, Addresses: r.PostForm["member"]})
	}
}

func heldPostOf(r *http.Request) apitypes.HeldPostRef {
	return apitypes.HeldPostRef{List: r.PostFormValue("list"), ID: r.PostFormValue("id")}
}

func (s *Server) approvePost(ctx context.Context, r *http.Request) (done, error) {
	ref := heldPostOf(r)
	return done{Back: mailingListURL(ref.List)}, api.ApprovePost.Do(ctx, s.node, ref)
}

func (s *Server) rejectPost(ctx context.Context, r *http.Request) (done, error) {
	ref := heldPostOf(r)
	return done{Back: mailingListURL(ref.List)},
		api.RejectPost.Do(ctx, s.node, apitypes.PostRejection{HeldPostRef: ref, Reason: r.PostFormValue("reason")})
}

func (s *Server) exportListMembers(w http.ResponseWriter, r *http.Request) {
	list := r.FormValue("list")
	ctx, ok := s.authorize(w, r, mailingListURL(list))
	if !ok {
		return
	}
	all, err := api.ListMembers.Call(ctx, s.node, apitypes.ListMemberSearch{List: list, Unsubscribed: r.FormValue("unsubscribed") != ""})
	if err != nil {
		s.sorry(w, r, err, mailingListURL(list))
		return
	}
	attach(w, "text/csv; charset=utf-8", "members.csv")
	if err := memberfile.Write(w, i18n.FromContext(r.Context()).Code, all.Members); err != nil {
		s.d.Log.Info("the export of a mailing list was interrupted", "err", err)
	}
}
