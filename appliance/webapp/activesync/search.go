package activesync

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

const (
	// maxResults is how many results one response has.
	maxResults = 100
	// searchInvalid is the status for a query that Search or Find cannot run (MS-ASCMD section 2.2.3.177.13).
	searchInvalid status = 2
)

// resultPage is a range of a search's results.
type resultPage struct {
	from, to, total int
	results         []*wbxml.Node
}

func newResultPage(options *wbxml.Node) (*resultPage, error) {
	from, to, ok := parseRange(cmp.Or(options.Text("Range"), "0-99"))
	if !ok {
		return &resultPage{}, searchInvalid
	}
	return &resultPage{from: from, to: min(to, from+maxResults)}, nil
}

func (p *resultPage) addTo(n *wbxml.Node) *wbxml.Node {
	if len(p.results) > 0 {
		n.Add(p.results...).Add(rangeElement(p.from, p.from+len(p.results)))
	}
	return n.Add(wbxml.Int("Total", p.total))
}

func (r *request) search() (*wbxml.Node, error) {
	store := r.body.Find("Store")
	page, err := newResultPage(store.Find("Options"))
	switch name := strings.ToLower(store.Text("Name")); {
	case err != nil:
	case name == "gal":
		r.searchAddressList(store.Text("Query"), page)
	case name == "mailbox":
		o := readOptions(store.Find("Options"))
		query := cmp.Or(store.Find("Query", "And"), store.Find("Query"))
		err = r.searchMail(query, store.Find("Options"), page, func(m *access.Message) *wbxml.Node {
			item := r.renderMessage(m.ID.String(), m, o)
			return wbxml.New("Result", wbxml.Text("AirSync:Class", mailClass), wbxml.Text("LongId", m.Ref().String()),
				wbxml.Text("AirSync:CollectionId", mailFolderID(m.ID.Folder)), wbxml.New("Properties", item.Qualified()...))
		})
	default:
		err = searchInvalid
	}
	outcome, err := statusOf(err)
	result := wbxml.New("Store", outcome.element())
	if len(page.results) == 0 {
		result.Add(wbxml.New("Result"))
	}
	return r.root(success.element(), wbxml.New("Response", page.addTo(result))), err
}

func (r *request) find() (*wbxml.Node, error) {
	addressList := r.body.Find("ExecuteSearch", "GalSearchCriterion")
	criterion := cmp.Or(addressList, r.body.Find("ExecuteSearch", "MailBoxSearchCriterion"))
	page, err := newResultPage(criterion.Find("Options"))
	store := "Mailbox"
	switch {
	case err != nil:
	case addressList != nil:
		store = "GAL"
		r.searchAddressList(criterion.Text("Query"), page)
	default:
		err = r.searchMail(criterion.Find("Query"), criterion.Find("Options"), page, r.renderFound)
	}
	outcome, err := statusOf(err)
	result := wbxml.New("Response", wbxml.Text("ItemOperations:Store", store), outcome.element())
	return r.root(success.element(), page.addTo(result)), err
}

// renderFound returns a result of Find (MS-ASCMD section 2.2.3.139.1).
func (r *request) renderFound(m *access.Message) *wbxml.Node {
	e := &m.Envelope
	n := wbxml.New("Properties", wbxml.Text("Email:Subject", e.Subject), wbxml.Text("Email:DateReceived", items.FormatTime(m.Received)))
	n.Add(wbxml.Text("Email:DisplayTo", displayNames(e.To)), wbxml.Text("DisplayCc", displayNames(e.Cc)))
	n.Add(wbxml.Text("DisplayBcc", displayNames(e.Bcc)), wbxml.Int("Email:Importance", importanceOf(m)))
	n.Add(wbxml.Bool("Email:Read", m.HasFlag(mailstore.Seen)), wbxml.Bool("Email2:IsDraft", m.HasFlag(mailstore.Draft)))
	n.Add(wbxml.Text("Preview", r.previewOf(m, 255)), wbxml.Bool("HasAttachments", m.HasAttachments))
	n.Add(wbxml.Text("Email:From", formatAddresses(e.From)))
	return wbxml.New("Result", wbxml.Text("AirSync:Class", mailClass), wbxml.Text("AirSync:ServerId", m.ID.String()),
		wbxml.Text("AirSync:CollectionId", mailFolderID(m.ID.Folder)), n)
}

