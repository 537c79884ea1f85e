package webmail

import (
	"slices"

	"posthouse/appliance/core/i18n"
	"posthouse/mailstore"
	"posthouse/mailstore/access"
)

// sortOrder is the order of a list, as the value of the parameter "sort".
type sortOrder string

const (
	sortNewest sortOrder = ""
	sortOldest sortOrder = "oldest"
	sortSender sortOrder = "sender" // by recipient in Sent and Drafts
	sortSize   sortOrder = "size"
)

// sortOrders are the entries of the sort menu.
var sortOrders = []sortOrder{sortNewest, sortOldest, sortSender, sortSize}

var orderTitles = map[access.Order]string{
	access.NewestFirst: i18n.Text("Newest"), access.OldestFirst: i18n.Text("Oldest"), access.BySender: i18n.Text("Sender"),
	access.ByRecipient: i18n.Text("Recipient"), access.LargestFirst: i18n.Text("Size"),
}

// parseSortOrder returns sortNewest for an unknown value.
func parseSortOrder(text string) sortOrder {
	if slices.Contains(sortOrders, sortOrder(text)) {
		return sortOrder(text)
	}
	return sortNewest
}

// IsByDate reports whether the order is chronological.
func (o sortOrder) IsByDate() bool { return o == sortNewest || o == sortOldest }

// searchOrder returns what a sort order means in a folder with the given special use.
func (o sortOrder) searchOrder(use mailstore.SpecialUse) access.Order {
	switch {
	case o == sortOldest:
		return access.OldestFirst
	case o == sortSize:
		return access.LargestFirst
	case o == sortSender && (use == mailstore.Sent || use == mailstore.Drafts):
		return access.ByRecipient
	case o == sortSender:
		return access.BySender
	}
	return access.NewestFirst
}

// SortTitle returns the label of the sort menu: the order that the rows are in.
func (p *readPage) SortTitle() string { return p.lang.T(orderTitles[p.order]) }

// SortLinks returns the entries of the sort menu. Each leads to the first page.
func (p *readPage) SortLinks() (links []filter) {
	for _, o := range sortOrders {
		order := o.searchOrder(p.folders[p.Folder].Use)
		links = append(links, filter{Title: p.lang.T(orderTitles[order]), IsActive: order == p.order,
			Address: location{Folder: p.Folder, Scope: p.Scope, Search: p.Search, Sort: o}.ListURL()})
	}
	return links
}
