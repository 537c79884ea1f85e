package simtest

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"posthouse/appliance/core/api"
	"posthouse/appliance/core/apitypes"
)

// For the sender lists, see TestConcurrentSenderChangesAreAllKept.
func TestConcurrentEditsOfDomainsKeysAndListsAreAllKept(t *testing.T) {
	runMesh(t, three, func(t *testing.T, w *World) {
		const list = "news@" + Domain
		offices := []*api.Client{w.Office("hq").API(), w.Office("praha").API()}
		// together starts the edits at the same time, at alternating offices.
		together := func(count int, edit func(i int, at *api.Client) error) {
			var wg sync.WaitGroup
			for i := range count {
				wg.Go(func() {
					if err := edit(i, offices[i%2]); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
			w.Until("the offices agree", time.Minute, w.Equal)
		}
		alias := func(i int) string { return fmt.Sprintf("alias%d.test", i) }
		addAlias := func(i int, at *api.Client) error {
			return api.CreateDomain.Do(Ctx(), at, apitypes.DomainChange{Name: alias(i), AliasOf: Domain})
		}
		together(4, addAlias)
		together(4, func(i int, at *api.Client) error {
			if i < 2 {
				return api.DeleteDomain.Do(Ctx(), at, alias(i))
			}
			return addAlias(i+2, at)
		})
		want := []string{alias(2), alias(3), alias(4), alias(5)}
		if got, err := api.Domains.Call(Ctx(), offices[0]); err != nil || !slices.Equal(slices.Sorted(slices.Values(got[0].Aliases)), want) {
			t.Errorf("the domains are %+v (%v), want the aliases %q", got, err, want)
		}

		var mu sync.Mutex
		var names []string
		together(2, func(_ int, at *api.Client) error {
			keys, err := api.RotateDKIMKeys.Call(Ctx(), at, api.None{})
			mu.Lock()
			defer mu.Unlock()
			for _, k := range keys {
				names = append(names, k.Name)
			}
			return err
		})
		if slices.Sort(names); len(slices.Compact(names)) < 2 {
			t.Errorf("both offices created the DKIM keys %q", names[0])
		}

		together(1, func(_ int, at *api.Client) error {
			return api.CreateMailingList.Do(Ctx(), at, apitypes.MailingListChange{Address: list})
		})
		changes := []apitypes.MailingListChange{{Address: list, Policy: new("moderated")}, {Address: list, Subscription: new("anyone")},
			{Address: list, SubjectPrefix: new("[news]")}, {Address: list, Moderators: &[]string{"hq@" + Domain}}}
		together(len(changes), func(i int, at *api.Client) error { return api.ChangeMailingList.Do(Ctx(), at, changes[i]) })
		if l, err := api.ShowMailingList.Call(Ctx(), offices[0], list); err != nil || l.Policy != "moderated" || l.Subscription != "anyone" ||
			l.SubjectPrefix != "[news]" || len(l.Moderators) != 1 {
			t.Errorf("the list is %+v (%v)", l, err)
		}
	})
}