// searchTerm matches a word or a quoted phrase, which may be limited to a field.
var searchTerm = regexp.MustCompile(`(?i)(?:\b(from|to|cc|bcc|subject):)?(?:"([^"]*)"|([^\s"()]+))`)

// parseQuery reads the part of the Keyword Query Language that phones use: terms that must all match, and OR between such lists.
func parseQuery(text string) access.Query {
	var alternatives []access.Query
	var q access.Query
	for _, term := range searchTerm.FindAllStringSubmatch(text, -1) {
		value := strings.TrimSuffix(term[2]+term[3], "*")
		switch {
		case term[0] == "AND":
		case term[0] == "OR":
			alternatives = append(alternatives, q)
			q = access.Query{}
		case term[1] != "":
			q.Fields = append(q.Fields, access.Field{Name: term[1], Value: value})
		default:
			q.Text = append(q.Text, value)
		}
	}
	for _, other := range alternatives {
		q = access.Query{Or: [][2]access.Query{{other, q}}}
	}
	return q
}

func (r *request) searchMail(query, choices *wbxml.Node, page *resultPage, render func(*access.Message) *wbxml.Node) error {
	const maxQueryBytes = 2000
	if !query.Has("FreeText") || len(query.Text("FreeText")) > maxQueryBytes {
		return searchInvalid
	}
	names, err := r.searchedFolders(query, choices.Has("DeepTraversal"))
	if err != nil {
		return err
	}
	q := parseQuery(query.Text("FreeText"))
	q.WithoutFlags = undeleted().WithoutFlags
	q.Since = items.ParseTime(query.Text("GreaterThan", "Value"))
	q.Before = items.ParseTime(query.Text("LessThan", "Value"))
	var found []access.Message
	for _, name := range names {
		matches, err := r.mail.Search(r.ctx, name, q, 0, min(page.to, maxMessages))
		if errors.Is(err, access.ErrTooManyKeys) {
			return searchInvalid
		}
		if err != nil {
			return err
		}
		found = append(found, matches.Messages...)
		page.total += max(matches.Total, len(matches.Messages))
		if matches.HasMore && matches.Total == 0 { // they were not counted, but the device must know of more
			page.total++
		}
	}
	slices.SortStableFunc(found, func(a, b access.Message) int { return b.Received.Compare(a.Received) })
	roomBytes := responseBytes
	for i := page.from; i < min(page.to, len(found)) && roomBytes > 0; i++ {
		m, err := r.mail.Message(r.ctx, found[i].ID)
		if err != nil {
			return err
		}
		result := render(m)
		roomBytes -= sizeOf(result)
		page.results = append(page.results, result)
	}
	return nil
}

// searchedFolders returns the names to pass to access.Mail.Search.
func (r *request) searchedFolders(query *wbxml.Node, isDeep bool) (names []string, err error) {
	isMail := func(n *wbxml.Node) bool { return n.Value == mailClass }
	if query.Has("Class") && !slices.ContainsFunc(query.All("Class"), isMail) {
		return nil, searchInvalid
	}
	if cmp.Or(query.Text("CollectionId"), rootID) == rootID {
		return []string{""}, nil
	}
	all, err := r.listFolders()
	if err != nil {
		return nil, err
	}
	for _, n := range query.All("CollectionId") {
		top := all.byID(n.Value)
		if top == nil || top.class != mailClass {
			return nil, searchInvalid
		}
		for _, f := range all.tree(top) {
			if (isDeep || f == top) && !slices.Contains(names, f.name) {
				names = append(names, f.name)
			}
		}
	}
	return names, nil
}
