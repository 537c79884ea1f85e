package activesync

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"posthouse/appliance/users/namesearch"
	"posthouse/appliance/webapp/activesync/items"
	"posthouse/appliance/webapp/activesync/wbxml"
	"posthouse/appliance/webapp/contacts/card"
	"posthouse/appliance/webapp/scheduling"
	"posthouse/freebusy"
	"posthouse/mailstore/davd"
)

// The status codes of ResolveRecipients (MS-ASCMD section 2.2.3.177.12).
const (
	resolveAmbiguous      status = 2
	resolvePartial        status = 3
	resolveNotFound       status = 4
	resolveMalformed      status = 5
	resolveNoCertificate  status = 7
	resolveNoAvailability status = 163
)

const (
	busySlot      = 30 * time.Minute
	maxBusyPeriod = 62 * 24 * time.Hour
)

// matching returns the entry of the address list that has the given address, or else those that match it as a search.
func matching(list []davd.Principal, query string) (found []davd.Principal) {
	isQuery := func(address string) bool { return strings.EqualFold(address, query) }
	for _, p := range list {
		if isQuery(p.Address) || slices.ContainsFunc(p.Emails, isQuery) {
			return []davd.Principal{p}
		}
		if len(query) <= 256 && namesearch.Matches(p.Name+" "+p.Address, query) {
			found = append(found, p)
		}
	}
	return found
}

func (r *request) searchAddressList(query string, page *resultPage) {
	found := matching(r.d.Directory.AddressList(), query)
	page.total = len(found)
	for i := page.from; i < min(page.to, len(found)); i++ {
		p := &found[i]
		given, family := card.SplitName(p.Name)
		alias, _, _ := strings.Cut(p.Address, "@")
		n := wbxml.New("GAL:", wbxml.Text("DisplayName", p.Name), wbxml.Optional("Phone", p.Phone), wbxml.Optional("Office", p.Office))
		n.Add(wbxml.Optional("Title", p.Title), wbxml.Optional("Company", p.Company), wbxml.Text("Alias", alias))
		n.Add(wbxml.Optional("FirstName", given), wbxml.Optional("LastName", family), wbxml.Optional("MobilePhone", p.Mobile))
		n.Add(wbxml.Text("EmailAddress", p.Address))
		page.results = append(page.results, wbxml.New("Result", wbxml.New("Properties", n.Qualified()...)))
	}
}

// resolveRecipients performs ResolveRecipients (MS-ASCMD section 2.2.1.15).
func (r *request) resolveRecipients() (*wbxml.Node, error) {
	choices := r.body.Find("Options")
	period := freebusy.Interval{Start: items.ParseTime(choices.Text("Availability", "StartTime"))}
	period.End = cmp.Or(items.ParseTime(choices.Text("Availability", "EndTime")), period.Start.AddDate(0, 0, 7))
	length := period.End.Sub(period.Start)
	if length <= 0 || length > maxBusyPeriod || len(r.body.All("To")) > maxResults {
		return nil, resolveMalformed
	}
	list := r.d.Directory.AddressList()
	limit := min(choices.Int("MaxAmbiguousRecipients", maxResults), maxResults)
	response := r.root(success.element())
	for _, to := range r.body.All("To") {
		found := matching(list, to.Value)
		if strings.Contains(to.Value, "@") { // an outsider must not get the free time of a colleague with a similar address
			found = slices.DeleteFunc(found, func(p davd.Principal) bool {
				return !slices.Contains(append([]string{p.Address}, p.Emails...), strings.ToLower(to.Value))
			})
		}
		count := len(found)
		outcome := resolveAmbiguous
		switch {
		case count == 0:
			outcome = resolveNotFound
		case count == 1:
			outcome = success
		case count > limit:
			outcome = resolvePartial
			found = found[:limit]
		}
		result := wbxml.New("Response", wbxml.Text("To", to.Value), outcome.element(), wbxml.Int("RecipientCount", count))
		for _, p := range found {
			n := wbxml.New("Recipient", wbxml.Int("Type", 1), wbxml.Text("DisplayName", p.Name), wbxml.Text("EmailAddress", p.Address))
			if choices.Has("Availability") && outcome == success {
				n.Add(renderAvailability(r.d.Directory.Availability(p.Address, period), period))
			}
			if choices.Int("CertificateRetrieval", 1) > 1 && outcome == success {
				n.Add(wbxml.New("Certificates", resolveNoCertificate.element(), wbxml.Int("RecipientCount", 1))) // MS-ASCMD section 2.2.3.146
			}
			result.Add(n)
		}
		response.Add(result)
	}
	return response, nil
}

// renderAvailability returns a digit for each half hour (MS-ASCMD section 2.2.3.107).
func renderAvailability(a scheduling.Availability, period freebusy.Interval) *wbxml.Node {
	const free, unknown = '0', '4'
	if a.Until.IsZero() {
		return wbxml.New("Availability", resolveNoAvailability.element())
	}
	digitOf := map[freebusy.Type]byte{freebusy.Tentative: '1', freebusy.Taken: '2', freebusy.Unavailable: '3'}
	var digits []byte
	for start := period.Start; start.Before(period.End); start = start.Add(busySlot) {
		digit := byte(free)
		for _, b := range a.Busy {
			if b.Overlaps(freebusy.Interval{Start: start, End: start.Add(busySlot)}) {
				digit = max(digit, digitOf[b.Type])
			}
		}
		if digit == free && (a.Unreachable || !start.Before(a.Until)) {
			digit = unknown
		}
		digits = append(digits, digit)
	}
	return wbxml.New("Availability", success.element(), wbxml.Text("MergedFreeBusy", string(digits)))
}
