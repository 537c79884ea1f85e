package calendars_test

import (
	"errors"
	"maps"
	"strings"
	"testing"

	"posthouse/mailstore/calendars"
)

func (w *office) mustAll(errs ...error) {
	w.Helper()
	w.must(calendars.Written{}, errors.Join(errs...))
}

func TestHandoverWithdrawsAccessAndGrantsNone(t *testing.T) {
	ctx, m, jan := t.Context(), people["eva@x"], people["jan@x"]
	former := newOffice(t)
	share := func(w *office, shares map[string]bool) error {
		shares[jan.String()] = true
		return w.s.ChangeShares(ctx, m, calendars.DefaultCalendar, func(all map[string]bool) {
			clear(all)
			maps.Copy(all, shares)
		})
	}
	publish := func(w *office, letter string) error {
		return w.s.Publish(ctx, m, strings.Repeat(letter, 26), calendars.Link{Calendar: calendars.DefaultCalendar, For: letter})
	}
	former.mustAll(share(former, map[string]bool{"removed": true, "demoted": true, "promoted": false, "both": false}), publish(former, "a"))
	_, err := former.s.SetDelegate(ctx, m, jan, true)
	links, linksErr := former.s.Links(m)
	former.mustAll(err, linksErr)
	current, h := former.failOver()

	former.mustAll(share(former, map[string]bool{"demoted": false, "promoted": true, "thief": true}), publish(former, "b"))
	for id := range links {
		former.mustAll(former.s.Unpublish(ctx, m, id))
	}
	_, err = former.s.SetDelegate(ctx, m, jan, false)
	here := map[string]bool{"removed": true, "demoted": true, "promoted": false, "both": true, "new": false}
	current.mustAll(err, share(current, here), publish(current, "c"))
	current.acceptHandover(former, h, calendars.HandoverResult{})

	shares, sharesErr := current.s.OwnShares(m, calendars.DefaultCalendar)
	delegates, delegatesErr := current.s.Delegates(m)
	links, linksErr = current.s.Links(m)
	current.mustAll(sharesErr, delegatesErr, linksErr)
	want := map[string]bool{jan.String(): true, "demoted": false, "promoted": false, "both": true, "new": false}
	if !maps.Equal(shares, want) || len(delegates) > 0 || len(links) != 1 {
		t.Errorf("the shares are %v, the delegates %v and the links %v", shares, delegates, links)
	}
	for _, link := range links {
		if link.For != "c" {
			t.Errorf("the link %+v works", link)
		}
	}
}

func TestHandoverRenamesAndRemovesCollections(t *testing.T) {
	for _, isTrusted := range []bool{true, false} {
		ctx, m, former := t.Context(), people["eva@x"], newOffice(t)
		rename := func(w *office, id, name string) error {
			return w.s.Change(ctx, m, id, func(c *calendars.Collection) error { c.Name = name; return nil })
		}
		for _, id := range []string{"renamed", "both", "removed", "used"} {
			former.mustAll(former.s.Make(ctx, m, calendars.Collection{ID: id, Name: id, Kind: calendars.Calendar}))
			former.set(id, id, id)
		}
		current, h := former.failOver()
		h.AcceptsDeletions = isTrusted
		former.mustAll(rename(former, "renamed", "There"), rename(former, "both", "There too"), rename(current, "both", "Here"))
		former.mustAll(former.s.Drop(ctx, m, "removed"), former.s.Drop(ctx, m, "used"))
		current.set("used", "new", "new")

		if !isTrusted {
			current.acceptHandover(former, h, calendars.HandoverResult{})
			current.checkTitles("renamed: renamed", "Here: both", "removed: removed", "used: used", "used: new")
			continue
		}
		current.acceptHandover(former, h, calendars.HandoverResult{Deleted: 2})
		current.checkTitles("There: renamed", "Here: both", "used: new")
		if _, err := current.s.Collection(m, "removed"); !errors.Is(err, calendars.ErrNoCollection) {
			t.Errorf("the removed calendar: %v", err)
		}
		if deleted, err := current.s.Deleted(m, calendars.Calendar); err != nil || len(deleted) != 2 {
			t.Errorf("the deleted items are %+v, %v", deleted, err)
		}
	}
}
